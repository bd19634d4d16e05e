"""A cluster of local processes, for the benchmarks that are scripts. Needs Linux and psql."""

import json
import os
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import ProxyHandler, build_opener

TIMEOUT_SECONDS = 600
PLACED = "pg_ranges WHERE placement <> 'global'"
SHARES = f"""SELECT node, sum(bytes), count(*) FILTER (WHERE leader = node)
             FROM (SELECT * FROM {PLACED}) r, unnest(voters) node GROUP BY 1 ORDER BY 1"""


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
        self.http_ports: dict[int, int] = {}
        self.memory = "1GiB"
        self.is_standalone = False
        self.awaits_sql = True
        self.wrapper: list[str] = []
        self.join: list[str] = []
        self.options: dict[int, list[str]] = {}

    def add(self, *options: str) -> None:
        node, rpc = len(self.ports) + 1, f"127.0.0.1:{free_port()}"
        self.ports[node], self.http_ports[node] = free_port(), free_port()
        self.join.append(rpc)
        addresses = [f"--sql-addr=127.0.0.1:{self.ports[node]}", f"--http-addr=127.0.0.1:{self.http_ports[node]}"]
        addresses.append(f"--rpc-addr={rpc}")
        self.options[node] = [f"--data-dir={self.directory}/{node}", *addresses, f"--join={self.join[0]}", *options]
        self.start(node)

    def start(self, node: int) -> None:
        command = [*self.wrapper, self.binary, "start", "--insecure", f"--memory={self.memory}", *self.options[node]]
        if self.is_standalone:
            command = [word for word in command if not word.startswith(("--rpc-addr=", "--join=", "--election-timeout="))]
        (self.directory / "tmp").mkdir(exist_ok=True)
        env = dict(os.environ, TMPDIR=str(self.directory / "tmp"))
        with open(self.directory / f"{node}.log", "ab") as log:
            self.processes[node] = subprocess.Popen(command, stdout=log, stderr=log, env=env)
        wait_until(lambda: self.sql("SELECT 1", node) == "1" if self.awaits_sql else "# HELP" in self.page(node, "metrics"))

    def stop(self, node: int) -> None:
        process = self.processes.pop(node)
        process.terminate()
        process.wait()

    def kill(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def run(self, node: int, *command: str, text: str = "") -> str:
        env = dict(os.environ, PGHOST="127.0.0.1", PGPORT=str(self.ports[node]), PGUSER="postgres", PGDATABASE="postgres")
        return subprocess.run(command, env=env, input=text, capture_output=True, text=True, check=True).stdout.strip()

    def sql(self, text: str, node: int = 1) -> str:
        return self.run(node, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", text=text)

    def log_tails(self) -> Iterator[str]:
        for node in self.ports:
            lines = (self.directory / f"{node}.log").read_text(errors="replace").splitlines()
            yield from (f"node {node}: {line}" for line in lines[-10:])

    def shares(self) -> list[list[int]]:
        return [[int(cell or 0) for cell in row.split("|")] for row in self.sql(SHARES).splitlines()]

    def is_settled(self) -> bool:
        return self.sql(f"SELECT bool_and(state = 'ok') FROM {PLACED}") == "t"

    def cpu_seconds(self) -> list[float]:
        """By the clock that `clock_getcpuclockid` names on Linux: `/proc` counts only hundredths of a second."""
        return [time.clock_gettime(~process.pid << 3 | 2) for process in self.processes.values()]

    def page(self, node: int, path: str) -> str:
        """With any status. It is empty while the node does not listen."""
        try:
            return str(build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{self.http_ports[node]}/{path}").read().decode())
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
        pages = (self.page(node, "metrics") for node in self.processes)
        return sum(float(line.split()[1]) for page in pages for line in page.splitlines() if line.startswith(name + " "))


@contextmanager
def temporary_cluster(binary: str) -> Iterator[Cluster]:
    """Without nodes at first. A failed command ends the program with its message and the ends of the nodes' logs."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # Writeback of an earlier cluster's files, or of their removal, can stall a leader's fsync until it is replaced.
    os.sync()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        cluster = Cluster(binary, Path(directory))
        try:
            yield cluster
        except subprocess.CalledProcessError as error:
            raise SystemExit("\n".join([error.stderr, *cluster.log_tails()])) from error
        finally:
            for node in list(cluster.processes):
                cluster.kill(node)
