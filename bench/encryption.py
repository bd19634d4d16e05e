"""Measures what encryption at rest costs: a node with a key and one without take turns at TPC-B and at a cold TPC-H.

Before each pass of TPC-H the node restarts, and its files leave the page cache. It needs Linux, psql and pgbench.
"""

import argparse
import contextlib
import os
import secrets
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from servers import ENVIRONMENT, Phantom

TPCH = Path(__file__).resolve().parent / "tpch"
TABLES = ["region", "nation", "supplier", "customer", "part", "partsupp", "orders", "lineitem"]
CLIENTS = 8

Seconds = tuple[float, float]
"""Elapsed time, and the server's CPU time."""


class Node(Phantom):
    def __init__(self, binary: str, data: Path, *options: str) -> None:
        super().__init__("--log=error", *options, memory="2GiB", data=data)
        self.command[0] = os.path.abspath(binary)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.start()
        try:
            self.await_ready()
            yield
        finally:
            self.stop()

    def timed(self, *client: str) -> Seconds:
        began, cpu = time.monotonic(), self.cpu_seconds()
        done = subprocess.run([*client, self.admin.url], env=ENVIRONMENT, capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(done.stderr)
        return time.monotonic() - began, self.cpu_seconds() - cpu

    def psql(self, *options: str) -> Seconds:
        with self.running():
            return self.timed("psql", "-X", "--set=ON_ERROR_STOP=1", *options)


def load_tpch(node: Node, csv: Path) -> Seconds:
    copies = [f"--command=\\copy {table} from '{csv / table}.csv' csv header" for table in TABLES]
    return node.psql(f"--file={TPCH / 'schema.sql'}", *copies, "--command=ANALYZE")


def cold_tpch(node: Node) -> Seconds:
    for path in filter(Path.is_file, node.data.rglob("*")):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return node.psql(*(f"--file={query}" for query in sorted(TPCH.glob("q*.sql"))))


def compare(name: str, nodes: list[Node], runs: int, measure: Callable[[Node], Seconds]) -> None:
    pairs = [{node: measure(node) for node in nodes[:: -1 if run % 2 else 1]} for run in range(runs)]
    for at, kind in enumerate(["elapsed", "CPU"]):
        plain, encrypted = ([pair[node][at] for pair in pairs] for node in nodes)
        costs = sorted(after / before - 1 for before, after in zip(plain, encrypted, strict=True))
        print(
            f"{name}, {kind}: {statistics.median(plain):.2f} s without a key, {statistics.median(encrypted):.2f} s with one;",
            f"median of {runs} pairs {statistics.median(costs):+.1%},",
            f"quartiles {costs[runs // 4]:+.1%} {costs[~(runs // 4)]:+.1%}",
            flush=True,
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--generator", default="tpchgen-cli", help="the program of that name from PyPI")
    parser.add_argument("--scale", default="0.2", help="of TPC-H")
    parser.add_argument("--transactions", type=int, default=8000, help="of one run of TPC-B")
    parser.add_argument("--runs", type=int, default=15)
    parser.add_argument("--work-dir", default="/var/tmp", help="on a real disk")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.work_dir) as name, contextlib.ExitStack() as cleanup:
        work = Path(name).resolve()
        (work / "keys").write_text(secrets.token_hex(32))
        key = f"--encryption-key-file={work}/keys"
        nodes = [Node(options.binary, work / "plain"), Node(options.binary, work / "encrypted", key)]
        for node in nodes:
            cleanup.push(node)
        subprocess.run([options.generator, "csv", "-s", options.scale, "--output-dir", work], check=True)
        compare("load of TPC-H", nodes, 1, lambda node: load_tpch(node, work))
        compare("cold TPC-H", nodes, options.runs, cold_tpch)
        with nodes[0].running(), nodes[1].running():
            for node in nodes:
                node.timed("pgbench", "--initialize", f"--scale={CLIENTS}")
            tpcb = ["pgbench", "-n", "-Mprepared", f"-c{CLIENTS}", f"-t{options.transactions // CLIENTS}"]
            compare("TPC-B", nodes, options.runs, lambda node: node.timed(*tpcb))


if __name__ == "__main__":
    main()
