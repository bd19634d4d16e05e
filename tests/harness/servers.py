"""Starts PhantomDB and PostgreSQL on loopback, for all tests and benchmarks in Python.

A server or a cluster is a context manager, which ends its processes and removes its files.
`PHANTOM_BIN` names the server's binary, and `PORTS=FIRST-LAST` confines the servers to those ports.
"""

import contextlib
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

import psycopg2

BINARY = os.path.abspath(os.environ["PHANTOM_BIN"])
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "phantomdb")
"""The scripts install tools here."""
POSTGRES_15 = Path("/usr/lib/postgresql/15/bin")
POSTGRES_18 = Path(os.environ.get("POSTGRES_18", "/usr/lib/postgresql/18/bin"))
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "PHANTOMDB_"))}
"""The caller's variables, without those that could configure a server or point a client at another one."""
TIMEOUT = 120
"""Seconds after which something counts as hung. No test asserts a duration."""
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def eventually[T](what: str, check: Callable[[], T | None], timeout: float = TIMEOUT) -> T:
    """Polls until `check` returns a true value."""
    deadline = time.monotonic() + timeout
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


def make_certificate(path: Path, *options: str | Path) -> None:
    """Writes `path`.crt and `path`.key. `options` go to `openssl req`, and without any it makes an authority."""
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    command += ["-subj", f"/CN={path.name}", "-keyout", f"{path}.key", "-out", f"{path}.crt"]
    subprocess.run([*command, *options], check=True, capture_output=True)


LOOPBACK_SERVER = ("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE")
"""These options of `make_certificate` give a certificate for a server on 127.0.0.1."""


