"""Collections of documents. `_statements` has their SQL, and `_runner` decides in which transaction it runs."""

from collections.abc import Iterable, Sequence
from typing import Any, Unpack

from ._bulk import BulkResult, Write
from ._changes import AsyncChangeStream, ChangeStream, DocumentEvent, document_batch
from ._ids import Id
from ._operators import Filter, Key, Stage, Update, Where
from ._runner import AsyncRunner, Runner
from ._statements import Change, Document, FindOptions, Page, Statements

ALL = Filter()


def first[T](items: list[T]) -> T | None:
    return items[0] if items else None


class Collection[T]:
    """`Client.collection`. A call joins the transaction that it is made in. Outside one, a write is applied exactly once."""

    def __init__(self, statements: Statements[T], runner: Runner) -> None:
        self._statements, self._runner = statements, runner

    def create(self, schema: object = None, *, if_not_exists: bool = False) -> None:
        """`schema` is a JSON Schema that all documents must satisfy."""
        self._runner.run(self._statements.create(schema, if_not_exists))

    def create_index(self, *keys: Key, unique: bool = False, name: str | None = None) -> None:
        """Does nothing if that index exists."""
        self._runner.run(self._statements.create_index(keys, unique, name))

    def drop(self) -> None:
        """Does nothing if the collection does not exist."""
        self._runner.run(self._statements.drop())

    def insert_one(self, document: T) -> Any:
        """Returns its `_id`, which is generated if it has none."""
        return self._runner.run(self._statements.insert_one(document))

    def insert_many(self, documents: Iterable[T]) -> list[Any]:
        """Inserts all or none, and returns their IDs in order."""
        return self._runner.run(self._statements.insert_many(documents))

    def get(self, id: Id) -> Document[T] | None:
        return self._runner.run(self._statements.get(id))

    def find(self, where: Where = ALL, *, limit: int | None = None, **options: Unpack[FindOptions]) -> list[Document[T]]:
        return self._runner.run(self._statements.find(where, limit, options))

    def find_one(self, where: Where = ALL, **options: Unpack[FindOptions]) -> Document[T] | None:
        return first(self._runner.run(self._statements.find(where, 1, options)))

    def find_page(
        self, where: Where = ALL, *, limit: int, after: str | None = None, **options: Unpack[FindOptions]
    ) -> Page[T]:
        """`after` is the previous page's `next`, from a call with the same sort."""
        return self._runner.run(self._statements.find_page(where, limit, after, options))

    def count(self, where: Where = ALL) -> int:
        return self._runner.run(self._statements.count(where))

    def update_one(self, where: Where, update: Update) -> bool:
        """Whether a document matched."""
        return self._runner.run(self._statements.update(where, update, many=False)) > 0

    def update_many(self, where: Where, update: Update) -> int:
        """Returns the number of documents that matched."""
        return self._runner.run(self._statements.update(where, update, many=True))

    def replace(self, id: Id, document: T, *, version: int | None = None) -> int | None:
        """Returns the new version, or None without such a document. Raises `VersionConflict` unless it has a given `version`."""
        return self._runner.run(self._statements.replace(id, document, version))

    def upsert(self, where: Where, update: Update) -> Document[T]:
        """Updates one match, or inserts a document made of the filter's equalities and the update."""
        (change,) = self._runner.run(self._statements.modify(where, update, (), upsert=True))
        return change.after

    def find_and_modify(
        self, where: Where, update: Update, *, sort: Sequence[Key] = (), upsert: bool = False
    ) -> Change[T] | None:
        """Updates the first match atomically."""
        return first(self._runner.run(self._statements.modify(where, update, sort, upsert=upsert)))

    def delete_one(self, where: Where) -> bool:
        """Whether a document matched."""
        return self._runner.run(self._statements.delete(where, many=False)) > 0

    def delete_many(self, where: Where) -> int:
        """Returns the number of deleted documents."""
        return self._runner.run(self._statements.delete(where, many=True))

    def find_and_delete(self, where: Where, *, sort: Sequence[Key] = ()) -> Document[T] | None:
        """Deletes the first match atomically, and returns it."""
        return first(self._runner.run(self._statements.find_and_delete(where, sort)))

    def bulk_write(self, writes: Iterable[Write[T]]) -> BulkResult:
        """Applies all in order, or none."""
        return self._runner.run(self._statements.bulk_write(writes))

    def changes(self, slot: str, *, publications: Sequence[str] | None = None) -> ChangeStream[DocumentEvent[T]]:
        """As the client's `changes`, but it skips and acknowledges those of other tables."""
        return ChangeStream(document_batch(slot, publications, self._statements), self._runner)

    def distinct(self, path: str, where: Where = ALL) -> list[Any]:
        """The values of a field in ascending order. An array counts as its elements."""
        return self._runner.run(self._statements.distinct(path, where))

    def aggregate(self, pipeline: Iterable[Stage]) -> list[dict[str, Any]]:
        """Runs an aggregation pipeline. Only its `$match` stages may have values from a user."""
        return self._runner.run(self._statements.aggregate(pipeline))


