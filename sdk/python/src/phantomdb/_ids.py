"""Converts between the `_id` of a document and the text of its row's primary key, as the server's `doc_id` does."""

import re
from typing import Any
from uuid import UUID

from ._json import UUID_TEXT

Id = str | int | UUID

_OFFSET = 10**19
_TYPED = re.compile(f"\x01([0-9]{{20}})|\U0010ffff({UUID_TEXT})")


def to_key(id: Id) -> str:
    if isinstance(id, UUID):
        return f"\U0010ffff{id}"
    return f"\x01{id + _OFFSET:020}" if isinstance(id, int) else id


def from_key(key: str) -> Any:
    if (typed := _TYPED.fullmatch(key)) is None:
        return key
    return int(typed[1]) - _OFFSET if typed[1] else UUID(typed[2])
