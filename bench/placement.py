"""Placed ranges on real nodes of one machine: rebalancing under load, latency across regions, the cost of idle ranges, a
database, a COPY and a cluster's restore that are larger than a disk, and a rolling upgrade.

Needs Linux, psql and pgbench.
Usage: placement.py BINARY [rebalance] [regions] [idle] [--ranges N] [large] [copy] [restore] [upgrade --old BINARY]
`large`, `copy` and `restore` mount small file systems, and so need root.
"""

import argparse
import os
import re
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import count, takewhile
from pathlib import Path

from cluster import PLACED, TIMEOUT_SECONDS, Cluster, temporary_cluster, wait_until

RATE = 100
DISK_MIB = 700
COPY_DISK_MIB = 1000
BALANCES = """SELECT (SELECT sum(abalance) FROM pgbench_accounts) = sum(delta)
                 AND (SELECT sum(tbalance) FROM pgbench_tellers) = sum(delta) FROM pgbench_history"""
CHECKSUM = "SELECT count(*), sum(hashtext(aid || ' ' || bid)) FROM pgbench_accounts"
RANDOM_CHECKSUM = "SELECT count(*), sum(hashtext(md5(v))), sum(length(v)) >> 20 FROM t"


def skew(values: list[int]) -> float:
    return max(abs(value / statistics.mean(values) - 1) for value in values)


def under_load(cluster: Cluster, name: str, step: Callable[[], object]) -> None:
    """TPC-B in runs of 5 s, for as long as the step takes. pgbench fails at any error that is not retryable."""
    done, began = ThreadPoolExecutor().submit(step), time.monotonic()
    while not done.done():
        log = f"--log-prefix={cluster.directory}/latency-{time.monotonic_ns()}"
        cluster.run(1, "pgbench", "-n", "-Mprepared", "-c4", f"-R{RATE}", "-T5", "--max-tries=10", "-l", log)
    done.result()
    latencies = []
    for path in list(cluster.directory.glob("latency-*")):
        latencies += [int(line.split()[2]) / 1000 for line in path.read_text().splitlines()]
        path.unlink()
    text = f"{name}: {time.monotonic() - began:.0f} s, p50 {statistics.median(latencies):.1f} ms"
    text += f", p99 {statistics.quantiles(latencies, n=100)[-1]:.0f} ms"
    if shares := cluster.shares():
        _, sizes, leaders = map(list, zip(*shares, strict=True))
        text += f"; off even: bytes {skew(sizes):.0%}, leaders {skew(leaders):.0%}"
        text += f"; largest share {3 * max(sizes) / sum(sizes):.0%}"
    print(text, flush=True)


def rebalance(cluster: Cluster) -> None:
    option = "--replace-after=5s"
    for _ in range(3):
        cluster.add(option)
    cluster.run(1, "pgbench", "-iq", "-s10", "-IdtpG")
    cluster.sql("SELECT pg_split_range('pgbench_accounts', aid) FROM generate_series(20000, 980000, 20000) aid")
    checksum = cluster.sql(CHECKSUM)

    def grow() -> None:
        cluster.sql("ALTER TABLE pgbench_accounts SET (replicas = 3)")
        for _ in range(3):
            cluster.add(option)
        wait_until(lambda: len(cluster.shares()) == 6 and cluster.is_settled(), pause=1)

    def lose_one() -> None:
        cluster.kill(6)
        wait_until(lambda: len(cluster.shares()) == 5 and cluster.is_settled(), pause=1)

    def decommission(*nodes: str) -> None:
        for node in nodes:
            cluster.run(1, cluster.binary, "node", "decommission", node, f"--data-dir={cluster.directory}/1")

    under_load(cluster, "warm-up", lambda: time.sleep(19))
    under_load(cluster, "3 nodes", lambda: time.sleep(9))
    under_load(cluster, "to 6 nodes", grow)
    under_load(cluster, "a node dies", lose_one)
    # A repair does not yield to clients, so none may be left for the last step.
    decommission("6")
    cluster.add(option)
    wait_until(lambda: len(cluster.shares()) == 6 and cluster.is_settled(), pause=1)
    under_load(cluster, "6 nodes", lambda: time.sleep(9))
    under_load(cluster, "to 3 nodes", lambda: decommission("7", "5", "4"))
    if cluster.sql(CHECKSUM) != checksum or cluster.sql(BALANCES) != "t":
        raise AssertionError("the tables have changed")
    print(f"checksum and balances agree; {cluster.sql(f'SELECT count(*) FROM {PLACED}')} ranges")


