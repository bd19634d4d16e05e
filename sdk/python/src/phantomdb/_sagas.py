"""Starts, awaits, inspects and repairs sagas. Each call is a transaction, or joins the one that it is made in."""

import dataclasses
import math
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple, cast

import psycopg
from psycopg.rows import tuple_row

SagaState = Literal["running", "compensating", "completed", "compensated", "stuck"]
Rows = list[tuple[Any, ...]]

IN_PROGRESS = ("running", "compensating")
WAIT_SLICE = 1.0
"""Seconds of one `saga_wait`. A longer transaction would delay the drain of a node."""


@dataclasses.dataclass(frozen=True)
class Saga:
    """A row of `pg_sagas`."""

    id: int
    name: str
    state: SagaState
    idempotency_key: str | None
    error: str | None
    started: datetime
    ended: datetime | None


@dataclasses.dataclass(frozen=True)
class SagaStep:
    """A row of `pg_saga_steps`: a step that has begun, or its compensation."""

    name: str
    compensates: bool
    state: str
    attempts: int
    error: str | None


class Query(NamedTuple):
    text: str
    params: Sequence[object]
    read_only: bool = False


def start_query(name: str, args: Sequence[object], key: str | None) -> Query:
    """The server converts the arguments from text to the types of the saga's parameters."""
    row = ", ".join(["CAST(%s AS text)"] * len(args))
    return Query(f"SELECT pg_catalog.saga_start(%s, ROW({row}), %s)", [name, *args, key])


def wait_queries(saga: int, timeout: float | None) -> Iterator[Query]:
    deadline = time.monotonic() + (math.inf if timeout is None else timeout)
    while True:
        left = deadline - time.monotonic()
        yield Query("SELECT pg_catalog.saga_wait(%s, %s)", [saga, timedelta(seconds=min(left, WAIT_SLICE))], read_only=True)
        if left <= WAIT_SLICE:
            return


def get_query(saga: int) -> Query:
    text = "SELECT id, name, state, idempotency_key, error, started, ended FROM pg_catalog.pg_sagas WHERE id = %s"
    return Query(text, [saga], read_only=True)


def steps_query(saga: int) -> Query:
    text = "SELECT name, compensates, state, attempts, error FROM pg_catalog.pg_saga_steps WHERE saga = %s ORDER BY began, step"
    return Query(text, [saga], read_only=True)


def repair_query(command: str, saga: int, reason: str) -> Query:
    return Query(f"SELECT pg_catalog.saga_{command}(%s, %s)", [saga, reason])


class Sagas:
    """`Client.sagas`."""

    def __init__(self, transaction: Callable[..., Any]) -> None:
        self._transaction = transaction

    def start(self, name: str, *args: object, key: str | None = None) -> int:
        """Returns the saga's ID. A second call with the same idempotency key returns the first ID and starts nothing."""
        return int(self._run(start_query(name, args, key))[0][0])

    def wait(self, saga: int, timeout: float | None = None) -> SagaState:
        """The state once the saga has ended or is stuck, or after `timeout` seconds."""
        for query in wait_queries(saga, timeout):
            if (state := self._run(query)[0][0]) not in IN_PROGRESS:
                break
        return cast(SagaState, state)

    def get(self, saga: int) -> Saga | None:
        """None if the saga does not exist or belongs to another role."""
        rows = self._run(get_query(saga))
        return Saga(*rows[0]) if rows else None

    def steps(self, saga: int) -> list[SagaStep]:
        """In the order in which they began."""
        return [SagaStep(*row) for row in self._run(steps_query(saga))]

    def retry(self, saga: int, reason: str) -> None:
        """Retries the failed step."""
        self._run(repair_query("retry", saga, reason))

    def skip(self, saga: int, reason: str) -> None:
        """Counts the failed step of a stuck saga as done."""
        self._run(repair_query("skip", saga, reason))

    def abort(self, saga: int, reason: str) -> None:
        """Compensates all steps."""
        self._run(repair_query("abort", saga, reason))

    def _run(self, query: Query) -> Rows:
        def run(connection: psycopg.Connection[Any]) -> Rows:
            return connection.cursor(row_factory=tuple_row).execute(query.text.encode(), query.params).fetchall()

        return cast(Rows, self._transaction(run, read_only=query.read_only))


class AsyncSagas:
    """`AsyncClient.sagas`."""

    def __init__(self, transaction: Callable[..., Awaitable[Any]]) -> None:
        self._transaction = transaction

    async def start(self, name: str, *args: object, key: str | None = None) -> int:
        """Returns the saga's ID. A second call with the same idempotency key returns the first ID and starts nothing."""
        return int((await self._run(start_query(name, args, key)))[0][0])

    async def wait(self, saga: int, timeout: float | None = None) -> SagaState:
        """The state once the saga has ended or is stuck, or after `timeout` seconds."""
        for query in wait_queries(saga, timeout):
            if (state := (await self._run(query))[0][0]) not in IN_PROGRESS:
                break
        return cast(SagaState, state)

    async def get(self, saga: int) -> Saga | None:
        """None if the saga does not exist or belongs to another role."""
        rows = await self._run(get_query(saga))
        return Saga(*rows[0]) if rows else None

    async def steps(self, saga: int) -> list[SagaStep]:
        """In the order in which they began."""
        return [SagaStep(*row) for row in await self._run(steps_query(saga))]

    async def retry(self, saga: int, reason: str) -> None:
        """Retries the failed step."""
        await self._run(repair_query("retry", saga, reason))

    async def skip(self, saga: int, reason: str) -> None:
        """Counts the failed step of a stuck saga as done."""
        await self._run(repair_query("skip", saga, reason))

    async def abort(self, saga: int, reason: str) -> None:
        """Compensates all steps."""
        await self._run(repair_query("abort", saga, reason))

    async def _run(self, query: Query) -> Rows:
        async def run(connection: psycopg.AsyncConnection[Any]) -> Rows:
            cursor = await connection.cursor(row_factory=tuple_row).execute(query.text.encode(), query.params)
            return await cursor.fetchall()

        return cast(Rows, await self._transaction(run, read_only=query.read_only))
