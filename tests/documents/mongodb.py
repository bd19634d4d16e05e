"""Starts a MongoDB on a Unix socket in a temporary directory, and answers the cases with it."""
import contextlib
import subprocess
import tempfile
import urllib.parse
from collections.abc import Callable
from datetime import datetime
from typing import Any
from uuid import UUID

import pymongo
from cases import COLLECTIONS, REFUSED, canonical, method_of
from pymongo.collection import Collection
from typed_cases import UNSTAMP, Json

NATURAL = {"$natural": 1}
"""MongoDB's indexes only decide which documents it accepts: some of its index scans miss matches."""


def to_bson(value: Any) -> Any:
    match value:
        case {"$date": text}:
            return datetime.fromisoformat(text[:-1])
        case {"$bytes": text}:
            return bytes.fromhex(text)
        case {"$uuid": text}:
            return UUID(text)
        case dict():
            return {key: to_bson(member) for key, member in value.items()}
    return list(map(to_bson, value)) if isinstance(value, list) else value


def from_bson(value: Any) -> Any:
    match value:
        case datetime():
            return {"$date": f"{value.isoformat(timespec='microseconds')}Z"}
        case bytes():
            return {"$bytes": value.hex()}
        case UUID():
            return {"$uuid": str(value)}
        case dict():
            return {key: from_bson(member) for key, member in value.items()}
    return list(map(from_bson, value)) if isinstance(value, list) else value


def sort_of(case: Json) -> list[tuple[str, int]]:
    sort = case.get("sort", {"_id": 1})
    return list((sort | {"_id": list(sort.values())[-1]}).items())


class MongoDB:
    def __init__(self, program: str, cleanup: contextlib.ExitStack) -> None:
        directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="mongodb-"))
        socket = f"{directory}/server.sock"
        command = [program, "--dbpath", directory, "--bind_ip", socket, "--nounixsocket", "--wiredTigerCacheSizeGB", "0.25"]
        cleanup.callback(cleanup.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)).kill)
        url = f"mongodb://{urllib.parse.quote(socket, safe='')}/?uuidRepresentation=standard&serverSelectionTimeoutMS=120000"
        self.database = cleanup.enter_context(pymongo.MongoClient(url)).documents_diff

    def attempt(self, work: Callable[[], Any]) -> Any:
        try:
            return from_bson(work())
        except pymongo.errors.OperationFailure:
            return REFUSED

    def load(self, documents: list[Json]) -> None:
        for name in COLLECTIONS:
            self.database[name].drop()
            self.database[name].insert_many(to_bson(documents))

    def index(self, keys: Json) -> Any:
        return self.attempt(lambda: bool(self.database.indexed.create_index(list(keys.items()))))

    def answer(self, name: str, case: Json) -> Any:
        return self.attempt(lambda: getattr(self, method_of(case))(self.database[name], to_bson(case)))

    def update(self, collection: Collection, case: Json) -> list[Any]:
        filters = list(case["update"].pop("$arrayFilters", {}).values()) or None
        options = {"sort": [("_id", 1)], "upsert": case["upsert"], "return_document": True, "hint": "_id_"}
        after = collection.find_one_and_update(case["filter"], case["update"], array_filters=filters, **options)
        if after is None:
            return []
        collection.replace_one({"_id": after["_id"]}, canonical(after))
        return [after]

    def find(self, collection: Collection, case: Json) -> list[Any]:
        found = collection.find(case["filter"], case.get("projection"), case.get("skip", 0), sort=sort_of(case), hint=NATURAL)
        return [document if "projection" in case else document["_id"] for document in found]

    def pipeline(self, collection: Collection, case: Json) -> list[Any]:
        return list(collection.aggregate(case["pipeline"], hint=NATURAL))

    def distinct(self, collection: Collection, case: Json) -> list[Any]:
        return collection.distinct(case["distinct"], case["filter"], hint=NATURAL)

    def delete(self, collection: Collection, case: Json) -> list[Any]:
        deleted = collection.find_one_and_delete(case["filter"], sort=sort_of(case), hint="_id_")
        return [deleted] if deleted else []

    def stamp(self, collection: Collection, case: Json) -> list[Any]:
        self.update(collection, case | {"update": {"$currentDate": {"now": case["stamp"]}}, "upsert": False})
        return self.update(collection, to_bson(UNSTAMP))

    def writes(self, collection: Collection, case: Json) -> list[Any]:
        named = [item for write in case["writes"] for item in write.items()]
        done = collection.bulk_write([getattr(pymongo, name[0].upper() + name[1:])(**args) for name, args in named])
        return [done.inserted_count, done.matched_count, done.upserted_count, done.deleted_count, *collection.find().sort("_id")]
