"""pytest-postgresql loads a template database once, and gives each test a copy."""

import os
import sys

import psycopg
import pytest
from pytest_postgresql import factories
from support import DATABASE, HOST, PORT, USER


def load_schema(**connection: str) -> None:
    with psycopg.connect(**connection) as db:
        db.execute("CREATE TABLE note (id serial PRIMARY KEY); INSERT INTO note DEFAULT VALUES")


server = factories.postgresql_noproc(
    host=HOST, port=PORT, user=USER, password=os.environ.get("PGPASSWORD"), dbname=f"{DATABASE}_copy", load=[load_schema]
)
db = factories.postgresql("server")
left_open: list[psycopg.Connection] = []


@pytest.mark.parametrize("repetition", range(3))
def test_starts_from_the_template(db: psycopg.Connection, repetition: int) -> None:
    db.execute("INSERT INTO note DEFAULT VALUES")
    db.commit()
    assert db.execute("SELECT id FROM note ORDER BY id").fetchall() == [(1,), (2,)]
    # The plugin has to end this session before it drops the copy.
    left_open.append(psycopg.connect(db.info.dsn))


if __name__ == "__main__":
    # The repository's settings for pytest are for the system tests.
    sys.exit(pytest.main(["-q", "-c", os.devnull, "-p", "no:cacheprovider", __file__]))
