"""Selects the benchmarks, and runs each in an empty directory."""
import argparse
import os
import tempfile

from . import cdc, files, generated, largestate, orders, streams, views
from .programs import Version

BENCHMARKS = {
    "streams": streams.run,
    "cdc": cdc.run,
    "views": views.run,
    "checkpoints": generated.checkpoints,
    "restarts": generated.restarts,
    "files": files.run,
    "formats": orders.formats,
    "topic": orders.topic,
    "tables": generated.tables,
    "largestate": largestate.run,
}

parser = argparse.ArgumentParser(prog="testing/benchmarks/run")
parser.add_argument("names", nargs="*", metavar="BENCHMARK", help=", ".join(BENCHMARKS))
parser.add_argument("--baseline", metavar="COMMIT", help="also measure this commit")
parser.add_argument("--scale", type=float, default=1, help="multiply the size of the input")
parser.add_argument("--only", type=lambda text: text.split(","), metavar="QUERY,...", help="run only these queries")
parser.add_argument("--rounds", type=int, default=3, help="alternating rounds of files, formats, topic and tables")
parser.add_argument("--state-memory", help="the budget of cdc and views (1GB), and of largestate (64MB)")
parser.add_argument("--port", type=int, default=24432, help="the port of the private server")
options = parser.parse_args()
for name in options.names:
    if name not in BENCHMARKS:
        parser.error(f"unknown benchmark {name}; choose from {', '.join(BENCHMARKS)}")

versions = [Version()]
if options.baseline:
    versions.append(Version(options.baseline))

for name in options.names or BENCHMARKS:
    for version in versions:
        print(f"\n## {name}: {version.name}", flush=True)
        with tempfile.TemporaryDirectory(prefix="millrace-benchmark-") as directory:
            os.chmod(directory, 0o755)  # under root, PostgreSQL runs as another user
            os.chdir(directory)
            BENCHMARKS[name](version, options)
            os.chdir("/")
