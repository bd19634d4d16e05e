"""The hook of `phantomdb.sqlalchemy` for an `AsyncSession`."""

import contextlib
import functools
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any, Unpack

import psycopg
import sqlalchemy
from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, create_async_engine

from ._async_client import AsyncClient
from ._handle import AsyncHandle, refuse, roll_back_async
from ._transaction import (
    Attempt,
    Phase,
    Transaction,
    TransactionOptions,
    check_arguments,
    completed,
    driver_errors,
    parent_attempt,
)
from .sqlalchemy import _clusters, _commit, _Session

__all__ = ["create_engine", "transaction"]

type Function[T] = Callable[[AsyncSession], Awaitable[T]]

_sessions: ContextVar[tuple[tuple[Attempt[Any], AsyncSession], ...]] = ContextVar("phantomdb_async_sessions", default=())


class _Connection(psycopg.AsyncConnection[Any]):
    """Resolves an attempt's commit before SQLAlchemy learns of it, so the session's objects and events follow the outcome."""

    attempt: Attempt[Any] | None = None

    def cursor(self, *args: Any, **kwargs: Any) -> Any:
        """The cursors of an attempt belong to its handle, which refuses a statement that is still queued at its end."""
        if self.attempt is not None and isinstance(self.attempt.connection, AsyncHandle):
            return self.attempt.connection.cursor(*args, **kwargs)
        return super().cursor(*args, **kwargs)

    async def commit(self) -> None:
        if (attempt := self.attempt) is None:
            return await super().commit()
        if not hasattr(attempt, "result"):
            attempt.has_rolled_back = True
            refuse("commit")
        try:
            try:
                statements = f"{attempt.prepare()}; COMMIT".encode()
                await super().cursor().execute(statements, prepare=False)
            finally:
                attempt.leave()
        except psycopg.Error as error:
            if not await attempt.has_committed_async(error):
                raise
        attempt.phase = Phase.COMMITTED

    async def rollback(self) -> None:
        if self.attempt is None:
            return await super().rollback()
        self.attempt.has_rolled_back = True


def create_engine(client: AsyncClient, **options: Any) -> AsyncEngine:
    """An engine whose own pool connects to the client's nodes. `options` go to `create_async_engine`."""
    engine = create_async_engine("postgresql+psycopg://", **options)

    @sqlalchemy.event.listens_for(engine.sync_engine, "do_connect")
    def connect(dialect: Any, _record: object, _args: object, params: dict[str, Any]) -> object:
        creator = functools.partial(client._cluster.connect_async, _Connection.connect)
        return dialect.loaded_dbapi.connect(async_creator_fn=creator, **params)

    _clusters[engine.dialect] = client._cluster
    return engine


async def transaction[T](engine: AsyncEngine, function: Function[T], /, **options: Unpack[TransactionOptions]) -> T:
    """As `AsyncClient.transaction`, with a new session for each attempt. The commit does not expire the session's objects."""
    cluster = _clusters.get(engine.dialect)
    if cluster is None or not isinstance(engine, AsyncEngine):
        raise ValueError("the engine is not from phantomdb.sqlalchemy_asyncio.create_engine")
    check_arguments(function, options)
    parent = parent_attempt(cluster)
    for enclosing, session in _sessions.get():
        if enclosing is parent:
            async with session.begin_nested():
                with enclosing.nested():
                    return completed(await function(session))

    async def run(attempt: Attempt[T]) -> None:
        async with engine.connect() as connection, AsyncSession(connection, sync_session_class=_Session) as session:
            assert isinstance(session.sync_session, _Session)
            attempt.undo.append(session.sync_session.restore_objects)
            outer = _sessions.set((*_sessions.get(), (attempt, session)))
            try:
                await _run_in(session, attempt, function)
            finally:
                _sessions.reset(outer)

    return await Transaction(cluster, options).run_async(run)


async def _run_in[T](session: AsyncSession, attempt: Attempt[T], function: Function[T]) -> None:
    connection = await session.connection()
    driver = (await connection.get_raw_connection()).driver_connection
    assert isinstance(driver, _Connection)
    if driver.autocommit:
        raise ValueError("the engine's isolation level must not be AUTOCOMMIT")
    # Another task can use the session between the end of the attempt and the closing of the session.
    sqlalchemy.event.listen(connection.sync_connection, "before_cursor_execute", lambda *_: attempt.check_open())
    try:
        with attempt.using(AsyncHandle.of(driver, attempt)):
            driver.attempt = attempt
            try:
                await connection.exec_driver_sql(attempt.setup())
                attempt.result = completed(await function(session))
                await session.run_sync(_commit, attempt)
            except Exception as error:
                # This tells the session's listeners. It also expires objects, which an error of the application may carry.
                if attempt.phase is not Phase.COMMITTED and any(driver_errors(error)):
                    with contextlib.suppress(sqlalchemy.exc.SQLAlchemyError):
                        await session.rollback()
                raise
            finally:
                attempt.leave()
                driver.attempt = None
                if attempt.phase is not Phase.COMMITTED:
                    await roll_back_async(driver)
    finally:
        if driver.closed and not connection.closed:
            await connection.invalidate()
