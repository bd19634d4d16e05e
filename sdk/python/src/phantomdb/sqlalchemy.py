"""SQLAlchemy's stock psycopg dialect on a client's nodes, and a retrying transaction for its sessions."""

import weakref
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, TypeVar

import sqlalchemy
from sqlalchemy.orm import Session
from typing_extensions import Unpack

from ._client import Client, Connection
from ._cluster import Cluster
from ._transaction import Attempt, Phase, Transaction, TransactionOptions, enclosing_connection

__all__ = ["create_engine", "transaction"]

T = TypeVar("T")

# By dialect, which the copies from `Engine.execution_options` share.
_clusters: weakref.WeakKeyDictionary[sqlalchemy.Dialect, Cluster] = weakref.WeakKeyDictionary()
_sessions: ContextVar[tuple[tuple[Attempt[Any], Session], ...]] = ContextVar("phantomdb_sessions", default=())


def create_engine(client: Client, **options: Any) -> sqlalchemy.Engine:
    """An engine whose own pool connects to the client's nodes. `options` go to `sqlalchemy.create_engine`."""
    cluster = client._cluster
    engine = sqlalchemy.create_engine("postgresql+psycopg://", **options)

    @sqlalchemy.event.listens_for(engine, "do_connect")
    def connect(_dialect: object, _record: object, _args: object, params: dict[str, Any]) -> Connection:
        # `params` has the dialect's type adapters.
        return cluster.connect(Connection.connect, **params)

    _clusters[engine.dialect] = cluster
    return engine


def transaction(engine: sqlalchemy.Engine, function: Callable[[Session], T], /, **options: Unpack[TransactionOptions]) -> T:
    """As `Client.transaction`, with a new session for each attempt. The commit does not expire the session's objects."""
    cluster = _clusters.get(engine.dialect)
    if cluster is None:
        raise ValueError("the engine is not from phantomdb.sqlalchemy.create_engine")
    for enclosing, session in _sessions.get():
        if enclosing.phase is Phase.RUNNING and enclosing.connection is enclosing_connection(cluster):
            with session.begin_nested():
                return function(session)

    def run(attempt: Attempt[T]) -> None:
        # A session that is bound to the engine would return its connection to the pool while the attempt still watches it.
        with engine.connect() as connection, Session(connection, expire_on_commit=False) as session:
            outer = _sessions.set((*_sessions.get(), (attempt, session)))
            try:
                _run_in(session, attempt, function)
            finally:
                _sessions.reset(outer)

    return Transaction(cluster, options).run(run)


def _run_in(session: Session, attempt: Attempt[T], function: Callable[[Session], T]) -> None:
    connection = session.connection()
    driver = connection.connection.driver_connection
    assert isinstance(driver, Connection)
    if driver.autocommit:
        raise ValueError("the engine's isolation level must not be AUTOCOMMIT")
    with attempt.using(driver):
        connection.exec_driver_sql(attempt.setup())
        result = function(session)
        if session.is_active:
            session.flush()
        attempt.prepare(result)
        session.commit()
