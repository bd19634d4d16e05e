"""Runs a collection's statement in the caller's transaction, or else in one of its own.

A read first tries without a transaction, which saves two round trips.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from typing import Any, cast

import psycopg
from psycopg.rows import tuple_row
from psycopg_pool import AsyncConnectionPool, ConnectionPool

from ._cluster import Cluster
from ._statements import Statement
from ._transaction import CONFLICTS, LOSSES, enclosing_connection

OPEN_TRANSACTIONS: list[Callable[[Cluster], AbstractContextManager[psycopg.Connection[Any]] | None]] = []
"""An ORM that connects without a client adds a function that lends the caller's open transaction, if the client can use it."""


def is_transient(error: psycopg.Error, connection: psycopg.BaseConnection[Any]) -> bool:
    return connection.broken or error.sqlstate in CONFLICTS or error.sqlstate in LOSSES


def check_outside_transaction(cluster: Cluster) -> None:
    """A rollback would not undo an acknowledgment."""
    if enclosing_connection(cluster) is not None:
        raise psycopg.ProgrammingError("a change stream cannot be used inside a transaction")


class Runner:
    def __init__(self, cluster: Cluster, pool: ConnectionPool[psycopg.Connection[Any]], transaction: Callable[..., Any]) -> None:
        self._cluster, self._pool, self._transaction = cluster, pool, transaction

    def run_alone[R](self, statement: Statement[R]) -> R:
        check_outside_transaction(self._cluster)
        return self.run(statement, joins_orm=False)

    def run[R](self, statement: Statement[R], *, joins_orm: bool = True) -> R:
        def execute(connection: psycopg.Connection[Any]) -> R:
            cursor = psycopg.RawCursor(connection, row_factory=tuple_row).execute(statement.text.encode(), statement.params)
            return statement.convert([] if cursor.rownumber is None else cursor.fetchall(), cursor.rowcount)

        if (enclosing := enclosing_connection(self._cluster)) is not None:
            return execute(cast("psycopg.Connection[Any]", enclosing))
        for find in OPEN_TRANSACTIONS if joins_orm else ():
            if (lent := find(self._cluster)) is not None:
                with lent as connection:
                    return execute(connection)
        if statement.read_only:
            connection = self._pool.getconn()
            try:
                return execute(connection)
            except psycopg.Error as error:
                if not is_transient(error, connection):
                    raise
            finally:
                self._pool.putconn(connection)
        return cast(R, self._transaction(execute, read_only=statement.read_only))


class AsyncRunner:
    def __init__(
        self,
        cluster: Cluster,
        pool: AsyncConnectionPool[psycopg.AsyncConnection[Any]],
        transaction: Callable[..., Awaitable[Any]],
    ) -> None:
        self._cluster, self._pool, self._transaction = cluster, pool, transaction

    async def run_alone[R](self, statement: Statement[R]) -> R:
        check_outside_transaction(self._cluster)
        return await self.run(statement)

    async def run[R](self, statement: Statement[R]) -> R:
        async def execute(connection: psycopg.AsyncConnection[Any]) -> R:
            cursor = psycopg.AsyncRawCursor(connection, row_factory=tuple_row)
            await cursor.execute(statement.text.encode(), statement.params)
            return statement.convert([] if cursor.rownumber is None else await cursor.fetchall(), cursor.rowcount)

        if (enclosing := enclosing_connection(self._cluster)) is not None:
            return await execute(cast("psycopg.AsyncConnection[Any]", enclosing))
        if statement.read_only:
            connection = await self._pool.getconn()
            try:
                return await execute(connection)
            except psycopg.Error as error:
                if not is_transient(error, connection):
                    raise
            finally:
                await self._pool.putconn(connection)
        return cast(R, await self._transaction(execute, read_only=statement.read_only))
