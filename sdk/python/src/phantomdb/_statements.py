"""The SQL of a collection's methods and the decoding of its results, for both clients."""

import dataclasses
import json
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Generic, TypedDict, TypeVar

from ._errors import VersionConflict
from ._json import ParseFloat, encode, int_or_decimal, members
from ._operators import Key, Update, Where, filter_syntax, keys_syntax, listed, projection_syntax, update_syntax

T = TypeVar("T")
R = TypeVar("R")
Rows = list[tuple[Any, ...]]


@dataclasses.dataclass(slots=True)
class Document(Generic[T]):
    """A stored document."""

    id: str
    version: int
    """1 after the insert, and one more after each update."""
    value: T


@dataclasses.dataclass(slots=True)
class Page(Generic[T]):
    documents: list[Document[T]]
    next: str | None
    """The `after` of the next page, or None on the last."""


@dataclasses.dataclass(slots=True)
class Change(Generic[T]):
    before: T | None
    """None if the document was inserted."""
    after: Document[T]


class FindOptions(TypedDict, total=False):
    """The keyword arguments of the `find` methods."""

    sort: Sequence[Key]
    include: Sequence[str]
    """Returns only these fields, and `_id`."""
    exclude: Sequence[str]


@dataclasses.dataclass(slots=True)
class Statement(Generic[R]):
    text: str
    params: Sequence[object]
    convert: Callable[[Rows, int], R]
    """Takes the rows, and the number of affected rows."""
    read_only: bool = False


def nothing(rows: Rows, count: int) -> None:
    return None


def encode_document(document: object) -> str:
    """The server generates a missing `_id`, and rejects a null."""
    return encode({key: value for key, value in members(document).items() if key != "_id" or value is not None})


