"""The scenarios of collections. They cover what a library sends and reads; the server's tests cover what the operators mean."""

import re
from decimal import Decimal
from typing import Any

from agent import Response, decode
from proxy import Cut
from scenarios import Context, Scenario, expect, fails, note, sql, succeeds

NAME = 'a "b".c %s $1; --'
TABLE = '"a ""b"".c %s $1; --"'
DYNAMIC = {"python", "python-async", "js"}
"""These libraries have plain filters, and choose the type of a number by its digits."""
EVERYTHING = ["and"]
PEOPLE = [
    {"_id": "a", "age": 30, "name": "Ann", "tags": ["x", "y"], "pets": [{"kind": "cat", "age": 2}, {"kind": "dog", "age": 9}]},
    {"_id": "b", "age": 41, "name": "bob", "tags": ["y"], "pets": [{"kind": "cat", "age": 9}]},
    {"_id": "c", "age": 30, "name": None},
    {"_id": "d", "age": 7},
]


class Collection:
    def __init__(self, cx: Context, *documents: object, schema: object = None) -> None:
        self._cx = cx
        self.result("drop")
        self.result("create", schema=schema)
        self.result("insert_many", documents=documents)

    def step(self, call: str, **args: object) -> dict[str, object]:
        return {"collection": NAME, "call": call, "args": args}

    def call(self, call: str, **args: object) -> Response:
        return self._cx.agent.call("collection", step=self.step(call, **args))

    def result(self, call: str, **args: object) -> Any:
        return succeeds(self.call(call, **args))

    def ids(self, filter: object) -> str:
        return "".join(sorted(document["id"] for document in self.result("find", filter=filter)))

    def stored(self, id: str) -> Any:
        """What the server has, read without the library."""
        return decode(self._cx.cluster.value(f"SELECT (doc - '_id')::text FROM {TABLE} WHERE _id = '{id}'"))


def document_queries(cx: Context) -> None:
    cx.agent.open(cx.cluster.url())
    people = Collection(cx, *PEOPLE)
    filters: list[tuple[object, str]] = [
        ({"age": 30, "tags": "x"}, "a"),
        (["eq", "name", None], "cd"),
        (["ne", "age", 30], "bd"),
        (["gt", "age", 30], "b"),
        (["gte", "age", 30], "abc"),
        (["lt", "age", 30], "d"),
        (["lte", "age", 30], "acd"),
        (["in", "age", [7, 41]], "bd"),
        (["in", "age", []], ""),
        (["nin", "age", [7, 41]], "ac"),
        (["all", "tags", ["y", "x"]], "a"),
        (["all", "tags", []], ""),
        (["exists", "name", False], "d"),
        (["type", "name", "string"], "ab"),
        (["regex", "name", "^B", "i"], "b"),
        (["size", "tags", 1], "b"),
        (["mod", "age", 10, 1], "b"),
        (["elem_match", "pets", ["and", ["eq", "kind", "cat"], ["gt", "age", 5]]], "b"),
        (["and", ["ne", "age", 7], ["ne", "age", 41]], "ac"),
        (["or", ["eq", "age", 7], ["eq", "pets.kind", "dog"]], "ad"),
        (["not", ["gt", "age", 7]], "d"),
        (["trusted", {"age": {"$not": {"$lt": 40}}}], "b"),
        (EVERYTHING, "abcd"),
    ]
    for filter, ids in filters:
        expect((filter, people.ids(filter)), (filter, ids))
    fails(people.call("find", filter=["trusted", {"$where": "true"}]), "0A000")
    expect(people.result("count", filter={"age": 30}), 2)
    expect(people.result("get", id="a"), {"id": "a", "version": 1, "value": PEOPLE[0]})
    expect([people.result("get", id="z"), people.result("find_one", filter={"age": 0})], [None, None])

    # The sort keys are in neither alphabetical nor jsonb's order.
    sort = [["desc", "name"], ["asc", "age"]]
    found = people.result("find", filter=EVERYTHING, sort=sort, limit=3, include=["age"])
    expect([each["value"] for each in found], [{"_id": "b", "age": 41}, {"_id": "a", "age": 30}, {"_id": "d", "age": 7}])
    first = people.result("find_one", filter=EVERYTHING, sort=[["asc", "age"]], exclude=["_id"])
    expect(first, {"id": "d", "version": 1, "value": {"age": 7}})
    for keys, limit, expected in ((sort, 3, ["bad", "c"]), ([["asc", "age"]], 2, ["da", "cb"]), ([], 3, ["abc", "d"])):
        pages, after = list[str](), None
        while len(pages) <= len(PEOPLE) and (after is not None or not pages):
            page = people.result("find_page", filter=EVERYTHING, sort=keys, limit=limit, after=after)
            pages, after = [*pages, "".join(document["id"] for document in page["documents"])], page["next"]
        expect(pages, expected)
    fails(people.call("find_page", filter=EVERYTHING, limit=0), "invalid")


