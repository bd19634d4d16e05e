"""Searches by BRIN, GiST, SP-GiST and GIN on the PhantomDB that libpq's variables name, beside PostgreSQL.

Each run has a new operand, and both servers must give the same rows. They must run on this Linux machine.
"""
import argparse
import hashlib
import ipaddress
import itertools
import random
import re
import statistics
import sys
import time
from dataclasses import dataclass
from typing import Any

import psycopg
from server_clock import cpu_ms, server_clock


@dataclass
class Table:
    """`value` is computed from `id`, and from `x` and `y`, which are uniform below 1,000. Searches use `operands`."""

    value: str
    indexes: list[str]
    searches: dict[str, str]


NEAREST = "ORDER BY v <-> '({y}, {x})'::point LIMIT 10"
EARTH = "ll_to_earth('{latitude}', '{longitude}')"
TABLES = {
    "timestamptz": Table("to_timestamp(id)", ["brin (v)"], {
        "a minute": "WHERE v BETWEEN to_timestamp('{id}') AND to_timestamp('{id}'::int + 59)",
        "an hour": "WHERE v BETWEEN to_timestamp('{id}') AND to_timestamp('{id}'::int + 3599)",
    }),
    "point": Table("point(x, y)", ["gist (v)", "spgist (v)"], {
        "in a box": "WHERE v <@ '{small_box}'::box",
        "in a large box": "WHERE v <@ '{large_box}'::box",
        "nearest": NEAREST,
    }),
    "box": Table("box(point(x, y), point(x + id % 7 / 4.0, y + id % 5 / 4.0))", ["gist (v)"], {
        "overlap": "WHERE v && '{small_box}'",
        "nearest": NEAREST,
    }),
    "cube": Table("ll_to_earth(30 + y / 50, x / 50)::cube", ["gist (v)"], {
        "`earth_box`": f"WHERE earth_box({EARTH}, 4000) @> v",
        "nearest": f"ORDER BY v <-> {EARTH} LIMIT 10",
    }),
    "inet": Table("set_masklen(inet '10.0.0.0' + (x * 16000)::int, 32 - id % 7)", ["gist (v inet_ops)"], {
        "in a network": "WHERE v <<= '{address}/24'",
        "around an address": "WHERE v >>= '{address}'",
    }),
    "ltree": Table("text2ltree(x::int || '.' || (y / 20)::int || '.' || id)", ["gist (v)"], {
        "descendants": "WHERE v <@ '{parent}'",
        "ancestors": "WHERE v @> '{parent}.{id}.1'",
    }),
    "tsvector": Table("('a' || (x * 20)::int || ' b' || y::int / 100)::tsvector", ["gist (v)", "gin (v)"], {
        "a rare and a common word": "WHERE v @@ 'a{x:.0f} & b3'",
    }),
    "text": Table("left(md5(id::text), 6)", ["gist (v gist_trgm_ops)"], {
        "`LIKE`": "WHERE v LIKE '%{word:.4}%'",
        "similar": "WHERE v % '{word}'",
    }),
}
# The literals that have a field. A prepared statement has parameters instead.
OPERAND = re.compile(r"'([^']*\{[^']*)'")
MIN_RUNS = 15
PRIMES = {"x": 999_983, "y": 999_979}


def load(server: Any, table: Table, rows: int) -> None:
    coordinates = ", ".join(f"(id + 5000::int8) * id % {p} * id % {p} / 1000::float8 AS {name}" for name, p in PRIMES.items())
    source = f"SELECT id, {table.value} AS v FROM (SELECT id, {coordinates} FROM generate_series(1, {rows}) id) s"
    server.execute(f"CREATE TABLE searched AS {source} WITH NO DATA")
    server.execute("ALTER TABLE searched ADD PRIMARY KEY (id)")
    server.execute(f"INSERT INTO searched {source}")