class Statements(Generic[T]):
    def __init__(self, name: str, factory: Callable[..., T], parse_float: ParseFloat) -> None:
        if not name or "\0" in name:
            raise ValueError("a collection's name must not be empty or contain NUL")
        self._table = '"' + name.replace('"', '""') + '"'
        self._factory = factory
        self._decode = json.JSONDecoder(parse_float=parse_float, parse_int=int_or_decimal).raw_decode
        self._get = f"SELECT doc::text, version FROM {self._table} WHERE _id = $1"

    def create(self, schema: object, if_not_exists: bool) -> Statement[None]:
        params = [self._table, None if schema is None else encode(schema), if_not_exists]
        return Statement("SELECT doc_create($1::text, $2::jsonb, $3::boolean)", params, nothing)

    def create_index(self, keys: Sequence[Key], unique: bool, name: str | None) -> Statement[None]:
        params = [self._table, encode(keys_syntax(keys)), unique, name]
        return Statement("SELECT doc_create_index($1::regclass, $2::json, $3::boolean, $4::text)", params, nothing)

    def drop(self) -> Statement[None]:
        return Statement(f"DROP TABLE IF EXISTS {self._table}", [], nothing)

    def insert_one(self, document: T) -> Statement[str]:
        text = f"INSERT INTO {self._table} (doc) VALUES ($1::jsonb) RETURNING _id"
        return Statement(text, [encode_document(document)], lambda rows, _: str(rows[0][0]))

    def insert_many(self, documents: Iterable[T]) -> Statement[list[str]]:
        text = f"INSERT INTO {self._table} (doc) SELECT value FROM jsonb_array_elements($1::jsonb) RETURNING _id"
        array = f"[{','.join(map(encode_document, listed(documents)))}]"
        return Statement(text, [array], lambda rows, _: [id for (id,) in rows])

    def get(self, id: str) -> Statement[Document[T] | None]:
        return Statement(self._get, [id], lambda rows, _: self._document(id, *rows[0]) if rows else None, True)

    def find(self, where: Where, limit: int | None, options: FindOptions) -> Statement[list[Document[T]]]:
        text, params = self._select(where, limit, options)
        return Statement(text, params, lambda rows, _: [self._document(*row) for row in rows], True)

    def find_page(self, where: Where, limit: int, after: str | None, options: FindOptions) -> Statement[Page[T]]:
        if limit < 1:
            raise ValueError("a page's limit must be positive")

        def page(rows: Rows, _: int) -> Page[T]:
            return Page([self._document(*row[:3]) for row in rows[:limit]], rows[limit - 1][3] if len(rows) > limit else None)

        return Statement(*self._select(where, limit + 1, options, is_paged=True, after=after), page, True)

    def count(self, where: Where) -> Statement[int]:
        text = f"SELECT count(*) FROM {self._table} WHERE doc_match(doc, $1::jsonb)"
        return Statement(text, [encode(filter_syntax(where))], lambda rows, _: int(rows[0][0]), True)

    def update(self, where: Where, update: Update, *, many: bool) -> Statement[int]:
        text = f"UPDATE {self._table} SET doc = doc_update(doc, $2::jsonb) WHERE {self._matching(many)}"
        return Statement(text, [encode(filter_syntax(where)), encode(update_syntax(update))], lambda _, count: count)

    def replace(self, id: str, document: T, version: int | None) -> Statement[int | None]:
        def new_version(rows: Rows, _: int) -> int | None:
            if not rows and version is not None:
                raise VersionConflict
            return int(rows[0][0]) if rows else None

        text = f"UPDATE {self._table} SET doc = $2::jsonb WHERE _id = $1 AND version = coalesce($3::bigint, version)"
        return Statement(f"{text} RETURNING version", [id, encode_document(document), version], new_version)

    def modify(self, where: Where, update: Update, sort: Sequence[Key], *, upsert: bool) -> Statement[list[Change[T]]]:
        def changes(rows: Rows, _: int) -> list[Change[T]]:
            return [Change(None if before is None else self._value(before), self._document(*after)) for before, *after in rows]

        text = "SELECT before::text, after ->> '_id', after::text, version"
        text += " FROM doc_modify($1::regclass, $2::jsonb, $3::jsonb, $4::json, $5::boolean)"
        keys = encode(keys_syntax(sort)) if sort else None
        return Statement(text, [self._table, encode(filter_syntax(where)), encode(update_syntax(update)), keys, upsert], changes)

    def delete(self, where: Where, *, many: bool) -> Statement[int]:
        text = f"DELETE FROM {self._table} WHERE {self._matching(many)}"
        return Statement(text, [encode(filter_syntax(where))], lambda _, count: count)

    def _matching(self, many: bool) -> str:
        condition = "doc_match(doc, $1::jsonb)"
        return condition if many else f"_id = (SELECT _id FROM {self._table} WHERE {condition} LIMIT 1 FOR UPDATE)"

    def _select(
        self, where: Where, limit: int | None, options: FindOptions, is_paged: bool = False, after: str | None = None
    ) -> tuple[str, list[object]]:
        """Pages without a sort follow the primary key."""
        if unknown := options.keys() - FindOptions.__optional_keys__:
            raise TypeError(f"unknown find options: {', '.join(sorted(unknown))}")
        params: list[object] = []

        def bind(value: object, type: str) -> str:
            params.append(value)
            return f"${len(params)}::{type}"

        sort = keys_syntax(options.get("sort", ()))
        projection = projection_syntax(options.get("include", ()), options.get("exclude", ()))
        doc = f"doc_project(doc, {bind(encode(projection), 'jsonb')})" if projection else "doc"
        key = f"doc_sort_key(doc, {bind(encode(sort), 'json')})" if sort else "_id"
        text = f"SELECT _id, {doc}::text AS value, version"
        if is_paged:
            text += f", encode({key}, 'hex')" if sort else ", _id AS key"
        text += f" FROM {self._table} WHERE doc_match(doc, {bind(encode(filter_syntax(where)), 'jsonb')})"
        if after is not None:
            text += f" AND {key} > decode({bind(after, 'text')}, 'hex')" if sort else f" AND _id > {bind(after, 'text')}"
        if sort or is_paged:
            text += f" ORDER BY {key}"
        if limit is not None:
            text += f" LIMIT {bind(limit, 'bigint')}"
        return text, params

    def _document(self, id: str, text: str, version: int) -> Document[T]:
        return Document(id, version, self._value(text))

    def _value(self, text: str) -> T:
        return self._factory(**self._decode(text)[0])
