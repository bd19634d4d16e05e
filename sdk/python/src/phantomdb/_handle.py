"""The connection that a transaction's function receives, which ends with its attempt.

A handle shares the state of a pooled connection, but is another object. Its cursors refer to it, and psycopg sends every
request through `wait`, with the connection's lock held. So no statement of the function follows the attempt's COMMIT or ROLLBACK.
"""

import contextlib
from typing import Any, NoReturn, Self

import psycopg
from psycopg.pq import TransactionStatus

from ._transaction import UNGUARD, Attempt
from ._watchdog import AnyConnection


def refuse(action: str) -> NoReturn:
    raise psycopg.ProgrammingError(f"a transaction's function must not {action}; it ends the transaction by returning or raising")


class BaseHandle(psycopg.BaseConnection[Any]):
    # A slot is not in the shared dictionary.
    __slots__ = ("_attempt",)
    _attempt: Attempt[Any]

    @classmethod
    def of(cls, connection: AnyConnection, attempt: Attempt[Any]) -> Self:
        handle = object.__new__(cls)
        handle.__dict__, handle._attempt = connection.__dict__, attempt
        return handle

    def __del__(self, *_: Any) -> None:
        """The connection stays open, and psycopg must not warn of that."""

    def _check_connection_ok(self) -> None:
        self._attempt.check_open()
        super()._check_connection_ok()

    def _should_cancel(self) -> bool:
        return not self._attempt.has_released and super()._should_cancel()


class Handle(BaseHandle, psycopg.Connection[Any]):
    def wait(self, *args: Any, **kwargs: Any) -> Any:
        self._attempt.check_open()
        return super().wait(*args, **kwargs)

    def commit(self) -> None:
        refuse("commit")

    def rollback(self) -> None:
        self._attempt.check_open()
        self._attempt.has_rolled_back = True

    def close(self) -> None:
        refuse("close its connection")


class AsyncHandle(BaseHandle, psycopg.AsyncConnection[Any]):
    async def wait(self, *args: Any, **kwargs: Any) -> Any:
        self._attempt.check_open()
        return await super().wait(*args, **kwargs)

    async def commit(self) -> None:
        refuse("commit")

    async def rollback(self) -> None:
        self._attempt.check_open()
        self._attempt.has_rolled_back = True

    async def close(self) -> None:
        refuse("close its connection")


def unguard(connection: psycopg.Connection[Any]) -> None:
    """Precedes a rollback. A node without the transaction guard rejects the statement in a failed transaction."""
    if connection.info.transaction_status != TransactionStatus.IDLE:
        with contextlib.suppress(psycopg.Error):
            connection.execute(UNGUARD, prepare=False)


def roll_back(connection: psycopg.Connection[Any]) -> None:
    """Leaves the connection idle or closed."""
    try:
        unguard(connection)
        connection.rollback()
    except psycopg.Error:
        connection.close()


async def roll_back_async(connection: psycopg.AsyncConnection[Any]) -> None:
    """See `roll_back`."""
    try:
        with contextlib.suppress(psycopg.Error):
            await connection.execute(UNGUARD, prepare=False)
        await connection.rollback()
    except psycopg.Error:
        await connection.close()
