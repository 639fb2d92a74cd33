"""Checks with pyarrow and DuckDB that the files of a folder have the rows of manyKinds in write_test.go."""
import glob
import os
import sys

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq


def plain(value):
    """Evens out the case of names, and the order in maps."""
    if isinstance(value, dict):
        return {name.lower(): plain(v) for name, v in value.items()}
    if isinstance(value, list):
        return sorted(value) if value and isinstance(value[0], tuple) else [plain(v) for v in value]
    return value


def values(column):
    if pa.types.is_timestamp(column.type):
        column = column.cast(pa.timestamp("ns", column.type.tz)).cast(pa.int64())
    return plain(column.to_pylist())


three = pq.read_table(os.path.join(os.path.dirname(__file__), "kinds-arrow.parquet"))
want = {name: values(three[name]) * 12000 for name in three.column_names}
want["note"][::3] = ["%0150d" % i for i in range(0, 36000, 3)]
paths = glob.glob(os.path.join(sys.argv[1], "*.parquet"))
assert paths
for path in paths:
    arrow = pq.read_table(path, page_checksum_verification=True)
    duck = pa.table(duckdb.read_parquet(path))
    for reader, table in [("pyarrow", arrow), ("DuckDB", duck)]:
        assert [name.lower() for name in table.column_names] == list(want)
        for name in table.column_names:
            if (reader, name) != ("DuckDB", "Nano"):  # it may drop the nanoseconds of a time with a zone
                assert values(table[name]) == want[name.lower()], (path, reader, name)
    statistics = pq.read_metadata(path).row_group(0).column(3).statistics
    assert (statistics.min, statistics.max) == (0, 2**64 - 1), statistics
