"""Filters, updates, sort keys and projections. Operators come only from here, so a user's value never becomes one."""

import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import Any, NamedTuple, NoReturn

_OPERATOR = re.compile(
    r"\$(eq|ne|gte?|lte?|n?in|and|n?or|not|exists|type|regex|options|mod|all|size|elemMatch"
    r"|expr|where|text|search|(bits|geo|near)\w*)"
)
"""These are MongoDB's filter operators. Other keys, such as `$oid` and `$ref`, occur in stored values."""


class Filter:
    """Selects documents. `Field` makes one, and `&`, `|` and `~` combine them."""

    _syntax: Mapping[str, Any] = {}

    @staticmethod
    def trusted(syntax: Mapping[str, Any]) -> Filter:
        """Takes MongoDB's syntax unchecked. No part of it may come from a user."""
        result = Filter()
        result._syntax = syntax
        return result

    def __and__(self, other: Where) -> Filter:
        return self._join("$and", other)

    def __or__(self, other: Where) -> Filter:
        return self._join("$or", other)

    def __invert__(self) -> Filter:
        return Filter.trusted({"$nor": [self._syntax]})

    def __bool__(self) -> NoReturn:
        raise TypeError("combine filters with &, | and ~, not with and, or and not")

    def _join(self, operator: str, other: Where) -> Filter:
        """A chain stays flat, because the server limits the depth."""
        operands = self._syntax[operator] if self._syntax.keys() == {operator} else [self._syntax]
        return Filter.trusted({operator: [*operands, filter_syntax(other)]})


Where = Filter | Mapping[str, object]
"""A filter, or the values that fields must equal."""


def filter_syntax(where: Where) -> Mapping[str, Any]:
    if isinstance(where, Filter):
        return where._syntax
    for path, value in where.items():
        if isinstance(value, Mapping) and (operators := [key for key in value if _OPERATOR.fullmatch(str(key))]):
            raise ValueError(
                f"a plain filter takes no operator, but {path!r} has {operators[0]!r}: use a method such as"
                f" Field({path!r}).gt(…) for an operator, or Field({path!r}).eq(…) to match the mapping as a value"
            )
    return {checked(path): {"$eq": value} for path, value in where.items()}


class Update:
    """Changes a document. `Field` makes one, and `&` combines them."""

    _syntax: Mapping[str, Mapping[str, object]] = {}

    @staticmethod
    def trusted(syntax: Mapping[str, Mapping[str, object]]) -> Update:
        """Takes MongoDB's syntax unchecked. No part of it may come from a user."""
        result = Update()
        result._syntax = syntax
        return result

    def __and__(self, other: Update) -> Update:
        merged = dict(self._syntax)
        for operator, operands in update_syntax(other).items():
            if repeated := merged.get(operator, {}).keys() & operands.keys():
                raise ValueError(f"the update has {operator} twice for the field {min(repeated)!r}")
            merged[operator] = {**merged.get(operator, {}), **operands}
        return Update.trusted(merged)

    def __bool__(self) -> NoReturn:
        raise TypeError("combine updates with &, not with and")


def update_syntax(update: Update) -> Mapping[str, Mapping[str, object]]:
    if not isinstance(update, Update):
        raise TypeError("an update comes from a Field or Update.trusted")
    return update._syntax


def needs_context(update: Update) -> bool:
    """Whether the server needs the filter or the time for it."""
    syntax = update_syntax(update)
    return "$currentDate" in syntax or any(".$" in path for operands in syntax.values() for path in operands)


def double_paths(update: Update) -> dict[str, bool]:
    """The fields that must stay floats if they are, because their operands are no `Decimal`."""
    operands = [item for operator in ("$inc", "$mul") for item in update_syntax(update).get(operator, {}).items()]
    return {path: True for path, operand in operands if not isinstance(operand, Decimal)}


class Key(NamedTuple):
    """A key of a sort or an index. `Field` makes one."""

    path: str
    direction: int


def keys_syntax(keys: Iterable[Key]) -> dict[str, int]:
    keys = list(keys)
    if not all(isinstance(key, Key) for key in keys):
        raise TypeError("the keys of a sort or an index come from Field(…).asc() or .desc()")
    return {checked(key.path): key.direction for key in keys}


def projection_syntax(include: Iterable[str], exclude: Iterable[str]) -> dict[str, int]:
    return {checked(path): flag for paths, flag in ((include, 1), (exclude, 0)) for path in listed(paths)}


Stage = Mapping[str, Any]
"""A stage in MongoDB's syntax. Only `$match`, which takes a `Where`, may have values from a user. `$sort` also takes keys."""


def stage_syntax(stage: Stage) -> Stage:
    if "$match" in stage:
        return {**stage, "$match": filter_syntax(stage["$match"])}
    if "$sort" in stage and not isinstance(stage["$sort"], Mapping):
        return {**stage, "$sort": keys_syntax(stage["$sort"])}
    return stage


