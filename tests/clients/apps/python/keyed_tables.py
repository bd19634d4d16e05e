"""Tables with each kind of key, for the tools that change rows by their ctid."""

import psycopg
from support import equal

ROWS = 300
KEYS = {
    "by_int": "n - 100",
    "by_bigint": "n * 30000000000000000",
    "by_uuid": "md5(n::text)::uuid",
    "by_text": "'a long common prefix ' || n",
    "keyless": "1",
}


def create() -> None:
    with psycopg.connect(autocommit=True) as db:
        for table, key in KEYS.items():
            db.execute(
                f"CREATE TABLE {table} AS SELECT {key} AS id, n, 0 AS mark, repeat(md5(n::text), 4) AS filler"
                f" FROM generate_series(1, {ROWS}) n"
            )
            if table != "keyless":
                db.execute(f"ALTER TABLE {table} ADD PRIMARY KEY (id)")
            db.execute(f"ANALYZE {table}")


def check(table: str) -> None:
    """Checks that the even rows have `mark = n`, and that every third row is gone."""
    with psycopg.connect() as db:
        rows = db.execute(f"SELECT n, mark FROM {table} ORDER BY n").fetchall()
    equal(rows, [(n, 0 if n % 2 else n) for n in range(1, ROWS + 1) if n % 3])
