"""The operations of `bulk_write`, and its result."""

import dataclasses

from ._operators import Update, Where


@dataclasses.dataclass(frozen=True)
class InsertOne[T]:
    document: T


@dataclasses.dataclass(frozen=True)
class ReplaceOne[T]:
    where: Where
    document: T
    upsert: bool = False


@dataclasses.dataclass(frozen=True)
class UpdateOne:
    where: Where
    update: Update
    upsert: bool = False


@dataclasses.dataclass(frozen=True)
class UpdateMany:
    where: Where
    update: Update
    upsert: bool = False


@dataclasses.dataclass(frozen=True)
class DeleteOne:
    where: Where


@dataclasses.dataclass(frozen=True)
class DeleteMany:
    where: Where


type Write[T] = InsertOne[T] | ReplaceOne[T] | UpdateOne | UpdateMany | DeleteOne | DeleteMany


@dataclasses.dataclass(frozen=True)
class BulkResult:
    inserted: int
    matched: int
    """This counts the documents that were updated or replaced."""
    upserted: int
    deleted: int
