#!/usr/bin/env python3
"""Definitions survive pg_dump and a restore, at the server that PGHOST, PGPORT and PGUSER name and in PostgreSQL 15.

Each script (replay.py) and each batch of generated expressions (expressions.py) fills a database here, whose dump is restored
on both servers. The restores must report no error, and the copies must have the same objects and results as the original:
the rows of tables and views, the values of checks, index expressions and policies on those rows, the definitions of functions
and keys. definitions.accepted lists the differences that stay. Use servers that are thrown away: the scripts leave roles.
"""
import argparse
import collections
import contextlib
import functools
import random
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import screens
from expressions import QUERIES, SCALAR, SETUP, UNCOLLATED, VIEWS, generate
from libpq import Session, SqlError
from replay import replay
from tools import HERE, PROGRAMS

EXPRESSIONS_PER_DUMP = 500
EXPRESSIONS_PER_TABLE = 20
# Of one restore: the later ones mostly follow from the first.
MAX_ERRORS = 10
# Ends a view that recurses for ever.
MAX_VIEW_ROWS = 100_000
# Expressions whose values depend on the database or the time.
UNSTABLE = re.compile(
    r"(?i)\b(random|now|nextval|currval|current_(time|data|cat)\w*|localtime\w*|\w+_timestamp|(table)?oid|ctid|xmin|pg_\w+"
    r"|information_schema|\w*uuid\w*\(|bernoulli \(+[1-9]\d*)\b"
)
OWN = "{0} >= 16384 AND {0} NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')"
# Kind, name, definition, and the expression to evaluate over a relation; without one the definition is compared.
OBJECTS = [
    f"""SELECT CASE relkind WHEN 'r' THEN 'table' ELSE 'view' END, oid::regclass, pg_get_viewdef(oid),
        quote_ident(relname) || '.*', oid::regclass FROM pg_class WHERE relkind IN ('r', 'v', 'm') AND {OWN.format("oid")}""",
    f"""SELECT 'function', oid::regprocedure, CASE WHEN prokind <> 'a' THEN pg_get_functiondef(oid) END, '', ''
        FROM pg_proc WHERE prolang <> 12 AND {OWN.format("oid")}""",
    """SELECT 'index', indexrelid::regclass, pg_get_indexdef(indexrelid),
        concat_ws(', ', pg_get_expr(indexprs, indrelid), pg_get_expr(indpred, indrelid)), indrelid::regclass
        FROM pg_index WHERE indexrelid >= 16384 AND indisvalid AND indrelid::regclass::text !~ '^pg_toast'""",
    """SELECT 'constraint', concat(conname, ' on ', conrelid::regclass), pg_get_constraintdef(oid), pg_get_expr(conbin, conrelid),
        conrelid::regclass FROM pg_constraint WHERE conrelid >= 16384 AND conparentid = 0""",
    """SELECT 'policy', concat(polname, ' on ', polrelid::regclass), concat(polcmd, polpermissive),
        concat_ws(', ', pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)), polrelid::regclass
        FROM pg_policy""",
]
VIEW = "CREATE VIEW v{n} AS SELECT i, ({value})::text AS value FROM sample"
CHECK = "ALTER TABLE {table} ADD CONSTRAINT c{n} CHECK (({value})::text IS NOT DISTINCT FROM r{n})"
# The grammars and the type of an expression, and where it is stored besides in a view.
USES = [
    ([SCALAR], "", [CHECK]),
    ([SCALAR], "", ["CREATE INDEX x{n} ON {table} (({value})) WHERE ({value}) IS NOT NULL"]),
    ([UNCOLLATED], "text", ["ALTER TABLE {table} ADD g{n} text GENERATED ALWAYS AS ({value}) STORED"]),
    ([SCALAR, QUERIES], "", ["CREATE POLICY p{n} ON {table} USING (({value})::text > '1')"]),
    ([SCALAR, QUERIES, VIEWS], "", []),
]
counts: collections.Counter[str] = collections.Counter()


@contextlib.contextmanager
def database(server: str) -> Iterator[str]:
    with contextlib.closing(Session(f"{server} dbname=postgres")) as admin:
        admin.rows("DROP DATABASE IF EXISTS definitions")
        admin.rows("CREATE DATABASE definitions TEMPLATE template0 ENCODING 'UTF8'")
        yield f"{server} dbname=definitions"
        admin.rows("DROP DATABASE definitions WITH (FORCE)")


def result(session: Session, kind: str, expression: str, relation: str) -> str:
    # As jsonb: a restore may change the order of inherited columns.
    row = f"to_jsonb({expression})" if expression.endswith(".*") else f"ROW({expression})"
    limit = MAX_VIEW_ROWS if kind == "view" else "ALL"
    try:
        return str(sorted(session.rows(f"SELECT {row}::text FROM ONLY {relation} LIMIT {limit}")))
    except SqlError as error:
        return f"error {error.state}"


def results(place: str) -> dict[str, tuple[str, str]]:
    """For each object its result and its definition."""
    found = {}
    with contextlib.closing(Session(place)) as session:
        session.rows("SET default_transaction_read_only = on")
        for query in OBJECTS:
            for kind, name, definition, expression, relation in session.rows(query):
                if "pg_temp" not in name:
                    text = f"{definition} {expression}"
                    is_stable = expression and not UNSTABLE.search(text)
                    value = result(session, kind, expression, relation) if is_stable else "exists" if expression else definition
                    found[f"{kind} {name}"] = (value, " ".join(text.split()))
    return found


