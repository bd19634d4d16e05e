"""Embedded Debezium, without Kafka, and the tables that its events add up to."""

import collections
import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import Any, Self

from servers import Database, eventually

SOURCES = Path(__file__).with_suffix("")
JARS = Path(sys.prefix).with_name("debezium")
SLOT = "debezium"
PROPERTIES = {
    "name": "test",
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
    "topic.prefix": "test",
    "plugin.name": "pgoutput",
    "slot.name": SLOT,
    "database.hostname": "127.0.0.1",
    "database.user": "postgres",
    "publication.autocreate.mode": "disabled",
    "skipped.operations": "none",
    "tombstones.on.delete": "false",
    "converter.schemas.enable": "false",
    "offset.storage.file.filename": "offsets",
    "offset.flush.interval.ms": 200,
    "retriable.restart.connector.wait.ms": 1000,
    "slot.retry.delay.ms": 1000,
    "slot.max.retries": 60,
}


def install() -> None:
    pom, installed = SOURCES / "pom.xml", JARS / "pom.xml"
    if not installed.exists() or installed.read_bytes() != pom.read_bytes():
        shutil.rmtree(JARS, ignore_errors=True)
        goals = ["validate", "dependency:copy-dependencies"]
        subprocess.run(["mvn", "-q", "-B", "-f", pom, *goals, f"-DoutputDirectory={JARS}"], check=True)
        shutil.copy(pom, installed)


class Debezium(contextlib.ExitStack):
    """Follows a publication through the database's first node. Tables need a primary key, and integer or text columns."""

    def __init__(self, database: Database, publication: str) -> None:
        super().__init__()
        install()
        self._database = database
        self._directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self._tables: dict[str, dict[str, Any]] = collections.defaultdict(dict)
        own = {"database.port": database.ports[0], "database.dbname": database.name, "publication.name": publication}
        self._command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Dstdout.encoding=UTF-8"]
        self._command += ["-cp", f"{JARS}/*", str(SOURCES / "Consumer.java")]
        self._command += [f"{name}={value}" for name, value in (PROPERTIES | own).items()]
        self.operations: collections.Counter[str] = collections.Counter()
        """The numbers of events by Debezium's letters: `r` for a row of the snapshot, `c`, `u`, `d` and `t`."""

    def __enter__(self) -> Self:
        self.start()
        self.callback(self.kill)
        return self

    def start(self) -> None:
        with (self._directory / "log").open("ab") as log:
            self._process = subprocess.Popen(self._command, cwd=self._directory, stdout=subprocess.PIPE, stderr=log)
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()
        self._reader.join()

    def log(self) -> str:
        return (self._directory / "log").read_text(errors="replace")

    def await_streaming(self) -> None:
        def is_streaming() -> bool:
            assert self._process.poll() is None, f"Debezium has exited:\n{self.log()}"
            return bool(self._database.sql(f"SELECT 1 FROM {senders} WHERE slot_name = '{SLOT}' AND state = 'streaming'"))

        senders = "pg_replication_slots JOIN pg_stat_replication ON pid = active_pid"
        eventually("Debezium to stream", is_streaming)

    def until_equal(self, *tables: str) -> None:
        """The writers must have stopped. Debezium is restarted if it has exited, as a supervisor would do."""

        def counted(rows: Any) -> collections.Counter[str]:
            return collections.Counter(json.dumps(row, sort_keys=True) for row in rows)

        def differences() -> list[str]:
            if self._process.poll() is not None:
                self.kill()
                self.start()
            found = counted([table, row] for table in tables for row in list(self._tables[table].values()))
            return [*(f"missing {row}" for row in expected - found), *(f"extra {row}" for row in found - expected)]

        query = "SELECT to_json(whole_row) FROM {} whole_row"
        expected = counted([table, row] for table in tables for (row,) in self._database.sql(query.format(table)))
        try:
            eventually("equal tables", lambda: not differences())
        except TimeoutError:
            raise AssertionError(f"Debezium's tables differ: {differences()[:10]}\n{self.log()[-3000:]}") from None

    def _read(self) -> None:
        with self._process.stdout as lines:
            # A kill may cut the last line.
            for key, event in (json.loads(line) for line in lines if line.endswith(b"\n")):
                self.operations[event["op"]] += 1
                rows = self._tables[event["source"]["table"]]
                match event["op"]:
                    case "r" | "c" | "u":
                        rows[json.dumps(key)] = event["after"]
                    case "d":
                        rows.pop(json.dumps(key), None)
                    case "t":
                        rows.clear()
