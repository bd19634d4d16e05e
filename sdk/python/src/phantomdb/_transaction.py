"""The rules of a transaction that commits exactly once, shared by both clients and the ORM hooks.

Each attempt writes a commit mark with a new key. If the response to its COMMIT is lost, `pg_commit_resolve` either finds the mark
or ensures that the attempt never commits, so a retry is safe. The mark comes last, because it would take the snapshot. Until
then, the server's transaction guard keeps the function from ending the transaction.
"""

import asyncio
import contextlib
import dataclasses
import enum
import inspect
import random
import re
import time
import uuid
from collections.abc import Awaitable, Callable, Iterator
from contextvars import ContextVar
from typing import Any, Literal, TypedDict, get_args

import psycopg
from psycopg.pq import TransactionStatus
from psycopg.rows import scalar_row
from psycopg_pool import PoolClosed

from ._cluster import Cluster
from ._errors import DeadlineExceeded, OutcomeUnknown, TransactionAborted, TransactionEnded
from ._watchdog import WATCHDOG, AnyConnection

Isolation = Literal["read committed", "repeatable read", "serializable"]

TIMEOUT = 30.0
MIN_BACKOFF, MAX_BACKOFF = 0.005, 0.5
CONFLICTS = {"40001", "40P01"}
# The statement's completion is unknown; or the server has ended the session, or its link to another node has failed.
LOSSES = ("40003", "57P01", "57P02", "57P03", "57P05", "08000", "08003", "08006")
MAX_KEY_AGE = 23 * 3600
"""In seconds. The server keeps a mark for a day, and clocks may differ."""
NEEDS_MARK = (
    "pg_catalog.current_setting('transaction_read_only') = 'off' OR pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL"
)
"""The function may have made its transaction read-only."""
UNGUARD = "RESET phantomdb.transaction_guard"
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


@dataclasses.dataclass
class Scope:
    """An attempt, or a savepoint in it. A task that inherits the scope can outlive it."""

    attempt: Attempt[Any]
    is_rolled_back: bool = False


# These scopes enclose the running code, and the innermost is last.
_scopes: ContextVar[tuple[Scope, ...]] = ContextVar("phantomdb_scopes", default=())


def enclosing(cluster: Cluster) -> Attempt[Any] | None:
    """The attempt that the caller was started in, even if it has ended."""
    for scope in reversed(_scopes.get()):
        if scope.attempt.cluster is cluster:
            return scope.attempt
    return None


def enclosing_connection(cluster: Cluster) -> AnyConnection | None:
    """The connection of the caller's transaction. Raises if that has ended."""
    if (attempt := enclosing(cluster)) is None:
        return None
    attempt.check_open()
    return attempt.connection


def parent_attempt(cluster: Cluster) -> Attempt[Any] | None:
    """The attempt that a call of `transaction` is nested in. Only one attempt commits, so its tasks may begin new ones."""
    attempt = enclosing(cluster)
    if attempt is None or attempt.phase is Phase.COMMITTED:
        return None
    attempt.check_open()
    return attempt


def driver_errors(error: BaseException | None) -> Iterator[psycopg.Error]:
    """ORMs wrap psycopg's errors, and a `TaskGroup` groups them. The cause of an unknown outcome must not lead to a retry."""
    if isinstance(error, psycopg.Error):
        yield error
    elif error is not None and not isinstance(error, OutcomeUnknown):
        for inner in error.exceptions if isinstance(error, BaseExceptionGroup) else [error.__cause__]:
            yield from driver_errors(inner)


def check_arguments(function: Callable[..., object], options: TransactionOptions) -> None:
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError("a transaction's function must not be a generator")
    if unknown := options.keys() - TransactionOptions.__optional_keys__:
        raise TypeError(f"unknown transaction options: {', '.join(sorted(unknown))}")
    if options.get("isolation", "serializable") not in get_args(Isolation):
        raise ValueError(f"isolation must be one of {get_args(Isolation)}")
    if inspect.iscoroutinefunction(options.get("on_retry")):
        raise TypeError("on_retry must not be an async function")


