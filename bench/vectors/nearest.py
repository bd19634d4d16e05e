"""Compares nearest-neighbour search on the PhantomDB that libpq's variables name with pgvector's HNSW.

Both servers must run on this Linux machine. The tables vectors_wordnet and vectors_synthetic are replaced on both.
Fails if a ratio is above its target, or if PhantomDB does not reach the recall.
"""
import argparse
import functools
import json
import os
import statistics
import struct
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import embeddings
import numpy as np
import psycopg
from server_clock import cpu_ms, server_clock

LIMIT, RECALL = 10, 0.95
QUERIES, EXACT_QUERIES, INSERTS = 200, 20, 1000
# A filter on one tag passes 1 % of the rows.
TAGS = 100
# Each side is timed at the first of these that reaches the recall.
EF_SEARCH = (10, 15, 20, 25, 30, 35, 40, 50, 60, 70, 80, 100, 120, 140, 160, 200, 250, 300, 400, 600, 1000)
# The sides take turns of this many statements, so that both meet the same noise.
TURN = 20
SETS = {"wordnet": (embeddings.wordnet, 100_000), "synthetic": (embeddings.synthetic, 1_000_000)}
TARGETS = {
    "wordnet": {"build": 0.2, "search": 0.7, "search, 1 % filter": 0.2, "exact scan": 0.5, "insert": 0.3},
    "synthetic": {"search": 1.0},
}
# PostgreSQL runs these without parallel workers, so only CPU times compare.
PARALLEL = ("build", "exact scan")


class Cost(NamedTuple):
    elapsed_ms: float
    cpu_ms: float


class Data:
    """Rows to load, rows to insert later, and queries that are among neither. A row's id is its position."""

    def __init__(self, name: str, rows: int | None, cache: Path) -> None:
        generate, full_size = SETS[name]
        self.name, self.table, self.rows = name, f"vectors_{name}", rows or full_size
        self.vectors = embeddings.cached(generate, max(self.rows, full_size) + INSERTS + QUERIES, cache)
        self.queries = self.vectors[-QUERIES:]

    def searches(self, filtered: bool) -> list[str]:
        return [
            f"SELECT id FROM {self.table} {f'WHERE tag = {number % TAGS}' if filtered else ''} "
            f"ORDER BY v <=> {literal(query)} LIMIT {LIMIT}"
            for number, query in enumerate(self.queries)
        ]

    def neighbours(self, filtered: bool) -> list[set[int]]:
        ids, vectors = np.arange(self.rows), self.vectors[:self.rows]
        units, nearest = vectors / np.linalg.norm(vectors, axis=1, keepdims=True), []
        for number, query in enumerate(self.queries):
            rows = slice(number % TAGS, None, TAGS) if filtered else slice(None)
            nearest.append(set(ids[rows][np.argpartition(units[rows] @ query, -LIMIT)[-LIMIT:]].tolist()))
        return nearest

    def inserts(self) -> list[str]:
        ids = range(self.rows, self.rows + INSERTS)
        return [f"INSERT INTO {self.table} VALUES ({key}, {key % TAGS}, {literal(self.vectors[key])})" for key in ids]


def literal(vector: embeddings.Vectors) -> str:
    return "'[" + ",".join(map(str, vector)) + "]'"


