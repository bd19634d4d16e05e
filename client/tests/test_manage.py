"""`top`, `session`, `job`, `saga`, `doctor`, and their completions."""

import json
from typing import Any

from selection import short
from support import PASSWORD, TIMEOUT, Case


class Manage(Case):
    def ask(self, *words: str, code: int = 0) -> Any:
        return json.loads(self.cli(*words, "--json", "--url", f"postgresql:///{self.database}", code=code))

    @short
    def test_sessions(self) -> None:
        sql = "SELECT pg_sleep(3599)"
        for action, code in [("cancel", 1), ("terminate", 2)]:
            process = self.spawn("sql", "-c", sql)
            self.until_sleeping(1)
            top = self.ask("top")
            (pid,) = (row["pid"] for row in top["sessions"] if (row["query"], row["state"]) == (sql, "active"))
            self.assertEqual(top["nodes"][0]["role"], "leader")
            self.assertRegex(self.cli("session", "list"), f" {pid} .*pg_sleep")
            self.assertEqual(self.ask("session", action, str(pid))["session"], pid)
            self.assertEqual(process.wait(TIMEOUT), code)
        self.assertIn("no session 0", self.cli("session", "cancel", "0", code=1))

    def test_jobs(self) -> None:
        self.sql(f"CREATE BACKUP SCHEDULE hourly TO '{self.dir}/backups' WITH (archive = false)")
        self.until("SELECT last_backup IS NOT NULL FROM pg_backup_schedules", "t")
        job = str(self.ask("job", "list")[0]["id"])
        for action, paused in [("pause", "t"), ("resume", "f"), ("cancel", "")]:
            self.ask("job", action, job)
            self.until("SELECT paused FROM pg_backup_schedules", paused)
        self.cli("job", "pause", job, code=1)

    @short
    def test_the_doctor_finds_a_stuck_saga(self) -> None:
        self.sql("""CREATE TABLE t AS SELECT 0 AS n; CREATE SEQUENCE ids MAXVALUE 100 START 99; SELECT nextval('ids');
            CREATE SAGA s() AS (STEP a DO $$ SELECT 1 $$ PIVOT, STEP b DO $$ SELECT 1 / n FROM t $$ RETRY (max 1))""")
        sagas = self.sql("SELECT saga_start('s') FROM generate_series(1, 3)").split()
        self.until("SELECT count(*) FROM pg_sagas WHERE state = 'stuck'", "3")
        checks = {check["check"]: check["status"] for check in self.ask("doctor", code=1)}
        self.assertEqual([checks[name] for name in ["nodes", "sequences", "sagas"]], ["ok", "warning", "problem"])
        self.assertIn(f"is stuck in {self.database}", self.cli("doctor", "--url", "postgresql:///postgres", code=1))
        self.sql(f"CREATE USER {self.database} PASSWORD '{PASSWORD}'")
        self.assertIn("unknown  sagas", self.cli("doctor", "--url", f"postgresql://{self.database}@/postgres"))
        self.assertEqual(len(self.ask("saga", "list")), 3)
        self.assertIn("division by zero", self.cli("saga", "steps", sagas[0]))
        self.sql("UPDATE t SET n = 1")
        for action, saga in zip(["retry", "skip", "abort"], sagas, strict=True):
            self.ask("saga", action, saga, "it's settled")
        self.until("SELECT state FROM pg_sagas ORDER BY id", "completed\ncompleted\ncompensated")
        self.assertEqual((self.ask("saga", "list"), len(self.ask("saga", "list", "--all"))), ([], 3))
        self.assertIn("ok       sagas", self.cli("doctor"))

    def test_bash_completes_options_and_their_values(self) -> None:
        self.write("script", self.cli("completions", "bash"))
        call = 'COMP_WORDS=("$@"); COMP_CWORD=3; . ./script; _phantomdb "$1" "$4" "$3"; echo "${COMPREPLY[@]}"'
        for words, expected in [("import --date-order d", "dmy\n"), ("saga list --u", "--url\n")]:
            self.assertEqual(self.program("bash", "-c", call, "-", "phantomdb", *words.split()), expected)
