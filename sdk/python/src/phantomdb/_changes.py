"""Iterators over the changes of a replication slot. They acknowledge a batch when the caller asks for the change after it."""

import asyncio
import collections
import dataclasses
import json
import time
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any, Literal, Self

from psycopg.errors import ObjectInUse

from ._ids import from_key
from ._json import float_or_decimal, int_or_decimal
from ._operators import listed
from ._runner import AsyncRunner, Runner
from ._statements import Document, Rows, Statement, Statements, nothing
from ._transaction import TIMEOUT, Backoff

Operation = Literal["insert", "update", "delete", "truncate", "message"]

SELECT = """SELECT c.end_lsn::text, c.lsn::text, commit_time, operation, {}
    FROM pg_catalog.pg_changes($1::text::name, wait => '1 s', publications => $2::text[]) c ORDER BY c.lsn"""
ROW_COLUMNS = "schema_name, table_name, old_row::text, new_row::text"
DOCUMENT_COLUMNS = """coalesce(new_row, old_row) ->> '_id', (new_row -> 'doc')::text, new_row ->> 'version',
    ARRAY[schema_name, table_name] = (SELECT ARRAY[nspname::text, relname::text]
        FROM pg_class r JOIN pg_namespace n ON n.oid = relnamespace WHERE r.oid = $3::text::regclass)"""
ADVANCE = "SELECT 1 FROM pg_catalog.pg_replication_slot_advance($1::text::name, $2::text::pg_lsn)"


@dataclasses.dataclass(slots=True)
class Event:
    end_lsn: str
    """All changes of a transaction have the same one."""
    lsn: str
    """A change that is delivered again has the same one."""
    commit_time: datetime | None
    operation: Operation


@dataclasses.dataclass(slots=True)
class RowEvent(Event):
    """A message has no table, and its `prefix` and `content` in `new`."""

    schema: str | None
    table: str | None
    old: dict[str, Any] | None
    """The replica identity before an update or delete."""
    new: dict[str, Any] | None


@dataclasses.dataclass(slots=True)
class DocumentEvent[T](Event):
    id: Any
    """None after a truncation."""
    document: Document[T] | None
    """The result of an insert or update."""


class Batch[E]:
    """The changes that are fetched and not yet returned. `convert` gives None for one to skip."""

    def __init__(
        self, slot: str, publications: Sequence[str] | None, columns: str, convert: Callable[[Any], E | None], *params: str
    ) -> None:
        self._slot = slot
        self._events: collections.deque[tuple[str, E | None]] = collections.deque()
        self.unacknowledged: str | None = None
        """The end of the last transaction that was returned whole."""

        def store(rows: Rows, _: int) -> None:
            self._events = collections.deque((row[0], convert(row)) for row in rows)

        names = None if publications is None else list(listed(publications))
        self.fetch = Statement(SELECT.format(columns), [slot, names, *params], store, read_only=True)

    def pop(self) -> E | None:
        """Also passes the skipped changes after the returned one, which may end its transaction."""
        event = None
        while self._events and (event is None or self._events[0][1] is None):
            end, popped = self._events.popleft()
            event = event or popped
            if not self._events or self._events[0][0] != end:
                self.unacknowledged = end
        return event

    def advance(self) -> Statement[None]:
        return Statement(ADVANCE, [self._slot, self.unacknowledged], nothing, read_only=True)


def row_batch(slot: str, publications: Sequence[str] | None) -> Batch[RowEvent]:
    def convert(row: Any) -> RowEvent:
        images = (text and json.loads(text, parse_float=float_or_decimal, parse_int=int_or_decimal) for text in row[6:])
        return RowEvent(*row[:6], *images)

    return Batch(slot, publications, ROW_COLUMNS, convert)


def document_batch[T](slot: str, publications: Sequence[str] | None, statements: Statements[T]) -> Batch[DocumentEvent[T]]:
    def convert(row: Any) -> DocumentEvent[T] | None:
        end_lsn, lsn, commit_time, operation, key, text, version, is_ours = row
        if not is_ours:
            return None
        document = text and statements.document(key, text, int(version))
        return DocumentEvent(end_lsn, lsn, commit_time, operation, key and from_key(key), document)

    return Batch(slot, publications, DOCUMENT_COLUMNS, convert, statements.table)


def delay_after(error: ObjectInUse, backoff: Backoff) -> float:
    """The session of a lost connection can hold the slot for a while."""
    if (delay := backoff.next()) is None:
        raise error
    return delay


class ChangeStream[E]:
    """An endless iterator, for one thread. It delivers each change at least once, in the order of the commits."""

    def __init__(self, batch: Batch[E], runner: Runner) -> None:
        self._batch, self._runner = batch, runner

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> E:
        while (event := self._batch.pop()) is None:
            self.acknowledge()
            self._run(self._batch.fetch)
        return event

    def acknowledge(self) -> None:
        """Removes the transactions from the slot whose changes have all been returned."""
        if self._batch.unacknowledged:
            self._run(self._batch.advance())
            self._batch.unacknowledged = None

    def _run(self, statement: Statement[None]) -> None:
        backoff = Backoff(time.monotonic() + TIMEOUT)
        while True:
            try:
                return self._runner.run_alone(statement)
            except ObjectInUse as error:
                time.sleep(delay_after(error, backoff))


class AsyncChangeStream[E]:
    """It mirrors `ChangeStream`."""

    def __init__(self, batch: Batch[E], runner: AsyncRunner) -> None:
        self._batch, self._runner = batch, runner

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> E:
        while (event := self._batch.pop()) is None:
            await self.acknowledge()
            await self._run(self._batch.fetch)
        return event

    async def acknowledge(self) -> None:
        """Removes the transactions from the slot whose changes have all been returned."""
        if self._batch.unacknowledged:
            await self._run(self._batch.advance())
            self._batch.unacknowledged = None

    async def _run(self, statement: Statement[None]) -> None:
        backoff = Backoff(time.monotonic() + TIMEOUT)
        while True:
            try:
                return await self._runner.run_alone(statement)
            except ObjectInUse as error:
                await asyncio.sleep(delay_after(error, backoff))
