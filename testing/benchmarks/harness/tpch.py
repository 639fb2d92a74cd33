"""The tables and queries of TPC-H, and the comparison of their answers."""
import glob
import math
import re
import sys

from . import duck

KEYS = {
    "region": "r_regionkey",
    "nation": "n_nationkey",
    "supplier": "s_suppkey",
    "customer": "c_custkey",
    "part": "p_partkey",
    "partsupp": "ps_partkey, ps_suppkey",
    "orders": "o_orderkey",
    "lineitem": "l_orderkey, l_linenumber",
}


def generate(scale_factor):
    """Returns a database with the tables, and writes each to a Parquet file."""
    database = duck.connect()
    database.load_extension(glob.glob(f"{sys.prefix}/**/tpch.duckdb_extension", recursive=True)[0])
    database.execute(f"CALL dbgen(sf = {scale_factor})")
    for table in KEYS:
        database.execute(f"COPY {table} TO '{table}.parquet'")
    return database


def queries(database):
    return {f"q{number}": sql.strip().rstrip(";") for number, sql in database.execute("FROM tpch_queries()").fetchall()}


def tables_of(query):
    return [table for table in KEYS if re.search(rf"\b{table}\b", query)]


def on_files(query):
    return "".join(f"CREATE VIEW {table} AS SELECT * FROM '{table}.parquet';\n" for table in tables_of(query)) + query


def comparable(row):
    """Returns each cell as a text and a number."""
    cells = []
    for value in row:
        try:
            cells.append(("number", float(value)))
        except (TypeError, ValueError):
            cells.append((str(value), 0))
    return tuple(cells)


def same_rows(got, want):
    """Numbers may differ slightly, because DuckDB divides in floating point."""
    if len(got) != len(want):
        return False
    for a, b in zip(sorted(map(comparable, got)), sorted(map(comparable, want))):
        if len(a) != len(b) or any(x[0] != y[0] or not math.isclose(x[1], y[1], rel_tol=1e-9) for x, y in zip(a, b)):
            return False
    return True