def document_writes(cx: Context) -> None:
    cx.agent.open(cx.cluster.url())
    people = Collection(cx, *PEOPLE, schema={"required": ["age"]})
    fails(people.call("create"), "42P07")
    people.result("create", if_not_exists=True)
    fails(people.call("insert_many", documents=[{"_id": "e", "age": 1}, {"_id": "f"}]), "23514")
    expect(people.result("insert_many", documents=[{"_id": "f", "age": 1}, {"_id": "e", "age": 2}]), ["f", "e"])
    generated = people.result("insert_one", document={"age": 3})
    expect(people.stored(generated), {"age": 3})
    people.result("create_index", keys=[["desc", "age"], ["asc", "name"]], unique=True)
    fails(people.call("insert_one", document={"age": 30, "name": "Ann"}), "23505")
    young = ["lt", "age", 5]
    expect([people.result(call, filter=young) for call in ("delete_one", "delete_many", "delete_one")], [True, 2, False])

    expect(people.result("update_one", filter={"age": 30}, update=[["inc", "seen", 1]]), True)
    expect(people.result("update_many", filter={"age": 30}, update=[["inc", "seen", 1]]), 2)
    expect(sorted(people.stored(id)["seen"] for id in "ac"), [1, 2])
    expect(people.result("update_one", filter={"age": 0}, update=[["inc", "seen", 1]]), False)

    before = {"age": 7, "gone": 1, "old": 2, "low": 5, "high": 5, "p": [1], "s": [1], "q": [1, 2, 1], "r": [{"n": 1}, {"n": 2}]}
    before |= {"first": [1, 2], "last": [1, 2]}
    expect(people.result("replace", id="d", document=before, version=1), 2)
    fails(people.call("replace", id="d", document={"age": 8}, version=1), "version")
    expect([people.result("replace", id=id, document=before) for id in "dz"], [3, None])
    update = [["mul", "age", 2], ["unset", "gone"], ["rename", "old", "new"], ["min", "low", 3], ["max", "high", 8]]
    update += [["push", "p", [1, [2]]], ["add_to_set", "s", [1, 2]], ["pull", "q", 1], ["pull_where", "r", ["gt", "n", 1]]]
    update += [["pop_first", "first"], ["pop_last", "last"], ["set", "a.b", 1], ["trusted", {"$set": {"t": 1}}]]
    after = {"_id": "d", "age": 14, "new": 2, "low": 3, "high": 8, "p": [1, 1, [2]], "s": [1, 2], "q": [2], "r": [{"n": 1}]}
    after |= {"first": [2], "last": [1], "a": {"b": 1}, "t": 1}
    change = people.result("find_and_modify", filter=EVERYTHING, update=update, sort=[["asc", "age"]])
    expect(change, {"before": before | {"_id": "d"}, "after": {"id": "d", "version": 4, "value": after}})
    expect(people.result("find_and_modify", filter={"age": 0}, update=[["inc", "n", 1]]), None)
    fails(people.call("update_many", filter=EVERYTHING, update=[["inc", "n", 1], ["inc", "n", 2]]), "invalid")
    for n in (1, 2):
        upserted = people.result("upsert", filter={"_id": "u", "age": 1}, update=[["inc", "n", 1], ["set_on_insert", "m", n]])
        expect(upserted, {"id": "u", "version": n, "value": {"_id": "u", "age": 1, "n": n, "m": 1}})

    steps = [people.step("insert_one", document={"_id": "t", "age": 99}), people.step("count", filter={"age": 99})]
    fails(cx.agent.transaction(*steps, {"fail": True}), "application")
    expect(succeeds(cx.agent.transaction({"nested": [*steps, {"fail": True}]}, *steps)), 1)
    expect(people.stored("t"), {"age": 99})
    people.result("drop")
    fails(people.call("get", id="a"), "42P01")


