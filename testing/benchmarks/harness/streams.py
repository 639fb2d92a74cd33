"""Streaming SQL from JSON in Kafka to Kafka, exactly once, compared with Flink SQL. DuckDB supplies the answers."""
import collections
import dataclasses
import json
import os
import pathlib
import subprocess
import sys
import time
from argparse import Namespace
from collections.abc import Iterator

from duckdb import DuckDBPyConnection

from . import duck, flink, kafka, report
from .programs import JOB_TIMEOUT_SECONDS, Run, Version, peak_mib, start
from .streamjobs import INPUTS, JOBS, Job

EVENTS = 500_000
CHECKPOINT_INTERVAL = "5s"
WATERMARK = "WATERMARK FOR ts AS ts - INTERVAL '1' SECOND"
# A last row with this key closes all windows. Its own results are ignored.
LAST_KEY = -1

type Rows = collections.Counter[tuple[object, ...]]


@dataclasses.dataclass
class Trial:
    """One run of a job, on the topics with the given number of events."""

    broker: kafka.Broker
    job: Job
    count: int
    output: str
    answer: Rows


def run(version: Version, options: Namespace) -> None:
    jobs = report.selected(JOBS, options)
    millrace = version.build("cmd/millrace")
    peer_program = flink.build("Streams", heap="3g")
    count = int(EVENTS * options.scale)
    warm_up = count // 10

    with kafka.broker(version, options.port) as broker, duck.connect() as database:
        for size in (warm_up, count):
            fill_topics(broker, database, size)

        def trial(name: str, system: str, size: int) -> Trial:
            output = f"{name}-{system}-{size}"
            broker.create(output)
            return Trial(broker, JOBS[name], size, output, answer_of(database, JOBS[name], size))

        report.header("job", "thousand events per CPU-second", "Flink's", "ratio", "peak MiB", "Flink's")
        ratios = []
        for name, _ in jobs:
            own = on_millrace(millrace, trial(name, "millrace", count))
            peer = on_flink(peer_program, trial(name, "flink", warm_up), trial(name, "flink", count))
            ratios.append(peer.cpu / own.cpu)
            report.row(name, round(count / own.cpu / 1000), round(count / peer.cpu / 1000), ratios[-1], own.peak_mib, peer.peak_mib)
        report.summary("ratio", ratios)


def fill_topics(broker: kafka.Broker, database: DuckDBPyConnection, count: int) -> None:
    database.execute(f"CREATE SCHEMA size{count}; USE size{count}")
    for name, table in INPUTS.items():
        database.execute(f"CREATE TABLE {name} AS {table.rows.format(count=count)}")
        broker.create(f"{name}-{count}", messages_of(database, name, table.key))


def messages_of(database: DuckDBPyConnection, table: str, key: str) -> Iterator[tuple[str, str]]:
    query = f"SELECT * REPLACE (strftime(ts, '%Y-%m-%d %H:%M:%S.%g') AS ts) FROM {table} ORDER BY ts"
    names = [column[0] for column in database.execute(query).description]
    rows = [dict(zip(names, values)) for values in database.fetchall()]

    last = {name: LAST_KEY if isinstance(value, int) else value for name, value in rows[-1].items()}
    last["ts"] = "2024-04-01 00:00:00.000"
    for row in [*rows, last]:
        yield json.dumps({key: row[key]}) if key else "", json.dumps(row, separators=(",", ":"))


def answer_of(database: DuckDBPyConnection, job: Job, count: int) -> Rows:
    database.execute(f"USE size{count}")
    return collections.Counter(database.execute(job.answer or job.query).fetchall())


def await_answer(trial: Trial, process: subprocess.Popen[str]) -> None:
    """Returns when the committed results equal the answer."""
    names = [column.split()[0] for column in trial.job.columns.split(", ")]
    wanted = trial.answer.total()
    rows: dict[object, tuple[object, ...]] = {}
    deadline = time.monotonic() + JOB_TIMEOUT_SECONDS
    for messages in trial.broker.committed(trial.output):
        for message in messages:
            values = json.loads(message.value())
            row = tuple(values.get(name) for name in names)
            if row[0] != LAST_KEY:
                rows[values[trial.job.key] if trial.job.key else message.offset()] = row

        if messages and len(rows) >= wanted:
            if collections.Counter(rows.values()) == trial.answer:
                return
            report.require_equal(trial.output, bool(trial.job.key))  # an upsert may still be replaced
        if process.poll() is not None or time.monotonic() > deadline:
            sys.exit(f"{trial.output} has failed or timed out, with {len(rows)} of {wanted} rows")


