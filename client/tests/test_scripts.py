"""`phantomdb sql` with scripts, compared with psql."""

import json
import re
from pathlib import Path

from selection import short
from support import BINARY, SAMPLES, Case

OBJECTS = SAMPLES.parents[2] / "tests/clients/psql/tools.sql"
AWKWARD = r"""
CREATE TABLE "a;b" (t text);
INSERT INTO "a;b" VALUES ('\.'), (E'é;\n\\q\n\n-- $$'''), (NULL);
CREATE FUNCTION sign_of(n int) RETURNS text BEGIN ATOMIC SELECT 1; SELECT CASE WHEN n > 0 THEN ';' END; END;
"""
SCRIPT = r"""
CREATE TEMP TABLE t (n int, "日本" text); COPY t FROM stdin;
1	two\nlines
200	\N
\.
SELECT * FROM t /* ; */ ORDER BY n \g
\copy (SELECT n FROM t WHERE 'a )' <> ' to ') TO 'a file' WITH (FORMAT csv)
\copy t(n) from 'a file' csv
DELETE FROM t WHERE n = 1 RETURNING n;
COPY t TO STDOUT;
\echo 'a  b' c
SET standard_conforming_strings = off; SET escape_string_warning = off;
SELECT 'it\'s;' AS last
"""


class Scripts(Case):
    def test_dumps_restore_as_with_psql(self) -> None:
        self.sql("CREATE ROLE tool_clerk")
        name = self.env["PGDATABASE"] = "it's a dump"
        self.cli("sql", "-d", "postgres", "-c", f'CREATE DATABASE "{name}"')
        self.cli("sql", "-v", "ON_ERROR_STOP=1", "-f", OBJECTS, "-f", self.write("more.sql", AWKWARD))
        for options in [[], ["--inserts", "--encoding=GB18030"]]:
            self.program("pg_dump", "--create", "--clean", "-f", "dump.sql", *options)
            results = []
            for shell in [["psql", "-X"], [BINARY, "sql"]]:
                self.program(*shell, "-d", "postgres", "-v", "ON_ERROR_STOP=1", "-f", "dump.sql")
                results.append(re.sub(r"(?m)^\\(un)?restrict .*", "", self.program("pg_dump")))
            self.assertEqual(*results)
            self.assertIn("é;", results[1])

    @short
    def test_output_and_exit_codes_are_those_of_psql(self) -> None:
        self.assertEqual(self.cli("sql", stdin=SCRIPT), re.sub(r"(?m) +$", "", self.program("psql", "-X", stdin=SCRIPT)))
        wrong = ["-c", "SELECT 1,\n  'é', nothing_here"]
        self.assertEqual(self.cli("sql", *wrong, code=1), self.program("psql", "-X", *wrong, code=1))
        self.write("fails.sql", "CREATE TABLE t (); SELECT 1 / 0;")
        for words, code in [
            (["-1", "-f", "fails.sql"], 0),
            (["-1", "-f", "fails.sql", "-v", "ON_ERROR_STOP=1"], 3),
            (["-c", "SELECT 1 / 0", "-c", "SELECT 1"], 0),
            (["-c", "SELECT 1 / 0", "-c", "CREATE TABLE t ()", "-v", "ON_ERROR_STOP=1"], 1),
            (["-f", "missing.sql"], 1),
            (["-d", "missing"], 2),
            (["-c", "SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"], 2),
        ]:
            with self.subTest(words):
                self.program("psql", "-X", *words, code=code)
                self.cli("sql", *words, code=code)
        self.assertEqual(self.tables(), "")

    def test_nothing_runs_by_accident(self) -> None:
        harm = "CREATE TABLE harm ();\n"
        for script, code, expected in [
            (f"COPY missing FROM stdin;\n{harm}\\.\n\\echo on we go", 0, "on we go"),
            (f"CREATE TEMP TABLE t (n int); COPY t FROM stdin;\n{harm * 20000}\\.\n\\echo on we go", 0, "on we go"),
            (f"\\if false\n{harm}\\endif", 3, "s.sql:1: error: \\if is not supported"),
            (f"\\e\n{harm}", 3, "only at a terminal"),
            (f"\\restrict a\n\\unrestrict b\n{harm}", 3, "restricted"),
            (f"\\c missing\n{harm}", 2, "does not exist"),
            (f"\\c 'dbname=postgres sslmode=disable'\n{harm}", 2, "only --url"),
            ("\\ir s.sql", 3, "nested"),
        ]:
            self.assertIn(expected, self.cli("sql", "-f", self.write("s.sql", script), code=code))
        self.assertEqual(self.tables(), "")

    def test_descriptions_are_those_of_psql(self) -> None:
        self.cli("sql", "-v", "ON_ERROR_STOP=1", "-f", SAMPLES / "described.sql")

        def lines(*shell: str | Path, script: str) -> list[str]:
            return [line.rstrip() for line in self.program(*shell, stdin=script).splitlines()]

        script = "\\d public.*\n\\sf twice(int)\n\\sf+ pass"
        self.assertEqual(lines(BINARY, "sql", script=script), lines("psql", "-X", script=script))
        # Our lists have no title and no count of their rows.
        for script in ["\\dp pets", "\\dT", "\\dT integer", "\\di"]:
            self.assertEqual(lines(BINARY, "sql", script=script)[:-1], lines("psql", "-X", script=script)[1:-2])
        details = self.cli("sql", stdin="\\d+ visits\n\\d+ adults\n\\dT+ mood")
        for expected in ["visits_other DEFAULT", "View definition:", "Options: security_invoker=true", "glad"]:
            self.assertIn(expected, details)

    def test_watch_repeats_until_its_count_or_an_error(self) -> None:
        self.sql("CREATE SEQUENCE s MAXVALUE 5")
        script = "SELECT nextval('s') AS n \\watch i=0.01 c=2\n\\echo again\n\\watch 0\n\\echo end"
        printed = self.cli("sql", "--format=csv", stdin=script)
        self.assertIn("n\n1\nn\n2\nagain\nn\n3\nn\n4\nn\n5\n", printed)
        self.assertEqual((printed.count("reached maximum"), printed.count("end\n")), (1, 1))
        self.assertIn("takes [i=]SECONDS", self.cli("sql", stdin="SELECT 1 \\watch -1", code=3))

    def test_formats_and_descriptions(self) -> None:
        self.sql("""CREATE TABLE "T" (id serial PRIMARY KEY, t text); INSERT INTO "T" VALUES (1, E'=\\x1b')""")
        query = ["-c", 'SET work_mem = 1000; TABLE "T"']
        self.assertEqual(json.loads(self.cli("sql", "--json", *query)), [{"id": 1, "t": "=\x1b"}])
        self.assertEqual(self.cli("sql", "--format=csv", *query), "id,t\n1,'=\x1b\n")
        self.assertIn(" id | 1\n t  | =\\u001b\n", self.cli("sql", "-c", "\\x", *query))
        for command, expected in [
            ("d", "T_id_seq"),
            ('d public."T"', '"T_pkey" PRIMARY KEY, btree (id)'),
            ("dt", " T "),
            ("di *pkey", "T_pkey"),
            ("df saga_ret*", "saga bigint, reason text"),
            ("dn", "public"),
            ("du", "postgres"),
            ("dx", "plpgsql"),
            ("l", self.database),
        ]:
            self.assertIn(expected, self.cli("sql", "-c", f"\\{command}"))