def completed[T](result: T) -> T:
    """Passes on a function's result, unless it is work that has yet to run."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("a transaction's function has returned a coroutine; only connect_async's client takes an async function")
    return result


class Attempt[T]:
    """One run of a transaction's function. Its owner calls `using`, runs `setup`, the function and `prepare`, and commits."""

    result: T

    def __init__(self, cluster: Cluster, options: TransactionOptions, deadline: float) -> None:
        self.cluster, self.options, self.deadline = cluster, options, deadline
        self.phase = Phase.CONNECTING
        self.connection: AnyConnection | None = None
        is_marked = options.get("resolve", True) and not options.get("read_only")
        self.key = f"pg_local:{int(time.time())}.{uuid.uuid4().hex}" if is_marked else None
        self.has_rolled_back = self.has_released = False
        self.undo: list[Callable[[], object]] = []
        """These restore an ORM's objects, last first, once the attempt is known not to have committed."""
        self._outer = _scopes.get()
        self._is_broken = self._is_resolved = False

    @contextlib.contextmanager
    def using(self, connection: AnyConnection) -> Iterator[None]:
        """Enforces the deadline, and lets nested calls find the connection."""
        self.connection, self.phase = connection, Phase.RUNNING
        _scopes.set((*self._outer, Scope(self)))
        try:
            with WATCHDOG.watch(connection, self.deadline):
                yield
        finally:
            self.leave()
            self.has_released = True

    def leave(self) -> None:
        """From now on the caller is outside the attempt, and the attempt's handles refuse every call."""
        _scopes.set(self._outer)
        self._is_broken = self.connection is not None and self.connection.closed
        if self.phase is Phase.RUNNING:
            self.phase = Phase.FAILED

    @contextlib.contextmanager
    def nested(self) -> Iterator[None]:
        """Surrounds the function of a savepoint."""
        scope = Scope(self)
        outer = _scopes.set((*_scopes.get(), scope))
        try:
            yield
        except BaseException:
            scope.is_rolled_back = True
            raise
        finally:
            _scopes.reset(outer)

    def check_open(self) -> None:
        if self.phase is not Phase.RUNNING or any(scope.is_rolled_back and scope.attempt is self for scope in _scopes.get()):
            raise TransactionEnded
        if self.has_rolled_back:
            raise TransactionAborted

    def setup(self) -> str:
        """The first statements of the transaction, for one round trip."""
        modes = [f"ISOLATION LEVEL {self.options['isolation']}"] if "isolation" in self.options else []
        modes += ["READ ONLY"] if self.options.get("read_only") else []
        statements = [f"SET TRANSACTION {', '.join(modes)}"] if modes else []
        # The server then stops a statement whose connection was closed at the deadline.
        statements.append("SET LOCAL client_connection_check_interval = 250")
        return "; ".join([*statements, "SET LOCAL phantomdb.transaction_guard = on"])

    def prepare(self) -> str:
        """Checks that the transaction can commit, and returns the statements that must precede COMMIT."""
        assert self.connection is not None
        status = self.connection.info.transaction_status
        if time.monotonic() >= self.deadline:
            raise DeadlineExceeded
        if self.has_rolled_back or status in (TransactionStatus.INERROR, TransactionStatus.UNKNOWN):
            raise TransactionAborted
        if status == TransactionStatus.IDLE:
            raise psycopg.ProgrammingError("the function has ended its own transaction")
        if self.connection._num_transactions:
            raise psycopg.ProgrammingError("the function has returned while a nested transaction is running")
        self.phase = Phase.COMMITTING
        # If a statement that is still running fails, so does the query, whereas COMMIT alone would roll back silently.
        query = f"SELECT pg_catalog.pg_commit_mark('{self.key}') WHERE {NEEDS_MARK}" if self.key else "SELECT 1"
        return f"{query}; {UNGUARD}"

    def has_committed(self, error: Exception) -> bool:
        """Whether the attempt has committed in spite of the error."""
        return self._is_in_doubt(error) and self._settle(resolve(self.cluster, self.key, self.deadline))

    async def has_committed_async(self, error: Exception) -> bool:
        return self._is_in_doubt(error) and self._settle(await resolve_async(self.cluster, self.key, self.deadline))

    def _settle(self, is_committed: bool) -> bool:
        self._is_resolved = True
        if is_committed:
            self.phase = Phase.COMMITTED
        return is_committed

    def _is_in_doubt(self, error: Exception) -> bool:
        is_undecided = self.phase is Phase.COMMITTING and not self._is_resolved
        return is_undecided and not self.options.get("read_only") and self.is_lost(error)

    def is_lost(self, error: Exception) -> bool:
        return any(map(self._is_loss, driver_errors(error)))

    def _is_loss(self, cause: psycopg.Error) -> bool:
        if cause.sqlstate is not None:
            return cause.sqlstate in LOSSES or (self._is_broken and self.phase is Phase.COMMITTING)
        is_disconnected = self._is_broken or self.phase is Phase.CONNECTING
        return is_disconnected and isinstance(cause, psycopg.OperationalError) and not isinstance(cause, PoolClosed)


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
        self._cluster, self._options = cluster, options
        self._backoff = Backoff(time.monotonic() + options.get("timeout", TIMEOUT))
        self._failures = 0

    def run[T](self, run_attempt: Callable[[Attempt[T]], None]) -> T:
        while True:
            attempt = Attempt[T](self._cluster, self._options, self._backoff.deadline)
            try:
                run_attempt(attempt)
                attempt.phase = Phase.COMMITTED
                return attempt.result
            except Exception as error:
                if attempt.has_committed(error):
                    return attempt.result
                time.sleep(self._delay_after(attempt, error))

    async def run_async[T](self, run_attempt: Callable[[Attempt[T]], Awaitable[None]]) -> T:
        while True:
            attempt = Attempt[T](self._cluster, self._options, self._backoff.deadline)
            try:
                await run_attempt(attempt)
                attempt.phase = Phase.COMMITTED
                return attempt.result
            except Exception as error:
                if await attempt.has_committed_async(error):
                    return attempt.result
                await asyncio.sleep(self._delay_after(attempt, error))

    def _delay_after[T](self, attempt: Attempt[T], error: Exception) -> float:
        """Raises unless the attempt is to be retried. An ORM's hook can fail after the commit."""
        if attempt.phase is Phase.COMMITTED:
            raise error
        while attempt.undo:
            attempt.undo.pop()()
        if attempt.is_lost(error):
            self._cluster.request_discovery()
        elif not any(cause.sqlstate in CONFLICTS for cause in driver_errors(error)):
            raise error
        delay = self._backoff.next()
        if delay is None:
            raise DeadlineExceeded from error
        self._failures += 1
        if "on_retry" in self._options:
            self._options["on_retry"](Retry(self._failures, error, delay))
        return delay


def outcome(key: str, has_mark: bool) -> bool:
    """A missing mark proves nothing if it may have expired. The key of an attempt contains its time."""
    dated = re.fullmatch(r"(?:pg_local:)?(\d{10})\.[0-9a-f]{32}", key)
    if not has_mark and dated and time.time() - int(dated[1]) > MAX_KEY_AGE:
        raise OutcomeUnknown(key)
    return has_mark


def resolve(cluster: Cluster, key: str | None, deadline: float) -> bool:
    """Whether the attempt has committed. It takes a new connection, since the pooled ones may be just as broken."""
    cluster.request_discovery()
    backoff, failure = Backoff(deadline), None
    while key is not None and (delay := backoff.next()) is not None:
        time.sleep(delay)
        try:
            connection = cluster.connect(psycopg.connect, deadline, autocommit=True)
            with WATCHDOG.watch(connection, deadline), connection:
                return outcome(key, psycopg.Cursor(connection, row_factory=scalar_row).execute(RESOLVE, [key]).fetchone() is True)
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
                    return outcome(key, await cursor.fetchone() is True)
        except psycopg.Error as error:
            failure = error
            if not isinstance(error, psycopg.OperationalError):
                break
    raise OutcomeUnknown(key) from failure