def regions(cluster: Cluster) -> None:
    for region in ("eu", "us", "asia") * 3:
        cluster.add(f"--locality=region={region}", "--region-latency=60ms")
    for home, others in (("eu", "us,asia"), ("us", "eu,asia")):
        for name, policy in ((home, f"'{home}'"), (f"{home}_safe", f"'{home},{others}', survive = region")):
            cluster.sql(f"CREATE TABLESPACE {name} WITH (regions = {policy})")
            cluster.sql(f"CREATE TABLE {name} (k int PRIMARY KEY) TABLESPACE {name}")
    wait_until(lambda: cluster.sql(f"SELECT count(*) FROM {PLACED} AND cardinality(tables) = 1") == "4" and cluster.is_settled())
    for node, table in ((1, "eu"), (1, "eu_safe"), (2, "us"), (2, "us_safe")):
        medians = []
        for statement in (f"INSERT INTO {table} VALUES (%d);", f"SELECT FROM {table} WHERE k = %d;"):
            output = cluster.sql("\\timing on\n" + "\n".join(statement % k for k in range(41)), node)
            medians.append(statistics.median(map(float, re.findall(r"Time: ([\d.]+)", output))))
        print(f"table {table}, client in its first region: commit {medians[0]:.0f} ms, read {medians[1]:.1f} ms", flush=True)
    lose_region(cluster)


def lose_region(cluster: Cluster) -> None:
    """Kills `eu`, with the meta leader, while clients in the other regions write to the tables that survive a region."""

    def write(node: int, table: str) -> list[str]:
        acknowledged, end = [], time.monotonic() + 20
        for key in takewhile(lambda _: time.monotonic() < end, count(node * 10000)):
            with suppress(subprocess.CalledProcessError):
                acknowledged.append(cluster.sql(f"INSERT INTO {table} VALUES ({key}) RETURNING k", node))
        return acknowledged

    writers = [(2, "eu_safe"), (3, "us_safe"), (5, "us_safe"), (6, "eu_safe")]
    runs = [ThreadPoolExecutor().submit(write, *writer) for writer in writers]
    time.sleep(8)
    for node in (1, 4, 7):
        cluster.kill(node)
    commit = "INSERT INTO eu_safe VALUES (-1) ON CONFLICT DO NOTHING; SELECT 1"
    pause = wait_until(lambda: cluster.sql(commit, 2) == "1", pause=0.02)
    for (_, table), run in zip(writers, runs, strict=True):
        if not set(run.result()) <= set(cluster.sql(f"TABLE {table}", 2).split()):
            raise AssertionError(f"{table} lacks commits")
    commits = sum(len(run.result()) for run in runs)
    print(f"region eu dies: a commit after {pause:.1f} s; all {commits} acknowledged commits are there")


def idle(cluster: Cluster, ranges: int) -> None:
    for _ in range(5):
        cluster.add()
    began = time.monotonic()
    cluster.sql(f"CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t SELECT generate_series(0, {ranges} - 1)")
    cluster.sql(f"SELECT pg_split_range('t', k) FROM generate_series(1, {ranges} - 1) k")
    wait_until(cluster.is_settled, pause=5)
    print(f"{ranges} ranges on 5 nodes are placed after {time.monotonic() - began:.0f} s", flush=True)
    time.sleep(15)
    before = cluster.cpu_seconds()
    time.sleep(10)
    shares = [(after - first) / 10 for first, after in zip(before, cluster.cpu_seconds(), strict=True)]
    print(f"idle, of a core: meta leader {shares[0]:.1%}, busiest other node {max(shares[1:]):.1%}", flush=True)
    cluster.kill(1)
    first = wait_until(lambda: cluster.sql(f"UPDATE t SET k = k WHERE k = {ranges // 2} RETURNING 1", 2) == "1", pause=0.02)
    rest = wait_until(lambda: cluster.sql("SELECT count(*) FROM t", 2) == str(ranges))
    print(f"the meta leader dies: a commit after {first:.1f} s, a scan of all ranges after {first + rest:.1f} s")


