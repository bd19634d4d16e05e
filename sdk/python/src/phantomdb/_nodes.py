"""The addresses of a cluster, and the order in which to try them."""

import contextlib
import os
import random
import socket
import struct
import threading
import time
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import psycopg

SKIP_SECONDS = 5.0
"""How long a node goes last after a failed connection attempt."""

# A GSSENCRequest. The server declines it with one byte, without TLS, authentication or a connection slot.
PROBE = struct.pack("!II", 8, 80877104)


class Address(NamedTuple):
    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Address:
        """Reads `host:port` or `[host]:port`."""
        host, _, port = text.rpartition(":")
        return cls(host.strip("[]"), int(port))

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def is_silent(self, timeout: float) -> bool:
        """Whether a probe times out. A node that refuses it may be shutting down, and closes its connections itself."""
        if self.host.startswith("/"):
            return False
        with contextlib.suppress(OSError):
            try:
                with socket.create_connection(self, timeout) as probe:
                    probe.sendall(PROBE)
                    probe.recv(1)
            except TimeoutError:
                return True
        return False


def seeds_of(params: Mapping[str, Any]) -> list[Address]:
    """The addresses in libpq's parameters. Errors quote nothing: part of a badly escaped password may have landed here."""
    if params.get("hostaddr") or (params.get("service") and not params.get("host")):
        raise psycopg.NotSupportedError("list the nodes in host, not in hostaddr or a service file")
    hosts = str(params.get("host") or os.environ.get("PGHOST") or "localhost").split(",")
    ports = [port or "5432" for port in str(params.get("port") or os.environ.get("PGPORT", "")).split(",")]
    if len(ports) == 1:
        ports *= len(hosts)
    if len(ports) != len(hosts) or not all(map(str.isdecimal, ports)) or any("@" in host for host in hosts):
        raise psycopg.ProgrammingError("the connection string has an invalid host or port")
    return [Address(host or "localhost", int(port)) for host, port in zip(hosts, ports, strict=True)]


class Nodes:
    """The seeds, which the application gave and which always stay, and the discovered nodes. Thread-safe."""

    def __init__(self, seeds: Iterable[Address]) -> None:
        self._lock = threading.Lock()
        self._seeds = list(seeds)
        self._discovered: list[Address] = []
        self._skipped_until: dict[Address, float] = {}
        self._silent: set[Address] = set()
        # Processes that open one connection each must not all choose the same node.
        self._turn = random.randrange(1 << 16)

    def all(self) -> list[Address]:
        return list(dict.fromkeys(self._seeds + self._discovered))

    def candidates(self) -> list[Address]:
        """The healthy nodes in round-robin order, then those that have failed, then the silent ones."""
        with self._lock:
            now, nodes = time.monotonic(), self.all()
            healthy = [node for node in nodes if node not in self._silent and self._skipped_until.get(node, now) <= now]
            others = sorted((node for node in nodes if node not in healthy), key=self._silent.__contains__)
            self._turn += 1
            first = self._turn % max(len(healthy), 1)
            return healthy[first:] + healthy[:first] + others

    def set_discovered(self, nodes: list[Address]) -> None:
        with self._lock:
            self._discovered = nodes

    def set_failed(self, node: Address) -> None:
        with self._lock:
            self._skipped_until[node] = time.monotonic() + SKIP_SECONDS

    def set_silent(self, node: Address, is_silent: bool) -> None:
        with self._lock:
            (self._silent.add if is_silent else self._silent.discard)(node)
