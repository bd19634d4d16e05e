"""Reads a slot's pgoutput messages in a form that compares between servers: without OIDs, ids, LSNs and times."""

import io
from collections.abc import Iterator
from typing import Any

from servers import Database

Message = tuple[Any, ...]
UNCHANGED = "unchanged"


class Fields(io.BytesIO):
    def number(self, size: int) -> int:
        return int.from_bytes(self.read(size), signed=True)

    def letter(self) -> str:
        return self.read(1).decode()

    def text(self) -> str:
        return b"".join(iter(lambda: self.read(1).strip(b"\0"), b"")).decode()

    def value(self) -> Any:
        kind = self.letter()
        if kind in "nu":
            return None if kind == "n" else UNCHANGED
        data = self.read(self.number(4))
        return data.decode() if kind == "t" else data

    def row(self) -> tuple[Any, ...]:
        return tuple(self.value() for _ in range(self.number(2)))


def messages(database: Database, slot: str, publications: str, binary: bool = False) -> Iterator[Message]:
    """A server may repeat Relation and Type messages at any time, so each change carries the last ones before it instead."""
    options = ["proto_version", "1", "publication_names", publications, "messages", "true", "binary", str(binary).lower()]
    peek = f"SELECT data FROM pg_logical_slot_peek_binary_changes(%s, NULL, NULL{', %s' * len(options)})"
    types: dict[int, str] = {}
    relations: dict[int, Message] = {}
    for (data,) in database.sql(peek, slot, *options):
        fields = Fields(data)
        match kind := fields.letter():
            case "B" | "C":
                yield (kind, len(fields.read()))
            case "Y":
                oid = fields.number(4)
                types[oid] = f"{fields.text()}.{fields.text()}"
            case "R":
                oid, name, identity = fields.number(4), f"{fields.text()}.{fields.text()}", fields.letter()
                columns = [(fields.number(1), fields.text(), fields.number(4), fields.number(4)) for _ in range(fields.number(2))]
                relations[oid] = (name, identity, *((key, it, types.get(ty, ty), modifier) for key, it, ty, modifier in columns))
            case "I" | "U" | "D":
                relation = relations[fields.number(4)]
                yield (kind, relation, *((part, fields.row()) for part in iter(fields.letter, "")))
            case "T":
                count, flags = fields.number(4), fields.number(1)
                yield (kind, flags, *(relations[fields.number(4)] for _ in range(count)))
            case "M":
                flags, _lsn = fields.number(1), fields.number(8)
                yield (kind, flags, fields.text(), fields.read(fields.number(4)))
            case _:
                raise AssertionError(f"unexpected message {kind}")
        assert not fields.read(), f"message {kind} is too long"
