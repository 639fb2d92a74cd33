"""The tables and queries of TPC-H, and the comparison of their answers."""
import glob
import json
import math
import re
import subprocess
import sys
import tempfile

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


def run_generator(script):
    """Returns the output of a script, as JSON. The extension needs an older DuckDB than the measured one; see ../run."""
    extension = glob.glob(f"{sys.prefix}/**/tpch.duckdb_extension", recursive=True)[0]
    command = [f"{sys.prefix}/bin/duckdb", "-init", "/dev/null", "-bail", "-json", "-c", f"LOAD '{extension}'; {script}"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def generate(scale_factor):
    """Returns a database with the tables, and writes each to a Parquet file."""
    with tempfile.TemporaryDirectory(dir=".") as generated:
        run_generator(f"CALL dbgen(sf = {scale_factor}); EXPORT DATABASE '{generated}' (FORMAT parquet)")
        database = duck.connect()
        database.execute(f"IMPORT DATABASE '{generated}'")

    # Both systems read files as the measured DuckDB writes them.
    for table in KEYS:
        database.execute(f"COPY {table} TO '{table}.parquet'")
    return database


def queries():
    rows = json.loads(run_generator("FROM tpch_queries()"))
    return {f"q{row['query_nr']}": row["query"].strip().rstrip(";") for row in rows}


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
