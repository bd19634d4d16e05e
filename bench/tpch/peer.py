"""Runs queries in DuckDB or DataFusion for `bench tpch` and `bench events`: one line of JSON in, one out.

peer.py duckdb|datafusion DIRECTORY-OF-PARQUET-FILES
peer.py duckdb FILE-IN-COPY'S-TEXT-FORM SCHEMA-FILE
in:  {"sql": "..."}
out: {"ms": 12.3, "rows": [["a", "1.00"], ...]} or {"error": "..."}
"""

import json
import os
import sys
import time
from collections.abc import Callable

Rows = list[tuple[object, ...]]
Peer = Callable[[str], Rows]

TABLES = "region nation part supplier partsupp customer orders lineitem".split()


def duckdb_file(rows: str, schema: str) -> str:
    """The table as a database in DuckDB's own format, cached beside its rows. No query needs the key's index."""
    import duckdb

    path = f"{os.path.splitext(rows)[0]}-{duckdb.__version__}.duckdb"
    if not os.path.exists(path):
        with open(schema) as file, duckdb.connect(f"{path}.partial") as connection:
            connection.execute(file.read().replace(" PRIMARY KEY", "").replace("CREATE", "CREATE OR REPLACE"))
            (table,) = connection.execute("SHOW TABLES").fetchone()
            form = r"DELIMITER '\t', NULLSTR '\N', QUOTE '', HEADER false, AUTO_DETECT false"
            connection.execute("SET enable_progress_bar = false")
            connection.execute(f"COPY {table} FROM '{rows}' ({form})")
        os.rename(f"{path}.partial", path)
    return path


def duckdb_peer(data: str, schema: str | None = None) -> Peer:
    import duckdb

    connection = duckdb.connect(duckdb_file(data, schema), read_only=True) if schema else duckdb.connect()
    connection.execute(f"SET threads = {os.cpu_count()}; SET enable_progress_bar = false")
    for table in [] if schema else TABLES:
        connection.execute(f"CREATE TABLE {table} AS SELECT * FROM '{data}/{table}.parquet'")
    return lambda sql: connection.execute(sql).fetchall()


def datafusion_peer(directory: str) -> Peer:
    import datafusion

    config = datafusion.SessionConfig().with_target_partitions(os.cpu_count())
    context = datafusion.SessionContext(config)
    for table in TABLES:
        context.register_parquet(table, f"{directory}/{table}.parquet")

    def run(sql: str) -> Rows:
        rows: Rows = []
        for batch in context.sql(sql).collect():
            columns = [column.to_pylist() for column in batch.columns]
            rows.extend(zip(*columns, strict=True))
        return rows

    return run


def text(value: object) -> str | None:
    if isinstance(value, bool):
        return "t" if value else "f"
    return None if value is None else str(value)


def main() -> None:
    peers: dict[str, Callable[..., Peer]] = {"duckdb": duckdb_peer, "datafusion": datafusion_peer}
    run = peers[sys.argv[1]](*sys.argv[2:])
    print(json.dumps({"ms": 0, "rows": []}), flush=True)
    for line in sys.stdin:
        try:
            began = time.perf_counter()
            rows = run(json.loads(line)["sql"])
            taken = (time.perf_counter() - began) * 1000
            response = {"ms": taken, "rows": [[text(value) for value in row] for row in rows]}
        except Exception as error:  # the query's error is the response
            response = {"error": str(error)}
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    main()
