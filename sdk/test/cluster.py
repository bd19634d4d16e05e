"""A cluster of real server processes, with SCRAM and a certificate for 127.0.0.1."""

import contextlib
import os
import random
import re
import signal
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import psycopg

PASSWORD = "correct-horse-battery"
TIMEOUT = 120
"""Seconds after which something counts as hung. No test asserts a duration."""
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def eventually[T](what: str, check: Callable[[], T | None]) -> T:
    """Polls until `check` returns a true value."""
    deadline = time.monotonic() + TIMEOUT
    while not (result := check()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.02)
    return result


def reserve_port(cleanup: contextlib.ExitStack) -> int:
    """As in tests/launcher/src/ports.rs, the UDP port of the same number keeps other tests away."""
    first, last = map(int, os.environ.get("PORTS", "10000-31999").split("-"))
    for port in random.choices(range(first, last + 1), k=100):
        with contextlib.suppress(OSError):
            cleanup.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", port))
            socket.create_server(("127.0.0.1", port)).close()
            return port
    raise OSError("no free port")


def make_certificate(directory: Path, name: str, *options: str) -> None:
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    command += ["-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *options]
    subprocess.run(command, cwd=directory, check=True, capture_output=True)


class Node:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.port, self.http_port, self.rpc_port = (reserve_port(cluster.cleanup) for _ in range(3))
        self.address = f"127.0.0.1:{self.port}"
        self.directory = cluster.directory / f"node-{self.port}"

    def start(self) -> None:
        join = ",".join(f"127.0.0.1:{node.rpc_port}" for node in self._cluster.nodes[:3])
        command = [str(self._cluster.binary), "start", "--data-dir", str(self.directory), "--memory", "1GiB"]
        command += ["--sql-addr", self.address, "--http-addr", f"127.0.0.1:{self.http_port}"]
        command += ["--rpc-addr", f"127.0.0.1:{self.rpc_port}", "--join", join, "--join-token", "token-of-the-sdk-scenarios"]
        command += ["--password", PASSWORD, "--tls-cert", "server.crt", "--tls-key", "server.key"]
        env = {name: value for name, value in os.environ.items() if not name.startswith("PHANTOMDB_")}
        with self.directory.with_suffix(".log").open("ab") as log:
            self.process = subprocess.Popen(command, cwd=self._cluster.directory, env=env, stdout=log, stderr=log)
        self._cluster.cleanup.callback(self.kill)

    def kill(self) -> None:
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def get(self, path: str) -> str | None:
        try:
            with HTTP.open(f"http://127.0.0.1:{self.http_port}{path}", timeout=TIMEOUT) as response:
                return str(response.read().decode())
        except OSError:
            return None

    def await_ready(self) -> None:
        def is_ready() -> bool:
            if self.process.poll() is not None:
                raise RuntimeError(f"a node has exited:\n{self.directory.with_suffix('.log').read_text()[-2000:]}")
            return self.get("/ready") is not None

        eventually(f"{self.address} to be ready", is_ready)

    def follower_reads(self) -> int:
        metrics = eventually("metrics", lambda: self.get("/metrics"))
        return sum(map(int, re.findall(r"^phantomdb_follower_reads_total\S* (\d+)", metrics, re.MULTILINE)))


class Cluster:
    def __init__(self, binary: Path, directory: Path, cleanup: contextlib.ExitStack) -> None:
        self.binary, self.directory, self.cleanup = binary, directory, cleanup
        make_certificate(directory, "ca")
        make_certificate(directory, "other-ca")
        extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
        make_certificate(directory, "server", "-CA", "ca.crt", "-CAkey", "ca.key", *extensions)
        self.nodes = [Node(self) for _ in range(3)]
        self._admin: psycopg.Connection[Any] | None = None
        for node in self.nodes:
            node.start()
        self.await_ready()
        self.sql(f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'")
        self.sql("GRANT CREATE ON DATABASE postgres TO app; GRANT CREATE ON SCHEMA public TO app")

    def await_ready(self) -> None:
        for node in self.nodes:
            node.await_ready()
        voters = "SELECT count(*) FROM pg_nodes WHERE live AND role IN ('leader', 'voter')"
        eventually("three voters", lambda: self.value(voters) >= 3)

    def url(self, addresses: Iterable[str] = (), password: str = PASSWORD, ca: str | None = "ca") -> str:
        """For the role `app`. By default it has all nodes; without `ca`, no TLS."""
        hosts = ",".join(addresses or (node.address for node in self.nodes[:3]))
        tls = f"sslmode=verify-full&sslrootcert={self.directory}/{ca}.crt" if ca else "sslmode=disable"
        return f"postgresql://app:{password}@{hosts}/postgres?{tls}"

    def sql(self, text: str) -> list[tuple[Any, ...]]:
        """Runs statements as the superuser, again after a failover: a starved leader can lose its lease at any time."""

        def run() -> list[list[tuple[Any, ...]]] | None:
            try:
                if self._admin is None or self._admin.closed:
                    url = self.url().replace("//app:", "//postgres:")
                    self._admin = self.cleanup.enter_context(contextlib.closing(psycopg.connect(url, autocommit=True)))
                cursor = self._admin.execute(text.encode(), prepare=False)
                return [cursor.fetchall() if cursor.description else []]
            except psycopg.OperationalError:
                return None

        return eventually(text, run)[0]

    def value(self, text: str) -> Any:
        return self.sql(text)[0][0]

    def leader(self) -> Node:
        rows = eventually("a leader", lambda: self.sql("SELECT sql_address FROM pg_nodes WHERE role = 'leader'"))
        return next(node for node in self.nodes if node.address == rows[0][0])

    def command(self, *args: str) -> None:
        command = [str(self.binary), *args, "--data-dir", str(self.nodes[0].directory)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT)
