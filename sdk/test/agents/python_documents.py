"""The collection steps of the Python agent."""

import dataclasses
import functools
import json
import operator
import re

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
        case [method, path, *args]:
            return getattr(Field(path), "in_" if method == "in" else method)(*args)


def call(client, step):
    options = dict(step["args"])
    if "filter" in options:
        options["where"] = build(options.pop("filter"))
    if "update" in options:
        options["update"] = functools.reduce(operator.and_, (build(spec, Update) for spec in options["update"]))
    if "sort" in options:
        options["sort"] = list(map(build, options["sort"]))
    keys = map(build, options.pop("keys", []))
    return getattr(client.collection(step["collection"]), step["call"])(*keys, **options)
