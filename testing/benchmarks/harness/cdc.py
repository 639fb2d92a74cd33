"""SQL jobs from PostgreSQL to PostgreSQL.

The limit is the cost of only moving the data: reading the input, and writing differences that are already computed.
"""
import dataclasses
import pathlib
import subprocess

from . import postgres, report
from .programs import measure_job


@dataclasses.dataclass
class Job:
    rows: int
    changes: int
    columns: str
    query: str


JOBS = {
    "totals": Job(
        300_000,
        100_000,
        "id bigint PRIMARY KEY, cents bigint, n bigint",
        "SELECT customer, sum(cents)::bigint, count(*) FROM orders GROUP BY customer",
    ),
    "enriched": Job(
        50_000,
        50_000,
        "id bigint PRIMARY KEY, cents bigint, status text, placed timestamptz, name text",
        "SELECT o.id, cents, status, placed, name FROM orders o JOIN customers c ON c.id = customer",
    ),
}

SCRIPT = """
CREATE TABLE orders (id bigint PRIMARY KEY, customer bigint, cents bigint, status text, placed timestamptz)
    WITH (connector = 'postgres-cdc', url = env('DB'));
CREATE TABLE customers (id bigint PRIMARY KEY, name text) WITH (connector = 'postgres-cdc', url = env('DB'));
CREATE TABLE result ({columns}) WITH (connector = 'database', driver = 'pgx', url = env('DB'));
INSERT INTO result {query};
"""


def run(version, options):
    millrace = version.build("cmd/millrace")
    report.header("job", "phase", "rows", "CPU-seconds: job", "server", "limit", "ratio", "peak MiB")
    for name, job in report.selected(JOBS, options):
        rows = int(job.rows * options.scale)
        changes = int(job.changes * options.scale)
        pathlib.Path(f"{name}.sql").write_text(SCRIPT.format(columns=job.columns, query=job.query))

        def phase(title, count, limit, marker):
            before = server.cpu()
            with server.condition(f"SELECT EXISTS (SELECT FROM result WHERE id = 0 AND cents = {marker})") as is_done:
                measured = measure_job(millrace, name, options, is_done)
            in_server = server.cpu() - before
            report.require_equal(name, digest(server, job.query) == digest(server, "TABLE result"))
            ratio = limit / (measured.cpu + in_server)
            report.row(name, title, count, measured.cpu, in_server, limit, ratio, measured.peak_mib)

        with postgres.Server(options.port) as server:
            load(server, job, rows)
            phase("snapshot", rows, limit_of_snapshot(server, job), marker=0)
            change(server, rows, changes)
            phase("restart and backlog", changes, limit_of_backlog(server, job), marker=1)


def load(server, job, rows):
    """Order 0 is the only one of customer 0. Its amount marks the end of each phase."""
    server.sql(f"""
        CREATE TABLE customers AS SELECT i::bigint AS id, 'customer ' || i AS name FROM generate_series(0, {rows // 20}) i;
        CREATE TABLE orders AS SELECT
            i::bigint AS id,
            least(i, 1 + i * 7919::bigint % {rows // 20}) AS customer,
            i * 31::bigint % 10000 AS cents,
            'placed'::text AS status,
            timestamptz '2024-01-01 00:00Z' + i * interval '1 s' AS placed
        FROM generate_series(0, {rows}) i;
        ALTER TABLE customers ADD PRIMARY KEY (id);
        ALTER TABLE orders ADD PRIMARY KEY (id);
        VACUUM ANALYZE;
        CREATE PUBLICATION plain FOR TABLE orders, customers;
        CREATE TABLE result ({job.columns});
        CREATE TABLE copied ({job.columns});""")


def change(server, rows, changes):
    """Commits transactions of three updates, an insertion and a deletion."""
    server.sql(f"""
        SELECT pg_create_logical_replication_slot('plain', 'pgoutput');
        SET synchronous_commit = off;
        DO $$ DECLARE k bigint; BEGIN FOR i IN 1..{changes // 5} LOOP
            k := i * 104729::bigint * 4;
            UPDATE orders SET cents = cents + 1, status = 'paid'
                WHERE id IN (1 + k % {rows}, 1 + (k + 104729) % {rows}, 1 + (k + 209458) % {rows});
            INSERT INTO orders VALUES ({rows} + i, 1 + k / 4 % {rows // 20}, i, 'placed', now());
            DELETE FROM orders WHERE id = 1 + (k + 314187) % {rows};
            COMMIT;
        END LOOP; END $$;
        RESET synchronous_commit;
        UPDATE orders SET cents = 1 WHERE id = 0;""")


def limit_of_snapshot(server, job):
    server.sql(f"\\copy ({job.query} ORDER BY 1) TO upserts")
    return server.cost(server.sql, """
        \\copy orders TO '/dev/null'
        \\copy customers TO '/dev/null'
        \\copy copied FROM upserts""")


def limit_of_backlog(server, job):
    end = server.sql("SELECT pg_current_wal_lsn()")
    receive = [postgres.program("pg_recvlogical"), "-d", server.url, "-S", "plain", "--start", "--no-loop", "-E", end]
    receive += ["-F", "0", "-o", "proto_version=1", "-o", "publication_names=plain", "-f", "changes"]
    reading = server.cost(subprocess.check_call, receive)

    server.sql(f"""
        \\copy ({job.query} EXCEPT TABLE copied ORDER BY 1) TO upserts
        \\copy (SELECT id FROM copied EXCEPT SELECT id FROM ({job.query}) q(id)) TO deletions""")
    names = [column.split()[0] for column in job.columns.split(",")[1:]]
    assignments = ", ".join(f"{name} = excluded.{name}" for name in names)
    return reading + server.cost(server.sql, f"""
        CREATE TEMP TABLE u (LIKE copied);
        CREATE TEMP TABLE d (id bigint);
        \\copy u FROM upserts
        \\copy d FROM deletions
        DELETE FROM copied USING d WHERE copied.id = d.id;
        INSERT INTO copied TABLE u ON CONFLICT (id) DO UPDATE SET {assignments}""")


def digest(server, query):
    return server.sql(f"SELECT count(*), sum(hash_record_extended(q, 0)) FROM ({query}) q")
