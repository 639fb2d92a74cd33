"""The benchmarks of ../generated. Its jobs have one task per stage."""
import shutil
import subprocess
from statistics import median

from . import report
from .programs import BENCHMARKS, CACHE, measure

PACKAGE = "testing/benchmarks/generated"


def answer(*runs):
    """Returns the result that the successive processes of one job leave."""
    return sum(r.json()["rows"] for r in runs), sum(r.json()["checksum"] for r in runs) % 2**64


def new_state():
    shutil.rmtree("state", ignore_errors=True)
    return ["-state-dir", "state"]


def checkpoints(version, options):
    """Checkpoints follow every 1,000,000 (rare) or 100,000 (frequent) elements."""
    program = version.build(PACKAGE)
    step = int(100_000 * options.scale)
    steps = {"sum": 20, "region": 10, "dedup": 20, "q5": 20, "q18": 10, "q20": 20}
    report.header("query", "elements per CPU-second in memory", "ratio: rare checkpoints", "frequent")
    rare, frequent = [], []
    for name, count in report.selected(steps, options):
        elements = count * step
        job = [program, "-query", name, "-end", elements, "-rows", elements // 10]
        in_memory = measure(*job)
        for ratios, interval in (rare, 10 * step), (frequent, step):
            durable = measure(*job, *new_state(), "-step", interval)
            report.require_equal(name, answer(durable) == answer(in_memory))
            ratios.append(in_memory.cpu / durable.cpu)
        report.row(name, int(elements / in_memory.cpu), rare[-1], frequent[-1])
    report.summary("rare", rare)
    report.summary("frequent", frequent)


def restarts(version, options):
    """Compares the last third of the input after a restart with the same third of an uninterrupted job."""
    program = version.build(PACKAGE)
    third = int(500_000 * options.scale)
    report.header("query", "CPU-seconds after a restart", "without", "ratio")
    for name, _ in report.selected(dict.fromkeys(["sum", "dedup"]), options):
        job = [program, "-query", name, "-rows", third, "-step", third]
        whole = measure(*job, *new_state(), "-end", 3 * third)
        state = new_state()
        first = measure(*job, *state, "-end", 2 * third)
        second = measure(*job, *state, "-end", 3 * third)
        report.require_equal(name, answer(first, second) == answer(whole))

        *_, before, after = whole.json()["cpuAfterSteps"]
        restarted = second.json()["cpuAfterSteps"][-1]
        report.row(name, restarted, after - before, (after - before) / restarted)


def tables(version, options):
    """Both systems read 1,000 changes at a time, and update their result after every change."""
    program = version.build(PACKAGE)
    differential = build_differential()
    live_rows = {"sumcount": 200_000, "region": 40_000, "max": 20_000, "top": 10_000, "join": 200, "distinct": 200_000}
    report.header("query", "live rows", "million changes per CPU-second", "ratio", "peak MiB", "the peer's")
    for name, count in report.selected(live_rows, options):
        rows = max(200, int(count * options.scale))
        changes = 10 * rows
        own, peer = [], []
        for _ in range(options.rounds):
            own.append(measure(program, "-query", name, "-rows", rows, "-end", changes, "-batch", 1000))
            peer.append(measure(differential, name, changes, rows, 1))
            report.require_equal(name, answer(own[-1]) == answer(peer[-1]))
        cpu = median(r.cpu for r in own)
        ratio = median(r.cpu for r in peer) / cpu
        report.row(name, rows, changes / cpu / 1e6, ratio, own[-1].json()["mb"], peer[-1].json()["mb"])


def build_differential():
    copy = shutil.copytree(BENCHMARKS / "differential", CACHE / "differential", dirs_exist_ok=True)
    subprocess.run(["cargo", "build", "-q", "--release", "--target-dir", "target"], cwd=copy, check=True)
    return copy / "target/release/differential-tables"
