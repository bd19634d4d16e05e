"""Writes the binary samples with other programs' libraries: pip install duckdb openpyxl pyarrow."""

import uuid
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import duckdb
import openpyxl
import pyarrow as pa
from openpyxl.utils.datetime import CALENDAR_MAC_1904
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

first, last = datetime.fromisoformat("0001-01-01"), datetime.fromisoformat("9999-12-31")
history = pa.table({"until": [last], "earlier": [[first]], "name": ["Zoë".encode()]})
spark = {"org.apache.spark.sql.parquet.row.metadata": "{}", "org.apache.spark.version": "3.5.0"}
with parquet.ParquetWriter(
    HERE / "spark.parquet",
    history.schema,
    compression="none",
    store_schema=False,
    use_deprecated_int96_timestamps=True,
    write_page_checksum=True,
    write_statistics=False,
) as writer:
    writer.write_table(history)
    writer.add_key_value_metadata(spark)

duckdb.sql(f"""COPY (SELECT {{'id': uuid '{uuid.UUID(int=1)}', 'doc': '[1]'::json}} AS nested, 'infinity'::timestamp_ns AS never,
    '12:00:00+02'::timetz AS noon, {{'a': 1}}::variant AS anything, INTERVAL 1 MONTH AS span) TO '{HERE}/duckdb.parquet'""")

workbook = openpyxl.Workbook()
workbook.epoch = CALENDAR_MAC_1904
workbook.active.append(["formatted", "serial"])
workbook.active.append([date(2025, 3, 1), 44255])
workbook.save(HERE / "from_1904.xlsx")

workbook = openpyxl.Workbook()
workbook.active.title = "Orders"
for row in [orders.column_names, *(list(order.values()) for order in orders.to_pylist())]:
    workbook.active.append(row)
workbook.create_sheet("Notes", 0).append(["These orders are made up."])
workbook.create_sheet("Formulas").append(["=1+1"])
workbook.save(HERE / "orders.xlsx")