def document_values(cx: Context) -> None:
    """Numbers are not rounded, and a value that looks like an operator stays a value."""
    cx.agent.open(cx.cluster.url())
    numbers: dict[str, Any] = {"int64": 2**63 - 1, "integer": -(10**30) + 11, "fraction": Decimal("0." + "1234567891" * 3)}
    numbers |= {"mixed": [Decimal("9007199254740993.5"), Decimal("0.1"), 'a\\"12345678901234567890']}
    numbers |= {"huge": 10**4000}
    attack = {"$ne": None}
    values = Collection(cx, {"_id": "n", **numbers}, {"_id": "v", "word": "secret", "list": [1, 2]})
    expect(values.stored("n"), numbers)
    expect(values.result("get", id="n")["value"], {"_id": "n", **numbers})
    expect([values.ids({"int64": 2**63 - n}) for n in (1, 2)], ["n", ""])
    expect([values.ids([operator, "fraction", numbers["fraction"]]) for operator in ("gte", "gt")], ["n", ""])
    change = values.result("find_and_modify", filter={"_id": "n"}, update=[["inc", "integer", 10**29 + 1]])
    expect([values.stored("n")["integer"], change["after"]["value"]["integer"]], [-9 * 10**29 + 12] * 2)
    change = values.result("find_and_modify", filter={"_id": "n"}, update=[["mul", "huge", 10**4000]])
    expect(change["after"]["value"]["huge"], Decimal("1E+8000"))

    if cx.agent.name in DYNAMIC:
        for plain in ({"word": attack}, ["elem_match", "list", {"word": attack}]):
            response = values.call("delete_many", filter=plain)
            fails(response, "invalid")
            expect([").gt(" in response["message"], ").eq(" in response["message"]], [True, True])
        values.result("update_one", filter={"_id": "n"}, update=[["set", "owner", {"$oid": "ab"}]])
        expect(values.result("count", filter={"owner": {"$oid": "ab"}}), 1)
        values.result("update_one", filter={"_id": "n"}, update=[["set", "double", 0.1 + 0.2]])
        values.result("update_one", filter={"_id": "n"}, update=[["inc", "double", 1234], ["inc", "fraction", 1]])
        exact = Decimal("1." + "1234567891" * 3)
        expect([values.stored("n")[name] for name in ("double", "fraction")], [Decimal("1234.3"), exact])

    filters = [["eq", "word", attack], ["in", "word", [attack]], ["all", "list", [{"$elemMatch": attack}]]]
    expect([values.ids(filter) for filter in filters], [""] * 3)
    expect(values.ids(["trusted", {"word": attack}]), "v")
    each = {"$each": [3, 4]}
    update = [["set", "word", attack], ["pull", "list", attack], ["push", "p", [each]], ["add_to_set", "s", [each]]]
    values.result("update_one", filter={"_id": "v"}, update=update)
    expect(values.stored("v"), {"word": attack, "list": [1, 2], "p": [each], "s": [each]})
    expect([values.ids(filter) for filter in filters], ["v", "v", ""])

    refused: list[object] = [{"$or": [{}]}, ["not", ["eq", "$and", [{}]]], ["elem_match", "list", ["eq", "$ne", None]]]
    for filter in refused:
        fails(values.call("delete_many", filter=filter), "invalid")
    for operation in (["set", "list.$[]", 0], ["rename", "word", "$word"]):
        fails(values.call("update_many", filter=EVERYTHING, update=[operation]), "invalid")
    fails(values.call("find", filter=EVERYTHING, sort=[["asc", "$natural"]]), "invalid")
    fails(values.call("find", filter=EVERYTHING, include=["list.$"]), "invalid")


