"""The benchmarks of ../orders, which sums five million encoded orders by shop and minute."""
import os
from statistics import median

from . import duck, kafka, report
from .programs import measure

PACKAGE = "testing/benchmarks/orders"
ORDERS = """
SELECT
    i AS id,
    timestamp '2024-02-29' + to_milliseconds(i + (hash(i, 1) % 5000)::bigint) AS "at",
    'shop-' || hash(i, 2) % 1000 AS shop,
    'customer-' || hash(i, 3) % 100000 AS customer,
    (hash(i, 4) % 20000)::bigint AS cents,
    'EUR' AS currency,
    hash(i, 5) % 10 = 0 AS gift,
    'https://example.com/p/' || hash(i, 6) % 5000 AS page
FROM range({count}) t(i)"""
SUMS = """
SELECT count(*), sum(s) FROM (SELECT sum(cents) AS s FROM '{path}' GROUP BY shop, date_trunc('minute', "at"::timestamp))"""


def write_orders(path, count):
    query = ORDERS.format(count=count)
    if not path.endswith(".parquet"):
        query = f"""SELECT * REPLACE (strftime("at", '%Y-%m-%dT%H:%M:%S.%gZ') AS "at") FROM ({query})"""
    with duck.connect() as database:
        database.execute(f"COPY ({query}) TO '{path}'")


def cpu_and_sums(measured):
    """Returns the same values as duck.measure."""
    return measured.cpu, [tuple(map(int, measured.output.split()))]


def compare(name, count, options, run_own, run_peer):
    own, peer, peaks = [], [], []
    for _ in range(options.rounds):
        measured = run_own()
        own_cpu, got = cpu_and_sums(measured)
        peer_cpu, want = run_peer()
        report.require_equal(name, got == want)
        own.append(own_cpu)
        peer.append(peer_cpu)
        peaks.append(measured.peak_mib)
    report.row(name, count / median(own) / 1e6, median(peer) / median(own), max(peaks))


def formats(version, options):
    program = version.build(PACKAGE)
    count = int(5_000_000 * options.scale)
    report.header("input", "million orders per CPU-second", "ratio to DuckDB", "peak MiB")
    for name, path in report.selected({kind: f"orders.{kind}" for kind in ("csv", "json", "parquet")}, options):
        write_orders(path, count)
        compare(
            name, count, options,
            lambda: measure(program, "-mode", name, "-in", path),
            lambda: duck.measure(SUMS.format(path=path)),
        )
        os.remove(path)


def topic(version, options):
    program = [version.build(PACKAGE), "-broker", f"127.0.0.1:{options.port}"]
    count = int(5_000_000 * options.scale)
    write_orders("orders.json", count)

    with kafka.broker(version, options.port):
        measure(*program, "-mode", "fill", "-in", "orders.json")
        report.header("input", "million orders per CPU-second", "ratio to a consumer loop", "peak MiB")
        compare(
            "JSON in Kafka", count, options,
            lambda: measure(*program, "-mode", "topic"),
            lambda: cpu_and_sums(measure(*program, "-mode", "loop", "-count", count)),
        )
