"""A private PostgreSQL server in the current directory."""
import contextlib
import glob
import os
import pathlib
import resource
import shutil
import subprocess
import sys
import time

import psycopg2

SETTINGS = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "wal_level=logical",
    "max_replication_slots=40",
    "shared_buffers=512MB",
    # The rest keeps background work out of the measurements.
    "fsync=off",
    "autovacuum=off",
    "jit=off",
    "max_wal_size=8GB",
]


def program(name):
    installed = sorted(glob.glob(f"/usr/lib/postgresql/*/bin/{name}"))
    path = installed[-1] if installed else shutil.which(name)
    return path or sys.exit(f"{name} is not in PATH; install PostgreSQL")


class Server:
    def __init__(self, port):
        self.port = port
        self.url = f"postgres://postgres@127.0.0.1:{port}/postgres?sslmode=disable"
        self.directory = pathlib.Path("postgres").absolute()
        self.user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL does not run as root

    def __enter__(self):
        self.directory.mkdir()
        if self.user:
            shutil.chown(self.directory, self.user)
        self.admin("initdb", "-N", "-U", "postgres", "-A", "trust", "--locale", "C.UTF-8")
        self.admin("pg_ctl", "start", "-l", "log", "-o", f"-p {self.port} -c " + " -c ".join(SETTINGS))
        os.environ["DB"] = self.url
        return self

    def __exit__(self, *_):
        self.admin("pg_ctl", "stop", "-m", "immediate")
        shutil.rmtree(self.directory)

    def admin(self, name, *arguments):
        command = [program(name), "-D", self.directory, *arguments]
        subprocess.run(command, user=self.user, cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def sql(self, script):
        """Runs a script in a session of its own."""
        command = [program("psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", self.url]
        return subprocess.check_output(command, input=script, text=True).strip()

    @contextlib.contextmanager
    def condition(self, query):
        """Yields a function that evaluates a condition without the cost of a new session."""
        with contextlib.closing(psycopg2.connect(self.url)) as connection:
            connection.autocommit = True
            cursor = connection.cursor()

            def holds():
                cursor.execute(query)
                return cursor.fetchone()[0]

            yield holds

    def cpu(self):
        """Returns the CPU-seconds of all sessions that have ended."""
        time.sleep(0.5)  # a session ends shortly after its client
        pid = (self.directory / "postmaster.pid").read_text().split()[0]
        child_ticks = pathlib.Path(f"/proc/{pid}/stat").read_text().split()[15:17]
        return sum(map(int, child_ticks)) / os.sysconf("SC_CLK_TCK")

    def cpu_with_clients(self):
        clients = resource.getrusage(resource.RUSAGE_CHILDREN)
        return self.cpu() + clients.ru_utime + clients.ru_stime

    def cost(self, work, *arguments):
        """Returns the CPU-seconds of the programs that work runs, and of the server."""
        before = self.cpu_with_clients()
        work(*arguments)
        return self.cpu_with_clients() - before
