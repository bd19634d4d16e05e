"""Opens connections to healthy nodes. Background threads discover the nodes and probe them."""

import logging
import math
import threading
import time
import weakref
from collections.abc import Awaitable, Callable, Iterator, Mapping
from functools import partial
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.rows import tuple_row

from ._nodes import Address, Nodes, seeds_of
from ._watchdog import WATCHDOG, AnyConnection, abort

NODE_TIMEOUT = 5.0
DISCOVERY_INTERVAL = 30.0
MIN_DISCOVERY_INTERVAL = 1.0
"""A failover breaks many connections at once, and each asks for a discovery."""
MEMBERS = "SELECT sql_address, state = 'active' AND live FROM pg_catalog.pg_nodes WHERE sql_address IS NOT NULL"

log = logging.getLogger("phantomdb")


def parse(conninfo: str) -> dict[str, Any]:
    """libpq's parameters. Its own error message can quote the password."""
    try:
        return conninfo_to_dict(conninfo)
    except psycopg.ProgrammingError:
        pass
    raise psycopg.ProgrammingError("the connection string is invalid")


class Cluster:
    """Takes the keyword arguments of `psycopg.connect`. The threads start with the first connection."""

    def __init__(self, params: Mapping[str, Any], *, discover: bool = True, node_timeout: float = NODE_TIMEOUT) -> None:
        if not node_timeout > 0:
            raise ValueError("node_timeout must be positive")
        self.nodes = Nodes(seeds_of(params))
        self.node_timeout = node_timeout
        self._params = {"connect_timeout": math.ceil(node_timeout), **params}
        self._discovers = discover
        self._lock = threading.Lock()
        self._connections: weakref.WeakKeyDictionary[AnyConnection, Address] = weakref.WeakKeyDictionary()
        self._login: tuple[str, str] | None = None
        """The database and the role, once a connection has shown them."""
        self._peers: set[Address] = set()
        """The numeric addresses of the connections, which identify a node under each of its names."""
        self._threads: dict[str, threading.Thread] = {}
        self._discovery_wanted = threading.Event()
        self._closed = threading.Event()

    def connect[C: AnyConnection](self, open_connection: Callable[..., C], deadline: float = math.inf, **overrides: Any) -> C:
        """Tries each node once. The error lists them all, so that a wrong password does not hide behind a dead node."""
        errors: list[str] = []
        for node, params in self._attempts(deadline, overrides):
            try:
                return self._register(open_connection(**params), node)
            except psycopg.OperationalError as error:
                errors.append(self._note_failure(node, error))
        raise psycopg.OperationalError("\n".join(errors))

    async def connect_async[C: AnyConnection](
        self, open_connection: Callable[..., Awaitable[C]], deadline: float = math.inf, **overrides: Any
    ) -> C:
        """See `connect`."""
        errors: list[str] = []
        for node, params in self._attempts(deadline, overrides):
            try:
                return self._register(await open_connection(**params), node)
            except psycopg.OperationalError as error:
                errors.append(self._note_failure(node, error))
        raise psycopg.OperationalError("\n".join(errors))

    def can_use(self, other: Cluster) -> bool:
        """Whether the other's connections are to the same database as the same role, and have the startup options of this one."""
        if self._login != other._login or self._params.get("options") not in (None, other._params.get("options")):
            return False
        return not {*self._peers, *self.nodes.all()}.isdisjoint({*other._peers, *other.nodes.all()})

    def request_discovery(self) -> None:
        self._discovery_wanted.set()

    def close(self) -> None:
        """The threads end after their current step."""
        self._closed.set()
        self._discovery_wanted.set()

    def _attempts(self, deadline: float, overrides: Mapping[str, Any]) -> Iterator[tuple[Address, dict[str, Any]]]:
        for node in self.nodes.candidates():
            yield node, self._params_of(node) | dict(overrides)
            if time.monotonic() >= deadline:
                return

    def _params_of(self, node: Address) -> dict[str, Any]:
        return self._params | {"host": node.host, "port": node.port}

    def _note_failure(self, node: Address, error: psycopg.OperationalError) -> str:
        log.info("cannot connect to %s: %s", node, error)
        self.nodes.set_failed(node)
        return f"{node}: {error}"

    def _register[C: AnyConnection](self, connection: C, node: Address) -> C:
        with self._lock:
            self._connections[connection] = node
            info = connection.info
            self._login = info.dbname, info.user
            self._peers = self._peers | {Address(info.hostaddr or info.host, info.port)}
        self._start_threads()
        return connection

    def _start_threads(self) -> None:
        """Starts those that are missing: for a new node, or all of them in a forked process."""
        wanted = {f"phantomdb-probe-{node}": partial(self._probe_forever, node) for node in self.nodes.all()}
        if self._discovers:
            wanted["phantomdb-discovery"] = partial(self._discover_forever)
        with self._lock:
            self._threads = {name: thread for name, thread in self._threads.items() if thread.is_alive()}
            for name in wanted.keys() - self._threads.keys():
                self._threads[name] = threading.Thread(target=wanted[name], name=name, daemon=True)
                self._threads[name].start()

    def _connections_to(self, node: Address) -> list[AnyConnection]:
        with self._lock:
            return [connection for connection, to in self._connections.items() if to == node and not connection.closed]

    def _probe_forever(self, node: Address) -> None:
        """A paused or partitioned node closes nothing, and only a probe tells it from one that runs a long statement."""
        while not self._closed.wait(self.node_timeout) and (node in self.nodes.all() or self._connections_to(node)):
            is_silent = node.is_silent(self.node_timeout)
            self.nodes.set_silent(node, is_silent)
            if is_silent:
                log.info("%s does not respond", node)
                for connection in self._connections_to(node):
                    abort(connection)
        self.nodes.set_silent(node, False)

    def _discover_forever(self) -> None:
        while not self._closed.is_set():
            self._discovery_wanted.clear()
            try:
                self._discover()
            except psycopg.Error as error:
                log.info("node discovery failed: %s", error)
                self._discovery_wanted.set()
            if not self._closed.wait(MIN_DISCOVERY_INTERVAL):
                self._discovery_wanted.wait(DISCOVERY_INTERVAL - MIN_DISCOVERY_INTERVAL)

    def _discover(self) -> None:
        members = self._members(self.connect(psycopg.connect))
        # The address of a standalone node adds nothing.
        active = [node for node, is_active in members.items() if is_active and len(members) > 1]
        known = self.nodes.all()
        self.nodes.set_discovered([node for node in active if node in known or self._is_member(node, members)])
        self._start_threads()

    def _is_member(self, node: Address, members: Mapping[Address, bool]) -> bool:
        """From here, an advertised address may be unreachable, fail `verify-full`, or belong to another server."""
        try:
            return self._members(psycopg.connect(**self._params_of(node))).keys() == members.keys()
        except psycopg.Error as error:
            log.info("ignoring the discovered node %s: %s", node, error)
            return False

    def _members(self, connection: psycopg.Connection[Any]) -> dict[Address, bool]:
        """Whether each node is active. Closes the connection."""
        with WATCHDOG.watch(connection, time.monotonic() + self.node_timeout), connection:
            rows = psycopg.Cursor(connection, row_factory=tuple_row).execute(MEMBERS)
            return {Address.parse(address): is_active for address, is_active in rows}
