"""A Django database engine that spreads connections over the nodes, and a retrying form of `atomic`.

The collections of a client join the open transaction of a connection to the same database.
"""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any, Unpack

import psycopg
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections
from django.db.transaction import atomic

from .._cluster import Cluster
from .._errors import TransactionAborted
from .._handle import unguard
from .._runner import OPEN_TRANSACTIONS
from .._transaction import (
    Attempt,
    Transaction,
    TransactionOptions,
    check_arguments,
    completed,
    enclosing_connection,
    parent_attempt,
)
from ._instances import attempts, recording
from .base import DatabaseWrapper

__all__ = ["transaction"]


def transaction[T](function: Callable[[], T], /, *, using: str = DEFAULT_DB_ALIAS, **options: Unpack[TransactionOptions]) -> T:
    """As `Client.transaction`. Inside an `atomic` block it is a savepoint. `on_commit` hooks run once, after the commit."""
    check_arguments(function, options)
    database = connections[using]
    if not isinstance(database, DatabaseWrapper):
        raise ImproperlyConfigured(f'the ENGINE of the database "{using}" must be "phantomdb.django"')
    # This refuses a caller that has outlived a failed attempt.
    parent_attempt(database.cluster)
    if _is_in_transaction(database):
        with atomic(using):
            return completed(function())
    hooks: list[Any] = []

    def run(attempt: Attempt[T]) -> None:
        database.ensure_connection()
        try:
            with attempt.using(database.connection), recording(using, attempt), atomic(using):
                _run_in(database, attempt, function)
                # Django would drop them when the response to COMMIT is lost, and their errors must not cause a retry.
                hooks[:], database.run_on_commit = database.run_on_commit, []
        finally:
            if database.connection is not None and database.connection.closed:
                database.close()

    result = Transaction(database.cluster, options).run(run)
    if hooks:
        database.run_on_commit = hooks
        database.run_and_clear_commit_hooks()
    return result


def _is_in_transaction(database: DatabaseWrapper) -> bool:
    return bool(database.in_atomic_block or (database.connection is not None and not database.autocommit))


def _open_transaction(cluster: Cluster) -> contextlib.AbstractContextManager[psycopg.Connection[Any]] | None:
    for _, attempt in attempts.get():
        if cluster.can_use(attempt.cluster):
            # This refuses a caller that has outlived its attempt.
            enclosing_connection(attempt.cluster)
    for database in connections.all(initialized_only=True) if settings.configured else ():
        if isinstance(database, DatabaseWrapper) and _is_in_transaction(database) and cluster.can_use(database.cluster):
            return _savepoint(database)
    return None


@contextlib.contextmanager
def _savepoint(database: DatabaseWrapper) -> Iterator[psycopg.Connection[Any]]:
    """Without a savepoint, an error that the caller handles would make Django's COMMIT roll back silently."""
    database.validate_no_broken_transaction()
    with atomic(database.alias):
        yield database.connection


OPEN_TRANSACTIONS.append(_open_transaction)


def _run_in[T](database: DatabaseWrapper, attempt: Attempt[T], function: Callable[[], T]) -> None:
    driver = database.connection
    try:
        with database.cursor() as cursor:
            cursor.execute(attempt.setup())
        attempt.result = completed(function())
        if database.needs_rollback:
            raise TransactionAborted
        # Django's log of queries, which tests count, gets only one statement from the hook.
        with database.wrap_database_errors:
            driver.execute(attempt.prepare(), prepare=False)
    except BaseException:
        unguard(driver)
        raise