@contextmanager
def nine_small_disks(cluster: Cluster, mib: int) -> Iterator[list[Path]]:
    """For the data directories of the next nodes."""
    disks = [cluster.directory / str(node) for node in range(1, 10)]
    # Memtables, and the files of their compactions, have to be small beside such a disk.
    cluster.memory = "256MiB"
    with ExitStack() as mounts:
        for disk in disks:
            disk.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}M", "tmpfs", disk], check=True)
            mounts.callback(subprocess.check_call, ["umount", "--lazy", str(disk)])
        yield disks


def random_rows(first: int, count: int) -> str:
    """They do not compress."""
    return "".join(f"{k}\t\\\\x{os.urandom(1024).hex()}\n" for k in range(first, first + count))


def large(cluster: Cluster) -> None:
    """The rows have three replicas."""
    with nine_small_disks(cluster, DISK_MIB) as disks:
        for _ in disks:
            cluster.add("--range-size=32MiB", "--gc-ttl=5s")
        in_large, began = "\\c large\n", time.monotonic()
        cluster.sql(f"CREATE DATABASE large;{in_large}CREATE TABLE t (k int PRIMARY KEY, v bytea) WITH (replicas = 3)")
        for first in range(0, 1100 * DISK_MIB, 2000):
            cluster.run(1, "psql", "large", "-Xc", "COPY t FROM STDIN", text=random_rows(first, 2000))
        loaded, expected = time.monotonic(), cluster.sql(in_large + RANDOM_CHECKSUM)
        cluster.sql(f"BACKUP DATABASE large TO '{cluster.directory}/backups'; DROP DATABASE large")
        backed_up = time.monotonic()
        wait_until(lambda: all(shutil.disk_usage(disk).used < DISK_MIB << 18 for disk in disks), pause=2)
        emptied = time.monotonic()
        cluster.sql(f"RESTORE DATABASE large FROM '{cluster.directory}/backups'")
        times = f"load {loaded - began:.0f} s, backup {backed_up - loaded:.0f} s, restore {time.monotonic() - emptied:.0f} s"
        if cluster.sql(in_large + RANDOM_CHECKSUM) != expected:
            raise AssertionError("the table has changed")
        print(f"{expected.split('|')[2]} MiB of rows on nine disks of {DISK_MIB} MiB: {times}; the checksums agree")


