"""The asyncio client. It mirrors `_client`."""

import contextlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any, Self, Unpack, overload

import psycopg
from psycopg_pool import AsyncConnectionPool

from ._changes import AsyncChangeStream, RowEvent, row_batch
from ._cluster import NODE_TIMEOUT, Cluster, parse
from ._collection import AsyncCollection
from ._handle import AsyncHandle, roll_back_async
from ._json import ParseFloat, float_or_decimal
from ._pool import POOL_SIZE, RECONNECT_SECONDS, follower_params
from ._runner import AsyncRunner
from ._sagas import AsyncSagas
from ._statements import Statements
from ._transaction import (
    TIMEOUT,
    Attempt,
    Transaction,
    TransactionOptions,
    check_arguments,
    completed,
    parent_attempt,
    resolve_async,
)

type Function[T] = Callable[[psycopg.AsyncConnection[Any]], Awaitable[T]]


def new_pool(cluster: Cluster, size: int, **overrides: Any) -> AsyncConnectionPool[psycopg.AsyncConnection[Any]]:
    class PooledConnection(psycopg.AsyncConnection[Any]):
        @classmethod
        async def connect(cls, *_: Any, **__: Any) -> Self:
            return await cluster.connect_async(super().connect, autocommit=True, **overrides)

    return AsyncConnectionPool(
        connection_class=PooledConnection,
        min_size=1,
        max_size=size,
        open=False,
        reconnect_timeout=RECONNECT_SECONDS,
        reconnect_failed=AsyncConnectionPool.check,
    )


class AsyncClient:
    """A pool of connections to a cluster, for one event loop. `connect_async` creates it."""

    def __init__(self, cluster: Cluster, pool_size: int, follower: dict[str, str]) -> None:
        self._cluster = cluster
        self._follower_pool = new_pool(cluster, pool_size, **follower)
        self.pool = new_pool(cluster, pool_size)
        """psycopg's pool. Its connections are in autocommit mode."""
        self.sagas = AsyncSagas(self.transaction)

    @property
    def nodes(self) -> list[str]:
        """The given and the discovered addresses."""
        return list(map(str, self._cluster.nodes.all()))

    def connection(self) -> contextlib.AbstractAsyncContextManager[psycopg.AsyncConnection[Any]]:
        """Borrows a connection for single statements, which are not retried."""
        return self.pool.connection()

    @contextlib.asynccontextmanager
    async def follower(self) -> AsyncIterator[psycopg.AsyncConnection[Any]]:
        """Borrows a read-only connection whose queries run on a follower if they can."""
        if self._follower_pool.closed and not self.pool.closed:
            await self._follower_pool.open()
        async with self._follower_pool.connection() as connection:
            yield connection

    async def transaction[T](self, function: Function[T], /, **options: Unpack[TransactionOptions]) -> T:
        """Runs the function in a transaction that commits at most once, and returns the result of the run that committed.

        The function runs again after a conflict or a lost connection. A nested call is a savepoint, and ignores its options.
        """
        check_arguments(function, options)
        if (parent := parent_attempt(self._cluster)) and isinstance(parent.connection, psycopg.AsyncConnection):
            async with parent.connection.transaction():
                with parent.nested():
                    return completed(await function(parent.connection))

        async def run(attempt: Attempt[T]) -> None:
            connection = await self.pool.getconn(attempt.deadline - time.monotonic())
            try:
                await run_on(connection, attempt, function)
            finally:
                await self.pool.putconn(connection)

        return await Transaction(self._cluster, options).run_async(run)

    @overload
    def collection(self, name: str, *, parse_float: ParseFloat = ...) -> AsyncCollection[dict[str, Any]]: ...

    @overload
    def collection[T](self, name: str, type: Callable[..., T], *, parse_float: ParseFloat = ...) -> AsyncCollection[T]: ...

    def collection(
        self, name: str, type: Callable[..., Any] = dict, *, parse_float: ParseFloat = float_or_decimal
    ) -> AsyncCollection[Any]:
        """`type`, such as a dataclass or a Pydantic model, is called with a document's members as keyword arguments."""
        return AsyncCollection(Statements(name, type, parse_float), AsyncRunner(self._cluster, self.pool, self.transaction))

    def changes(self, slot: str, *, publications: Sequence[str] | None = None) -> AsyncChangeStream[RowEvent]:
        """Reads an existing slot. By default it has all publications, or all tables if its plugin is wal2json."""
        return AsyncChangeStream(row_batch(slot, publications), AsyncRunner(self._cluster, self.pool, self.transaction))

    async def resolve(self, key: str, timeout: float = TIMEOUT) -> bool:
        """Whether the transaction behind an `OutcomeUnknown` has committed. After False it never will."""
        return await resolve_async(self._cluster, key, time.monotonic() + timeout)

    async def close(self) -> None:
        await self._follower_pool.close()
        await self.pool.close()
        self._cluster.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


async def run_on[T](connection: psycopg.AsyncConnection[Any], attempt: Attempt[T], function: Function[T]) -> None:
    handle = AsyncHandle.of(connection, attempt)
    with attempt.using(handle):
        try:
            await connection.execute(f"BEGIN; {attempt.setup()}".encode(), prepare=False)
            attempt.result = completed(await function(handle))
            await connection.execute(f"{attempt.prepare()}; COMMIT".encode(), prepare=False)
        except BaseException:
            attempt.leave()
            await roll_back_async(connection)
            raise


async def connect_async(
    conninfo: str = "",
    *,
    pool_size: int = POOL_SIZE,
    discover: bool = True,
    node_timeout: float = NODE_TIMEOUT,
    max_staleness: float = 0,
    **params: Any,
) -> AsyncClient:
    """Connects to a cluster, or raises `psycopg.OperationalError` if no node accepts. `params` go to `psycopg.connect`."""
    params = parse(conninfo) | params
    cluster = Cluster(params, discover=discover, node_timeout=node_timeout)
    # The pool would only log a wrong password, and keep trying.
    await (await cluster.connect_async(psycopg.AsyncConnection.connect)).close()
    client = AsyncClient(cluster, pool_size, follower_params(params, max_staleness))
    await client.pool.open()
    return client
