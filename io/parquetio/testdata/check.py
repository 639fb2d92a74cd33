"""Checks with pyarrow and DuckDB that the files of a folder have the rows of manyKinds in write_test.go."""
import glob
import os
import sys

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

three = pq.read_table(os.path.join(os.path.dirname(__file__), "kinds-arrow.parquet"))
want = three.take([i % 3 for i in range(36000)])
notes = ["%0150d" % i if i % 3 == 0 else note for i, note in enumerate(want["note"].to_pylist())]
want = want.set_column(want.column_names.index("note"), "note", pa.array(notes))
duckdb.sql("set timezone = 'UTC'")
paths = glob.glob(os.path.join(sys.argv[1], "*.parquet"))
assert paths
for path in paths:
    assert [name.lower() for name in pq.read_schema(path).names] == want.column_names
    arrow = pq.read_table(path, page_checksum_verification=True)
    for got in ["arrow", f"read_parquet('{path}')"]:
        # DuckDB drops the nanoseconds of a time with a zone.
        columns = "* replace (milli::timestamp as milli, null as nano, items::struct(name text, sizes int[])[] as items)"
        for a, b in [(got, "want"), ("want", got)]:
            others = duckdb.sql(f"select count(*) from (select {columns} from {a} except all select {columns} from {b})").fetchall()
            assert others == [(0,)], (path, got, others)
    assert arrow["Nano"].cast(pa.int64()).equals(want["nano"].cast(pa.int64()))
    statistics = pq.read_metadata(path).row_group(0).column(3).statistics
    assert (statistics.min, statistics.max) == (0, 2**64 - 1), statistics
