"""One table of what applications do in a transaction's function, run with a conflict or a cut connection at each statement.

A reported success must be stored exactly once and a reported failure not at all, and no connection may stay in a transaction.
"""

import dataclasses
import itertools
from collections.abc import Collection, Mapping, Sequence

from proxy import COMMIT, STATEMENT, Cut, Proxy
from scenarios import BUSY, Context, sql
from servers import eventually

SCHEMA = """
    SET ROLE app;
    CREATE TABLE IF NOT EXISTS item (id serial PRIMARY KEY, n int NOT NULL);
    SELECT doc_create('late', NULL, true);
    CREATE OR REPLACE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE serialization_failure; END $$;
    DROP TABLE IF EXISTS doomed;
    CREATE TABLE doomed (n int);
    CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON doomed INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION conflict();
    RESET ROLE"""
RESET = "DELETE FROM item; INSERT INTO item VALUES (-1, 10), (-2, 20); SELECT setval('runs', 1, false)"
STORED = "SELECT n FROM item UNION ALL SELECT 0 FROM late ORDER BY 1"
BEFORE = [10, 20]

CONFLICT = sql("SELECT CASE nextval('runs') WHEN 1 THEN fail('40001') ELSE '' END")
CONFLICT_AT_COMMIT = sql("WITH _ AS (INSERT INTO doomed SELECT 1 WHERE nextval('runs') = 1) SELECT ''")
FAIL, JOIN, OBJECTS = {"fail": True}, {"join": True}, {"objects": True}
DOCUMENT = {"collection": "late", "call": "insert_one", "args": {"document": {"n": 0}}}

SQLALCHEMY = {"sqlalchemy", "sqlalchemy-async"}
PYTHON, JS, GO = {"python", "python-async", "django", *SQLALCHEMY}, {"js", "sequelize"}, {"go", "gorm"}
ALL = PYTHON | JS | GO | {"rust", "diesel"}
WITH_HANDLES = (PYTHON | JS | GO) - {"django"}
"""Rust's handles cannot outlive their function, and Django has none."""
WITH_OBJECTS = {"django", *SQLALCHEMY, "sequelize", "gorm"}
"""Diesel never changes a struct."""


@dataclasses.dataclass
class Case:
    name: str
    steps: Sequence[Mapping[str, object]]
    outcome: list[int] | str
    """This has the rows after a success, or a part of the error's kind or message. An empty string accepts any failure."""
    agents: Collection[str] = frozenset(ALL)
    always_faulted: bool = False

    def has(self, *kinds: str) -> bool:
        return any(kind in step for step in self.steps for kind in kinds)


def add(n: int) -> dict[str, str]:
    return sql(f"INSERT INTO item (n) VALUES ({n}) RETURNING ''")


def ignore(text: str) -> dict[str, str]:
    return {"swallow": text}


def mistake(name: str, error: str, agents: Collection[str]) -> Case:
    return Case(name, [add(1), {"mistake": name}], error, agents)


