"""Distributed queries on real nodes of one machine: CPU per node, equal results, kills and cancels.

Needs Linux, psql and pgbench. A part that compares results with `phantom.distribute = off` fails if one differs.
"""

import argparse
import re
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random

from random_queries import SCHEMA, WRITER, Generator

from cluster import Cluster, temporary_cluster, wait_until

BENCH = Path(__file__).parent
TPCH_TABLES = ["region", "nation", "part", "supplier", "partsupp", "customer", "orders", "lineitem"]
# The foreign keys that make table groups, which have to be known when ranges split.
TPCH_GROUPS = """ALTER TABLE lineitem ADD FOREIGN KEY (l_orderkey) REFERENCES orders;
    ALTER TABLE partsupp ADD FOREIGN KEY (ps_partkey) REFERENCES part"""
QUERIES, RETRIES = "phantomdb_distributed_queries_total", "phantomdb_distributed_retries_total"
# Enough ranges for six nodes.
LARGE_DATA = ["--range-size=64MiB"]
# The manual asks for this much beyond `--memory`, or for an eighth of it if that is more.
OVERHEAD_MIB = 384
SHUFFLE = "SELECT count(*), sum(n), sum(m) FROM (SELECT b.r, sum(a.n) n, count(*) m FROM a JOIN b ON a.r = b.k GROUP BY 1) q"


def run(cluster: Cluster, mode: str, text: str, node: int = 1) -> str:
    return cluster.sql(f"SET phantom.distribute = {mode};\n{text}", node)


def settle(cluster: Cluster) -> None:
    """Waits for compactions and columnar copies, whose CPU time is not that of a query."""

    def is_idle() -> bool:
        before = sum(cluster.cpu_seconds())
        time.sleep(1)
        return sum(cluster.cpu_seconds()) - before < 0.04 * len(cluster.running)

    wait_until(is_idle)


def measure(cluster: Cluster, mode: str, queries: dict[str, str], rounds: int) -> dict[str, tuple[str, list[float]]]:
    """The rows of each query, with floats rounded, and its CPU seconds on each node. Earlier rounds have the copies built."""
    for _ in range(3):
        for query in queries.values():
            run(cluster, mode, query)
        settle(cluster)
    results = {}
    for name, query in queries.items():
        before = cluster.cpu_seconds()
        rows = run(cluster, mode, f"{query};\n" * rounds)
        used = [(after - first) / rounds for first, after in zip(before, cluster.cpu_seconds(), strict=True)]
        results[name] = re.sub(r"\d+\.\d{9,}", lambda number: f"{float(number[0]):.9g}", rows), used
    return results


def compare_cpu(cluster: Cluster, queries: dict[str, str], arguments: argparse.Namespace) -> None:
    """On three nodes, where one has all rows for `off`, and again when the cluster has grown to `--nodes`."""
    alone = measure(cluster, "off", queries, arguments.rounds)
    baseline = sum(used[0] for _, used in alone.values())
    for nodes in sorted({3, arguments.nodes}):
        if nodes > 3:
            for _ in range(3, nodes):
                cluster.add(*LARGE_DATA, *arguments.start_args.split())
            wait_until(lambda: len(cluster.shares()) == len(cluster.running) and cluster.is_settled(), pause=2)
        spread = measure(cluster, "auto", queries, arguments.rounds)
        for name, (rows, used) in spread.items():
            if rows != alone[name][0]:
                raise AssertionError(f"{name} gives other rows")
            print(f"{name}: one node {alone[name][1][0]:.2f} s; nodes {' '.join(f'{it:.2f}' for it in used)}")
        shares = [sum(node) / baseline for node in zip(*(used for _, used in spread.values()), strict=True)]
        text = f"{nodes} nodes: equal rows, {cluster.metric(RETRIES):.0f} restarts; of one node's {baseline:.2f} s"
        print(f"{text} the busiest takes {max(shares):.2f}, all {sum(shares):.2f}", flush=True)


def copy_tpch(cluster: Cluster, files: str, tables: list[str]) -> None:
    for table in tables:
        cluster.sql(f"\\copy {table} FROM '{files}/{table}.csv' CSV HEADER")


def tpch_queries() -> dict[str, str]:
    return {path.stem: path.read_text() for path in sorted(BENCH.glob("tpch/q*.sql"))}


def tpch(cluster: Cluster, arguments: argparse.Namespace) -> None:
    cluster.sql((BENCH / "tpch/schema.sql").read_text() + TPCH_GROUPS)
    copy_tpch(cluster, arguments.tpch, TPCH_TABLES)
    cluster.sql("ANALYZE")
    compare_cpu(cluster, tpch_queries(), arguments)


def peak_mib(cluster: Cluster) -> list[int]:
    """Returns the highest resident size that each node has had."""
    statuses = (Path(f"/proc/{node.process.pid}/status").read_text() for node in cluster.running.values())
    return [int(status.split("VmHWM:")[1].split()[0]) >> 10 for status in statuses]


