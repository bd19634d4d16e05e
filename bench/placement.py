"""Placed ranges on real nodes of one machine: rebalancing under load, latency across regions, and the cost of idle ranges.

Needs Linux, psql and pgbench. Usage: placement.py BINARY [rebalance] [regions] [idle] [--ranges N]
"""

import argparse
import os
import re
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TIMEOUT_SECONDS = 600
RATE = 100
PLACED = "pg_ranges WHERE placement <> 'global'"
SHARES = f"""SELECT node, sum(bytes), count(*) FILTER (WHERE leader = node)
             FROM (SELECT * FROM {PLACED}) r, unnest(voters) node GROUP BY 1 ORDER BY 1"""
BALANCES = """SELECT (SELECT sum(abalance) FROM pgbench_accounts) = sum(delta)
                 AND (SELECT sum(tbalance) FROM pgbench_tellers) = sum(delta) FROM pgbench_history"""
CHECKSUM = "SELECT count(*), sum(hashtext(aid || ' ' || bid)) FROM pgbench_accounts"


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def wait_until(condition: Callable[[], bool], pause: float = 0.2) -> float:
    """Returns the seconds that it took. A failed query counts as "not yet"."""
    began = time.monotonic()
    while time.monotonic() - began < TIMEOUT_SECONDS:
        try:
            if condition():
                return time.monotonic() - began
        except subprocess.CalledProcessError:
            pass
        time.sleep(pause)
    raise TimeoutError("the cluster did not get there")


class Cluster:
    def __init__(self, binary: str, directory: Path) -> None:
        self.binary, self.directory = binary, directory
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.ports: dict[int, int] = {}
        self.join: list[str] = []

    def add(self, *options: str) -> None:
        node, rpc = len(self.ports) + 1, f"127.0.0.1:{free_port()}"
        self.ports[node] = free_port()
        self.join.append(rpc)
        command = [self.binary, "start", "--insecure", "--memory=1GiB", f"--data-dir={self.directory}/{node}"]
        command += [f"--sql-addr=127.0.0.1:{self.ports[node]}", "--http-addr=127.0.0.1:0"]
        command += [f"--rpc-addr={rpc}", f"--join={self.join[0]}", *options]
        with open(self.directory / f"{node}.log", "wb") as log:
            self.processes[node] = subprocess.Popen(command, stdout=log, stderr=log)
        wait_until(lambda: self.sql("SELECT 1", node) == "1")

    def kill(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def run(self, node: int, *command: str, text: str = "") -> str:
        env = dict(os.environ, PGHOST="127.0.0.1", PGPORT=str(self.ports[node]), PGUSER="postgres", PGDATABASE="postgres")
        return subprocess.run(command, env=env, input=text, capture_output=True, text=True, check=True).stdout.strip()

    def sql(self, text: str, node: int = 1) -> str:
        return self.run(node, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", text=text)

    def shares(self) -> list[list[int]]:
        return [[int(cell or 0) for cell in row.split("|")] for row in self.sql(SHARES).splitlines()]

    def is_settled(self) -> bool:
        return self.sql(f"SELECT bool_and(state = 'ok') FROM {PLACED}") == "t"

    def cpu_seconds(self) -> list[float]:
        fields = (Path(f"/proc/{process.pid}/stat").read_text().split() for process in self.processes.values())
        return [(int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK") for stat in fields]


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
    options = ("--replace-after=5s",)
    for _ in range(3):
        cluster.add(*options)
    cluster.run(1, "pgbench", "-iq", "-s10", "-IdtpG")
    cluster.sql("SELECT pg_split_range('pgbench_accounts', aid) FROM generate_series(20000, 980000, 20000) aid")
    checksum = cluster.sql(CHECKSUM)

    def grow() -> None:
        for _ in range(3):
            cluster.add(*options)
        wait_until(lambda: len(cluster.shares()) == 6 and cluster.is_settled(), pause=1)

    def lose_one() -> None:
        cluster.kill(6)
        wait_until(lambda: len(cluster.shares()) == 5 and cluster.is_settled(), pause=1)

    def shrink() -> None:
        for node in ("6", "5", "4"):
            cluster.run(1, cluster.binary, "node", "decommission", node, f"--data-dir={cluster.directory}/1")

    under_load(cluster, "warm-up", lambda: time.sleep(19))
    under_load(cluster, "3 nodes", lambda: time.sleep(9))
    under_load(cluster, "to 6 nodes", grow)
    under_load(cluster, "6 nodes", lambda: time.sleep(9))
    under_load(cluster, "a node dies", lose_one)
    under_load(cluster, "to 3 nodes", shrink)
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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("parts", nargs="*", default=["rebalance", "regions", "idle"])
    parser.add_argument("--ranges", type=int, default=1000)
    arguments = parser.parse_args()
    parts: dict[str, Callable[[Cluster], None]] = {
        "rebalance": rebalance,
        "regions": regions,
        "idle": lambda cluster: idle(cluster, arguments.ranges),
    }
    for part in [parts[name] for name in arguments.parts]:
        with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
            cluster = Cluster(arguments.binary, Path(directory))
            try:
                part(cluster)
            finally:
                for node in list(cluster.processes):
                    cluster.kill(node)


if __name__ == "__main__":
    main()
