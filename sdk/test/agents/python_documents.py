"""The collection steps of the Python agent."""

import dataclasses
import enum
import functools
import json
import operator
import re
from datetime import datetime
from typing import Any
from uuid import UUID

import phantomdb
from phantomdb import Field, Filter, Update


def encode(response):
    """Writes a `Decimal` as a number, without the library's help."""

    def default(value):
        return dataclasses.asdict(value) if dataclasses.is_dataclass(value) else f"#{value:f}"

    return re.sub(r'"#([-\d.]+)"', r"\1", json.dumps(response, default=default))


def build(spec, kind=Filter):
    match spec:
        case dict():
            return spec
        case ["trusted", syntax]:
            return kind.trusted(syntax)
        case ["and"]:
            return Filter()
        case ["and" | "or" as name, *filters]:
            return functools.reduce(getattr(operator, f"{name}_"), map(build, filters))
        case ["not", inner]:
            return ~build(inner)
        case ["elem_match" | "pull_where" as method, path, inner]:
            return getattr(Field(path), method)(build(inner))
        case ["push" | "add_to_set" as method, path, values]:
            return getattr(Field(path), method)(*values)
        case ["update_matched" | "update_each" as method, path, inner]:
            return getattr(Field(path), method)(build_update(inner))
        case ["update_where", path, name, where, inner]:
            return Field(path).update_where(name, build(where), build_update(inner))
        case [method, path, *args]:
            return getattr(Field(path), "in_" if method == "in" else method)(*args)


def build_update(specs: list[Any]) -> Update:
    return functools.reduce(operator.and_, (build(spec, Update) for spec in specs))


def build_write(call: str, **args: Any) -> object:
    return getattr(phantomdb, call.title().replace("_", ""))(**build_all(args))


def build_all(args: dict[str, Any]) -> dict[str, Any]:
    """Takes the arguments of a call, or a stage."""
    builders = {
        **dict.fromkeys(["filter", "$match"], build),
        **dict.fromkeys(["sort", "$sort", "keys"], lambda specs: list(map(build, specs))),
        "update": build_update,
        "pipeline": lambda stages: list(map(build_all, stages)),
        "writes": lambda writes: [build_write(**write) for write in writes],
    }
    return {name.replace("filter", "where"): builders[name](arg) if name in builders else arg for name, arg in args.items()}


def round_trip(client: phantomdb.Client, name: str) -> list[bool]:
    import pydantic

    class Kind(enum.Enum):
        SALE = "sale"

    class Event(pydantic.BaseModel):
        id: int | UUID = pydantic.Field(alias="_id")
        at: datetime = pydantic.Field(strict=True)
        data: bytes
        kinds: set[Kind]
        token: pydantic.SecretStr

    events, at, results = client.collection(name, Event), datetime.fromisoformat("2024-02-29T13:00:00.123+01:00"), []
    for id in (-7, 2**63 - 1, UUID("ab" * 16)):
        event = Event(_id=id, at=at, data=b"\0\xff", kinds={Kind.SALE}, token="t")
        inserted = events.insert_one(event)
        changed = events.upsert(Field("at").gte(at) & {"_id": id}, Field("at").max(at))
        events.replace(id, changed.value)
        results.append(inserted == changed.id == id and events.get(id) == phantomdb.Document(id, 3, event))
    return results


def read_changes(client, name, slot, limit, publications=None, rows=False, acknowledge=False):
    stream = (client if rows else client.collection(name)).changes(slot, publications=publications)

    def show(event):
        return [event.operation, [event.schema, event.table, event.old, event.new] if rows else [event.id, event.document]]

    async def take_async():
        events = [show(await anext(stream)) for _ in range(limit)]
        if acknowledge:
            await stream.acknowledge()
        return events

    if isinstance(client, phantomdb.AsyncClient):
        return take_async()
    events = [show(next(stream)) for _ in range(limit)]
    if acknowledge:
        stream.acknowledge()
    return events


def call(client, step):
    if step["call"] == "changes":
        return read_changes(client, step["collection"], **step["args"])
    if step["call"] == "round_trip":
        return round_trip(client, step["collection"])
    options = build_all(step["args"])
    return getattr(client.collection(step["collection"]), step["call"])(*options.pop("keys", []), **options)
