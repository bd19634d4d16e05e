"""Runs pgTAP's own tests, some of pg_partman's, and a pgmq queue through a dump, on the server in PGHOST, PGPORT and PGUSER.

Usage: run.py DIR [NAME ...]. DIR is that of fetch.sh, and the server needs --extension-dir DIR/extension.
A NAME is one of pgTAP's test files, pg_partman or pgmq.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

PARTMAN_TESTS = ["test-id-10", "test-time-monthly"]
DATABASE = "extensions"


def psql(script: str, database: str = DATABASE, directory: Path | None = None) -> str:
    command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", database]
    done = subprocess.run(command, input=script, cwd=directory, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, done.stdout
    return done.stdout


def create_database(name: str) -> None:
    psql(f"DROP DATABASE IF EXISTS {name}; CREATE DATABASE {name};", "postgres")


def count_passed(tap: str) -> int:
    return len(re.findall(r"^ok ", tap, re.MULTILINE))


def pgtap(source: Path, names: list[str]) -> bool:
    passed, total, all_pass = 0, 0, True
    for name in names:
        output = psql(rf"\i test/sql/{name}.sql", directory=source)
        own, expected = count_passed(output), count_passed((source / f"test/expected/{name}.out").read_text())
        print(f"{'ok' if own == expected else 'FAIL':6}{name}: {own} of {expected}", flush=True)
        if own != expected:
            all_pass = False
            print(*[line for line in output.splitlines() if not line.startswith("ok ")][:40], sep="\n")
        passed, total = passed + own, total + expected
    print(f"pgTAP: {passed} of {total} assertions pass")
    return all_pass


def pg_partman(source: Path) -> None:
    psql("CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman;")
    for name in PARTMAN_TESTS:
        output = psql(rf"\i test/{name}.sql", directory=source)
        assert f"1..{count_passed(output)}" in output.splitlines(), output
        print(f"ok    pg_partman {name}: {count_passed(output)} assertions", flush=True)


def pgmq() -> None:
    create_database("queues")
    psql("CREATE EXTENSION pgmq; SELECT pgmq.create('jobs');", "queues")
    psql("SELECT pgmq.send('jobs', '[1]'), pgmq.send('jobs', '[2]');", "queues")
    assert psql("SELECT message, pgmq.archive('jobs', msg_id) FROM pgmq.read('jobs', 600, 1);", "queues") == "[1]|t\n"
    dump = subprocess.check_output(["pg_dump", "queues"], text=True)
    assert "CREATE FUNCTION" not in dump, dump
    create_database("queues")
    psql(dump, "queues")
    assert psql("SELECT message FROM pgmq.list_queues(), pgmq.pop(queue_name);", "queues") == "[2]\n"
    psql("SELECT pgmq.drop_queue('jobs'); DROP EXTENSION pgmq; DROP SCHEMA pgmq;", "queues")
    print("ok    pgmq")


def main(directory: Path, names: list[str]) -> int:
    assert "PGPORT" in os.environ, __doc__
    files = sorted(file.stem for file in (directory / "pgtap/test/sql").glob("*.sql"))
    assert files, __doc__
    names = names or [*files, "pg_partman", "pgmq"]
    create_database(DATABASE)
    psql("CREATE EXTENSION pgtap;")
    all_pass = pgtap(directory / "pgtap", [name for name in names if name not in ("pg_partman", "pgmq")])
    if "pg_partman" in names:
        pg_partman(directory / "pg-partman")
    if "pgmq" in names:
        pgmq()
    return 0 if all_pass else 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
