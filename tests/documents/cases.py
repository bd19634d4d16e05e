"""Generates documents, indexes, filters, updates, sorts and projections. Few names and values make them meet often."""
import random

KEYS = ["a", "b", "c"]
NUMBERS = [-1, 0, 1, 1.5, 2, 3, 10]
SCALARS = [None, True, False, "", "a", "ab", "B", "a\nb", *NUMBERS, *NUMBERS]
PATTERNS = ["^a", "^ab?", "b$", "^b", "a.b", "^$", "^a|B", r"\w\w"]
TYPES = ["number", "string", "object", "array", "bool", "null", 2, 10]
DOCUMENTS = 40
COLLECTIONS = ["plain", "indexed"]
REFUSED = "refused"


def canonical(value):
    """With the keys in jsonb's order, since MongoDB compares objects by the order of their members."""
    if isinstance(value, dict):
        return {key: canonical(value[key]) for key in sorted(value, key=lambda key: (len(key), key))}
    if isinstance(value, list):
        return [canonical(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def held(value, steps):
    """The values at a path, and their elements."""
    if isinstance(value, list):
        return [found for item in value for found in held(item, steps)] + ([] if steps else [value])
    if not steps:
        return [value]
    return held(value[steps[0]], steps[1:]) if isinstance(value, dict) and steps[0] in value else []


def method_of(case: dict[str, object]) -> str:
    """The method of a server that answers a case."""
    return next((key for key in ("update", "pipeline", "distinct", "delete", "stamp", "writes") if key in case), "find")


class Round:
    """One collection and its cases."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        # Without arrays no index is multikey, and scans use other bounds.
        self.arrays = self.random.choice([[], ["a"], ["a"], KEYS])
        self.documents = [self.document(f"d{number:02}") for number in range(DOCUMENTS)]
        self.indexes = [{self.random.choice(KEYS): self.random.choice([1, -1])}, self.sort(2), self.sort(3)]
        self.upserts = 0

    def some(self, make, low, high):
        return [make() for _ in range(self.random.randint(low, high))]

    def one(self, *makers):
        return self.random.choice(makers)()

    def scalar(self):
        return self.random.choice(SCALARS)

    def value(self, depth=2, arrays=True):
        kind = self.random.random()
        if depth == 0 or kind < 0.45:
            return self.scalar()
        if arrays and kind < 0.75:
            return self.some(lambda: self.value(depth - 1), 0, 3)
        return {key: self.value(depth - 1, arrays) for key in KEYS if self.random.random() < 0.6}

    def operand(self):
        return self.one(self.scalar, self.scalar, self.scalar, lambda: self.value(1), self.value)

    def document(self, name):
        fields = {key: self.value(3, key in self.arrays) for key in KEYS if self.random.random() < 0.85}
        return canonical({**fields, "_id": name})

    def path(self, positions=0.12):
        steps = [self.random.choice(KEYS)]
        for _ in range(self.random.choice([0, 0, 0, 1, 1, 2])):
            steps.append(self.random.choice(["0", "1"] if self.random.random() < positions else KEYS))
        return ".".join(steps)

    def sort(self, longest):
        return {path: self.random.choice([1, -1]) for path in self.some(lambda: self.path(0), 1, longest)}

    def comparison(self):
        return {self.random.choice(["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]): self.operand()}

    def operator(self, depth):
        pick = self.random.choice
        makers = [self.comparison] * 6 + [
            lambda: {pick(["$in", "$in", "$nin", "$all"]): self.some(self.operand, 0, 3)},
            lambda: {"$in": self.some(self.scalar, 1, 4)},
            lambda: {pick(["$gt", "$gte"]): pick(NUMBERS), pick(["$lt", "$lte"]): pick(NUMBERS)},
            lambda: {"$exists": pick([True, False, 0, 1])},
            lambda: {"$type": self.one(lambda: pick(TYPES), lambda: self.some(lambda: pick(TYPES), 1, 2))},
            lambda: {"$regex": pick(PATTERNS), **pick([{}, {}, {"$options": pick(["i", "m", "s"])}])},
            lambda: {"$size": pick([0, 1, 2])},
            lambda: {"$mod": [pick([2, 3, -2]), pick([0, 1, -1])]},
        ]
        if depth > 0:
            makers += [
                lambda: {"$not": self.operators(depth - 1)},
                lambda: {"$elemMatch": self.operators(depth - 1)},
                lambda: {"$elemMatch": self.filter(depth - 1, [])},
                lambda: {"$all": self.some(lambda: {"$elemMatch": self.comparison()}, 1, 2)},
            ]
        return self.one(*makers)

    def operators(self, depth):
        return self.operator(depth) | (self.operator(depth) if self.random.random() < 0.2 else {})

    def filter(self, depth, preferred):
        found = {}
        for _ in range(self.random.choice([1, 1, 1, 2])):
            path = self.random.choice(preferred) if preferred and self.random.random() < 0.6 else self.path()
            if depth > 0 and self.random.random() < 0.15:
                arms = self.some(lambda: self.filter(depth - 1, preferred), 1, 3)
                found[self.random.choice(["$and", "$or", "$or", "$nor"])] = arms
            else:
                found[path] = self.operand() if self.random.random() < 0.3 else self.operators(depth)
        return found

    def aimed(self, paths):
        """A filter made of values that one document has, so that several conditions meet in its arrays."""
        document, tests = self.random.choice(self.documents), []
        for path in self.some(lambda: self.random.choice(paths), 1, 3):
            operator = self.random.choice(["$eq", "$eq", "$eq", "$gte", "$lte"])
            tests.append({path: {operator: self.random.choice(held(document, path.split(".")) or [None])}})
        return {"$and": tests}

    def by_id(self):
        def name():
            return f"d{self.random.randrange(DOCUMENTS + 2):02}"

        tests = [name(), {"$in": [name(), 1, name()]}, {"$gt": name(), "$lte": name()}, {"$regex": "^d1"}, {"$lt": 5}]
        return {"_id": self.random.choice(tests)}

    def change(self):
        pick = self.random.choice

        def each():
            return {"$each": self.some(self.operand, 0, 3)}

        def modifiers():
            options = [{"$position": pick([-1, 0, 1, 9])}, {"$slice": pick([-2, 0, 2])}, {"$sort": pick([1, -1, {"a": 1}])}]
            return each() | {key: value for option in self.some(lambda: pick(options), 0, 2) for key, value in option.items()}

        return pick([
            ("$set", self.operand), ("$set", self.value), ("$setOnInsert", self.operand), ("$unset", self.scalar),
            ("$inc", lambda: pick(NUMBERS)), ("$mul", lambda: pick([-1, 0, 2])), ("$min", self.operand), ("$max", self.operand),
            ("$rename", self.path), ("$push", self.operand), ("$push", modifiers), ("$addToSet", self.operand),
            ("$addToSet", each), ("$pop", lambda: pick([1, -1])), ("$pullAll", lambda: self.some(self.operand, 0, 3)),
            ("$pull", self.operand), ("$pull", lambda: self.operators(0)), ("$pull", lambda: self.filter(0, [])),
        ])  # fmt: skip

    def update(self):
        found = {}
        for operator, operand in self.some(self.change, 1, 2):
            found.setdefault(operator, {})[self.path(0.3)] = operand()
        return found

    def case(self):
        """The filter, and one of `update` (with `upsert`), `sort` and `projection`, or nothing else."""
        index, kind = self.random.choice(self.indexes), self.random.random()
        filters = [self.by_id, *[lambda: self.aimed(list(index))] * 6, *[lambda: self.filter(2, list(index))] * 13]
        case = {"filter": self.one(*filters)}
        if kind < 0.35:
            case |= {"update": self.update(), "upsert": "_id" not in case["filter"] and self.random.random() < 0.3}
            if case["upsert"]:
                self.upserts += 1
                case["update"].setdefault("$setOnInsert", {})["_id"] = f"u{self.upserts}"
        elif kind < 0.55:
            fixed, sign = self.random.randrange(len(index)), self.random.choice([1, -1])
            along = {path: sign * direction for path, direction in list(index.items())[fixed:]}
            document = self.random.choice(self.documents)
            equal = {path: self.random.choice(held(document, path.split(".")) or [None]) for path in list(index)[:fixed]}
            case["filter"] = self.random.choice([{}, case["filter"], case["filter"]]) | equal
            case["sort"] = self.random.choice([along, along, self.sort(2), {"_id": sign}])
        elif kind < 0.6:
            stays = self.random.choice([0, 1])
            case["projection"] = dict.fromkeys(self.some(self.path, 1, 2), stays) | self.random.choice([{}, {"_id": 0}])
        return {name: part if name == "sort" else canonical(part) for name, part in case.items()}