class AsyncCollection[T]:
    """`AsyncClient.collection`. It mirrors `Collection`."""

    def __init__(self, statements: Statements[T], runner: AsyncRunner) -> None:
        self._statements, self._runner = statements, runner

    async def create(self, schema: object = None, *, if_not_exists: bool = False) -> None:
        """`schema` is a JSON Schema that all documents must satisfy."""
        await self._runner.run(self._statements.create(schema, if_not_exists))

    async def create_index(self, *keys: Key, unique: bool = False, name: str | None = None) -> None:
        """Does nothing if that index exists."""
        await self._runner.run(self._statements.create_index(keys, unique, name))

    async def drop(self) -> None:
        """Does nothing if the collection does not exist."""
        await self._runner.run(self._statements.drop())

    async def insert_one(self, document: T) -> Any:
        """Returns its `_id`, which is generated if it has none."""
        return await self._runner.run(self._statements.insert_one(document))

    async def insert_many(self, documents: Iterable[T]) -> list[Any]:
        """Inserts all or none, and returns their IDs in order."""
        return await self._runner.run(self._statements.insert_many(documents))

    async def get(self, id: Id) -> Document[T] | None:
        return await self._runner.run(self._statements.get(id))

    async def find(self, where: Where = ALL, *, limit: int | None = None, **options: Unpack[FindOptions]) -> list[Document[T]]:
        return await self._runner.run(self._statements.find(where, limit, options))

    async def find_one(self, where: Where = ALL, **options: Unpack[FindOptions]) -> Document[T] | None:
        return first(await self._runner.run(self._statements.find(where, 1, options)))

    async def find_page(
        self, where: Where = ALL, *, limit: int, after: str | None = None, **options: Unpack[FindOptions]
    ) -> Page[T]:
        """`after` is the previous page's `next`, from a call with the same sort."""
        return await self._runner.run(self._statements.find_page(where, limit, after, options))

    async def count(self, where: Where = ALL) -> int:
        return await self._runner.run(self._statements.count(where))

    async def update_one(self, where: Where, update: Update) -> bool:
        """Whether a document matched."""
        return await self._runner.run(self._statements.update(where, update, many=False)) > 0

    async def update_many(self, where: Where, update: Update) -> int:
        """Returns the number of documents that matched."""
        return await self._runner.run(self._statements.update(where, update, many=True))

    async def replace(self, id: Id, document: T, *, version: int | None = None) -> int | None:
        """Returns the new version, or None without such a document. Raises `VersionConflict` unless it has a given `version`."""
        return await self._runner.run(self._statements.replace(id, document, version))

    async def upsert(self, where: Where, update: Update) -> Document[T]:
        """Updates one match, or inserts a document made of the filter's equalities and the update."""
        (change,) = await self._runner.run(self._statements.modify(where, update, (), upsert=True))
        return change.after

    async def find_and_modify(
        self, where: Where, update: Update, *, sort: Sequence[Key] = (), upsert: bool = False
    ) -> Change[T] | None:
        """Updates the first match atomically."""
        return first(await self._runner.run(self._statements.modify(where, update, sort, upsert=upsert)))

    async def delete_one(self, where: Where) -> bool:
        """Whether a document matched."""
        return await self._runner.run(self._statements.delete(where, many=False)) > 0

    async def delete_many(self, where: Where) -> int:
        """Returns the number of deleted documents."""
        return await self._runner.run(self._statements.delete(where, many=True))

    async def find_and_delete(self, where: Where, *, sort: Sequence[Key] = ()) -> Document[T] | None:
        """Deletes the first match atomically, and returns it."""
        return first(await self._runner.run(self._statements.find_and_delete(where, sort)))

    async def bulk_write(self, writes: Iterable[Write[T]]) -> BulkResult:
        """Applies all in order, or none."""
        return await self._runner.run(self._statements.bulk_write(writes))

    def changes(self, slot: str, *, publications: Sequence[str] | None = None) -> AsyncChangeStream[DocumentEvent[T]]:
        """As the client's `changes`, but it skips and acknowledges those of other tables."""
        return AsyncChangeStream(document_batch(slot, publications, self._statements), self._runner)

    async def distinct(self, path: str, where: Where = ALL) -> list[Any]:
        """The values of a field in ascending order. An array counts as its elements."""
        return await self._runner.run(self._statements.distinct(path, where))

    async def aggregate(self, pipeline: Iterable[Stage]) -> list[dict[str, Any]]:
        """Runs an aggregation pipeline. Only its `$match` stages may have values from a user."""
        return await self._runner.run(self._statements.aggregate(pipeline))
