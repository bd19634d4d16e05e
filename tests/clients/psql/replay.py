"""Replays the definitions and inserts of a test script so that one dump at its end has what the script created.

Transactions, changes of role and queries are left out. Temporary objects become permanent. An object that the script drops,
and a view that it replaces, is renamed or moved to a schema of its own instead.
"""
import itertools
import re
from collections.abc import Iterator
from pathlib import Path

from libpq import Session

FLAGS = re.IGNORECASE | re.DOTALL
TOKEN = re.compile(
    r"""(?P<skip>--[^\n]*|/\*.*?\*/)|(?P<end>;|\\[^\n]*)|\b[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$\w*\$).*?\3|\w+|.""",
    re.DOTALL,
)
MOVABLE = r"table|view|materialized view|function|procedure|aggregate|type|domain|collation"
KINDS = rf"{MOVABLE}|sequence|index|policy|trigger|schema|extension|cast|statistics"
REPLAYED = re.compile(
    rf"(create|alter)\s+((or replace|unique|unlogged|recursive|constraint)\s+)*({KINDS})\b"
    r"|insert\s|refresh\s|drop\s+(trigger|cast)\s|(re)?set\s+search_path",
    FLAGS,
)
# pg_dump omits sagas and pg_catalog, the copies have no owners, and no restore takes rows that break a foreign key.
SKIPPED = re.compile(r"saga|set\s+schema\s+pg_catalog|owner\s+to|disable\s+trigger\s+all", FLAGS)
# No server restores a value of type pg_node_tree.
CATALOG_COPY = re.compile(r"(?i)^(create table \w+ as select )\*( from pg_class)")
BULK = re.compile(r"(generate_series\s*\(\s*\d+\s*,\s*)\d{3,}(\s*\))", FLAGS)
NAME = r'(?:"[^"]*"|[\w.])+'
numbers = itertools.count()


def split(script: str) -> Iterator[str]:
    """The statements of a psql script, without comments, backslash commands and the data of COPY."""
    script = re.sub(r"(?im)^\\?copy [^\n]*from stdin[^\n]*\n(?:[^;\n]*\n)*?\\\.$", "", script)
    parts: list[str] = []
    for token in TOKEN.finditer(script + "\n;"):
        if token["end"]:
            yield "".join(parts).strip()
            parts = []
        else:
            parts.append(" " if token["skip"] else token[0])


def statements(path: Path) -> list[str]:
    text = path.read_text(encoding="utf-8", errors="replace")
    if path.suffix == ".slt":
        records = re.findall(r"(?m)^statement (?:ok|count).*\n((?:.+\n?)+)", text)
        text = "\n;".join([f"CREATE SCHEMA slt_{path.stem}; SET search_path = slt_{path.stem}", *records])
    return list(split(text))


def move(session: Session, kind: str, name: str) -> None:
    aside = f"dropped_{next(numbers)}"
    if re.fullmatch(MOVABLE, kind, FLAGS):
        session.error(f"CREATE SCHEMA {aside}; ALTER {kind} {name} SET SCHEMA {aside}")
    else:
        session.error(f"ALTER {kind} {name} RENAME TO {aside}")


def set_aside(session: Session, statement: str) -> bool:
    """Frees the names that a DROP would free; False for any other statement."""
    dropped = r"\s+(?:concurrently\s+)?(?:if exists\s+)?(.*?)(?:\s+cascade|\s+restrict)?"
    if drop := re.fullmatch(rf"drop\s+({MOVABLE}|sequence|index|policy|schema){dropped}", statement, FLAGS):
        for name in re.split(r",(?![^(]*\))", drop[2]):
            move(session, drop[1], name)
    elif drop := re.fullmatch(rf"(alter\s+(?:table|domain)\s+{NAME})\s+drop\s+constraint{dropped}", statement, FLAGS):
        return not session.error(f"{drop[1]} RENAME CONSTRAINT {drop[2]} TO dropped_{next(numbers)}")
    return bool(drop)


def replay(session: Session, path: Path) -> int:
    """The number of CREATE statements that failed: scripts test errors, too."""
    failed = 0
    for statement in statements(path):
        statement = re.sub(r"(?i)^(create\s+(or replace\s+)?)((local|global)\s+)?temp(orary)?\s", r"\1", statement)
        statement = BULK.sub(r"\g<1>20\2", re.sub(r"(?i)^create\s+or replace\s+view", "create view", statement))
        statement = CATALOG_COPY.sub(r"\1relname\2", statement)
        if role := re.match(rf"create\s+(?:role|user|group)\s+({NAME})", statement, FLAGS):
            session.error(f"CREATE ROLE {role[1]}")
        elif not set_aside(session, statement) and REPLAYED.match(statement) and not SKIPPED.search(statement):
            error = session.error(statement)
            # The name is still taken where CASCADE or a rollback would have freed it.
            new = re.match(rf"create\s+(?:unique\s+)?({KINDS})\s+({NAME})", statement, FLAGS)
            if error and new and error.state in ("42P07", "42710", "42723"):
                move(session, new[1], new[2])
                error = session.error(statement)
            failed += bool(error) and statement.lower().startswith("create")
    return failed
