"""The rules of a transaction that commits exactly once, shared by both clients and the ORM hooks.

Each attempt writes a commit mark with a new key. If the response to its COMMIT is lost, `pg_commit_resolve` either finds the mark
or ensures that the attempt never commits, so a retry is safe.
"""

import asyncio
import contextlib
import dataclasses
import enum
import random
import time
import uuid
from collections.abc import Awaitable, Callable, Iterator
from contextvars import ContextVar
from typing import Any, Generic, Literal, TypedDict, TypeVar, get_args

import psycopg
from psycopg.pq import TransactionStatus
from psycopg.rows import scalar_row
from psycopg_pool import PoolClosed

from ._cluster import Cluster
from ._errors import DeadlineExceeded, OutcomeUnknown, TransactionAborted
from ._watchdog import WATCHDOG, AnyConnection

T = TypeVar("T")
Isolation = Literal["read committed", "repeatable read", "serializable"]

TIMEOUT = 30.0
MIN_BACKOFF, MAX_BACKOFF = 0.005, 0.5
CONFLICTS = {"40001", "40P01"}
# The statement's completion is unknown; or the server has ended the session, or its link to another node has failed.
LOSSES = ("40003", "57P01", "57P02", "57P03", "57P05", "08000", "08003", "08006")
RESOLVE = "SELECT pg_catalog.pg_commit_resolve(%s)"


@dataclasses.dataclass(frozen=True)
class Retry:
    """What `on_retry` receives."""

    attempt: int
    """The number of the attempt that failed, from 1."""
    error: Exception
    delay: float
    """Seconds until the next attempt."""


class TransactionOptions(TypedDict, total=False):
    """The keyword arguments of `transaction`."""

    isolation: Isolation
    """By default the session's `default_transaction_isolation`."""
    read_only: bool
    timeout: float
    """Seconds for all attempts together, 30 by default."""
    on_retry: Callable[[Retry], object]
    """Called before each retry. An exception from it ends the transaction."""
    resolve: bool
    """False saves the commit mark. A lost response to COMMIT then raises `OutcomeUnknown`."""


class Phase(enum.Enum):
    CONNECTING = enum.auto()
    RUNNING = enum.auto()
    COMMITTING = enum.auto()
    COMMITTED = enum.auto()
    FAILED = enum.auto()


# The attempts whose functions have called the running code, innermost last.
_enclosing: ContextVar[tuple["Attempt[Any]", ...]] = ContextVar("phantomdb_attempts", default=())


def is_in_attempt() -> bool:
    return bool(_enclosing.get())


def enclosing_connection(cluster: Cluster) -> AnyConnection | None:
    """The connection of the transaction that the caller is in. A task can inherit an attempt and outlive it."""
    for attempt in reversed(_enclosing.get()):
        if attempt.cluster is cluster and attempt.phase is Phase.RUNNING:
            return attempt.connection
    return None


def driver_error(error: BaseException | None) -> psycopg.Error | None:
    """ORMs wrap psycopg's errors."""
    while error is not None and not isinstance(error, psycopg.Error):
        error = error.__cause__
    return error


class Attempt(Generic[T]):
    """One run of a transaction's function. Its owner calls `using`, runs `setup`, the function and `prepare`, and commits."""

    result: T

    def __init__(self, cluster: Cluster, options: TransactionOptions, deadline: float) -> None:
        self.cluster, self.options, self.deadline = cluster, options, deadline
        self.phase = Phase.CONNECTING
        self.connection: AnyConnection | None = None
        self.key = uuid.uuid4().hex if options.get("resolve", True) and not options.get("read_only") else None
        self.has_rolled_back = False
        self._is_broken = False

    @contextlib.contextmanager
    def using(self, connection: AnyConnection) -> Iterator[None]:
        """Enforces the deadline, and lets nested calls find the connection."""
        self.connection, self.phase = connection, Phase.RUNNING
        outer = _enclosing.set((*_enclosing.get(), self))
        try:
            with WATCHDOG.watch(connection, self.deadline):
                yield
        finally:
            _enclosing.reset(outer)
            self._is_broken = connection.closed
            if self.phase is Phase.RUNNING:
                self.phase = Phase.FAILED

    def setup(self) -> str:
        """The first statements of the transaction, for one round trip."""
        modes = [f"ISOLATION LEVEL {self.options['isolation']}"] if "isolation" in self.options else []
        modes += ["READ ONLY"] if self.options.get("read_only") else []
        statements = [f"SET TRANSACTION {', '.join(modes)}"] if modes else []
        # The server then stops a statement whose connection was closed at the deadline.
        statements.append("SET LOCAL client_connection_check_interval = 250")
        statements += [f"SELECT pg_catalog.pg_commit_mark('{self.key}')"] if self.key else []
        return "; ".join(statements)

    def prepare(self, result: T) -> None:
        """The function has returned, and COMMIT is next. The server would answer it with a silent rollback after an error."""
        assert self.connection is not None
        status = self.connection.info.transaction_status
        if time.monotonic() >= self.deadline:
            raise DeadlineExceeded
        if self.has_rolled_back or status in (TransactionStatus.INERROR, TransactionStatus.UNKNOWN):
            raise TransactionAborted
        if status == TransactionStatus.IDLE:
            raise psycopg.ProgrammingError("the function has ended its own transaction")
        self.result, self.phase = result, Phase.COMMITTING

    def is_in_doubt(self, error: Exception) -> bool:
        """Whether the attempt may have committed."""
        return self.phase is Phase.COMMITTING and not self.options.get("read_only") and self.is_lost(error)

    def is_lost(self, error: Exception) -> bool:
        cause = driver_error(error)
        if cause is None or isinstance(cause, PoolClosed):
            return False
        if cause.sqlstate is not None:
            return cause.sqlstate in LOSSES or (self._is_broken and self.phase is Phase.COMMITTING)
        is_disconnected = self._is_broken or self.phase is Phase.CONNECTING
        return is_disconnected and isinstance(cause, psycopg.OperationalError)


