"""PostgreSQL and PhantomDB processes on loopback. Each is a context manager that removes its files."""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

import psycopg2
from cluster import HTTP, TIMEOUT, eventually, reserve_port

BINARY = os.environ["PHANTOM_BIN"]
POSTGRES_15 = Path("/usr/lib/postgresql/15/bin")
POSTGRES_18 = Path(os.environ.get("POSTGRES_18", "/usr/lib/postgresql/18/bin"))
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "PHANTOMDB_"))}


class Database:
    """A database as its superuser sees it, through the first of `ports` that answers."""

    def __init__(self, ports: Sequence[int], name: str = "postgres") -> None:
        self.ports, self.name = ports, name
        self.url = f"postgresql://postgres@{','.join(f'127.0.0.1:{port}' for port in ports)}/{name}"

    def connect(self, **options: Any) -> Any:
        """Returns a psycopg2 connection in autocommit mode."""
        connection = psycopg2.connect(self.url, **options)
        connection.autocommit = True
        return connection

    def sql(self, text: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Runs one query string in a new session, and returns the rows of its last statement."""
        with contextlib.closing(self.connect()) as connection, connection.cursor() as cursor:
            cursor.execute(text, parameters or None)
            return cursor.fetchall() if cursor.description else []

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
        self.port = reserve_port(self)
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
                self.command, cwd=self.directory, env=ENVIRONMENT, user=self.user, stdout=log, stderr=log
            )
        self.callback(self.kill)

    def await_ready(self) -> None:
        def is_ready() -> bool:
            if self.process.poll() is not None:
                raise RuntimeError(f"the server has exited:\n{self.log()[-2000:]}")
            with contextlib.suppress(psycopg2.OperationalError):
                return self.admin.value("SELECT true")
            return False

        eventually(f"the server on port {self.port}", is_ready)

    def kill(self) -> None:
        self.process.send_signal(self.KILL)
        self.process.wait(TIMEOUT)

    def restart(self) -> None:
        self.kill()
        self.start()
        self.await_ready()

    def log(self) -> str:
        return (self.directory / "log").read_text(errors="replace")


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
        initdb = [programs / "initdb", "-D", self.data, "-U", "postgres", "--auth=trust", "--locale=C.UTF-8", "--no-sync"]
        subprocess.run(initdb, cwd=self.directory, env=ENVIRONMENT, user=self.user, check=True, stdout=subprocess.DEVNULL)
        (self.data / "pg_hba.conf").write_text("host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
        defaults = ["wal_level=logical", "max_prepared_transactions=10", "max_replication_slots=40", "max_wal_senders=40"]
        defaults += ["wal_retrieve_retry_interval=100ms", "timezone=UTC"]
        self.command = [programs / "postgres", "-D", self.data, "-h", "127.0.0.1", "-p", str(self.port), "-k", "", "-F"]
        self.command += [f"--{setting}" for setting in (*defaults, *settings)]


class Phantom(Server):
    """A node without passwords or TLS. `arguments` go to `phantomdb start`."""

    def __init__(self, *arguments: str, memory: str = "1GiB") -> None:
        super().__init__()
        self.http_port = reserve_port(self)
        self.command = [BINARY, "start", "--insecure", "--data-dir", self.data, f"--memory={memory}", *arguments]
        self.command += [f"--sql-addr=127.0.0.1:{self.port}", f"--http-addr=127.0.0.1:{self.http_port}"]

    def get(self, path: str) -> str:
        with HTTP.open(f"http://127.0.0.1:{self.http_port}{path}", timeout=TIMEOUT) as response:
            return response.read().decode()


class Cluster(contextlib.ExitStack):
    """Three or more nodes. With the arguments `SPREAD`, all of them run sessions and lead ranges."""

    SPREAD = ("--spread=always", "--set=phantom.follow_data=off")

    def __init__(self, size: int, *arguments: str) -> None:
        super().__init__()
        peers = [f"127.0.0.1:{reserve_port(self)}" for _ in range(size)]
        join = f"--join={','.join(peers[:3])}"
        self.nodes = [self.push(Phantom(f"--rpc-addr={peer}", join, *arguments)) for peer in peers]
        self.admin = Database([node.port for node in self.nodes])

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
        rows = eventually("a leader", lambda: self.admin.sql("SELECT sql_address FROM pg_nodes WHERE role = 'leader'"))
        return next(node for node in self.nodes if rows[0][0] == f"127.0.0.1:{node.port}")

    def place_ranges(self) -> None:
        """Puts all later tables into placed ranges, as `with-server --placed` does."""
        placed = "FROM pg_ranges WHERE placement <> 'global'"
        self.admin.until("CREATE TABLE IF NOT EXISTS first_placed () WITH (replicas = all); SELECT true")
        self.admin.until(f"SELECT true {placed}")
        self.admin.until("ALTER TABLE first_placed RESET (replicas); SELECT true")
        self.admin.until(f"SELECT bool_and(state = 'ok' AND cardinality(voters || learners) <= 3) {placed}")
        self.admin.until("DROP TABLE IF EXISTS first_placed; SELECT true")
