"""The SQL of a collection's methods and the decoding of its results, for both clients."""

import dataclasses
import json
from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypedDict

from ._bulk import BulkResult, DeleteMany, DeleteOne, InsertOne, ReplaceOne, UpdateMany, UpdateOne, Write
from ._errors import VersionConflict
from ._ids import Id, from_key, to_key
from ._json import ParseFloat, encode, float_or_decimal, int_or_decimal, members, revive
from ._operators import (
    Key,
    Stage,
    Update,
    Where,
    checked,
    double_paths,
    filter_syntax,
    keys_syntax,
    listed,
    needs_context,
    projection_syntax,
    stage_syntax,
    update_syntax,
)

Rows = list[tuple[Any, ...]]

FOR_OLDER_SERVERS = " - CASE WHEN to_regproc('doc_double') IS NULL THEN '$asDouble' ELSE '' END"
"""A server without `doc_double` would refuse that option of an update."""


@dataclasses.dataclass(slots=True)
class Document[T]:
    """A stored document."""

    id: Any
    """This is its `_id`: a `str`, an `int` or a `UUID`."""
    version: int
    """1 after the insert, and one more after each update."""
    value: T


@dataclasses.dataclass(slots=True)
class Page[T]:
    documents: list[Document[T]]
    next: str | None
    """The `after` of the next page, or None on the last."""


@dataclasses.dataclass(slots=True)
class Change[T]:
    before: T | None
    """None if the document was inserted."""
    after: Document[T]


class FindOptions(TypedDict, total=False):
    """The keyword arguments of the `find` methods."""

    sort: Sequence[Key]
    skip: int
    include: Sequence[str]
    """Returns only these fields, and `_id`."""
    exclude: Sequence[str]


@dataclasses.dataclass(slots=True)
class Statement[R]:
    text: str
    params: Sequence[object]
    convert: Callable[[Rows, int], R]
    """Takes the rows, and the number of affected rows."""
    read_only: bool = False


def nothing(rows: Rows, count: int) -> None:
    return None


def document_syntax(document: object) -> dict[str, object]:
    """The server generates a missing `_id`, and rejects a null."""
    return {key: value for key, value in members(document).items() if key != "_id" or value is not None}


def encode_document(document: object) -> str:
    return encode(document_syntax(document))


