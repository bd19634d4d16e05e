"""Compares the CPU time of an application's statements on the PhantomDB that libpq's variables name and on PostgreSQL.

Both servers must run on this Linux machine. Fails if their results differ.
"""
import argparse
import json
import statistics
import sys
from dataclasses import dataclass
from pathlib import Path

import psycopg
from server_clock import cpu_ms, server_clock

HERE = Path(__file__).parent
# A statement is slow if it exceeds both.
SLOW_RATIO, SLOW_MS = 3, 5
# PostgreSQL considers a generic plan from the sixth run on.
MAX_RUNS = 9
# A statement that has taken this long on both servers together gets only MIN_RUNS.
BUDGET_MS, MIN_RUNS = 500, 3


@dataclass
class Statement:
    name: str
    values: list[str | None]
    sql: str

    @staticmethod
    def parse(paragraph: str) -> Statement:
        """The first line is `-- NAME VALUES`, with the values as a JSON array. The server infers their types."""
        header, sql = paragraph.split("\n", 1)
        _, name, values = header.split(" ", 2)
        return Statement(name, [None if value is None else str(value) for value in json.loads(values)], sql)

    def is_ordered(self) -> bool:
        return "ORDER BY" in self.sql.rsplit(")", 1)[-1]


class Server:
    def __init__(self, conninfo: str) -> None:
        self.connection = psycopg.connect(conninfo, autocommit=True, cursor_factory=psycopg.RawCursor)
        self.connection.execute("SET timezone = 'UTC'")
        self.clock = server_clock(self.connection.fileno())

    def load(self, schema: Path, rows: int) -> None:
        for paragraph in schema.read_text().replace(":rows", str(rows)).split("\n\n"):
            self.connection.execute(paragraph)

    def run(self, statement: Statement) -> tuple[float, object]:
        """Returns the CPU milliseconds, those of the rollback included, and the result."""
        # psycopg would deallocate its prepared statements if it saw the ROLLBACK.
        self.connection.pgconn.exec_(b"BEGIN")
        start = cpu_ms(self.clock)
        cursor = self.connection.execute(statement.sql, statement.values, prepare=True)
        self.connection.pgconn.exec_(b"ROLLBACK")
        ms = cpu_ms(self.clock) - start
        rows = cursor.fetchall() if cursor.description else []
        return ms, (cursor.statusmessage, rows if statement.is_ordered() else sorted(rows, key=repr))


def compare(statement: Statement, ours: Server, postgres: Server) -> tuple[float, float]:
    """The median milliseconds of each server."""
    own: list[float] = []
    other: list[float] = []
    while len(own) < (MAX_RUNS if sum(own + other) < BUDGET_MS else MIN_RUNS):
        (own_ms, found), (other_ms, expected) = ours.run(statement), postgres.run(statement)
        if found != expected:
            sys.exit(f"{statement.name}: {found!s:.500} differs from {expected!s:.500}")
        own.append(own_ms)
        other.append(other_ms)
    return statistics.median(own), statistics.median(other)


def report(statements: list[Statement], ours: Server, postgres: Server) -> None:
    print("| CPU ms | PhantomDB | PostgreSQL | Ratio |\n|---|---|---|---|")
    ratios, slow = [], []
    for statement in statements:
        own, other = compare(statement, ours, postgres)
        print(f"| {statement.name} | {own:.2f} | {other:.2f} | {own / other:.1f} |", flush=True)
        ratios.append(own / other)
        if own > max(SLOW_RATIO * other, SLOW_MS):
            slow.append(statement.name)
    print(f"\nGeometric mean of {len(ratios)} ratios: {statistics.geometric_mean(ratios):.2f}")
    print(f"Above {SLOW_RATIO} times and {SLOW_MS} ms: {', '.join(slow) or 'none'}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--postgres", metavar="CONNINFO", required=True)
    parser.add_argument("--application", choices=["shop", "clinic", "freight"], default="shop")
    parser.add_argument("--rows", type=int, default=200_000, help="of its main table; a multiple of 20,000")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="of statements")
    parser.add_argument("--loaded", action="store_true", help="use the tables of an earlier run")
    options = parser.parse_args()
    directory = HERE / options.application
    paragraphs = (directory / "statements.sql").read_text().split("\n\n")
    statements = {statement.name: statement for statement in map(Statement.parse, paragraphs)}
    names = options.only or list(statements)
    if unknown := [name for name in names if name not in statements]:
        parser.error(f"no such statement: {', '.join(unknown)}")
    ours, postgres = Server(""), Server(options.postgres)
    # The clock of a backend does not count parallel workers.
    postgres.connection.execute("SET jit = off; SET max_parallel_workers_per_gather = 0")
    if not options.loaded:
        ours.load(directory / "schema.sql", options.rows)
        postgres.load(directory / "schema.sql", options.rows)
    report([statements[name] for name in names], ours, postgres)


if __name__ == "__main__":
    main()
