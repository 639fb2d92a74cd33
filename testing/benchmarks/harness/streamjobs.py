"""The inputs and the queries of streams.py. There are 1,000 events in each second of event time."""
import dataclasses


@dataclasses.dataclass(frozen=True)
class Input:
    # The columns precede the event time, which is ts.
    columns: str
    # The rows are a query of DuckDB, in which count is the number of events.
    rows: str
    key: str = ""


START = "timestamp '2024-03-01'"

INPUTS = {
    # A user is active for about a minute, and every twentieth ID is repeated.
    "events": Input(
        "id bigint, uid bigint, shop varchar(20), item bigint, cents bigint, url varchar(200)",
        f"""SELECT (CASE WHEN i % 20 = 19 THEN i - 1 - hash(i, 1) % 15 ELSE i END)::bigint AS id,
            (i // 10 + hash(i, 2) % 6000)::bigint AS uid, 'shop-' || hash(i, 3) % 200 AS shop,
            (hash(i, 4) % 20000)::bigint AS item, (hash(i, 5) % 1000000)::bigint AS cents,
            'https://www.site' || hash(i, 6) % 50 || '.example/item/' || hash(i, 4) % 20000 || '?page=' || i % 7 AS url,
            {START} + to_milliseconds(i) AS ts FROM range({{count}}) t(i)""",
    ),
    "payments": Input(
        "id bigint, fee bigint",
        f"""SELECT i AS id, (hash(i, 7) % 1000)::bigint AS fee, {START} + to_milliseconds(i + (hash(i, 8) % 20000)::bigint) AS ts
            FROM range({{count}}) t(i) WHERE i % 2 = 0""",
    ),
    "prices": Input(
        "item bigint, cost bigint",
        f"""SELECT i % 20000 AS item, (hash(i, 9) % 1000)::bigint AS cost,
            {START} + to_milliseconds(CASE WHEN i < 20000 THEN i - 20000 ELSE (i - 20000) * 10 END) AS ts
            FROM range(20000 + {{count}} // 10) t(i)""",
        key="item",
    ),
}


@dataclasses.dataclass(frozen=True)
class Job:
    columns: str
    query: str
    # These are the queries of Flink and DuckDB, if they differ.
    flink: str = ""
    answer: str = ""
    inputs: tuple[str, ...] = ("events",)
    # The results of a job with a key are upserts.
    key: str = ""


MINUTES = "TUMBLE(events, ts, INTERVAL '1' MINUTE)"
FLINK_MINUTES = "TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' MINUTE)"
DUCKDB_MINUTES = "(SELECT *, date_trunc('minute', ts) AS window_start, 0 AS window_end FROM events)"


def in_minutes(columns: str, query: str) -> Job:
    return Job(columns, query.format(MINUTES), query.format(FLINK_MINUTES), query.format(DUCKDB_MINUTES))


SESSIONS = "SELECT uid, count(*), sum(cents) FROM {} GROUP BY uid, window_start, window_end"
MARGINS = "SELECT e.id, e.cents - p.cost FROM events e {} ON p.item = e.item"

JOBS = {
    "filter": Job("id bigint, shop varchar(20), cents bigint", "SELECT id, shop, cents FROM events WHERE cents > 500000"),
    "tumble": in_minutes(
        "shop varchar(20), n bigint, cents bigint",
        "SELECT shop, count(*), sum(cents) FROM {} GROUP BY shop, window_start, window_end",
    ),
    "window_top": in_minutes(
        "item bigint, n bigint",
        """SELECT item, n FROM (
            SELECT *, row_number() OVER (PARTITION BY window_start, window_end ORDER BY n DESC, item) AS place
            FROM (SELECT window_start, window_end, item, count(*) AS n FROM {} GROUP BY window_start, window_end, item) counts
        ) places WHERE place <= 10""",
    ),
    # Flink joins two events that are exactly one gap apart, so its gap is a millisecond shorter.
    "session": Job(
        "uid bigint, n bigint, cents bigint",
        SESSIONS.format("SESSION(events, ts, INTERVAL '10' SECOND)"),
        SESSIONS.format("SESSION(TABLE events PARTITION BY uid, DESCRIPTOR(ts), INTERVAL '9.999' SECOND)"),
        """SELECT uid, count(*), sum(cents) FROM (SELECT *, sum(is_first) OVER w AS number FROM (
            SELECT *, coalesce(ts - lag(ts) OVER w >= INTERVAL 10 SECOND, true)::int AS is_first
            FROM events WINDOW w AS (PARTITION BY uid ORDER BY ts)
        ) WINDOW w AS (PARTITION BY uid ORDER BY ts)) GROUP BY uid, number""",
    ),
    "dedup": Job(
        "id bigint, uid bigint, url varchar(200)",
        "SELECT id, uid, url FROM (SELECT *, row_number() OVER (PARTITION BY id ORDER BY ts) AS n FROM events) e WHERE n = 1",
    ),
    "over_rows": Job(
        "id bigint, spent bigint",
        "SELECT id, sum(cents) OVER (PARTITION BY uid ORDER BY ts ROWS BETWEEN 5 PRECEDING AND CURRENT ROW) FROM events",
    ),
    "over_range": Job(
        "id bigint, spent bigint, top bigint",
        """SELECT id, sum(cents) OVER w, max(cents) OVER w FROM events
            WINDOW w AS (PARTITION BY shop ORDER BY ts RANGE BETWEEN INTERVAL '1' MINUTE PRECEDING AND CURRENT ROW)""",
    ),
    "interval_join": Job(
        "id bigint, shop varchar(20), fee bigint",
        """SELECT e.id, e.shop, p.fee FROM events e LEFT JOIN payments p
            ON p.id = e.id AND p.ts BETWEEN e.ts AND e.ts + INTERVAL '30' SECOND""",
        inputs=("events", "payments"),
    ),
    "temporal_join": Job(
        "id bigint, margin bigint",
        MARGINS.format("JOIN prices FOR SYSTEM_TIME AS OF e.ts p"),
        answer=MARGINS.format("ASOF JOIN prices p") + " AND p.ts <= e.ts",
        inputs=("events", "prices"),
    ),
    "upsert": Job("uid bigint, n bigint, cents bigint", "SELECT uid, count(*), sum(cents) FROM events GROUP BY uid", key="uid"),
}
