"""Prints the rows of tables with PyIceberg, in the format of Read.java."""
import datetime
import sys
import uuid

from pyiceberg import types
from pyiceberg.table import StaticTable


def text(v, t):
    if v is None:
        return "null"
    if isinstance(t, types.StructType):
        return "(" + " ".join(text(v[f.name], f.field_type) for f in t.fields) + ")"
    if isinstance(t, types.ListType):
        return "[" + " ".join(text(e, t.element_type) for e in v) + "]"
    if isinstance(t, types.MapType):
        return "{" + " ".join(sorted(text(k, t.key_type) + ":" + text(e, t.value_type) for k, e in v)) + "}"
    if isinstance(v, bytes):
        return str(uuid.UUID(bytes=v)) if isinstance(t, types.UUIDType) else "x" + v.hex()
    if isinstance(v, datetime.datetime):
        return f"{(v.replace(tzinfo=None) - datetime.datetime(1970, 1, 1)) // datetime.timedelta(microseconds=1)}us"
    return f"'{v}'" if isinstance(v, str) else str(v).lower()


sys.stdout.reconfigure(encoding="utf-8")
for i, path in enumerate(sys.argv[1:]):
    table = StaticTable.from_metadata(path)
    for row in table.scan().to_arrow().to_pylist():
        print(i, text(row, table.schema().as_struct()))
