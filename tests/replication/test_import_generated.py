"""Imports under random locales and settings, with random writes and changes, and the way back.

Each change is repeated on the other side or forgotten. A handover must name what was forgotten, and leave the writers' side in
service. Once nothing is forgotten, it must succeed and leave equal dumps.
`IMPORTS` is the number of imports for each version, and `SEED` the first seed.
"""

import contextlib
import os
import subprocess
from dataclasses import replace
from pathlib import Path
from random import Random

import changes
from databases import shared
from migration import MigrationCase
from selection import FULL, LONG, long, short
from servers import ENVIRONMENT, POSTGRES_15, POSTGRES_18, TIMEOUT, Database, Phantom, Postgres

IMPORTS = int(os.environ.get("IMPORTS", 100 if LONG else 6 if FULL else 1))
# The first seed has a Turkish locale, in which the names of settings have another lower case.
SEED = int(os.environ.get("SEED", "19"))
DUMP_SETTINGS = "-c timezone=UTC -c bytea_output=hex -c standard_conforming_strings=on"
SETTINGS = f"SELECT name, reset_val FROM pg_settings WHERE name IN {tuple(changes.SETTINGS)}"
PROBES = [
    "SELECT string_agg(upper(word), ' ' ORDER BY word) FROM unnest('{Zoe,åsa,adam,istanbul}'::text[]) AS word",
    "SELECT current_setting('server_version_num')::int / 10000, current_setting('app.version', true)",
    """SELECT datdba::regrole::text, grantee::regrole::text, privilege_type
       FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) WHERE datname = current_database()""",
]


class Generated(MigrationCase):
    @short
    def test_from_15(self) -> None:
        self.run_imports(POSTGRES_15, changes.LOCALES)

    @long
    def test_from_18(self) -> None:
        self.run_imports(POSTGRES_18, changes.LOCALES + changes.LOCALES_OF_18)

    def run_imports(self, programs: Path, locales: list[str]) -> None:
        self.old, self.new = self.enterContext(Postgres("timezone=America/New_York", programs=programs)), shared(Phantom)
        self.pg_dump = programs / "pg_dump"
        for seed in range(SEED, SEED + IMPORTS):
            print(f"SEED={seed}")
            self.random, name = Random(seed), f"generated_{programs == POSTGRES_18:d}_{seed}"
            self.names = {"database": name} | {role: f"{name}_{role}" for role in ("owner", "reader", "group")}
            self.source, self.target = Database([self.old.port], name), Database([self.new.port], name)
            locale = self.random.choice(locales)
            self.create_source(locale)
            importing = self.spawn(*self.command())
            self.write(self.source, 15)
            self.finish(importing)
            if "LATIN1" in locale:
                # This source cannot be a fallback.
                self.hand_over(self.source, self.target, "--cutover")
            else:
                self.hand_over(self.source, self.target, "--cutover", "--keep-fallback")
                self.hand_over(self.target, self.source, "--fall-back")
            self.assert_detached()
            self.remove_both()

    def execute(self, database: Database, sql: str) -> None:
        database.sql(f"BEGIN READ WRITE; SET LOCAL search_path = public; {sql}; COMMIT")

    def create_source(self, locale: str) -> None:
        roles = "CREATE ROLE {owner}; CREATE ROLE {group}; CREATE ROLE {reader} LOGIN PASSWORD 'secret'".format_map(self.names)
        for server in (self.old, self.new):
            server.admin.sql(roles)
        self.old.admin.sql(f"CREATE DATABASE {self.source.name} OWNER {self.names['owner']} TEMPLATE template0 {locale}")
        if self.random.random() < 0.3:
            self.new.admin.sql(f"CREATE DATABASE {self.target.name}")
        self.execute(self.source, changes.SCHEMA.format_map(self.names))
        self.write(self.source, 15)
        self.old.admin.sql("ALTER SYSTEM RESET ALL")
        for name in self.random.choices(list(changes.SETTINGS), k=8):
            place, value = self.random.choice(changes.PLACES), self.random.choice(changes.SETTINGS[name])
            self.old.admin.sql(f"ALTER {place.format_map(self.names)} SET {name} = {value}")
        loaded = self.old.admin.value("SELECT pg_conf_load_time()::text, pg_reload_conf()")
        self.old.admin.until(f"SELECT pg_conf_load_time() > '{loaded}'")

    def write(self, database: Database, count: int) -> None:
        with contextlib.closing(database.connect(client_encoding="UTF8")) as connection, connection.cursor() as cursor:
            cursor.execute("SET search_path = public")
            for _ in range(count):
                cursor.execute(changes.write(self.random).format_map(self.names))

    def hand_over(self, leader: Database, follower: Database, *options: str) -> None:
        is_forward = leader is self.source
        possible = [change for change in changes.CHANGES if is_forward or not change.only_forward]
        forgotten, share = [], self.random.choice([0, 0.3, 0.3, 1])
        for n, change in enumerate(self.random.sample(possible, 5), 2 if is_forward else 7):
            names = self.names | {"n": n}
            change = replace(change, sql=change.sql.format_map(names), cause=change.cause.format_map(names))
            self.execute(leader, change.sql)
            if self.random.random() < share:
                forgotten.append(change)
            else:
                self.execute(follower, change.sql)
            self.write(leader, 3)
        while forgotten:
            printed, stage = self.migrate(*options, code=1), min(change.stage for change in forgotten)
            due = [change for change in forgotten if change.stage == stage]
            named = [change for change in due if change.cause in printed]
            # The check of the tables stops at its first finding.
            self.assertTrue(named if stage == 0 else named == due, f"{due} is not in:\n{printed}")
            self.write(leader, 3)
            for change in named:
                self.execute(follower, change.sql)
                forgotten.remove(change)
        self.migrate(*options)
        self.assert_fails(leader, "SELECT nextval('public.tickets')", "25006")
        self.assert_equal_sides()

    def assert_equal_sides(self) -> None:
        self.assertCountEqual(self.dump(self.target), self.dump(self.source))
        self.assert_same(SETTINGS, *PROBES)
        readers = [Database(side.ports, side.name) for side in (self.source, self.target)]
        for reader in readers:
            reader.url = reader.url.replace("postgres@", f"{self.names['reader']}:secret@")
        self.assertCountEqual(*(reader.sql(SETTINGS) for reader in readers))

    def dump(self, database: Database) -> list[str]:
        """Returns the lines of the schema, the rows and the large objects, without those of the import itself."""
        command = [self.pg_dump, "--no-subscriptions", "--exclude-schema=phantomdb_import", "--encoding=UTF8", database.url]
        environment = ENVIRONMENT | {"PGOPTIONS": DUMP_SETTINGS}
        script = subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=True).stdout
        lines = [line for line in script.splitlines() if line and not line.startswith(("--", "\\restrict", "\\unrestrict"))]
        return [line for line in lines if "PUBLICATION phantomdb_import" not in line]

    def remove_both(self) -> None:
        for server in (self.old, self.new):
            server.admin.sql(f"DROP DATABASE {self.source.name} WITH (FORCE)")
            for (role,) in server.admin.sql(
                "SELECT rolname FROM pg_roles WHERE starts_with(rolname, %s)", self.source.name + "_"
            ):
                server.admin.sql(f"DROP ROLE {role}")
