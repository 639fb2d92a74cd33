"""DuckDB as a peer. It runs in this process, so its CPU time excludes its startup."""
import time

import duckdb

from .programs import THREADS


def connect():
    connection = duckdb.connect(config={"threads": THREADS, "autoinstall_known_extensions": False})
    connection.execute("SET enable_progress_bar = false")
    return connection


def measure(script):
    """Returns the CPU-seconds and the rows of a script. A new database has no cached files."""
    with connect() as connection:
        before = time.process_time()
        rows = connection.execute(script).fetchall()
        return time.process_time() - before, rows
