"""TPC-H's queries as durable jobs over change data capture, at scale factor 0.02.

Each job loads its tables and is stopped. Transactions then replace a tenth of the orders and edit other tables, and the
job resumes. A change to the table tick marks the end of each phase.
"""
import collections
import json
import pathlib
import sys

from . import postgres, report, tpch
from .programs import measure, measure_job

TRANSACTION = """
BEGIN;
UPDATE orders SET o_orderkey = -o_orderkey, o_orderdate = o_orderdate + 40 WHERE o_orderkey % 200 = {i} AND o_orderkey > 0;
UPDATE lineitem SET l_orderkey = -l_orderkey, l_extendedprice = l_extendedprice + 7, l_shipdate = l_shipdate + 40
    WHERE l_orderkey % 200 = {i} AND l_orderkey > 0;
UPDATE customer SET c_nationkey = (c_nationkey + 1) % 25, c_acctbal = c_acctbal + 50 WHERE c_custkey % 1000 = {i};
UPDATE supplier SET s_nationkey = (s_nationkey + 1) % 25 WHERE s_suppkey % 1000 = {i};
UPDATE part SET p_size = p_size % 50 + 1 WHERE p_partkey % 1000 = {i};
UPDATE partsupp SET ps_supplycost = ps_supplycost + 1 WHERE ps_partkey % 1000 = {i};
COMMIT;
"""


def run(version, options):
    if options.scale < 1:
        sys.exit("views needs a --scale of at least 1, because smaller TPC-H tables can have duplicate keys")
    millrace = version.build("cmd/millrace")
    with tpch.generate(0.02 * options.scale) as reference, postgres.Server(options.port) as server:
        queries = {name: without_order(query) for name, query in report.selected(tpch.queries(), options)}

        def phase(name, tick):
            measured = measure_job(millrace, name, options, lambda: committed(f"{name}.tick") == [(tick,)])
            got = committed(f"{name}.result")
            report.require_equal(name, got is not None and tpch.same_rows(got, reference.execute(queries[name]).fetchall()))
            return measured

        copy_tables(reference, server)
        loads = {}
        for name, query in queries.items():
            pathlib.Path(f"{name}.sql").write_text(script(reference, name, query))
            loads[name] = phase(name, tick=1)

        changes = "".join(TRANSACTION.format(i=i) for i in range(20))
        reference.execute(changes)
        server.sql(changes + "UPDATE tick SET n = 2")

        report.header("query", "CPU-seconds: load", "restart and changes", "once, on files", "ratio", "peak MiB")
        ratios, peaks, total = [], [], 0
        for name, load in loads.items():
            resumed = phase(name, tick=2)
            once = measure(millrace, "sql", tpch.on_files(queries[name]))
            total += load.cpu + resumed.cpu
            ratios.append(once.cpu / (load.cpu + resumed.cpu))
            peaks.append(max(load.peak_mib, resumed.peak_mib))
            report.row(name, load.cpu, resumed.cpu, once.cpu, ratios[-1], peaks[-1])
    report.summary("ratio", ratios)
    print(f"{total:.0f} CPU-seconds in all, and at most {max(peaks)} MiB")


def without_order(query):
    """A sink has no order, so ORDER BY matters only with LIMIT."""
    return query if "LIMIT" in query else query.split("ORDER BY")[0]


def copy_tables(reference, server):
    for table, key in tpch.KEYS.items():
        columns = ", ".join(f"{c[0]} {c[1]} NOT NULL" for c in reference.execute(f"DESCRIBE {table}").fetchall())
        reference.execute(f"COPY {table} TO 'rows.csv' (HEADER false)")
        server.sql(f"CREATE TABLE {table} ({columns}, PRIMARY KEY ({key}));\n\\copy {table} FROM 'rows.csv' (FORMAT csv)")
    server.sql("CREATE TABLE tick (id int PRIMARY KEY, n int); INSERT INTO tick VALUES (1, 1); ANALYZE")


def script(reference, name, query):
    types = {"VARCHAR": "text", "DATE": "date"}
    described = reference.execute(f"DESCRIBE {query}").fetchall()
    columns = ", ".join(f"c{i} {types.get(c[1], 'numeric')}" for i, c in enumerate(described))
    source = f"connector = 'postgres-cdc', url = env('DB'), slot = '{name}'"
    sink = "connector = 'file', format = 'json', change_column = 'change'"
    sources = "".join(f"CREATE TABLE {table} WITH ({source});\n" for table in tpch.tables_of(query) + ["tick"])
    return sources + f"""
        CREATE TABLE result ({columns}) WITH ({sink}, path = '{name}.result/rows');
        CREATE TABLE ticked (n int) WITH ({sink}, path = '{name}.tick/rows');
        INSERT INTO ticked SELECT n FROM tick;
        INSERT INTO result {query};"""


def committed(directory):
    """Returns the rows that a changelog leaves, or None if it deletes a row that it has not inserted."""
    rows = collections.Counter()
    for path in pathlib.Path(directory).glob("[!.]*"):
        for line in path.read_text().splitlines():
            row = json.loads(line)
            sign = 1 if row.pop("change") == "insert" else -1
            rows[tuple(row.values())] += sign
    if min(rows.values(), default=0) < 0:
        return None
    return list(rows.elements())
