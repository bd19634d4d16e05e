"""The blocking client."""

import contextlib
import time
from collections.abc import Callable, Sequence
from typing import Any, Self, Unpack, overload

import psycopg
from psycopg_pool import ConnectionPool

from ._changes import ChangeStream, RowEvent, row_batch
from ._cluster import NODE_TIMEOUT, Cluster, parse
from ._collection import Collection
from ._handle import Handle, roll_back
from ._json import ParseFloat, float_or_decimal
from ._pool import POOL_SIZE, RECONNECT_SECONDS, follower_params
from ._runner import Runner
from ._sagas import Sagas
from ._statements import Statements
from ._transaction import TIMEOUT, Attempt, Transaction, TransactionOptions, check_arguments, completed, parent_attempt, resolve


def new_pool(cluster: Cluster, size: int, **overrides: Any) -> ConnectionPool[psycopg.Connection[Any]]:
    class PooledConnection(psycopg.Connection[Any]):
        @classmethod
        def connect(cls, *_: Any, **__: Any) -> Self:
            return cluster.connect(super().connect, autocommit=True, **overrides)

    return ConnectionPool(
        connection_class=PooledConnection,
        min_size=1,
        max_size=size,
        open=False,
        reconnect_timeout=RECONNECT_SECONDS,
        reconnect_failed=ConnectionPool.check,
    )


class Client:
    """A thread-safe pool of connections to a cluster. `connect` creates it."""

    def __init__(self, cluster: Cluster, pool_size: int, follower: dict[str, str]) -> None:
        self._cluster = cluster
        self._follower_pool = new_pool(cluster, pool_size, **follower)
        self.pool = new_pool(cluster, pool_size)
        """psycopg's pool. Its connections are in autocommit mode."""
        self.sagas = Sagas(self.transaction)
        self.pool.open()

    @property
    def nodes(self) -> list[str]:
        """The given and the discovered addresses."""
        return list(map(str, self._cluster.nodes.all()))

    def connection(self) -> contextlib.AbstractContextManager[psycopg.Connection[Any]]:
        """Borrows a connection for single statements, which are not retried."""
        return self.pool.connection()

    def follower(self) -> contextlib.AbstractContextManager[psycopg.Connection[Any]]:
        """Borrows a read-only connection whose queries run on a follower if they can."""
        if self._follower_pool.closed and not self.pool.closed:
            self._follower_pool.open()
        return self._follower_pool.connection()

    def transaction[T](self, function: Callable[[psycopg.Connection[Any]], T], /, **options: Unpack[TransactionOptions]) -> T:
        """Runs the function in a transaction that commits at most once, and returns the result of the run that committed.

        The function runs again after a conflict or a lost connection. A nested call is a savepoint, and ignores its options.
        """
        check_arguments(function, options)
        if (parent := parent_attempt(self._cluster)) and isinstance(parent.connection, psycopg.Connection):
            with parent.connection.transaction(), parent.nested():
                return completed(function(parent.connection))

        def run(attempt: Attempt[T]) -> None:
            connection = self.pool.getconn(attempt.deadline - time.monotonic())
            try:
                run_on(connection, attempt, function)
            finally:
                self.pool.putconn(connection)

        return Transaction(self._cluster, options).run(run)

    @overload
    def collection(self, name: str, *, parse_float: ParseFloat = ...) -> Collection[dict[str, Any]]: ...

    @overload
    def collection[T](self, name: str, type: Callable[..., T], *, parse_float: ParseFloat = ...) -> Collection[T]: ...

    def collection(
        self, name: str, type: Callable[..., Any] = dict, *, parse_float: ParseFloat = float_or_decimal
    ) -> Collection[Any]:
        """`type`, such as a dataclass or a Pydantic model, is called with a document's members as keyword arguments."""
        return Collection(Statements(name, type, parse_float), Runner(self._cluster, self.pool, self.transaction))

    def changes(self, slot: str, *, publications: Sequence[str] | None = None) -> ChangeStream[RowEvent]:
        """Reads an existing slot. By default it has all publications, or all tables if its plugin is wal2json."""
        return ChangeStream(row_batch(slot, publications), Runner(self._cluster, self.pool, self.transaction))

    def resolve(self, key: str, timeout: float = TIMEOUT) -> bool:
        """Whether the transaction behind an `OutcomeUnknown` has committed. After False it never will."""
        return resolve(self._cluster, key, time.monotonic() + timeout)

    def close(self) -> None:
        self._follower_pool.close()
        self.pool.close()
        self._cluster.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def run_on[T](connection: psycopg.Connection[Any], attempt: Attempt[T], function: Callable[[psycopg.Connection[Any]], T]) -> None:
    handle = Handle.of(connection, attempt)
    with attempt.using(handle):
        try:
            connection.execute(f"BEGIN; {attempt.setup()}".encode(), prepare=False)
            attempt.result = completed(function(handle))
            connection.execute(f"{attempt.prepare()}; COMMIT".encode(), prepare=False)
        except BaseException:
            attempt.leave()
            roll_back(connection)
            raise


def connect(
    conninfo: str = "",
    *,
    pool_size: int = POOL_SIZE,
    discover: bool = True,
    node_timeout: float = NODE_TIMEOUT,
    max_staleness: float = 0,
    **params: Any,
) -> Client:
    """Connects to a cluster, or raises `psycopg.OperationalError` if no node accepts. `params` go to `psycopg.connect`."""
    params = parse(conninfo) | params
    cluster = Cluster(params, discover=discover, node_timeout=node_timeout)
    # The pool would only log a wrong password, and keep trying.
    cluster.connect(psycopg.connect).close()
    return Client(cluster, pool_size, follower_params(params, max_staleness))
