"""TPC-H's queries on Parquet files, at scale factor 1."""
import csv
from statistics import median

from . import duck, report, tpch
from .programs import measure


def run(version, options):
    millrace = version.build("cmd/millrace")
    tpch.generate(options.scale).close()
    queries = tpch.queries()

    report.header("query", "CPU-seconds", "DuckDB's", "ratio")
    ratios = []
    for name, query in report.selected(queries, options):
        script = tpch.on_files(query)
        own, peer = [], []
        for _ in range(options.rounds):
            measured = measure(millrace, "sql", "-format", "csv", script)
            peer_cpu, want = duck.measure(script)
            report.require_equal(name, tpch.same_rows(parse_csv(measured.output), want))
            own.append(measured.cpu)
            peer.append(peer_cpu)
        ratios.append(median(peer) / median(own))
        report.row(name, median(own), median(peer), ratios[-1])
    report.summary("ratio", ratios)


def parse_csv(text):
    """An empty cell is NULL, and so is an empty line."""
    return [[cell or None for cell in row or [""]] for row in csv.reader(text.splitlines()[1:])]