def copy(cluster: Cluster) -> None:
    """One statement on a gateway loads rows with one replica, while three other gateways are killed and started again."""
    total = COPY_DISK_MIB * 11 // 10
    options = "--range-size=16MiB", "--spread=always", "--election-timeout=3s", "--set=phantom.follow_data=off"
    with nine_small_disks(cluster, COPY_DISK_MIB) as disks:
        for _ in disks:
            cluster.add(*options)
        cluster.sql("CREATE TABLE t (k int PRIMARY KEY, v bytea) WITH (replicas = 1)")
        wait_until(lambda: cluster.is_settled() and cluster.sql("SELECT pg_backend_node()", 2) == "2")
        psql = ["psql", f"host=127.0.0.1 port={cluster.nodes[2].port} user=postgres", "-Xqc", "COPY t FROM STDIN"]
        began, fullest, victims = time.monotonic(), 0, {total * quarter // 4: 3 + quarter for quarter in (1, 2, 3)}
        with subprocess.Popen(psql, stdin=subprocess.PIPE, text=True) as load:
            for mib in range(total):
                print(random_rows(mib * 1024, 1024), end="", file=load.stdin)
                fullest = max(fullest, *(shutil.disk_usage(disk).used >> 20 for disk in disks))
                if mib in victims:
                    cluster.kill(victims[mib])
                    cluster.start(victims[mib])
        seconds = time.monotonic() - began
        if load.returncode or cluster.sql("SELECT count(*) >> 10, sum(length(v)) >> 20 FROM t") != f"{total}|{total}":
            raise AssertionError("the COPY has failed")
        print(f"one COPY of {total} MiB on nine disks of {COPY_DISK_MIB} MiB: {seconds:.0f} s, at most {fullest} MiB of a disk")


def back_up_random_rows(binary: str, mib: int, location: Path) -> str:
    """From a node of its own. Returns their checksum."""
    with temporary_cluster(binary) as source:
        source.add()
        source.sql("CREATE TABLE t (k int PRIMARY KEY, v bytea) WITH (replicas = 3)")
        for first in range(0, mib * 1024, 2048):
            source.run(1, "psql", "-Xc", "COPY t FROM STDIN", text=random_rows(first, 2048))
        source.sql(f"BACKUP CLUSTER TO '{location}'")
        return source.sql(RANDOM_CHECKSUM)


def restore(cluster: Cluster) -> None:
    """The rows get three replicas. The meta leader is killed after each quarter, and started again."""
    location, total = cluster.directory / "backups", DISK_MIB * 11 // 10
    expected = back_up_random_rows(cluster.binary, total, location)
    with nine_small_disks(cluster, DISK_MIB) as disks:
        arguments = f"--from={location}", f"--data-dir={disks[0]}", f"--nodes={len(disks)}"
        subprocess.run([cluster.binary, "restore", *arguments], check=True, stdout=subprocess.DEVNULL)
        began, fullest, kills = time.monotonic(), 0, 0
        cluster.awaits_sql = False
        for _ in disks:
            cluster.add("--range-size=32MiB")
        while (state := cluster.page(1, "ready")) != "ready\n":
            fullest = max(fullest, *(shutil.disk_usage(disk).used >> 20 for disk in disks))
            if (percent := re.search(r"(\d+) %", state)) and kills < min(3, int(percent[1]) // 25):
                cluster.kill(leader := cluster.meta_leader())
                cluster.start(leader)
                kills += 1
            if time.monotonic() - began > TIMEOUT_SECONDS:
                raise TimeoutError(state)
            time.sleep(0.1)
        seconds, moves = time.monotonic() - began, cluster.metric("phantomdb_replicas_fetched_total")
        if kills < 3 or cluster.sql(RANDOM_CHECKSUM) != expected:
            raise AssertionError(f"the table differs, or {kills} kills were too few")
        text = f"a restore of {total} MiB on nine disks of {DISK_MIB} MiB: {seconds:.0f} s through {kills} kills"
        print(f"{text}, at most {fullest} MiB of a disk, {moves:.0f} replicas copied; the checksums agree")


def upgrade(cluster: Cluster, old: str) -> None:
    """A client writes through the nodes in turn all the while, and a prepared transaction stays open."""
    new, cluster.binary = cluster.binary, old
    for _ in range(5):
        cluster.add()
    cluster.run(1, "pgbench", "-iq", "-s2")
    cluster.sql("CREATE TABLE acknowledged (k int PRIMARY KEY)")
    cluster.sql("BEGIN; INSERT INTO acknowledged VALUES (-1); PREPARE TRANSACTION 'open'")
    checksum, cluster.binary = cluster.sql(CHECKSUM), new

    def roll() -> None:
        for node in range(1, 6):
            cluster.stop(node)
            cluster.start(node)
            time.sleep(4)
        cluster.sql("SELECT pg_split_range('pgbench_accounts', aid) FROM generate_series(20000, 180000, 20000) aid")
        wait_until(lambda: len(cluster.shares()) == 5 and cluster.is_settled(), pause=1)

    rolled, acknowledged = ThreadPoolExecutor().submit(roll), []
    for key in takewhile(lambda _: not rolled.done(), count()):
        with suppress(subprocess.CalledProcessError):
            cluster.run(key % 5 + 1, "pgbench", "-n", "-t50")
            acknowledged.append(cluster.sql(f"INSERT INTO acknowledged VALUES ({key}) RETURNING k", key % 5 + 1))
    rolled.result()
    cluster.sql("COMMIT PREPARED 'open'")
    for node in range(1, 6):
        is_whole = {"-1", *acknowledged} <= set(cluster.sql("TABLE acknowledged", node).split())
        if not is_whole or cluster.sql(CHECKSUM, node) != checksum or cluster.sql(BALANCES, node) != "t":
            raise AssertionError(f"node {node} lacks commits")
    print(f"five nodes upgraded and placed; all {51 * len(acknowledged)} acknowledged commits add up")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("parts", nargs="*", default=["rebalance", "regions", "idle"])
    parser.add_argument("--ranges", type=int, default=5000)
    parser.add_argument("--old", help="the binary to upgrade from")
    arguments = parser.parse_args()
    parts: dict[str, Callable[[Cluster], None]] = {
        "rebalance": rebalance,
        "regions": regions,
        "idle": lambda cluster: idle(cluster, arguments.ranges),
        "large": large,
        "copy": copy,
        "restore": restore,
        "upgrade": lambda cluster: upgrade(cluster, arguments.old),
    }
    for part in [parts[name] for name in arguments.parts]:
        with temporary_cluster(arguments.binary) as cluster:
            part(cluster)


if __name__ == "__main__":
    main()