ONCE = [1, *BEFORE]
CASES = [
    Case("no misuse", [add(1)], ONCE, always_faulted=True),
    # A handle outlives its attempt.
    Case("late statement", [JOIN, {"late": [add(2)]}, add(1), CONFLICT], ONCE, WITH_HANDLES),
    Case("late statement after a failure", [{"late": [add(2)]}, FAIL], "application", WITH_HANDLES),
    Case("late collection", [JOIN, {"late": [DOCUMENT]}, add(1), CONFLICT], ONCE, WITH_HANDLES | {"django"}),
    Case("late nested call", [{"late": [{"nested": [add(2)]}]}, FAIL], "application", WITH_HANDLES | {"django"}),
    Case("late for a savepoint", [{"nested": [{"late": [add(2)]}, FAIL]}, JOIN, add(1)], ONCE, WITH_HANDLES - WITH_OBJECTS | JS),
    Case("queued", [{"branches": [CONFLICT, *[add(1)] * 5]}], [1] * 5 + BEFORE, {"python-async", "sqlalchemy-async"}),
    # The function ends its transaction.
    Case("COMMIT", [add(1), ignore("COMMIT")], "aborted", always_faulted=True),
    Case("ROLLBACK", [add(1), ignore("ROLLBACK"), add(2)], ""),
    Case("ROLLBACK AND CHAIN", [add(1), ignore("ROLLBACK AND CHAIN"), add(2)], ""),
    Case("commit method", [add(1), {"own": "commit"}, add(2)], "", ALL - {"js", "rust"}),
    Case("rollback method", [add(1), {"own": "rollback"}, add(2)], "", ALL - {"js", "rust"}),
    mistake("open savepoint", "savepoint open", {"diesel"}),
    mistake("release", "must not", {"js", "python", "python-async"}),
    mistake("release", "aborted", SQLALCHEMY),
    # The ORM's objects are older than the attempt.
    Case("objects", [OBJECTS], [11, 30], WITH_OBJECTS, always_faulted=True),
    # The commit mark must not change the transaction. The isolation level can be set only before the snapshot is taken.
    Case("no snapshot yet", [ignore("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"), add(1)], ONCE),
    Case("read-only", [ignore("SET TRANSACTION READ ONLY")], BEFORE),
    Case("read-only after a write", [add(1), ignore("SET TRANSACTION READ ONLY")], ONCE),
    # An argument is honored or refused by its name.
    mistake("coroutine", "coroutine", PYTHON),
    mistake("generator", "generator", PYTHON | JS),
    mistake("isolationLevel", "options: isolationLevel", PYTHON),
    *(mistake(name, f"no option {name}", JS) for name in ("isolationLevel", "projection", "skip", "upsert")),
    mistake("sort", "sort must be", JS),
    mistake("undefined", '"team" is undefined', JS),
    mistake("symbol", "Symbol(or)", JS),
    # Only conflicts and lost connections are retried.
    Case("conflict among other errors", [add(1), {"group": [CONFLICT]}], ONCE, PYTHON | JS | GO),
    Case("unavailable range", [add(1), sql("SELECT fail('58000')")], "on purpose"),
    mistake("statement context", "", GO),
    mistake("open rows", "left rows", {"go"}),
    Case("open rows", [add(1), {"mistake": "open rows"}], ONCE, {"gorm"}),
]


def run(cx: Context, case: Case, steps: Sequence[object], fault: str, may_fail: bool = False) -> None:
    cx.cluster.sql(RESET)
    response = cx.agent.transaction(*steps)
    if case.has("late", "join"):
        cx.agent.result("join")
    error, stored = response.get("error"), [n for (n,) in cx.cluster.sql(STORED)]
    report = f"{case.name}, {fault}: {stored} is stored after {response}"
    assert stored == (case.outcome if error is None else BEFORE), report
    # An error that is wrongly retried ends at the deadline.
    assert error not in ("unknown", "deadline"), report
    if error is not None and not may_fail:
        assert isinstance(case.outcome, str) and case.outcome in f"{error} {response['message']}", report


def run_with_faults(cx: Context, proxy: Proxy, case: Case) -> None:
    # These steps also ignore a lost connection, or allow no added statement beside them.
    may_fail = isinstance(case.outcome, str) or case.has("swallow", "nested", "mistake")
    for at in range(len(case.steps) + 1):
        run(cx, case, [*case.steps[:at], CONFLICT, *case.steps[at:]], f"conflict at step {at}", may_fail)
    run(cx, case, [*case.steps, CONFLICT_AT_COMMIT], "conflict at COMMIT", may_fail)
    proxy.cut(Cut.BEFORE, COMMIT)
    run(cx, case, case.steps, "cut before COMMIT", may_fail)
    for skip in itertools.count():
        proxy.cut(Cut.AFTER, STATEMENT, skip)
        run(cx, case, case.steps, f"cut after statement {skip}", may_fail)
        if proxy.next_cut:
            assert skip > 1, "the proxy has not recognized the statements"
            proxy.next_cut = None
            return


def run_table(cx: Context, all_faults: bool) -> None:
    with cx.proxy() as proxy:
        for case in CASES:
            if cx.agent.name in case.agents:
                run(cx, case, case.steps, "no fault")
                if all_faults or case.always_faulted:
                    run_with_faults(cx, proxy, case)
                eventually(f"the connections to be idle after {case.name}", lambda: cx.cluster.value(BUSY) == 0)


def misuse(cx: Context) -> None:
    run_table(cx, all_faults=False)


def misuse_with_faults(cx: Context) -> None:
    run_table(cx, all_faults=True)
