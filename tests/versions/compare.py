#!/usr/bin/env python3
"""Compares PhantomDB under version 18 with PostgreSQL 18: dumps in both directions, and psql's describe commands.

    compare.py BIN

BIN has the programs of PostgreSQL 18. PGHOST, PGPORT and PGUSER name a fresh PhantomDB.
"""
import difflib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROLES = """create role ann; create role staff;
    grant staff to ann with inherit false, set false; grant pg_maintain to staff with admin true;"""
DATABASE = "template template0 locale 'C' locale_provider builtin builtin_locale 'C.UTF-8'"
RELATIONS = "customers orders rooms rooms_1 orders_pkey stays events events_1 parent child names totals numbers pair"
LISTS = "d dt di dv dm ds df+ dT+ dD+ dn+ dp ddp du drg drds dO+ dX dP dy dRp dRs+ des dew det deu do+ dl dd dL db dc dC"
DESCRIBE = [
    *(f"d+ {relation}" for relation in RELATIONS.split()),
    *LISTS.split(),
    *("df uuidv7", "da any_value", "l source", "dAo+ btree bool_ops", "dconfig debug_par*", "sv anything", "sf lookup"),
]
STATISTICS = """select reltuples, attname, null_frac, avg_width, n_distinct, most_common_vals, most_common_freqs,
    histogram_bounds, correlation from pg_stats join pg_class on relname = tablename where relname = 'measured' order by 2"""


@dataclass
class Server:
    name: str
    programs: Path
    environment: dict[str, str]

    def run(self, program: str, *arguments: str, script: str = "") -> str:
        done = subprocess.run(
            [self.programs / program, *arguments],
            env=os.environ | self.environment | {"PGTZ": "UTC", "PGMINPROTOCOLVERSION": "3.2"},
            input=script, capture_output=True, text=True, check=False,
        )
        if done.returncode or "WARNING" in done.stderr.upper():
            sys.exit(f"{program} on {self.name}: {done.stderr}")
        return done.stdout

    def psql(self, database: str, script: str) -> str:
        return self.run("psql", "-XqA", "-v", "ON_ERROR_STOP=1", database, script=script)

    def create(self, database: str, script: str) -> None:
        self.psql("postgres", f"create database {database} {DATABASE}")
        self.psql(database, script)

    def dump(self, *arguments: str, program: str = "pg_dump") -> str:
        lines = self.run(program, "--restrict-key=fixed", *arguments).splitlines(keepends=True)
        return "".join(line for line in lines if not line.startswith("-- Dumped from"))


@contextmanager
def postgres(programs: Path) -> Iterator[Server]:
    """It listens on a Unix socket only. It refuses to run as root, who lends it the user `nobody`."""
    user = "nobody" if os.geteuid() == 0 else None
    port = os.environ["PGPORT"]
    with tempfile.TemporaryDirectory() as home:
        def run(program: str, *arguments: str) -> None:
            command = [str(programs / program), "-D", f"{home}/data", *arguments]
            subprocess.run(command, user=user, cwd=home, check=True, stdout=subprocess.DEVNULL)

        if user:
            shutil.chown(home, user)
        run("initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C")
        run("pg_ctl", "start", "-l", f"{home}/log", "-o", f"-h '' -k {home} -p {port} -F")
        try:
            yield Server("PostgreSQL", programs, {"PGHOST": home, "PGPORT": port, "PGUSER": "postgres"})
        finally:
            run("pg_ctl", "stop", "--mode=immediate")


def comparisons(theirs: Server, ours: Server) -> Iterator[tuple[str, str, str]]:
    """Yields a title, the expected text and the actual one."""
    for server in theirs, ours:
        server.psql("postgres", ROLES)
        server.create("source", Path(__file__).with_name("schema.sql").read_text(encoding="utf-8"))
    for command in DESCRIBE:
        yield f"\\{command}", theirs.psql("source", f"\\{command}"), ours.psql("source", f"\\{command}")
    roles = [server.dump("--roles-only", "--no-role-passwords", program="pg_dumpall") for server in (theirs, ours)]
    yield "roles", roles[0], roles[1]
    expected = theirs.dump("source")
    yield "dump", expected, ours.dump("source")
    for source, target in (theirs, ours), (ours, theirs):
        target.create("restored", source.dump("--statistics", "source"))
        yield f"restore into {target.name}", expected, target.dump("restored")
        yield f"statistics in {target.name}", source.psql("source", STATISTICS), target.psql("restored", STATISTICS)


def main() -> None:
    if len(sys.argv) != 2 or "PGPORT" not in os.environ:
        sys.exit(__doc__)
    programs = Path(sys.argv[1]).resolve()
    ours = Server("PhantomDB", programs, {"PGOPTIONS": "-c phantom.postgres_version=18"})
    equal = []
    with postgres(programs) as theirs:
        for title, expected, actual in comparisons(theirs, ours):
            equal.append(expected == actual)
            sys.stdout.writelines(difflib.unified_diff(expected.splitlines(True), actual.splitlines(True), title, n=1))
    print(f"{sum(equal)} of {len(equal)} comparisons are equal")
    sys.exit(not all(equal))


if __name__ == "__main__":
    main()
