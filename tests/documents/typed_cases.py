"""Generates rounds with dates, bytes, UUIDs and integer IDs: positional updates, bulk writes, distinct and pipelines.

The field `m` mixes all types, and nothing is ordered by it. PhantomDB sorts dates and binary values among the objects and bytes
without regard to their length, which docs/using/documents.md lists as differences.
"""
from typing import Any

from cases import DOCUMENTS, NUMBERS, Round, canonical, held

Json = dict[str, Any]

TIMES = ["1969-12-31T23:59:59.999", "2023-12-31T23:00:00.000", "2024-02-29T12:00:00.000", "2024-02-29T12:00:00.001"]
DATES = [{"$date": f"{time}000Z"} for time in TIMES]
BYTES = [{"$bytes": digits} for digits in ("0000", "00ff", "7f00", "f800")]
UUIDS = [{"$uuid": f"{digit * 8}-0000-4000-8000-000000000000"} for digit in "09af"]
WORDS = ["", "a", "ab", "B", "it's \\"]
IDS = [*range(-12, 14), -(2**63), 2**63 - 1, 100, *UUIDS, "1", "10", *"abcdefghij"]
SCALARS: dict[str, list[Any]] = {"d": DATES, "e": [*BYTES, *UUIDS], "n": NUMBERS, "s": WORDS}
POOLS = SCALARS | {"t": [*DATES, 1, "a"], "_id": [*IDS, 1.5, -0.5, 1e30], "items.d": DATES, "items.n": NUMBERS}
ANY = [None, True, 1, 2, "a", TIMES[0], *DATES, *BYTES[:2], *UUIDS[:2]]
PATHS = [*POOLS, "m", "m.a", "m.a.b"]
COMPARISONS = ["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]
UNSTAMP = {"filter": {"now": {"$gt": DATES[-1]}}, "update": {"$unset": {"now": 1}}, "upsert": False}
"""This finds and removes the result of `$currentDate`, which differs between the servers."""


class TypedRound(Round):
    """`d`, `e`, `n` and `s` are scalars, `t` is an array of scalars, and `items` an array of objects."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.documents = [self.document(id) for id in self.random.sample(IDS, DOCUMENTS)]
        self.indexes = [{self.pick("d", "e"): 1}, {self.pick("t", "m", "items.d"): -1}, {"n": 1, "d": self.pick(1, -1)}]

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def scalar(self) -> Any:
        return self.pick(*ANY)

    def at(self, path: str) -> Any:
        return self.pick(None, *POOLS.get(path, ANY) * 2)

    def fields(self, paths: str) -> Json:
        return {path: self.at(path) for path in paths if self.random.random() < 0.85}

    def document(self, name: object) -> Any:
        containers = {"m": self.value(3), "t": self.some(lambda: self.at("t"), 0, 3)}
        containers["items"] = self.some(lambda: self.fields("dn"), 0, 3)
        kept = {key: value for key, value in containers.items() if self.random.random() < 0.9}
        return canonical({"_id": name, **self.fields("dens"), **kept})

    def test(self, path: str) -> Any:
        return self.one(
            lambda: self.at(path),
            *[lambda: {self.pick(*COMPARISONS): self.at(path)}] * 3,
            lambda: {self.pick(*COMPARISONS): self.scalar()},
            lambda: {"$gte": self.at(path), "$lt": self.at(path)},
            lambda: {self.pick("$in", "$nin"): self.some(lambda: self.at(path), 1, 4)},
            lambda: {"$type": self.pick("date", "binData", "object", "number", 9, 5)},
            lambda: {"$not": {"$elemMatch": self.pick({"$gte": self.at(path)}, {"a": None})}},
        )

    def where(self) -> Json:
        arms = [{path: self.test(path)} for path in self.some(lambda: self.pick(*PATHS), 1, 2)]
        return self.pick(arms[0], arms[0], {"$and": arms}, {"$or": arms})

    def order(self) -> Json:
        return {path: self.pick(1, -1) for path in self.random.sample([*SCALARS, "items.d"], self.pick(0, 1, 1, 2))}

    def update(self) -> Json:
        path = self.pick(*SCALARS)
        return self.pick(
            {self.pick("$set", "$min", "$max"): {path: self.at(path)}},
            {self.pick("$push", "$addToSet", "$pull"): {"t": self.at("t")}},
            {"$push": {"t": {"$each": [self.at("t")], "$sort": self.pick(1, -1), "$slice": 3}}},
            {"$pull": self.pick({"t": {"$gt": self.at("t")}}, {"items": {"d": self.at("d")}}, {"m": {"a": None}})},
            {self.pick("$set", "$unset"): {self.pick("m", "m.a"): self.scalar()}},
            {"$inc": {self.pick("n", "m"): 1}},
        )

    def positional(self) -> Json:
        path = self.pick("t", "items.d", "items.n")
        array, dot, field = path.partition(".")
        test = {self.pick("$eq", "$gte", "$lte"): self.pick(*POOLS[path])}
        step = self.pick("$", "$", "$[]", "$[x]")
        operator = self.pick("$set", "$unset", "$max", "$inc" if field == "n" else "$min")
        update = {operator: {f"{array}.{step}{dot}{field}": self.pick(*POOLS[path])}}
        if step == "$[x]":
            update["$arrayFilters"] = {"x": {f"x{dot}{field}": self.pick(test, self.test(path))}}
        element = {array: {"$elemMatch": {field: test} if field else test}}
        return {"filter": self.pick({path: test}, {path: test, "s": {"$ne": "a"}}, element, {"n": 1}), "update": update}

    def write(self) -> Json:
        """Its filter leaves no choice of one document, and it cannot fail, since MongoDB would keep the writes before it."""
        self.upserts += 1
        one, upsert = {"filter": {"_id": self.pick(*IDS)}}, {"upsert": self.pick(True, False)}
        update = {"update": {self.pick("$set", "$max"): {"d": self.at("d")}}}
        return self.pick(
            {"insertOne": {"document": self.document(1000 + self.upserts)}},
            {"updateOne": one | update | upsert},
            {"updateMany": {"filter": {"s": self.at("s"), **self.where()}} | update},
            {"replaceOne": one | upsert | {"replacement": self.fields("dens")}},
            {"deleteOne": one},
            {"deleteMany": {"filter": {"d": self.at("d"), "n": self.at("n")}}},
        )

    def number(self, depth: int = 2) -> Any:
        if depth == 0 or self.random.random() < 0.3:
            return self.pick("$n", "$n", {"$literal": self.pick(*NUMBERS)}, {"$sum": "$items.n"})
        operands = [self.number(depth - 1), self.number(depth - 1)]
        return self.pick(
            {self.pick("$add", "$subtract", "$multiply", "$ifNull", "$sum"): operands},
            self.pick({"$abs": operands[0]}, {"$mod": [operands[0], 2]}, {"$divide": [operands[0], 4]}),
            {self.pick("$year", "$month", "$dayOfMonth", "$hour"): "$d"},
            {"$cond": [self.truth(), *operands]},
            {"$cond": {"if": self.truth(), "then": operands[0], "else": operands[1]}},
        )

    def truth(self) -> Any:
        path = self.pick(*SCALARS)
        compared = {self.pick(*COMPARISONS): [f"${path}", self.at(path)]}
        return self.pick(compared, {self.pick("$and", "$or"): [compared, "$m"]}, {"$not": "$n"}, {"$in": ["$m", ANY[::2]]})

    def expression(self) -> Any:
        """It has a value for every document: MongoDB does not evaluate what no later stage reads."""
        return self.one(
            self.number,
            self.truth,
            *[lambda: f"${self.pick(*PATHS)}"] * 2,
            lambda: self.pick(["$d", "$m"], {"a": "$e", "b": "$$ROOT.s"}, "$$REMOVE", DATES[0]),
            lambda: self.pick({"$concat": ["$s", self.pick(*WORDS)]}, {"$toUpper": "$s"}, {"$toLower": "$s"}),
            lambda: self.pick({"$add": ["$d", 86_400_000]}, {"$subtract": ["$d", self.pick(1, *DATES)]}),
            lambda: {"$dateToString": {"date": "$d", "format": self.pick("%Y-%m", "%d %H:%M:%S.%L %%")}},
        )

    def group(self) -> Json:
        fields = self.pick({"a": "$e"}, {"a": "$d", "b": "$s"})
        key = self.pick(None, f"${self.pick(*PATHS)}", f"${self.pick(*SCALARS)}", self.number(1), fields)
        accumulators = {
            "n": {self.pick("$sum", "$avg"): self.pick(1, "$m", "$n", self.number())},
            "d": {self.pick("$min", "$max"): f"${self.pick(*SCALARS)}"},
            "m": {self.pick("$first", "$last", "$push"): f"${self.pick(*PATHS)}"},
            "set": {"$addToSet": f"${self.pick(*PATHS)}"},
            "count": {"$count": {}},
        }
        return {"$group": {"_id": key, **dict(self.random.sample(list(accumulators.items()), self.pick(0, 2, 3)))}}

    def last_stage(self) -> Json:
        array = self.pick("$t", "$t", "$items", "$m")
        may_fail = self.pick(
            {self.pick("$first", "$last"): array},
            {"$size": {"$ifNull": [array, []]}},
            {"$arrayElemAt": [array, self.pick(0, 2, -1, -3)]},
            {"$divide": [self.number(), self.pick(3, 7, "$n")]},
        )
        computed = {self.pick("x", "m.z", "items.z"): self.pick(self.expression(), may_fail)}
        lookup = {"localField": self.pick(*POOLS), "foreignField": self.pick(*POOLS), "as": self.pick("set", "m.set")}
        return self.pick(
            {"$project": {self.pick(*PATHS): 1} | computed | self.pick({}, {"_id": 0})},
            {"$project": dict.fromkeys(self.random.sample(PATHS, 2), self.pick(0, 1))},
            {"$lookup": {"from": self.pick("plain", "indexed")} | lookup},
            {"$lookup": {"from": "indexed"} | lookup | {"foreignField": lookup["localField"]}},
            self.pick({"$count": "n"}, {"$replaceRoot": {"newRoot": {"a": self.expression()}}}, {"$replaceWith": "$items"}),
        )

    def pipeline(self) -> Json:
        """Each sort ends with keys that make the documents unique, so that the order is defined."""
        stages, unique = list[Json](), {"_id": self.pick(1, -1)}
        for at in range(self.random.randint(0, 3)):
            unwind = {"path": self.pick("$t", "$items", "$m", "$m.a"), "includeArrayIndex": f"i{at}"}
            stages += self.pick(
                [{"$match": self.where()}],
                [{"$unwind": unwind | {"preserveNullAndEmptyArrays": self.pick(True, False)}}],
                [{self.pick("$addFields", "$set"): {self.pick("x", "m", "m.z", "items.z"): self.expression()}}],
                [{"$unset": self.pick("m.a", ["d", "items.n"])}],
                [{"$sort": self.order() | unique}, {"$skip": self.pick(0, 3)}, {"$limit": self.pick(1, 5, 20)}],
            )
            unique = unique | ({f"i{at}": 1} if "$unwind" in stages[-1] else {})
        stages += [{"$sort": self.order() | unique}, *self.pick([], [], [{"$unwind": "$t"}])]
        if self.random.random() < 0.4:
            stages += [self.group(), *self.pick([], [], [{"$match": {"n": {"$gt": 1}}}])]
            return {"pipeline": stages, "is_ordered": False}
        return {"pipeline": [*stages, *self.some(self.last_stage, 0, 1)], "is_ordered": True}

    def case(self) -> Json:
        where = {"filter": self.where()}
        path = self.pick(*PATHS)
        stored = {"filter": {path: {"$eq": self.pick(None, *held(self.pick(*self.documents), path.split(".")))}}}
        page = {"sort": self.order() or {"_id": self.pick(1, -1)}}
        return self.one(
            *[self.pipeline] * 7,
            lambda: self.pick(where, stored),
            lambda: where | page,
            lambda: where | page | {"skip": self.pick(1, 7)},
            lambda: where | {"distinct": path},
            lambda: where | {"update": self.update(), "upsert": False},
            lambda: {"filter": {"_id": self.pick(*IDS)}, "update": self.update(), "upsert": True},
            *[lambda: self.positional() | {"upsert": False}] * 2,
            lambda: self.pick(where | page | {"delete": True}, where | {"stamp": self.pick(True, {"$type": "date"})}),
            lambda: {"writes": self.some(self.write, 1, 4)},
        )
