"""DuckDB reads tables in ranges of ctid, and changes rows by their ctid."""

from importlib.metadata import files

import duckdb
import keyed_tables
from support import equal, url

keyed_tables.create()
duck = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 2})
# DuckDB checks its makers' signature on the file.
(extension,) = (file for file in files("duckdb-extension-postgres-scanner") if file.suffix == ".duckdb_extension")
duck.execute(f"LOAD '{extension.locate()}'")
duck.execute(f"ATTACH '{url('postgresql')}' AS remote (TYPE postgres)")
# A small table then takes several ranges, as a large one does by default.
duck.execute("SET pg_pages_per_task = 1")
for table in keyed_tables.KEYS:
    equal(duck.execute(f"SELECT count(n), count(DISTINCT n) FROM remote.{table}").fetchone(), (keyed_tables.ROWS,) * 2)
    duck.execute(f"UPDATE remote.{table} SET mark = n WHERE n % 2 = 0")
    duck.execute(f"DELETE FROM remote.{table} WHERE n % 3 = 0")
    keyed_tables.check(table)
