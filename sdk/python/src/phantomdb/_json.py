"""JSON that rounds no number."""

import dataclasses
import json
from collections.abc import Callable, Mapping
from decimal import Decimal

ParseFloat = Callable[[str], object]

_encode_scalar = json.JSONEncoder(allow_nan=False, ensure_ascii=False).encode


def encode(value: object) -> str:
    """Also takes dataclasses and `Decimal`, which the standard encoder cannot write as a number."""
    if value is None or isinstance(value, (str, int, float)):
        return _encode_scalar(value)
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError(f"JSON has no {value}")
        return str(value)
    if isinstance(value, (list, tuple)):
        return f"[{','.join(map(encode, value))}]"
    return "{" + ",".join(f"{_encode_key(key)}:{encode(member)}" for key, member in members(value).items()) + "}"


def members(value: object) -> Mapping[str, object]:
    """Of a mapping or a dataclass."""
    if isinstance(value, Mapping):
        return value
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    raise TypeError(f"a {type(value).__name__} cannot be written as JSON")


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
