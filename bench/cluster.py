"""A cluster that grows node by node and is queried through psql, for the benchmarks that are scripts. Needs Linux and psql."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.error import HTTPError, URLError

from servers import Phantom, reserve_port

TIMEOUT_SECONDS = 600
PLACED = "pg_ranges WHERE placement <> 'global'"
SHARES = f"""SELECT node, sum(bytes), count(*) FILTER (WHERE leader = node)
             FROM (SELECT * FROM {PLACED}) r, unnest(voters) node GROUP BY 1 ORDER BY 1"""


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


class Cluster(ExitStack):
    """Nodes are numbered from 1. `binary`, `wrapper`, `is_standalone` and `awaits_sql` apply to each later start."""

    def __init__(self, binary: str, directory: Path) -> None:
        super().__init__()
        self.binary, self.directory = binary, directory
        self.nodes: dict[int, Phantom] = {}
        self.running: dict[int, Phantom] = {}
        self.memory = "1GiB"
        self.is_standalone = False
        self.awaits_sql = True
        self.wrapper: list[str] = []
        self._peers: list[str] = []
        self._arguments: dict[int, list[str]] = {}
        (directory / "tmp").mkdir()

    def add(self, *options: str) -> None:
        number = len(self.nodes) + 1
        self._peers.append(f"127.0.0.1:{reserve_port(self)}")
        joining = f"--rpc-addr={self._peers[-1]}", f"--join={self._peers[0]}"
        node = self.push(Phantom(*joining, *options, memory=self.memory, data=self.directory / str(number)))
        node.environment["TMPDIR"] = str(self.directory / "tmp")
        self.nodes[number], self._arguments[number] = node, [str(word) for word in node.command[1:]]
        self.start(number)

    def start(self, number: int) -> None:
        node = self.running[number] = self.nodes[number]
        omitted = ("--rpc-addr=", "--join=", "--election-timeout=") if self.is_standalone else ()
        binary = os.path.abspath(shutil.which(self.binary) or self.binary)
        node.command = [*self.wrapper, binary, *(word for word in self._arguments[number] if not word.startswith(omitted))]
        node.start()
        if self.awaits_sql:
            node.await_ready(TIMEOUT_SECONDS)
        else:
            wait_until(lambda: "# HELP" in self.page(number, "metrics"))

    def stop(self, node: int) -> None:
        self.running.pop(node).stop()

    def kill(self, node: int) -> None:
        self.running.pop(node).kill()

    def run(self, node: int, *command: str, text: str = "") -> str:
        env = dict(os.environ, PGHOST="127.0.0.1", PGPORT=str(self.nodes[node].port), PGUSER="postgres", PGDATABASE="postgres")
        return subprocess.run(command, env=env, input=text, capture_output=True, text=True, check=True).stdout.strip()

    def sql(self, text: str, node: int = 1) -> str:
        return self.run(node, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", text=text)

    def log_tails(self) -> Iterator[str]:
        for number, node in self.nodes.items():
            yield from (f"node {number}: {line}" for line in node.log().splitlines()[-10:])

    def shares(self) -> list[list[int]]:
        return [[int(cell or 0) for cell in row.split("|")] for row in self.sql(SHARES).splitlines()]

    def is_settled(self) -> bool:
        return self.sql(f"SELECT bool_and(state = 'ok') FROM {PLACED}") == "t"

    def cpu_seconds(self) -> list[float]:
        return [node.cpu_seconds() for node in self.running.values()]

    def page(self, node: int, path: str) -> str:
        """Returns the page whatever its status. It is empty while the node does not listen."""
        try:
            return self.nodes[node].get(f"/{path}")
        except HTTPError as error:
            return error.read().decode()
        except URLError:
            return ""

    def meta_leader(self) -> int:
        """It needs no SQL."""
        status = self.run(1, self.binary, "cluster", "status", "--json", f"--data-dir={self.directory}/1")
        return int(json.loads(status)["leader"])

    def metric(self, name: str) -> float:
        """The sum over the nodes that run."""
        pages = (self.page(node, "metrics") for node in self.running)
        return sum(float(line.split()[1]) for page in pages for line in page.splitlines() if line.startswith(name + " "))


@contextmanager
def temporary_cluster(binary: str) -> Iterator[Cluster]:
    """Without nodes at first. A failed command ends the program with its message and the ends of the nodes' logs."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # Writeback of an earlier cluster's files, or of their removal, can stall a leader's fsync until it is replaced.
    os.sync()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory, Cluster(binary, Path(directory)) as cluster:
        try:
            yield cluster
        except subprocess.CalledProcessError as error:
            raise SystemExit("\n".join([error.stderr, *cluster.log_tails()])) from error