class Statements[T]:
    def __init__(self, name: str, factory: Callable[..., T], parse_float: ParseFloat) -> None:
        if not name or "\0" in name:
            raise ValueError("a collection's name must not be empty or contain NUL")
        self.table = '"' + name.replace('"', '""') + '"'
        self._factory = factory
        self._reads_floats = parse_float in (float_or_decimal, float)
        self._plain = json.JSONDecoder(parse_float=parse_float, parse_int=int_or_decimal)
        self._typed = json.JSONDecoder(parse_float=parse_float, parse_int=int_or_decimal, object_hook=revive)
        self._get = f"SELECT doc::text, version FROM {self.table} WHERE _id = $1"

    def create(self, schema: object, if_not_exists: bool) -> Statement[None]:
        params = [self.table, None if schema is None else encode(schema), if_not_exists]
        return Statement("SELECT doc_create($1::text, $2::jsonb, $3::boolean)", params, nothing)

    def create_index(self, keys: Sequence[Key], unique: bool, name: str | None) -> Statement[None]:
        params = [self.table, encode(keys_syntax(keys)), unique, name]
        return Statement("SELECT doc_create_index($1::regclass, $2::json, $3::boolean, $4::text)", params, nothing)

    def drop(self) -> Statement[None]:
        return Statement(f"DROP TABLE IF EXISTS {self.table}", [], nothing)

    def insert_one(self, document: T) -> Statement[Any]:
        text = f"INSERT INTO {self.table} (doc) VALUES ($1::jsonb) RETURNING _id"
        return Statement(text, [encode_document(document)], lambda rows, _: from_key(rows[0][0]))

    def insert_many(self, documents: Iterable[T]) -> Statement[list[Any]]:
        text = f"INSERT INTO {self.table} (doc) SELECT value FROM jsonb_array_elements($1::jsonb) RETURNING _id"
        array = f"[{','.join(map(encode_document, listed(documents)))}]"
        return Statement(text, [array], lambda rows, _: [from_key(key) for (key,) in rows])

    def get(self, id: Id) -> Statement[Document[T] | None]:
        key = to_key(id)
        return Statement(self._get, [key], lambda rows, _: self.document(key, *rows[0]) if rows else None, True)

    def find(self, where: Where, limit: int | None, options: FindOptions) -> Statement[list[Document[T]]]:
        text, params = self._select(where, limit, options)
        return Statement(text, params, lambda rows, _: [self.document(*row) for row in rows], True)

    def find_page(self, where: Where, limit: int, after: str | None, options: FindOptions) -> Statement[Page[T]]:
        if limit < 1:
            raise ValueError("a page's limit must be positive")

        def page(rows: Rows, _: int) -> Page[T]:
            return Page([self.document(*row[:3]) for row in rows[:limit]], rows[limit - 1][3] if len(rows) > limit else None)

        return Statement(*self._select(where, limit + 1, options, is_paged=True, after=after), page, True)

    def count(self, where: Where) -> Statement[int]:
        text = f"SELECT count(*) FROM {self.table} WHERE doc_match(doc, $1::jsonb)"
        return Statement(text, [encode(filter_syntax(where))], lambda rows, _: int(rows[0][0]), True)

    def distinct(self, path: str, where: Where) -> Statement[list[Any]]:
        text = "SELECT value::text FROM doc_distinct($1::regclass, $2::text, $3::jsonb) AS value"
        params = [self.table, checked(path), encode(filter_syntax(where))]
        return Statement(text, params, lambda rows, _: [self._decode(value) for (value,) in rows], True)

    def aggregate(self, pipeline: Iterable[Stage]) -> Statement[list[dict[str, Any]]]:
        text = "SELECT value::text FROM doc_aggregate($1::regclass, $2::json) AS value"
        params = [self.table, encode(list(map(stage_syntax, listed(pipeline))))]
        return Statement(text, params, lambda rows, _: [self._decode(value) for (value,) in rows], True)

    def update(self, where: Where, update: Update, *, many: bool) -> Statement[int]:
        syntax = self._update_syntax(update)
        arguments = "$2::jsonb" + (FOR_OLDER_SERVERS if "$asDouble" in syntax else "")
        arguments += ", $1::jsonb, statement_timestamp()" if needs_context(update) else ""
        text = f"UPDATE {self.table} SET doc = doc_update(doc, {arguments}) WHERE {self._matching(many)}"
        return Statement(text, [encode(filter_syntax(where)), encode(syntax)], lambda _, count: count)

    def replace(self, id: Id, document: T, version: int | None) -> Statement[int | None]:
        def new_version(rows: Rows, _: int) -> int | None:
            if not rows and version is not None:
                raise VersionConflict
            return int(rows[0][0]) if rows else None

        text = f"UPDATE {self.table} SET doc = $2::jsonb WHERE _id = $1 AND version = coalesce($3::bigint, version)"
        return Statement(f"{text} RETURNING version", [to_key(id), encode_document(document), version], new_version)

    def modify(self, where: Where, update: Update, sort: Sequence[Key], *, upsert: bool) -> Statement[list[Change[T]]]:
        def change(before: str | None, id: str, after: str, version: int) -> Change[T]:
            document = Document(self._decode(id), version, self._value(after))
            return Change(None if before is None else self._value(before), document)

        text = "SELECT before::text, (after -> '_id')::text, after::text, version"
        text += f" FROM doc_modify($1::regclass, $2::jsonb, $3::jsonb{FOR_OLDER_SERVERS}, $4::json, $5::boolean)"
        keys = encode(keys_syntax(sort)) if sort else None
        params = [self.table, encode(filter_syntax(where)), encode(self._update_syntax(update)), keys, upsert]
        return Statement(text, params, lambda rows, _: [change(*row) for row in rows])

    def delete(self, where: Where, *, many: bool) -> Statement[int]:
        text = f"DELETE FROM {self.table} WHERE {self._matching(many)}"
        return Statement(text, [encode(filter_syntax(where))], lambda _, count: count)

    def find_and_delete(self, where: Where, sort: Sequence[Key]) -> Statement[list[Document[T]]]:
        condition = self._matching(many=False, order=" ORDER BY doc_sort_key(doc, $2::json)" if sort else "")
        text = f"DELETE FROM {self.table} WHERE {condition} RETURNING _id, doc::text, version"
        params = [encode(filter_syntax(where)), *([encode(keys_syntax(sort))] if sort else [])]
        return Statement(text, params, lambda rows, _: [self.document(*row) for row in rows])

    def bulk_write(self, writes: Iterable[Write[T]]) -> Statement[BulkResult]:
        text = "SELECT inserted, matched, upserted, deleted FROM doc_bulk_write($1::regclass, $2::jsonb)"
        operations = encode(list(map(self._write_syntax, listed(writes))))
        return Statement(text, [self.table, operations], lambda rows, _: BulkResult(*rows[0]))

    def _write_syntax(self, write: Write[T]) -> dict[str, object]:
        match write:
            case InsertOne(document):
                return {"insertOne": {"document": document_syntax(document)}}
            case ReplaceOne(where, new, upsert):
                return {"replaceOne": {"filter": filter_syntax(where), "replacement": document_syntax(new), "upsert": upsert}}
            case UpdateOne(where, update, upsert) | UpdateMany(where, update, upsert):
                name = "updateOne" if isinstance(write, UpdateOne) else "updateMany"
                return {name: {"filter": filter_syntax(where), "update": self._update_syntax(update), "upsert": upsert}}
            case DeleteOne(where) | DeleteMany(where):
                return {"deleteOne" if isinstance(write, DeleteOne) else "deleteMany": {"filter": filter_syntax(where)}}
        raise TypeError(f"bulk_write takes operations such as InsertOne, not a {type(write).__name__}")

    def _update_syntax(self, update: Update) -> dict[str, object]:
        doubles = double_paths(update) if self._reads_floats else {}
        return {**update_syntax(update), **({"$asDouble": doubles} if doubles else {})}

    def _matching(self, many: bool, order: str = "") -> str:
        condition = "doc_match(doc, $1::jsonb)"
        first = f"SELECT _id FROM {self.table} WHERE {condition}{order} LIMIT 1 FOR UPDATE"
        # The repeated filter selects an index under row security, and spares other rows with the same _id.
        return condition if many else f"_id = ({first}) AND {condition}"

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
        text += f" FROM {self.table} WHERE doc_match(doc, {bind(encode(filter_syntax(where)), 'jsonb')})"
        if after is not None:
            text += f" AND {key} > decode({bind(after, 'text')}, 'hex')" if sort else f" AND _id > {bind(after, 'text')}"
        if sort or is_paged:
            text += f" ORDER BY {key}"
        if limit is not None:
            text += f" LIMIT {bind(limit, 'bigint')}"
        if skip := options.get("skip"):
            text += f" OFFSET {bind(skip, 'bigint')}"
        return text, params

    def document(self, key: str, text: str, version: int) -> Document[T]:
        return Document(from_key(key), version, self._value(text))

    def _value(self, text: str) -> T:
        return self._factory(**self._decode(text))

    def _decode(self, text: str) -> Any:
        return (self._typed if '{"$' in text else self._plain).raw_decode(text)[0]
