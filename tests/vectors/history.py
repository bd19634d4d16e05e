"""Random changes of a table, after each of which searches by its index must equal scans, at new and old snapshots."""

import contextlib
import threading
from collections.abc import Iterator
from typing import Any

from servers import Database
from vectors import Vectors, assert_equals_scan

DIMENSIONS = 8
MAX_OLD_SNAPSHOTS = 2


class History:
    def __init__(self, database: Database, rows: int, clause: str = "", key_bytes: int = 0) -> None:
        """`clause` ends the CREATE TABLE. `key_bytes` lengthens the primary key."""
        self.database, self.vectors, self.next_id = database, Vectors(DIMENSIONS), 0
        self.random = self.vectors.random
        # Searches go where vectors have come or gone, since a stale index would differ there.
        self.touched = [self.vectors.one()]
        self.reconnect()
        self.cursor.execute("CREATE EXTENSION IF NOT EXISTS vector")
        key = f"pad text DEFAULT repeat('x', {key_bytes}), PRIMARY KEY (id, pad)" if key_bytes else "PRIMARY KEY (id)"
        self.cursor.execute(f"CREATE TABLE items (id int, v vector({DIMENSIONS}), note text, {key}) {clause}")
        self.vectors.copy(self.cursor, self.new_ids(rows))
        self.cursor.execute("CREATE INDEX items_v ON items USING hnsw (v vector_l2_ops)")

    def reconnect(self) -> None:
        self.cursor = self.database.connect().cursor()
        self.old_snapshots: list[Any] = []

    def new_ids(self, count: int) -> range:
        self.next_id += count
        return range(self.next_id - count, self.next_id)

    def some_rows(self) -> str:
        """Returns a condition for few or many rows, and notes one of their vectors."""
        first, count = self.random.randrange(self.next_id), self.random.choice([1, 1, 20, 400])
        condition = f"id >= {first} AND id < {first + count}"
        self.touch(condition)
        return condition

    def touch(self, condition: str) -> None:
        self.cursor.execute(f"SELECT v FROM items WHERE {condition} AND v IS NOT NULL ORDER BY id LIMIT 1")
        self.touched += [v for (v,) in self.cursor]

    def insert(self) -> None:
        self.touched.append(self.vectors.one())
        upsert = "INSERT INTO items VALUES (%s, %s) ON CONFLICT ON CONSTRAINT items_pkey DO UPDATE SET v = excluded.v"
        self.cursor.execute(upsert, (self.random.randrange(self.next_id), self.touched[-1]))

    def copy(self) -> None:
        ids = self.new_ids(self.random.choice([5, 300]))
        self.vectors.copy(self.cursor, ids)
        self.touch(f"id = {ids[-1]}")

    def update(self) -> None:
        moved, rows = f"v = '{self.vectors.one()}' - v", self.some_rows()
        change = self.random.choice([moved, moved, moved, "v = NULL", "note = 'changed'"])
        self.cursor.execute(f"UPDATE items SET {change} WHERE {rows}")
        self.touch(rows)

    def change_key(self) -> None:
        row = f"(SELECT min(id) FROM items WHERE {self.some_rows()})"
        self.cursor.execute(f"UPDATE items SET id = {self.new_ids(1)[0]} WHERE id = {row}")

    def delete(self) -> None:
        self.cursor.execute(f"DELETE FROM items WHERE {self.some_rows()}")

    def write(self) -> None:
        self.random.choice([self.insert, self.copy, self.update, self.update, self.change_key, self.delete])()

    def transaction(self) -> None:
        end_savepoint = self.random.choice(["ROLLBACK TO s", "RELEASE s"])
        for statement in ("BEGIN", "SAVEPOINT s", end_savepoint):
            self.cursor.execute(statement)
            self.write()
            self.check(self.cursor)
        self.cursor.execute(self.random.choice(["COMMIT", "COMMIT", "ROLLBACK"]))

    def hold_snapshot(self) -> None:
        cursor = self.database.connect().cursor()
        cursor.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM items LIMIT 1")
        self.old_snapshots = [*self.old_snapshots, cursor][-MAX_OLD_SNAPSHOTS:]

    def split(self) -> None:
        self.cursor.execute(f"SELECT pg_split_range('items', {self.random.randrange(self.next_id)})")

    def check(self, cursor: Any) -> None:
        for query in self.touched[-2:]:
            where = self.random.choice(["true", "true", "true", "id % 3 = 0", f"id > {self.next_id // 3}"])
            assert_equals_scan(cursor, query, self.random.choice([1, 10, 60]), where)

    def run(self, steps: int) -> None:
        self.hold_snapshot()
        for _ in range(steps):
            self.random.choices([self.write, self.transaction, self.hold_snapshot], [10, 2, 1])[0]()
            self.check(self.cursor)
            self.check(self.random.choice(self.old_snapshots))
        self.old_snapshots.clear()

    def race(self, checks: int) -> None:
        """Searches while another session writes."""
        cursor = self.database.connect().cursor()
        with self.writing():
            for _ in range(checks):
                cursor.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
                self.check(cursor)
                cursor.execute("COMMIT")

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        stop, stopped = threading.Event(), threading.Event()

        def write() -> None:
            while not stop.is_set():
                self.random.choice([self.insert, self.insert, self.insert, self.write])()
            stopped.set()

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
        assert stopped.is_set(), "the writer has failed"
