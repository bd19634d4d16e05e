"""SQLAlchemy's stock psycopg dialect on a client's nodes, and a retrying transaction for its sessions."""

import contextlib
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Unpack

import psycopg
import sqlalchemy
from sqlalchemy.orm import InstanceState, Session

from ._client import Client
from ._cluster import Cluster
from ._errors import TransactionAborted
from ._handle import Handle, refuse, roll_back
from ._mapped_objects import Snapshot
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

__all__ = ["create_engine", "transaction"]

# By dialect, which the copies from `Engine.execution_options` share.
_clusters: weakref.WeakKeyDictionary[sqlalchemy.Dialect, Cluster] = weakref.WeakKeyDictionary()
_sessions: ContextVar[tuple[tuple[Attempt[Any], Session], ...]] = ContextVar("phantomdb_sessions", default=())


class _Connection(psycopg.Connection[Any]):
    """Resolves an attempt's commit before SQLAlchemy learns of it, so the session's objects and events follow the outcome."""

    attempt: Attempt[Any] | None = None

    def commit(self) -> None:
        if (attempt := self.attempt) is None:
            return super().commit()
        if not hasattr(attempt, "result"):
            attempt.has_rolled_back = True
            refuse("commit")
        try:
            try:
                self.execute(f"{attempt.prepare()}; COMMIT".encode(), prepare=False)
            finally:
                attempt.leave()
        except psycopg.Error as error:
            if not attempt.has_committed(error):
                raise
        attempt.phase = Phase.COMMITTED

    def rollback(self) -> None:
        if self.attempt is None:
            return super().rollback()
        self.attempt.has_rolled_back = True


class _Session(Session):
    """The session of one attempt. Once it is closed, it refuses every call."""

    def __init__(self, bind: sqlalchemy.Connection, **options: Any) -> None:
        super().__init__(bind, expire_on_commit=False, close_resets_only=False, **options)
        self.snapshots: weakref.WeakKeyDictionary[InstanceState[Any], Snapshot] = weakref.WeakKeyDictionary()

    def restore_objects(self) -> None:
        for state, snapshot in list(self.snapshots.items()):
            if state.object is not None:
                snapshot.restore(state)


@sqlalchemy.event.listens_for(_Session, "before_attach", raw=True)
def _take_snapshot(session: _Session, state: InstanceState[Any]) -> None:
    if state not in session.snapshots:
        session.snapshots[state] = Snapshot(state)


def create_engine(client: Client, **options: Any) -> sqlalchemy.Engine:
    """An engine whose own pool connects to the client's nodes. `options` go to `sqlalchemy.create_engine`."""
    cluster = client._cluster
    engine = sqlalchemy.create_engine("postgresql+psycopg://", **options)

    @sqlalchemy.event.listens_for(engine, "do_connect")
    def connect(_dialect: object, _record: object, _args: object, params: dict[str, Any]) -> _Connection:
        # `params` has the dialect's type adapters.
        return cluster.connect(_Connection.connect, **params)

    _clusters[engine.dialect] = cluster
    return engine


def transaction[T](engine: sqlalchemy.Engine, function: Callable[[Session], T], /, **options: Unpack[TransactionOptions]) -> T:
    """As `Client.transaction`, with a new session for each attempt. The commit does not expire the session's objects."""
    cluster = _clusters.get(engine.dialect)
    if cluster is None:
        raise ValueError("the engine is not from phantomdb.sqlalchemy.create_engine")
    check_arguments(function, options)
    parent = parent_attempt(cluster)
    for enclosing, session in _sessions.get():
        if enclosing is parent:
            with session.begin_nested(), enclosing.nested():
                return completed(function(session))

    def run(attempt: Attempt[T]) -> None:
        # A session that is bound to the engine would return its connection to the pool while the attempt still watches it.
        with engine.connect() as connection, _Session(connection) as session:
            attempt.undo.append(session.restore_objects)
            outer = _sessions.set((*_sessions.get(), (attempt, session)))
            try:
                _run_in(session, attempt, function)
            finally:
                _sessions.reset(outer)

    return Transaction(cluster, options).run(run)


def _run_in[T](session: Session, attempt: Attempt[T], function: Callable[[Session], T]) -> None:
    connection = session.connection()
    driver = connection.connection.driver_connection
    assert isinstance(driver, _Connection)
    if driver.autocommit:
        raise ValueError("the engine's isolation level must not be AUTOCOMMIT")
    try:
        with attempt.using(Handle.of(driver, attempt)):
            driver.attempt = attempt
            try:
                connection.exec_driver_sql(attempt.setup())
                attempt.result = completed(function(session))
                _commit(session, attempt)
            except Exception as error:
                # This tells the session's listeners. It also expires objects, which an error of the application may carry.
                if attempt.phase is not Phase.COMMITTED and any(driver_errors(error)):
                    with contextlib.suppress(sqlalchemy.exc.SQLAlchemyError):
                        session.rollback()
                raise
            finally:
                attempt.leave()
                driver.attempt = None
                roll_back(driver)
    finally:
        if driver.closed and not connection.closed:
            connection.invalidate()


def _commit[T](session: Session, attempt: Attempt[T]) -> None:
    if session.is_active and not attempt.has_rolled_back:
        session.commit()
    # A session that the function has closed or invalidated has nothing to commit.
    if attempt.phase is not Phase.COMMITTED:
        raise TransactionAborted