class Database:
    """A database as its superuser sees it, through the first of `ports` that answers."""

    def __init__(self, ports: Sequence[int], name: str = "postgres", password: str | None = None) -> None:
        self.ports, self.name = ports, name
        login = f"postgres:{urllib.parse.quote(password)}" if password else "postgres"
        self.url = f"postgresql://{login}@{','.join(f'127.0.0.1:{port}' for port in ports)}/{name}"

    def connect(self, **options: Any) -> Any:
        """Returns a psycopg2 connection in autocommit mode."""
        connection = psycopg2.connect(self.url, **options)
        connection.autocommit = True
        return connection

    def sql(self, text: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Runs one query string in a new session, and returns the rows of its last statement."""
        with contextlib.closing(self.connect()) as connection, connection.cursor() as cursor:
            cursor.execute(text, parameters or None)
            return list(cursor) if cursor.description else []

    def value(self, text: str, *parameters: Any) -> Any:
        return self.sql(text, *parameters)[0][0]

    def until(self, text: str, expected: Any = True) -> None:
        """Repeats a query, also through restarts and failovers, until its first value is `expected`."""
        found: Any = None

        def holds() -> bool:
            nonlocal found
            try:
                found = self.sql(text)
            except psycopg2.OperationalError as error:
                found = error
                return False
            return bool(found) and found[0][0] == expected

        try:
            eventually(text, holds)
        except TimeoutError:
            raise AssertionError(f"{text} gives {found}, not {expected}") from None


class Server(contextlib.ExitStack):
    """One process. Entering starts it and waits until it takes sessions."""

    command: list[str | Path]
    user: str | None = None
    KILL = signal.SIGKILL

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.data = self.directory / "data"
        self.environment = dict(ENVIRONMENT)
        self.port = reserve_port(self)
        self.address = f"127.0.0.1:{self.port}"
        self.admin = Database([self.port])

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.start()
            self.await_ready()
            on_failure.pop_all()
        return self

    def start(self) -> None:
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.directory, env=self.environment, user=self.user, stdout=log, stderr=log
            )
        self.callback(self.kill)

    def await_ready(self, timeout: float = TIMEOUT) -> None:
        def is_ready() -> bool:
            if self.process.poll() is not None:
                raise RuntimeError(f"the server has exited:\n{self.log()[-2000:]}")
            with contextlib.suppress(psycopg2.OperationalError):
                return bool(self.admin.value("SELECT true"))
            return False

        eventually(f"the server on port {self.port}", is_ready, timeout)

    def kill(self) -> None:
        self.process.send_signal(self.KILL)
        self.process.wait(TIMEOUT)

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(TIMEOUT) == 0, self.log()

    def restart(self) -> None:
        self.kill()
        self.start()
        self.await_ready()

    def log(self) -> str:
        return (self.directory / "log").read_text(errors="replace")

    def cpu_seconds(self) -> float:
        """Reads the clock that `clock_getcpuclockid` names on Linux, because `/proc` counts only hundredths of a second."""
        return time.clock_gettime(~self.process.pid << 3 | 2)


class Postgres(Server):
    """`settings` are `name=value`. The role `postgres` needs no password, and all others need theirs."""

    # SIGKILL would leave the backends and the shared memory behind.
    KILL = signal.SIGQUIT

    def __init__(self, *settings: str, programs: Path = POSTGRES_15) -> None:
        super().__init__()
        self.programs = programs
        if os.geteuid() == 0:
            self.user = "nobody"
            shutil.chown(self.directory, self.user)
        initdb = [f"{programs}/initdb", f"--pgdata={self.data}", "-Upostgres", "--auth=trust", "--locale=C.UTF-8", "--no-sync"]
        subprocess.run(initdb, cwd=self.directory, env=ENVIRONMENT, user=self.user, check=True, stdout=subprocess.DEVNULL)
        (self.data / "pg_hba.conf").write_text("host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
        defaults = ["wal_level=logical", "max_prepared_transactions=10", "max_replication_slots=40", "max_wal_senders=40"]
        defaults += ["wal_retrieve_retry_interval=100ms", "timezone=UTC"]
        self.command = [programs / "postgres", "-D", self.data, "-h", "127.0.0.1", "-p", str(self.port), "-k", "", "-F"]
        self.command += [f"--{setting}" for setting in (*defaults, *settings)]


class Phantom(Server):
    """A node. `arguments` go to `phantomdb start`. Without a `password` for the superuser, it has no passwords or TLS."""

    def __init__(self, *arguments: str, memory: str = "1GiB", password: str | None = None, data: Path | None = None) -> None:
        super().__init__()
        self.data, self.http_port = data or self.data, reserve_port(self)
        self.admin = Database([self.port], password=password)
        security = f"--password={password}" if password else "--insecure"
        self.command = [BINARY, "start", security, "--data-dir", self.data, f"--memory={memory}", *arguments]
        self.command += [f"--sql-addr={self.address}", f"--http-addr=127.0.0.1:{self.http_port}"]

    def get(self, path: str) -> str:
        with HTTP.open(f"http://127.0.0.1:{self.http_port}{path}", timeout=TIMEOUT) as response:
            return str(response.read().decode())


class Cluster(contextlib.ExitStack):
    """Three or more nodes. With the arguments `SPREAD`, all of them run sessions and lead ranges."""

    SPREAD = ("--spread=always", "--set=phantom.follow_data=off")

    def __init__(self, size: int, *arguments: str, password: str | None = None) -> None:
        super().__init__()
        peers = [f"127.0.0.1:{reserve_port(self)}" for _ in range(size)]
        self._arguments, self._password = (f"--join={','.join(peers[:3])}", *arguments), password
        self.nodes = [self.new_node(peer) for peer in peers]
        self.admin = Database([node.port for node in self.nodes], password=password)

    def new_node(self, peer: str | None = None) -> Phantom:
        """Returns a node that joins the cluster at its start. It is not added to `nodes`."""
        peer = peer or f"127.0.0.1:{reserve_port(self)}"
        return self.push(Phantom(f"--rpc-addr={peer}", *self._arguments, password=self._password))

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            for node in self.nodes:
                node.start()
            self.await_ready()
            on_failure.pop_all()
        return self

    def await_ready(self) -> None:
        for node in self.nodes:
            node.await_ready()
        voters = "count(*) FILTER (WHERE role IN ('leader', 'voter'))"
        self.admin.until(f"SELECT count(*) = {len(self.nodes)} AND {voters} >= 3 FROM pg_nodes WHERE live")

    def leader(self) -> Phantom:
        def find() -> Phantom | None:
            with contextlib.suppress(psycopg2.OperationalError):
                leaders = self.admin.sql("SELECT sql_address FROM pg_nodes WHERE role = 'leader'")
                return next((node for node in self.nodes if (node.address,) in leaders), None)
            return None

        return eventually("a leader", find)

    def place_ranges(self) -> None:
        """Puts all later tables into placed ranges, as `with-server --placed` does."""
        placed = "FROM pg_ranges WHERE placement <> 'global'"
        self.admin.until("CREATE TABLE IF NOT EXISTS first_placed () WITH (replicas = all); SELECT true")
        self.admin.until(f"SELECT true {placed}")
        self.admin.until("ALTER TABLE first_placed RESET (replicas); SELECT true")
        default_voters = 5 if len(self.nodes) >= 5 else 3
        self.admin.until(f"SELECT bool_and(state = 'ok' AND cardinality(voters || learners) <= {default_voters}) {placed}")
        self.admin.until("DROP TABLE IF EXISTS first_placed; SELECT true")