def operands(row: int) -> dict[str, object]:
    x, y = ((row + 5000) * row * row % prime / 1000 for prime in PRIMES.values())
    return {
        "id": row, "x": x, "y": y, "latitude": 30 + y / 50, "longitude": x / 50,
        "small_box": f"{x}, {y}, {x + 3}, {y + 3}", "large_box": f"{x}, {y}, {x + 32}, {y + 32}",
        "address": ipaddress.ip_address("10.0.0.0") + round(x * 16000),
        "parent": f"{x:.0f}.{y / 20:.0f}", "word": hashlib.md5(str(row).encode()).hexdigest()[:6],
    }


def compare(servers: list[Any], search: str, options: argparse.Namespace, *, prepare: bool) -> tuple[float, float, float, float]:
    """Alternates the servers. Returns the medians of the rows and of each server's milliseconds, and the CPU ratio."""
    query, numbers = f"SELECT id FROM searched {search}", itertools.count(1)
    generic = OPERAND.sub(lambda _: f"${next(numbers)}", query)
    clocks = [server_clock(server.fileno()) for server in servers]
    before = [cpu_ms(clock) for clock in clocks]
    dice, deadline = random.Random(), time.monotonic() + options.seconds
    times: tuple[list[float], list[float]] = ([], [])
    counts: list[int] = []
    while len(counts) < MIN_RUNS or time.monotonic() < deadline:
        fields = operands(dice.randint(1, options.rows))
        literal, results = query.format(**fields), []
        arguments = (generic, [text.format(**fields) for text in OPERAND.findall(query)]) if prepare else (literal, None)
        for side, server in enumerate(servers):
            start = time.perf_counter()
            cursor = server.execute(*arguments, prepare=prepare)
            times[side].append((time.perf_counter() - start) * 1000)
            results.append(sorted(cursor.fetchall()))
        if results[0] != results[1] and not is_tie(servers, literal):
            sys.exit(f"the rows differ: {literal}")
        counts.append(len(results[0]))
    ours, theirs = (cpu_ms(clock) - start for clock, start in zip(clocks, before, strict=True))
    return statistics.median(counts), statistics.median(times[0]), statistics.median(times[1]), ours / theirs


def is_tie(servers: list[Any], statement: str) -> bool:
    """Whether the servers have only cut off different rows of the same distance."""
    ours, theirs = (server.execute(statement.replace(" LIMIT", ", id LIMIT")).fetchall() for server in servers)
    return " LIMIT" in statement and ours == theirs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--postgres", metavar="CONNINFO", required=True)
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=float, default=1, help="for each search")
    parser.add_argument("--types", nargs="+", choices=list(TABLES), default=list(TABLES))
    options = parser.parse_args()
    servers = [psycopg.connect(info, autocommit=True, cursor_factory=psycopg.RawCursor) for info in ("", options.postgres)]
    for server in servers:
        for extension in ("cube", "earthdistance", "ltree", "pg_trgm"):
            server.execute(f"CREATE EXTENSION IF NOT EXISTS {extension}")
    print("| Type | Index | Search | Rows | PhantomDB | PostgreSQL | Ratio | Ratio of CPU | Ratio with literals |")
    print("|---" * 3 + "|---:" * 6 + "|")
    for name in options.types:
        for server in servers:
            load(server, TABLES[name], options.rows)
        for index in TABLES[name].indexes:
            for server in servers:
                server.execute(f"DROP INDEX IF EXISTS by_value; CREATE INDEX by_value ON searched USING {index}")
                server.execute("VACUUM ANALYZE searched")
            for title, search in TABLES[name].searches.items():
                _, own, other, _ = compare(servers, search, options, prepare=False)
                rows, ours, theirs, cpu = compare(servers, search, options, prepare=True)
                figures = f"{rows:,.0f} | {ours:.2f} ms | {theirs:.2f} ms | {ours / theirs:.2f} | {cpu:.2f} | {own / other:.2f}"
                print(f"| `{name}` | `{index.split()[0]}` | {title} | {figures} |", flush=True)
        for server in servers:
            server.execute("DROP TABLE searched")


if __name__ == "__main__":
    main()
