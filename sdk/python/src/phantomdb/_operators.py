"""Filters, updates, sort keys and projections. Operators come only from here, so a user's value never becomes one."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple, NoReturn, TypeVar

T = TypeVar("T")


class Filter:
    """Selects documents. `Field` makes one, and `&`, `|` and `~` combine them."""

    _syntax: Mapping[str, Any] = {}

    @staticmethod
    def trusted(syntax: Mapping[str, Any]) -> "Filter":
        """Takes MongoDB's syntax unchecked. No part of it may come from a user."""
        result = Filter()
        result._syntax = syntax
        return result

    def __and__(self, other: "Where") -> "Filter":
        return self._join("$and", other)

    def __or__(self, other: "Where") -> "Filter":
        return self._join("$or", other)

    def __invert__(self) -> "Filter":
        return Filter.trusted({"$nor": [self._syntax]})

    def __bool__(self) -> NoReturn:
        raise TypeError("combine filters with &, | and ~, not with and, or and not")

    def _join(self, operator: str, other: "Where") -> "Filter":
        """A chain stays flat, because the server limits the depth."""
        operands = self._syntax[operator] if self._syntax.keys() == {operator} else [self._syntax]
        return Filter.trusted({operator: [*operands, filter_syntax(other)]})


Where = Filter | Mapping[str, object]
"""A filter, or the values that fields must equal."""


def filter_syntax(where: Where) -> Mapping[str, Any]:
    if isinstance(where, Filter):
        return where._syntax
    return {checked(path): {"$eq": value} for path, value in where.items()}


class Update:
    """Changes a document. `Field` makes one, and `&` combines them."""

    _syntax: Mapping[str, Mapping[str, object]] = {}

    @staticmethod
    def trusted(syntax: Mapping[str, Mapping[str, object]]) -> "Update":
        """Takes MongoDB's syntax unchecked. No part of it may come from a user."""
        result = Update()
        result._syntax = syntax
        return result

    def __and__(self, other: "Update") -> "Update":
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


def checked(path: str) -> str:
    if path.startswith("$") or ".$" in path:
        raise ValueError(f"a field name must not begin with $: {path!r}")
    return path


def listed(values: Iterable[T]) -> list[T]:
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

    def asc(self) -> Key:
        return Key(self._path, 1)

    def desc(self) -> Key:
        return Key(self._path, -1)

    def _filter(self, condition: Mapping[str, object]) -> Filter:
        return Filter.trusted({self._path: condition})

    def _update(self, operator: str, operand: object) -> Update:
        return Update.trusted({operator: {self._path: operand}})