def document_types(cx: Context) -> None:
    """All libraries store a date, bytes, and integer and UUID IDs alike. Python's clients share their conversions."""
    if cx.agent.name == "python-async":
        return
    cx.agent.open(cx.cluster.url())
    expect(Collection(cx).result("round_trip"), [True] * 3)
    fields = [{"$date": "2024-02-29T12:00:00.123000Z"}, {"$bytes": "00ff"}]
    stored = cx.cluster.sql(f"SELECT doc -> '_id', doc -> 'at', doc -> 'data' FROM {TABLE} ORDER BY _id")
    expect(stored, [(id, *fields) for id in (-7, 2**63 - 1, {"$uuid": "abababab-abab-abab-abab-abababababab"})])


def document_pipelines(cx: Context) -> None:
    cx.agent.open(cx.cluster.url())
    people = Collection(cx, *PEOPLE)
    expect([each["id"] for each in people.result("find", filter=EVERYTHING, sort=[["asc", "age"]], skip=1, limit=2)], ["a", "c"])
    expect(people.result("distinct", path="pets.kind", filter=EVERYTHING), ["cat", "dog"])
    expect(people.result("distinct", path="name", filter={"age": 30}), [None, "Ann"])
    fails(people.call("distinct", path="$name", filter=EVERYTHING), "invalid")
    pipeline = [
        {"$match": ["gt", "age", 7]},
        {"$unwind": "$pets"},
        {"$sort": [["desc", "pets.age"], ["asc", "age"]]},
        {"$skip": 1},
        {"$limit": 1},
        {"$lookup": {"from": NAME, "localField": "tags", "foreignField": "tags", "as": "peers"}},
        {"$group": {"_id": "$name", "peers": {"$first": "$peers._id"}}},
    ]
    expect(people.result("aggregate", pipeline=pipeline), [{"_id": "bob", "peers": ["a", "b"]}])
    fails(people.call("aggregate", pipeline=[{"$out": "other"}]), "0A000")


def document_changes(cx: Context) -> None:
    """These are positional updates, bulk writes and find-and-delete."""
    cx.agent.open(cx.cluster.url())
    people = Collection(cx, *PEOPLE)
    update = [["update_matched", "pets", [["inc", "age", 1]]], ["update_each", "tags", [["set", "", "z"]]]]
    people.result("update_many", filter={"pets.kind": "dog"}, update=update)
    young = ["update_where", "pets", "pet", ["lt", "pet.age", 5], [["unset", "kind"]]]
    after = people.result("find_and_modify", filter={"_id": "a"}, update=[young])["after"]["value"]
    expect([after["pets"], after["tags"]], [[{"age": 2}, {"kind": "dog", "age": 10}], ["z", "z"]])
    people.result("update_one", filter={"_id": "d"}, update=[["current_date", "seen"]])
    expect(people.result("count", filter=["type", "seen", "date"]), 1)

    deleted = people.result("find_and_delete", filter=EVERYTHING, sort=[["desc", "age"]])
    expect(deleted, {"id": "b", "version": 1, "value": PEOPLE[1]})
    expect(people.result("find_and_delete", filter={"_id": "b"}), None)

    writes = [
        {"call": "insert_one", "document": {"_id": "e", "age": 30}},
        {"call": "update_many", "filter": {"age": 30}, "update": [["inc", "age", 1]]},
        {"call": "update_one", "filter": {"age": 31}, "update": [["inc", "n", 1]]},
        {"call": "update_one", "filter": {"_id": "f"}, "update": [["inc", "age", 1]], "upsert": True},
        {"call": "replace_one", "filter": {"_id": "g"}, "document": {"age": 1}, "upsert": True},
        {"call": "delete_one", "filter": {"age": 31}},
        {"call": "delete_many", "filter": {"age": 1}},
    ]
    fails(people.call("bulk_write", writes=[*writes, {"call": "insert_one", "document": {"_id": "d"}}]), "23505")
    expect(people.result("bulk_write", writes=writes), {"inserted": 1, "matched": 4, "upserted": 2, "deleted": 3})

    twins = Collection(cx)
    key = TABLE[:-1] + '_pkey"'
    cx.cluster.sql(f"ALTER TABLE {TABLE} DROP CONSTRAINT {key}")
    twins.result("insert_many", documents=[{"_id": "a", "tenant": 1}, {"_id": "a", "tenant": 2}])
    twins.result("delete_one", filter={"tenant": 1})
    expect(twins.ids(EVERYTHING), "a")