def cpu_of(process: subprocess.Popen[str]) -> float:
    ticks = pathlib.Path(f"/proc/{process.pid}/stat").read_text().split()[13:15]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def write_script(trial: Trial, statements: list[str]) -> pathlib.Path:
    path = pathlib.Path(f"{trial.output}.sql")
    path.write_text(";\n".join(statements))
    return path


def millrace_script(trial: Trial) -> pathlib.Path:
    def table(name: str, columns: str, key: str, options: str) -> str:
        constraint = f", PRIMARY KEY ({key})" if key else ""
        return f"CREATE TABLE {name} ({columns}{constraint}) WITH (connector = 'kafka', brokers = '{trial.broker.address}', {options})"

    job = trial.job
    statements = ["SET allow_unbounded_state = true"]
    for name in job.inputs:
        columns = f"{INPUTS[name].columns}, ts timestamp, {WATERMARK}"
        statements.append(table(name, columns, INPUTS[name].key, f"topic = '{name}-{trial.count}', start = 'earliest'"))
    statements.append(table("results", job.columns, job.key, f"topic = '{trial.output}'"))
    return write_script(trial, [*statements, f"INSERT INTO results {job.query}"])


def flink_script(trial: Trial) -> pathlib.Path:
    def table(name: str, columns: str, key: str, options: dict[str, str]) -> str:
        options |= {"connector": "kafka", "value.format": "json", "properties.bootstrap.servers": trial.broker.address}
        if key:
            columns += f", PRIMARY KEY ({key}) NOT ENFORCED"
            options |= {"connector": "upsert-kafka", "key.format": "json"}
        return f"CREATE TABLE {name} ({columns}) WITH ({', '.join(f'{k!r} = {v!r}' for k, v in options.items())})"

    job = trial.job
    statements = []
    for name in job.inputs:
        source = {"topic": f"{name}-{trial.count}"}
        if not INPUTS[name].key:  # upsert-kafka always starts there
            source["scan.startup.mode"] = "earliest-offset"
        statements.append(table(name, f"{INPUTS[name].columns}, ts timestamp(3), {WATERMARK}", INPUTS[name].key, source))
    sink = {
        "topic": trial.output,
        "sink.delivery-guarantee": "exactly-once",
        "sink.transactional-id-prefix": trial.output,
        "properties.transaction.timeout.ms": "600000",
    }
    statements.append(table("results", job.columns, job.key, sink))
    return write_script(trial, [*statements, f"INSERT INTO results {job.flink or job.query}"])


def on_millrace(millrace: pathlib.Path, trial: Trial) -> Run:
    command = [millrace, "sql", "-f", millrace_script(trial), "-state-dir", f"{trial.output}.state"]
    command += ["-checkpoint-every", CHECKPOINT_INTERVAL, "-parallelism", "1", "-restart", "none", "-log-level", "error"]
    with start(command) as process:
        try:
            await_answer(trial, process)
            return Run(cpu_of(process), peak_mib=peak_mib(process.pid))
        finally:
            process.kill()


def on_flink(program: list[str], warm_up: Trial, trial: Trial) -> Run:
    """The smaller job runs first in the same JVM, so that class loading and most JIT compilation precede the measurement."""
    with start([*program, CHECKPOINT_INTERVAL], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def measure(current: Trial) -> Run:
            print(flink_script(current), file=process.stdin, flush=True)
            process.stdout.readline()  # the job has been planned and submitted
            before = cpu_of(process)
            await_answer(current, process)
            return Run(cpu_of(process) - before, peak_mib=peak_mib(process.pid))

        try:
            measure(warm_up)
            return measure(trial)
        finally:
            process.kill()
