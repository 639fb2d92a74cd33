"""Writes the files of this folder with other implementations of Parquet.

    pip install pyarrow duckdb
    python make.py
"""
import datetime as dt
import os
import uuid
from decimal import Decimal as D

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

os.chdir(os.path.dirname(os.path.abspath(__file__)))
at = dt.datetime(2024, 2, 29, 12, 30, 15, 123456)
old = dt.datetime(1969, 12, 31, 23, 59, 59, 500000)
item = pa.struct([("name", pa.string()), ("sizes", pa.list_(pa.int32()))])
kinds = pa.table({
    "id": pa.array([1, 2, 3]),
    "flag": [True, False, True],
    "small": pa.array([-128, 0, 127], pa.int8()),
    "huge": pa.array([0, 2**63, 2**64 - 1], pa.uint64()),
    "ratio": pa.array([0.5, -1.25, 0], pa.float32()),
    "note": ["Grüße", None, ""],
    "raw": [b"\xff\x00", None, b""],
    "at": pa.array([at, old, at], pa.timestamp("us", "UTC")),
    "milli": pa.array([at.replace(microsecond=123000), old, None], pa.timestamp("ms")),
    "nano": pa.array([1709209815123456789, -1, 0], pa.timestamp("ns")),
    "day": [at.date(), old.date(), at.date()],
    "price": pa.array([D("12.34"), D("-0.05"), D("0")], pa.decimal128(9, 2)),
    "items": pa.array([[{"name": "tea", "sizes": [1, None]}, {"name": "jam", "sizes": []}], [], None], pa.list_(item)),
    "counts": pa.array([[("a", 1), ("b", 2)], [], None], pa.map_(pa.string(), pa.int64())),
    "best": pa.array([{"name": "tea", "sizes": None}, None, {"name": "", "sizes": [7]}], item),
})
small = dict(store_schema=False)
pq.write_table(kinds, "kinds-arrow.parquet", **small)
pq.write_table(kinds, "kinds-int96.parquet", use_deprecated_int96_timestamps=True, use_compliant_nested_type=False,
               compression="gzip", write_statistics=False, **small)
pq.write_table(kinds, "kinds-v2.parquet", data_page_version="2.0", use_dictionary=False, store_decimal_as_integer=True,
               write_page_checksum=True, compression={"id": "zstd", "note": "brotli", "at": "lz4"}, **small)
duckdb.sql("copy (from kinds) to 'kinds-duckdb.parquet'")
duckdb.sql("""copy (select (i * i * 7)::int near, (2000000000 * (i % 3 - 1) + i)::int far, (3000000000 + i)::uinteger high, null::int nulls
    from range(300) t(i)) to 'deltas.parquet' (parquet_version v2)""")

pq.write_table(pa.table({
    "wide": pa.array([D("-12345678901234567890.1234"), D("1.5")], pa.decimal128(38, 4)),
    "key": pa.array([uuid.UUID("00112233-4455-6677-8899-aabbccddeeff").bytes] * 2, pa.uuid()),
    "clock": [dt.time(1, 2, 3), dt.time(0)],
    "epoch": [1709209815123, 0],
    "whole": [3.0, 4.5],
    "nothing": pa.nulls(2),
    "half": pa.array([1.0, 2.0]).cast(pa.float16()),
    "Twin": [1, 2], "TWIN": [3, 4],
}), "odd.parquet", **small)

hours = pa.table({"id": range(12), "at": pa.array([dt.datetime(2024, 1, 1, h) for h in range(12)], pa.timestamp("ms", "UTC"))})
pq.write_table(hours, "hours.parquet", row_group_size=3, **small)
pq.write_table(hours, "hours-bare.parquet", row_group_size=3, write_statistics=False, **small)
pq.write_table(hours, "hours-int96.parquet", row_group_size=3, use_deprecated_int96_timestamps=True, **small)
