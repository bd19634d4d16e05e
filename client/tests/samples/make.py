"""Writes the binary samples with other programs' libraries: pip install openpyxl pyarrow."""

import uuid
from datetime import UTC, datetime, timedelta
from pathlib import Path

import openpyxl
import pyarrow as pa
from pyarrow import csv, parquet

HERE = Path(__file__).parent

types = {name: pa.decimal128(12, 3) for name in ["Price USD", "Discount pct", "Weight kg"]} | {"Zip": pa.string()}
options = csv.ConvertOptions(column_types=types, strings_can_be_null=True)
orders = csv.read_csv(HERE / "orders.csv", convert_options=options)
codecs = dict(zip(orders.column_names, ["snappy", "gzip", "zstd", "lz4"] * 3, strict=True))
parquet.write_table(orders, HERE / "orders.parquet", compression=codecs)
(HERE / "orders.csv.zst").write_bytes(pa.compress((HERE / "orders.csv").read_bytes(), "zstd", asbytes=True))

nested = {
    "list": pa.array([[1, None]], pa.large_list(pa.int32())),
    "struct": [{"a": 'x"', "b": [1.5, float("nan")]}],
    "map": pa.array([[("k", True)]], pa.map_(pa.string(), pa.bool_())),
    "category": pa.array(["red"]).dictionary_encode(),
    "id": pa.array([uuid.UUID(int=1).bytes], pa.uuid()),
    "moment": pa.array([datetime(2024, 1, 2, 3, tzinfo=UTC)], pa.timestamp("ns", "Asia/Tokyo")),
    "span": [timedelta(hours=30)],
    "big": pa.array([2**64 - 1], pa.uint64()),
    "nothing": [None],
}
hostile = pa.field("hostile", pa.string(), metadata={"phantomdb.type": "text, injected int"})
parquet.write_table(pa.table(nested).append_column(hostile, [["x"]]), HERE / "nested.parquet")

workbook = openpyxl.Workbook()
workbook.active.title = "Orders"
for row in [orders.column_names, *(list(order.values()) for order in orders.to_pylist())]:
    workbook.active.append(row)
workbook.create_sheet("Notes", 0).append(["These orders are made up."])
workbook.create_sheet("Formulas").append(["=1+1"])
workbook.save(HERE / "orders.xlsx")