def document_cuts(cx: Context) -> None:
    """A write outside a transaction is applied once, and a read survives a lost connection."""
    with cx.proxy() as proxy:
        counters = Collection(cx, {"_id": "c", "n": 0})
        for n, cut in enumerate(Cut, start=1):
            proxy.next_cut = cut
            pending = cx.agent.send("collection", step=counters.step("upsert", filter={"_id": "c"}, update=[["inc", "n", 1]]))
            expect(succeeds(cx.after_cut(proxy, cut, pending))["value"]["n"], n)
            expect(counters.stored("c"), {"n": n})
        proxy.next_cut, proxy.trigger = Cut.BEFORE, re.compile(b"no such document")
        expect((counters.result("get", id="no such document"), proxy.next_cut), (None, None))


def documents_in_orm(cx: Context) -> None:
    """A collection's calls are part of the ORM's transaction. Together they have each type of parameter and result."""
    cx.agent.open(cx.cluster.url())
    cx.cluster.sql(f"DROP TABLE IF EXISTS {TABLE}")

    def step(call: str, **args: object) -> dict[str, object]:
        return {"collection": NAME, "call": call, "args": args}

    def result(call: str, **args: object) -> Any:
        return succeeds(cx.agent.transaction(step(call, **args)))

    result("create", schema={"required": ["age"]})
    result("create_index", keys=[["asc", "age"]])
    expect(result("insert_many", documents=PEOPLE), list("abcd"))
    expect(result("get", id="a"), {"id": "a", "version": 1, "value": PEOPLE[0]})
    page = result("find_page", filter={"age": 30}, sort=[["asc", "age"]], limit=1)
    expect([page["documents"][0]["id"], page["next"] is None], ["a", False])
    expect(result("replace", id="d", document={"age": 8}), 2)
    expect(result("upsert", filter={"_id": "u"}, update=[["set", "age", 1]])["value"], {"_id": "u", "age": 1})
    expect(result("distinct", path="age", filter=EVERYTHING), [1, 8, 30, 41])
    expect(result("delete_many", filter=["lt", "age", 30]), 2)

    cx.cluster.sql("SELECT setval('runs', 1, false)")
    writes = [note(1), step("insert_one", document={"age": 99})]
    conflict = sql("SELECT CASE nextval('runs') WHEN 1 THEN fail('40001') ELSE '' END")
    fails(cx.agent.transaction(*writes, {"fail": True}), "application")
    undone = {"nested": [*writes, {"fail": True}]}
    expect(succeeds(cx.agent.transaction(undone, *writes, conflict, step("count", filter={"age": 99}))), 1)
    expect([cx.ledger(), result("count", filter={"age": 99})], [[1], 1])


SCENARIOS: list[Scenario] = [
    document_queries,
    document_writes,
    document_values,
    document_types,
    document_pipelines,
    document_changes,
    document_cuts,
]
