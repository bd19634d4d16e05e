"""JSON that rounds no number, with the server's spellings of dates, bytes and UUIDs."""

import contextlib
import dataclasses
import json
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any
from uuid import UUID

ParseFloat = Callable[[str], object]

_encode_scalar = json.JSONEncoder(allow_nan=False, ensure_ascii=False).encode

UUID_TEXT = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_TYPES: dict[str, tuple[re.Pattern[str], Callable[[str], object]]] = {
    "$date": (re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z"), lambda text: datetime.fromisoformat(f"{text[:-1]}+00:00")),
    "$bytes": (re.compile("[0-9a-f]*"), bytes.fromhex),
    "$uuid": (re.compile(UUID_TEXT), UUID),
}


def encode(value: object) -> str:
    """Also takes dataclasses, Pydantic models and `Decimal`, which the standard encoder cannot write as a number."""
    if value is None or isinstance(value, (str, int, float)):
        return _encode_scalar(value)
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError(f"JSON has no {value}")
        return str(value)
    if isinstance(value, (list, tuple)):
        return f"[{','.join(map(encode, value))}]"
    return "{" + ",".join(f"{_encode_key(key)}:{encode(member)}" for key, member in members(_spell(value)).items()) + "}"


def _spell(value: object) -> object:
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError("a datetime needs a time zone")
        return {"$date": value.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")}
    if isinstance(value, (bytes, bytearray)):
        return {"$bytes": value.hex()}
    return {"$uuid": str(value)} if isinstance(value, UUID) else value


def revive(value: dict[str, Any]) -> object:
    """The date, bytes or UUID that an object spells, or else the object."""
    if len(value) == 1:
        ((key, text),) = value.items()
        if key in _TYPES and isinstance(text, str) and _TYPES[key][0].fullmatch(text):
            with contextlib.suppress(ValueError):
                return _TYPES[key][1](text)
    return value


def members(value: object) -> Mapping[str, object]:
    """Takes a mapping, a dataclass or a Pydantic model."""
    if isinstance(value, Mapping):
        return value
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(value, "model_dump"):
        return members(_storable(value.model_dump(by_alias=True, round_trip=True)))
    raise TypeError(f"a {type(value).__name__} cannot be written as JSON")


def _storable(dumped: object) -> object:
    """Leaves the types that a document lacks, such as enums and URLs, to Pydantic."""
    if dumped is None or isinstance(dumped, (str, int, float, Decimal, datetime, bytes, UUID)):
        return dumped
    if isinstance(dumped, (list, tuple, set, frozenset)):
        return list(map(_storable, dumped))
    if hasattr(dumped, "get_secret_value"):
        # Pydantic would write asterisks.
        return _storable(dumped.get_secret_value())
    from pydantic_core import to_jsonable_python

    if isinstance(dumped, Mapping):
        return {str(to_jsonable_python(key)): _storable(member) for key, member in dumped.items()}
    return to_jsonable_python(dumped)


def _encode_key(key: object) -> str:
    if not isinstance(key, str):
        raise TypeError(f"a key must be a string, not {type(key).__name__}")
    return _encode_scalar(key)


def int_or_decimal(text: str) -> int | Decimal:
    """Python refuses to convert between a very long integer and its text."""
    try:
        return int(text)
    except ValueError:
        return Decimal(text)


def float_or_decimal(text: str) -> float | Decimal:
    """A float if it prints as the same number."""
    rounded, exact = float(text), Decimal(text)
    return rounded if Decimal(repr(rounded)) == exact else exact