def preload(cluster: Cluster, arguments: argparse.Namespace) -> None:
    """Loads tables into a standalone node, which bypasses its log, and restarts it as the first node of a cluster."""
    cluster.sql((BENCH / "tpch/schema.sql").read_text())
    copy_tpch(cluster, arguments.tpch, arguments.preload)
    # ANALYZE waits until the loads are resolved, so the snapshots carry each row once.
    cluster.sql("ANALYZE")
    print(f"preloaded; peak {peak_mib(cluster)[0]} MiB", flush=True)
    cluster.kill(1)
    cluster.is_standalone = False
    cluster.start(1)


def large(cluster: Cluster, arguments: argparse.Namespace) -> None:
    """Each query once, for data that is too large to be measured in several rounds. Fails if a node exceeds its memory."""
    preload(cluster, arguments)
    for _ in range(1, arguments.nodes):
        cluster.add(*arguments.start_args.split())
    wait_until(lambda: cluster.sql("SELECT min(cardinality(voters)) >= 3 FROM pg_ranges") == "t", pause=2)
    rest = [table for table in TPCH_TABLES if table not in arguments.preload]
    copy_tpch(cluster, arguments.tpch, rest)
    cluster.sql(f"ANALYZE {', '.join(rest)}")
    print(f"loaded; peaks {peak_mib(cluster)} MiB", flush=True)
    for name, query in tpch_queries().items():
        began = time.monotonic()
        rows = len(run(cluster, "auto", query).splitlines())
        print(f"{name}: {rows} rows in {time.monotonic() - began:.1f} s; peaks {peak_mib(cluster)} MiB", flush=True)
    plans, restarts, budgets = (int(cluster.metric(name)) for name in (QUERIES, RETRIES, "phantomdb_memory_budget_bytes"))
    print(f"{plans} distributed plans, {restarts} restarts")
    budget_mib = budgets // arguments.nodes >> 20
    limit_mib = budget_mib + max(OVERHEAD_MIB, budget_mib // 8)
    if max(peak_mib(cluster)) > limit_mib:
        raise AssertionError(f"a node has exceeded {limit_mib} MiB")


def transactions(cluster: Cluster, arguments: argparse.Namespace) -> None:
    """The CPU time of all nodes per pgbench transaction, with `auto` and `off`. The runs of a pair are so short that the
    machine's speed hardly changes between them."""

    def cost(script: str, count: int, mode: str) -> float:
        before = sum(cluster.cpu_seconds())
        options = f"options=-cphantom.distribute={mode}"
        cluster.run(1, "pgbench", "-n", "-Mprepared", "-c8", f"-t{count}", "-b", script, options)
        return sum(cluster.cpu_seconds()) - before

    cluster.run(1, "pgbench", "-is2")
    settle(cluster)
    for script, count in (("select-only", 400), ("tpcb-like", 20)):
        orders = (("auto", "off") if pair % 2 else ("off", "auto") for pair in range(arguments.pairs))
        pairs = [{mode: cost(script, count, mode) for mode in order} for order in orders]
        low, middle, high = statistics.quantiles(pair["auto"] / pair["off"] for pair in pairs)
        print(f"{script}: auto takes {middle:.3f} of off; quartiles {low:.3f} and {high:.3f}", flush=True)


def events(cluster: Cluster, arguments: argparse.Namespace) -> None:
    cluster.sql((BENCH / "events/schema.sql").read_text())
    cluster.sql(f"\\copy events FROM '{arguments.events}'\nANALYZE")
    texts = (BENCH / "events/queries.sql").read_text().split("\n\n")
    compare_cpu(cluster, {text[3:6]: text for text in texts}, arguments)


@contextmanager
def in_background(*steps: Callable[[], object]) -> Iterator[None]:
    """Repeats each step on a thread of its own."""
    stopped = threading.Event()

    def repeat(step: Callable[[], object]) -> None:
        while not stopped.is_set():
            step()

    running = [ThreadPoolExecutor().submit(repeat, step) for step in steps]
    try:
        yield
    finally:
        stopped.set()
        for thread in running:
            thread.result()


def generated(cluster: Cluster, arguments: argparse.Namespace) -> None:
    """Each batch of queries runs in one snapshot, beside a writer and while the replicas of two tables move."""
    cluster.sql(SCHEMA.format(rows=arguments.rows))
    cluster.sql(f"SELECT pg_split_range('a', n * {arguments.rows // 5}) FROM generate_series(1, 4) n")
    generator, random = Generator(arguments.seed, arguments.rows), Random(arguments.seed)

    def move() -> None:
        replicas = random.choice([1, 3])
        cluster.sql(f"ALTER TABLE a SET (replicas = {replicas}); ALTER TABLE b SET (replicas = {replicas})")
        time.sleep(10)

    def compare(batch: list[str], node: int) -> None:
        text = "".join(f"{query};\n\\echo ===\n" for query in batch)
        script = f"BEGIN ISOLATION LEVEL REPEATABLE READ;\n{text}SET phantom.distribute = always;\n{text}"
        results = [result.strip() for result in run(cluster, "off", script, node).split("===")]
        for query, alone, spread in zip(batch, results, results[len(batch) :], strict=False):
            if alone != spread:
                raise AssertionError(f"{query}\ngives\n{spread}\ninstead of\n{alone}")

    writer = WRITER.format(rows=arguments.rows)
    with in_background(move, lambda: cluster.run(1, "pgbench", "-n", "-R10", "-T2", "--max-tries=10", "-f-", text=writer)):
        for first in range(0, arguments.queries, 20):
            compare([generator.query() for _ in range(20)], first // 20 % len(cluster.running) + 1)
    plans, restarts, moves = (int(cluster.metric(name)) for name in (QUERIES, RETRIES, "phantomdb_replicas_removed_total"))
    print(f"{arguments.queries} queries give equal rows: {plans} distributed plans, {restarts} restarts, {moves} replica moves")


def kills(cluster: Cluster, arguments: argparse.Namespace) -> None:
    """A node other than the meta leader dies while two clients run queries."""
    cluster.sql(SCHEMA.format(rows=arguments.rows))
    expected, outcomes = run(cluster, "off", SHUFFLE), {"right": 0, "failed": 0}

    def query() -> None:
        try:
            if set(run(cluster, "always", f"{SHUFFLE};" * 5).splitlines()) != {expected}:
                raise AssertionError("a query gives other rows")
            outcomes["right"] += 5
        except subprocess.CalledProcessError as error:
            print(error.stderr, file=sys.stderr)
            outcomes["failed"] += 1

    def runs_tasks(node: int) -> bool:
        plan = run(cluster, "always", f"EXPLAIN {SHUFFLE}")
        return any(str(node) in line for line in plan.splitlines() if "Nodes:" in line)

    with in_background(query, query):
        for kill in range(arguments.kills):
            node = kill % (len(cluster.running) - 1) + 2
            cluster.kill(node)
            cluster.start(node)
            wait_until(partial(runs_tasks, node), pause=0.1)
    restarts = int(cluster.metric(RETRIES))
    print(f"{arguments.kills} kills: {outcomes['right']} right results, {outcomes['failed']} errors, {restarts} restarts")


def temporary_files(cluster: Cluster) -> list[Path]:
    return [path for path in (cluster.directory / "tmp").rglob("*") if path.is_file()]


def cancels(cluster: Cluster, arguments: argparse.Namespace) -> None:
    """By `statement_timeout`, at random moments. Every 25th query runs long enough to spill with `--memory 256MiB`."""
    cluster.sql(SCHEMA.format(rows=arguments.rows))
    rows = "SELECT DISTINCT a.t || b.k || ' ' || a.k t FROM a JOIN b ON a.r % 500 = b.r"
    random, spills = Random(arguments.seed), set()
    timeouts = (random.randint(1, 1500 if number % 25 == 0 else 60) for number in range(arguments.cancels))
    script = "".join(f"SET statement_timeout = {it}; SELECT max(t) FROM ({rows}) q;\n\\echo :SQLSTATE\n" for it in timeouts)

    def watch() -> None:
        with suppress(FileNotFoundError):
            spills.update(temporary_files(cluster))
        time.sleep(0.1)

    with in_background(watch):
        states = cluster.run(1, "psql", "-XqAt", text=f"SET phantom.distribute = always;\n{script}").split()
    wait_until(lambda: cluster.metric("phantomdb_distributed_open_queries") == 0 and not temporary_files(cluster))
    if states.count("57014") != arguments.cancels:
        raise AssertionError(f"the outcomes are {set(states)}")
    print(f"{arguments.cancels} cancels: no query is open, and none of {len(spills)} temporary files is left")


def main() -> None:
    parts = {part.__name__: part for part in (tpch, events, large, transactions, generated, kills, cancels)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("parts", nargs="*", default=["generated", "kills", "cancels"], help=", ".join(parts))
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--memory", default="2GiB", help="of each node")
    parser.add_argument("--tpch", default="/var/tmp/phantomdb-tpch/tpch-1-csv", help="the files that `bench tpch` has made")
    parser.add_argument("--preload", nargs="*", default=[], help="tables that `large` loads before the other nodes join")
    parser.add_argument("--start-args", default="", help="more arguments for `phantomdb start`")
    parser.add_argument("--events", help="the file that `bench events` has made")
    parser.add_argument("--rows", type=int, default=55000, help="of the tables of generated, kills and cancels")
    for name, default in {"rounds": 3, "pairs": 150, "queries": 20000, "kills": 200, "cancels": 1000, "seed": 1}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    arguments = parser.parse_args()
    for part in [parts[name] for name in arguments.parts]:
        with temporary_cluster(arguments.binary) as cluster:
            cluster.memory = arguments.memory
            cluster.is_standalone = part is large
            grows = part in (tpch, events)
            options = ["--spread=always"] if part is generated else LARGE_DATA if grows and arguments.nodes > 3 else []
            for _ in range(3 if grows else 1 if part is large else arguments.nodes):
                cluster.add(*options, *arguments.start_args.split())
            part(cluster, arguments)


if __name__ == "__main__":
    main()