def checked(path: str) -> str:
    if path.startswith("$") or ".$" in path:
        raise ValueError(f"a field name must not begin with $: {path!r}")
    return path


def listed[T](values: Iterable[T]) -> list[T]:
    """A string would pass as its characters, and a mapping as its keys."""
    if isinstance(values, (str, bytes, Mapping)):
        raise TypeError(f"expected a list, not a {type(values).__name__}")
    return list(values)


class Field:
    """A path, such as `customer.id`. Each method has the meaning of MongoDB's operator of that name."""

    def __init__(self, path: str) -> None:
        self._path = checked(path)

    def eq(self, value: object) -> Filter:
        return self._filter({"$eq": value})

    def ne(self, value: object) -> Filter:
        return self._filter({"$ne": value})

    def gt(self, value: object) -> Filter:
        return self._filter({"$gt": value})

    def gte(self, value: object) -> Filter:
        return self._filter({"$gte": value})

    def lt(self, value: object) -> Filter:
        return self._filter({"$lt": value})

    def lte(self, value: object) -> Filter:
        return self._filter({"$lte": value})

    def in_(self, values: Iterable[object]) -> Filter:
        return self._filter({"$in": listed(values)})

    def nin(self, values: Iterable[object]) -> Filter:
        return self._filter({"$nin": listed(values)})

    def all(self, values: Iterable[object]) -> Filter:
        # $all would take an element with $elemMatch as an operator.
        each = [filter_syntax(self.eq(value)) for value in listed(values)]
        return Filter.trusted({"$and": each}) if each else self.in_([])

    def exists(self, exists: bool = True) -> Filter:
        return self._filter({"$exists": exists})

    def type(self, name: str) -> Filter:
        return self._filter({"$type": name})

    def regex(self, pattern: str, options: str = "") -> Filter:
        return self._filter({"$regex": pattern, "$options": options})

    def size(self, length: int) -> Filter:
        return self._filter({"$size": length})

    def mod(self, divisor: int, remainder: int) -> Filter:
        return self._filter({"$mod": [divisor, remainder]})

    def elem_match(self, where: Where) -> Filter:
        """The array has an object that matches."""
        return self._filter({"$elemMatch": filter_syntax(where)})

    def set(self, value: object) -> Update:
        return self._update("$set", value)

    def set_on_insert(self, value: object) -> Update:
        return self._update("$setOnInsert", value)

    def unset(self) -> Update:
        return self._update("$unset", True)

    def inc(self, amount: object) -> Update:
        return self._update("$inc", amount)

    def mul(self, factor: object) -> Update:
        return self._update("$mul", factor)

    def min(self, value: object) -> Update:
        return self._update("$min", value)

    def max(self, value: object) -> Update:
        return self._update("$max", value)

    def rename(self, path: str) -> Update:
        return self._update("$rename", checked(path))

    def push(self, *values: object) -> Update:
        return self._update("$push", {"$each": values})

    def add_to_set(self, *values: object) -> Update:
        return self._update("$addToSet", {"$each": values})

    def pull(self, value: object) -> Update:
        return self._update("$pull", {"$eq": value})

    def pull_where(self, where: Where) -> Update:
        """Removes the array's objects that match."""
        return self._update("$pull", filter_syntax(where))

    def pop_first(self) -> Update:
        return self._update("$pop", -1)

    def pop_last(self) -> Update:
        return self._update("$pop", 1)

    def current_date(self) -> Update:
        return self._update("$currentDate", True)

    def update_matched(self, update: Update) -> Update:
        """Updates the element that the filter has matched (`$`). Paths start at the element, which itself is `Field("")`."""
        return self._within("$", update)

    def update_each(self, update: Update) -> Update:
        """As `update_matched`, for all elements (`$[]`)."""
        return self._within("$[]", update)

    def update_where(self, name: str, where: Where, update: Update) -> Update:
        """As `update_matched`, for the elements that match (`$[name]`). In `where`, the element is the field `name`."""
        return self._within(f"$[{name}]", update) & Update.trusted({"$arrayFilters": {name: filter_syntax(where)}})

    def asc(self) -> Key:
        return Key(self._path, 1)

    def desc(self) -> Key:
        return Key(self._path, -1)

    def _filter(self, condition: Mapping[str, object]) -> Filter:
        return Filter.trusted({self._path: condition})

    def _update(self, operator: str, operand: object) -> Update:
        return Update.trusted({operator: {self._path: operand}})

    def _within(self, step: str, update: Update) -> Update:
        syntax, element = dict(update_syntax(update)), f"{self._path}.{step}"
        for operator in syntax.keys() - {"$arrayFilters"}:
            syntax[operator] = {f"{element}.{path}" if path else element: value for path, value in syntax[operator].items()}
        return Update.trusted(syntax)
