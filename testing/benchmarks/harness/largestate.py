"""The jobs of ../largestate, whose state exceeds its memory budget, compared with ../flink."""
import tempfile

from . import flink, report
from .programs import measure

PACKAGE = "testing/benchmarks/largestate"
KEYS = {"dedup": 5_000_000, "join": 500_000}
MIN_KEYS = 20
STATE_MEMORY = "64MB"
CHECKPOINT_INTERVAL = "5s"


def run(version, options):
    queries = report.selected(KEYS, options)
    program = version.build(PACKAGE)
    peer_program = flink.build("LargeState", heap="1g")
    memory = options.state_memory or STATE_MEMORY

    print(f"\nEach system has {memory} for state, and takes a checkpoint every {CHECKPOINT_INTERVAL}.")
    report.header(
        "query", "input rows", "rows per CPU-second", "Flink's", "ratio", "peak MiB", "Flink's", "MiB on disk", "Flink's"
    )
    for name, count in queries:
        keys = max(MIN_KEYS, int(count * options.scale))
        with tempfile.TemporaryDirectory(dir=".") as state:
            own = summary(
                program, "-query", name, "-keys", keys, "-state-dir", state, "-state-memory", memory,
                "-checkpoint-every", CHECKPOINT_INTERVAL, "-log-level", "error",
            )
        with tempfile.TemporaryDirectory(dir=".") as state:
            peer = summary(*peer_program, name, keys, memory, CHECKPOINT_INTERVAL, state)

        report.require_equal(name, all(own[field] == peer[field] for field in ("input", "rows", "checksum")))
        report.require_equal(name, own["rows"] == keys)
        report.row(
            name, own["input"], own["rate"], peer["rate"], own["rate"] / peer["rate"],
            own["peak"], peer["peak"], own["stateBytes"] >> 20, peer["stateBytes"] >> 20,
        )


def summary(*command):
    """Uses the CPU time that the program reports, because Flink's excludes the startup."""
    measured = measure(*command)
    printed = measured.json()
    clock_tick = 0.01
    return {**printed, "rate": int(printed["input"] / max(printed["cpu"], clock_tick)), "peak": measured.peak_mib}