def program(name: str, *args: str, text: bytes = b"") -> tuple[bytes, str]:
    done = subprocess.run([PROGRAMS / name, *args], env=screens.ENV, input=text, capture_output=True, timeout=600)
    return done.stdout, done.stderr.decode() or (f"ERROR: {name} ended with {done.returncode}" if done.returncode else "")


def round_trip(fill: Callable[[Session], Iterator[str]], servers: dict[str, str]) -> Iterator[str]:
    """The faults of one database."""
    with database(HERE) as original:
        with contextlib.closing(Session(original)) as session:
            yield from fill(session)
            # A restore computes them from the final rows.
            for (view,) in session.rows("SELECT oid::regclass FROM pg_class WHERE relkind = 'm' AND relispopulated ORDER BY oid"):
                if session.error(f"REFRESH MATERIALIZED VIEW {view}"):
                    session.rows(f"REFRESH MATERIALIZED VIEW {view} WITH NO DATA")
            roles = session.rows("SELECT DISTINCT quote_ident(r) FROM pg_policies, unnest(roles) r WHERE r <> 'public'")
        expected = results(original)
        if all(name.startswith("table ") for name in expected):
            return
        dump, errors = program("pg_dump", "--no-owner", "--no-privileges", "--no-table-access-method", original)
    if errors:
        yield errors
        return
    counts.update(name.split()[0] for name in expected)
    counts["not evaluated"] += sum(value.startswith(("exists", "error")) for value, _ in expected.values())
    for label, server in servers.items():
        with database(server) as copy:
            with contextlib.closing(Session(copy)) as session:
                for (role,) in roles:
                    session.error(f"CREATE ROLE {role}")
            _, errors = program("psql", "-Xqb", "-v", "VERBOSITY=terse", copy, text=b"SET synchronous_commit = off;\n" + dump)
            found = results(copy)
        yield from (f"{label}: {' '.join(error.split())}" for error in errors.split("ERROR:")[1:][:MAX_ERRORS])
        for name, (value, definition) in expected.items():
            restored, _ = found.get(name, ("nothing", ""))
            # An unsupported feature has no result here. The restore has already reported an error for what it lost.
            if restored != value and value != "error 0A000" and not (errors and restored in ("nothing", "[]")):
                yield f"{label}: {name} gives {restored[:300]} instead of {value[:300]}: {definition}"


def from_scripts(paths: list[Path], session: Session) -> Iterator[str]:
    counts["failed CREATE"] += sum(replay(session, path) for path in paths)
    return iter(())


def from_expressions(seed: int, numbers: range, session: Session) -> Iterator[str]:
    """Each expression is a view. Most are also stored in a table; a check compares with what a query has computed."""
    session.rows(SETUP)
    for start in numbers[::EXPRESSIONS_PER_TABLE]:
        table, columns, definitions = f"stored_{start}", ["*"], []
        for n in range(start, min(start + EXPRESSIONS_PER_TABLE, numbers.stop)):
            grammars, kind, forms = USES[n % len(USES)]
            value = generate(random.Random(f"{seed} {n}"), grammars, kind)
            definitions += [form.format(table=table, n=n, value=value) for form in (VIEW, *forms)]
            columns += [f"({value})::text AS r{n}"] if CHECK in forms else []
        for statement in [f"CREATE TABLE {table} AS SELECT {', '.join(columns)} FROM sample", *definitions]:
            # Indexes and generated columns take only immutable expressions.
            if (error := session.error(statement)) and error.state != "42P17":
                yield f"{error}: {statement}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scripts", nargs="*", type=Path, help=".slt and .sql files, or directories with them")
    parser.add_argument("--postgres", help='a PostgreSQL 15 to restore into as well, as in "host=127.0.0.1 port=5432"')
    parser.add_argument("--setup", type=Path, action="append", default=[], help="a script to replay before each of the others")
    parser.add_argument("--expressions", type=int, default=0, help="how many to generate")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    servers = {"PhantomDB": HERE} | ({"PostgreSQL": args.postgres} if args.postgres else {})
    files = [it for path in args.scripts for it in (sorted(path.rglob("*.s[lq][tl]")) if path.is_dir() else [path])]
    jobs = {f"{it.parent.name}/{it.name}": functools.partial(from_scripts, [*args.setup, it]) for it in files}
    for start in range(0, args.expressions, EXPRESSIONS_PER_DUMP):
        numbers = range(start, min(start + EXPRESSIONS_PER_DUMP, args.expressions))
        jobs[f"seed {args.seed} from {start}"] = functools.partial(from_expressions, args.seed, numbers)
    lines = Path(screens.path("definitions.accepted")).read_text(encoding="utf-8").splitlines()
    accepted = [re.compile(line) for line in lines if line and not line.startswith("#")]
    for name, fill in jobs.items():
        for fault in round_trip(fill, servers):
            is_accepted = any(pattern.match(f"{name}: {fault}") for pattern in accepted)
            counts["accepted" if is_accepted else "faults"] += 1
            if not is_accepted:
                print(f"{name}:", *fault.split(), flush=True)
    print(f"{len(files)} scripts, {args.expressions} expressions;", ", ".join(f"{k}: {n}" for k, n in sorted(counts.items())))
    sys.exit(1 if counts["faults"] else 0)


if __name__ == "__main__":
    main()