class Server:
    def __init__(self, name: str, conninfo: str) -> None:
        self.name, self.connection = name, psycopg.connect(conninfo, autocommit=True, prepare_threshold=None)
        self.execute, self.clock = self.connection.execute, server_clock(self.connection.fileno())
        self.execute("CREATE EXTENSION IF NOT EXISTS vector")

    def cost(self, work: Callable[[], object]) -> Cost:
        before = cpu_ms(self.clock)
        return Cost(elapsed_ms(work), cpu_ms(self.clock) - before)

    def wait_until_idle(self) -> None:
        """Lets the background work after a load end, for at most two minutes."""
        for _ in range(120):
            if self.cost(lambda: time.sleep(1)).cpu_ms < 30:
                return

    def load(self, data: Data) -> None:
        dimensions = data.vectors.shape[1]
        self.execute(f"DROP TABLE IF EXISTS {data.table}")
        self.execute(f"CREATE TABLE {data.table} (id int PRIMARY KEY, tag int, v vector({dimensions}))")
        with self.connection.cursor().copy(f"COPY {data.table} FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "int4", "bytea"])
            for key, vector in enumerate(data.vectors[:data.rows].astype(">f4")):
                copy.write_row((key, key % TAGS, struct.pack(">hh", dimensions, 0) + vector.tobytes()))
        self.execute(f"VACUUM ANALYZE {data.table}")
        self.wait_until_idle()

    def build(self, data: Data, reuse: bool) -> Cost:
        """The cost of the index and its first answer. The index's comment keeps it for a later run."""
        index = f"{data.table}_{data.rows}"
        [(comment,)] = self.execute("SELECT obj_description(to_regclass(%s), 'pg_class')", [index])
        if reuse and comment:
            self.execute(f"DELETE FROM {data.table} WHERE id >= {data.rows}")
            self.execute(f"VACUUM {data.table}")
            return Cost(*json.loads(comment))
        self.load(data)
        statements = [f"CREATE INDEX {index} ON {data.table} USING hnsw (v vector_cosine_ops)", data.searches(False)[0]]
        cost = self.cost(lambda: [self.execute(sql) for sql in statements])
        self.execute(f"COMMENT ON INDEX {index} IS '{json.dumps(cost)}'")
        self.wait_until_idle()
        return cost

    def recall(self, searches: Sequence[str], neighbours: Sequence[set[int]]) -> float:
        found = sum(key in true for sql, true in zip(searches, neighbours, strict=True) for (key,) in self.execute(sql))
        return found / (LIMIT * len(searches))

    def tune(self, searches: Sequence[str], neighbours: Sequence[set[int]]) -> bool:
        """Sets hnsw.ef_search, and returns whether it reaches the recall."""
        for ef_search in EF_SEARCH:
            self.execute(f"SET hnsw.ef_search = {ef_search}")
            if (recall := self.recall(searches, neighbours)) >= RECALL:
                break
        scans = [line.partition("  (")[0].strip(" ->") for (line,) in self.execute("EXPLAIN " + searches[0]) if "Scan" in line]
        print(f"  {self.name}: recall {recall:.3f} at ef_search {ef_search}; {', '.join(scans)}", flush=True)
        return recall >= RECALL


def connect_peer(conninfo: str) -> Server:
    """pgvector builds its graph in memory, and a filtered search goes on until it has enough rows."""
    peer = Server("pgvector", conninfo)
    peer.execute("SET maintenance_work_mem = '2GB'; SET hnsw.iterative_scan = relaxed_order; SET jit = off")
    peer.execute("SET max_parallel_maintenance_workers = 0; SET max_parallel_workers_per_gather = 0")
    return peer


def elapsed_ms(work: Callable[[], object]) -> float:
    start = time.perf_counter()
    work()
    return (time.perf_counter() - start) * 1000


def alternate(servers: Sequence[Server], statements: Sequence[str]) -> list[Cost]:
    """Each server's median latency, and its mean CPU time with all that it did in the background meanwhile."""
    before = [cpu_ms(server.clock) for server in servers]
    latencies: dict[Server, list[float]] = {server: [] for server in servers}
    for first in range(0, len(statements), TURN):
        for server in servers:
            latencies[server] += [elapsed_ms(functools.partial(server.execute, sql)) for sql in statements[first:first + TURN]]
    return [
        Cost(statistics.median(latencies[server]), (cpu_ms(server.clock) - start) / len(statements))
        for server, start in zip(servers, before, strict=True)
    ]


def report(data: Data, part: str, costs: Sequence[Cost]) -> bool:
    """Prints both costs, and returns whether their ratio meets its target."""
    ours, peer = costs
    elapsed, cpu, target = ours.elapsed_ms / peer.elapsed_ms, ours.cpu_ms / peer.cpu_ms, TARGETS[data.name].get(part)
    met = target is None or (cpu if part in PARALLEL else elapsed) <= target
    verdict = "" if target is None else f"; target {target} {'met' if met else 'MISSED'}"
    print(f"{data.name}, {part}: elapsed {ours.elapsed_ms:.2f} / {peer.elapsed_ms:.2f} ms = {elapsed:.2f}, "
          f"CPU {ours.cpu_ms:.2f} / {peer.cpu_ms:.2f} ms = {cpu:.2f}{verdict}", flush=True)
    return met


def exact_scans(servers: Sequence[Server], data: Data) -> list[Cost]:
    searches, neighbours = data.searches(False)[:EXACT_QUERIES], data.neighbours(False)[:EXACT_QUERIES]
    for server in servers:
        server.execute("SET enable_indexscan = off")
        # Rounding may swap the last neighbour with the next row.
        if server.recall(searches, neighbours) < 0.99:
            sys.exit(f"the exact scan of {server.name} misses neighbours")
        server.wait_until_idle()
    costs = alternate(servers, searches)
    for server in servers:
        server.execute("RESET enable_indexscan")
    return costs


def compare(ours: Server, peer: Server, data: Data, reuse: bool) -> bool:
    servers, parts = [ours, peer], TARGETS[data.name]
    passed = report(data, "build", [server.build(data, reuse) for server in servers])
    for part, filtered, rounds in (("search", False, 5), ("search, 1 % filter", True, 1)):
        if part in parts:
            searches, neighbours = data.searches(filtered), data.neighbours(filtered)
            ours.execute("RESET hnsw.ef_search")
            print(f"  {ours.name}: recall {ours.recall(searches, neighbours):.3f} by default")
            passed &= ours.tune(searches, neighbours)
            peer.tune(searches, neighbours)
            passed &= report(data, part, alternate(servers, searches * rounds))
    if "exact scan" in parts:
        passed &= report(data, "exact scan", exact_scans(servers, data))
    if "insert" in parts:
        passed &= report(data, "insert", alternate(servers, data.inserts()))
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--postgres", required=True, help="connection string of a PostgreSQL with pgvector 0.8")
    parser.add_argument("--sets", nargs="+", choices=SETS, default=list(SETS))
    parser.add_argument("--rows", type=int, help=f"of each set, instead of its full size; at least {LIMIT * TAGS}")
    parser.add_argument("--reuse", action="store_true", help="keep an index that an earlier run has built, and its build time")
    parser.add_argument("--cache-dir", type=Path, default=Path("/var/tmp/phantomdb-vectors"), help="for the vectors")
    args = parser.parse_args()
    if not args.postgres:
        parser.error("--postgres is empty; with make, set PGVECTOR")
    if args.rows is not None and args.rows < LIMIT * TAGS:
        parser.error(f"--rows must be at least {LIMIT * TAGS}")
    ours, peer = Server("PhantomDB", ""), connect_peer(args.postgres)
    passed = [compare(ours, peer, Data(name, args.rows, args.cache_dir), args.reuse) for name in args.sets]
    print(f"load average {os.getloadavg()[0]:.1f}")
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