@contextlib.contextmanager
def committing(connection: AnyConnection) -> Iterator[None]:
    """Surrounds a connection's commit. It rejects one by the function itself, which a retry would repeat."""
    attempts = [attempt for attempt in _enclosing.get() if attempt.connection is connection]
    if any(attempt.phase is Phase.RUNNING for attempt in attempts):
        raise psycopg.ProgrammingError("a transaction's function must not commit; it commits by returning")
    yield
    for attempt in attempts:
        attempt.phase = Phase.COMMITTED


def note_rollback(connection: AnyConnection) -> None:
    """The commit mark is gone, so whatever the function does afterwards must not commit."""
    for attempt in _enclosing.get():
        if attempt.connection is connection:
            attempt.has_rolled_back = True


class Backoff:
    """Exponential backoff with full jitter, up to a deadline."""

    def __init__(self, deadline: float) -> None:
        self.deadline = deadline
        self._limit = MIN_BACKOFF

    def next(self) -> float | None:
        """Seconds to sleep, or None if that would reach the deadline."""
        delay = random.uniform(0, self._limit)
        self._limit = min(2 * self._limit, MAX_BACKOFF)
        return delay if time.monotonic() + delay < self.deadline else None


class Transaction:
    """The attempts of one call of `transaction`."""

    def __init__(self, cluster: Cluster, options: TransactionOptions) -> None:
        if unknown := options.keys() - TransactionOptions.__optional_keys__:
            raise TypeError(f"unknown transaction options: {', '.join(sorted(unknown))}")
        if options.get("isolation", "serializable") not in get_args(Isolation):
            raise ValueError(f"isolation must be one of {get_args(Isolation)}")
        self._cluster, self._options = cluster, options
        self._backoff = Backoff(time.monotonic() + options.get("timeout", TIMEOUT))
        self._failures = 0

    def run(self, run_attempt: Callable[[Attempt[T]], None]) -> T:
        while True:
            attempt = Attempt[T](self._cluster, self._options, self._backoff.deadline)
            try:
                run_attempt(attempt)
                return attempt.result
            except Exception as error:
                if attempt.is_in_doubt(error) and resolve(self._cluster, attempt.key, attempt.deadline):
                    return attempt.result
                time.sleep(self._delay_after(attempt, error))

    async def run_async(self, run_attempt: Callable[[Attempt[T]], Awaitable[None]]) -> T:
        while True:
            attempt = Attempt[T](self._cluster, self._options, self._backoff.deadline)
            try:
                await run_attempt(attempt)
                return attempt.result
            except Exception as error:
                if attempt.is_in_doubt(error) and await resolve_async(self._cluster, attempt.key, attempt.deadline):
                    return attempt.result
                await asyncio.sleep(self._delay_after(attempt, error))

    def _delay_after(self, attempt: Attempt[T], error: Exception) -> float:
        """Raises unless the attempt is to be retried. An ORM's hook can fail after the commit."""
        if attempt.phase is Phase.COMMITTED:
            raise error
        cause = driver_error(error)
        if attempt.is_lost(error):
            self._cluster.request_discovery()
        elif cause is None or cause.sqlstate not in CONFLICTS:
            raise error
        delay = self._backoff.next()
        if delay is None:
            raise DeadlineExceeded from error
        self._failures += 1
        if "on_retry" in self._options:
            self._options["on_retry"](Retry(self._failures, error, delay))
        return delay


def resolve(cluster: Cluster, key: str | None, deadline: float) -> bool:
    """Whether the attempt has committed. It takes a new connection, since the pooled ones may be just as broken."""
    cluster.request_discovery()
    backoff, failure = Backoff(deadline), None
    while key is not None and (delay := backoff.next()) is not None:
        time.sleep(delay)
        try:
            connection = cluster.connect(psycopg.connect, deadline, autocommit=True)
            with WATCHDOG.watch(connection, deadline), connection:
                return psycopg.Cursor(connection, row_factory=scalar_row).execute(RESOLVE, [key]).fetchone() is True
        except psycopg.Error as error:
            failure = error
            if not isinstance(error, psycopg.OperationalError):
                break
    raise OutcomeUnknown(key) from failure


async def resolve_async(cluster: Cluster, key: str | None, deadline: float) -> bool:
    """See `resolve`."""
    cluster.request_discovery()
    backoff, failure = Backoff(deadline), None
    while key is not None and (delay := backoff.next()) is not None:
        await asyncio.sleep(delay)
        try:
            connection = await cluster.connect_async(psycopg.AsyncConnection.connect, deadline, autocommit=True)
            with WATCHDOG.watch(connection, deadline):
                async with connection:
                    cursor = await psycopg.AsyncCursor(connection, row_factory=scalar_row).execute(RESOLVE, [key])
                    return await cursor.fetchone() is True
        except psycopg.Error as error:
            failure = error
            if not isinstance(error, psycopg.OperationalError):
                break
    raise OutcomeUnknown(key) from failure
