"""Builds programs, and measures their processes."""
import dataclasses
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

BENCHMARKS = pathlib.Path(__file__).resolve().parents[1]
ROOT = BENCHMARKS.parents[1]
CACHE = pathlib.Path(os.environ["BENCHMARK_CACHE"])

# Each peer gets as many threads.
THREADS = 2
JOB_TIMEOUT_SECONDS = 1800


class Version:
    """The source of the checkout, or of a commit with the checkout's benchmarks."""

    def __init__(self, commit=None):
        self.name = commit or "checkout"
        self.source = ROOT
        self.programs = CACHE / "checkout"
        if not commit:
            return

        self.source = CACHE / "baseline-source"
        self.programs = CACHE / "baseline"
        shutil.rmtree(self.source, ignore_errors=True)
        shutil.copytree(BENCHMARKS, self.source / "testing/benchmarks")
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "-x", "--exclude=testing/benchmarks"], input=archive, cwd=self.source, check=True)

    def build(self, package):
        program = self.programs / pathlib.Path(package).name
        command = ["go", "build", "-trimpath", "-o", program, "./" + package]
        subprocess.run(command, cwd=self.source, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
        return program


@dataclasses.dataclass
class Run:
    cpu: float
    output: str = ""
    peak_mib: int = 0

    def json(self):
        return json.loads(self.output)


def start(command, **streams):
    environment = {**os.environ, "GOMAXPROCS": str(THREADS)}
    return subprocess.Popen([str(word) for word in command], env=environment, text=True, **streams)


def await_cpu(process):
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0:
        sys.exit(f"{process.args[0]} ended with status {process.returncode}")
    return usage.ru_utime + usage.ru_stime


def measure(*command):
    """Runs a program to its end. The CPU time includes its startup. The peak is sampled, and may miss the last 20 ms."""
    peak = 0
    with tempfile.TemporaryFile("w+") as output, start(command, stdout=output) as process:
        while not os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            peak = max(peak, peak_mib(process.pid))
            time.sleep(0.02)
        cpu = await_cpu(process)
        output.seek(0)
        return Run(cpu, output.read(), peak)


def peak_mib(pid):
    """Unlike ru_maxrss, VmHWM excludes the memory that this process had when it started the child."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    if "VmHWM:" not in status:  # the process has ended
        return 0
    return int(status.split("VmHWM:")[1].split()[0]) // 1024


def measure_job(millrace, name, options, is_done):
    """Starts or resumes the script NAME.sql, and stops it once is_done returns true."""
    command = [millrace, "sql", "-f", f"{name}.sql", "-state-dir", f"{name}.state"]
    command += ["-checkpoint-every", "1s", "-state-memory", options.state_memory or "1GB"]
    log = pathlib.Path(f"{name}.log")
    deadline = time.monotonic() + JOB_TIMEOUT_SECONDS
    with log.open("w") as stderr, start(command, stderr=stderr) as job:
        try:
            while not is_done():
                if job.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{name} has failed or timed out:\n{log.read_text()}")
                time.sleep(0.2)
            peak = peak_mib(job.pid)
        finally:
            job.terminate()
        return Run(await_cpu(job), peak_mib=peak)
