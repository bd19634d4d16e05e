"""The scenario of change streams. It covers what a library returns and acknowledges; tests/replication covers the slots."""

import re
from typing import Any

from documents import TABLE, Collection
from proxy import Cut
from scenarios import Context, Scenario, expect, fails, succeeds
from servers import eventually

BIG = 2**70 + 1
SLOT = "FROM pg_replication_slots WHERE slot_name = 'feed'"
SETUP = """ALTER ROLE app REPLICATION; DROP PUBLICATION IF EXISTS accounts; CREATE PUBLICATION accounts FOR TABLE account"""


def document(id: str, version: int, **members: object) -> list[object]:
    return [id, {"id": id, "version": version, "value": {"_id": id, **members}}]


def change_streams(cx: Context) -> None:
    with cx.proxy() as proxy:
        notes, sql = Collection(cx), cx.cluster.sql
        sql(SETUP)
        fails(notes.call("changes", slot="feed", limit=1), "42704")
        sql("SELECT pg_create_logical_replication_slot('feed', 'wal2json')")
        if cx.agent.name != "rust":
            inside = cx.agent.transaction(notes.step("changes", slot="feed", limit=1))
            assert "inside a transaction" in inside["message"], inside

        def take(limit: int, **args: object) -> Any:
            return notes.result("changes", slot="feed", limit=limit, **args)

        sql(f"""INSERT INTO {TABLE} (doc) VALUES ('{{"_id": "a", "n": {BIG}}}'), ('{{"_id": "b"}}') ON CONFLICT DO NOTHING;
            DELETE FROM account WHERE id = 1""")
        inserts = [["insert", document("a", 1, n=BIG)], ["insert", document("b", 1)]]
        # Only an acknowledgment of the whole transaction removes it.
        expect(take(2), inserts)
        expect(take(1, acknowledge=True), inserts[:1])
        expect(take(1, rows=True, publications=["accounts"]), [["delete", ["public", "account", {"id": 1}, None]]])
        expect(take(1, rows=True)[0][1][3]["doc"]["n"], BIG)
        proxy.next_cut, proxy.trigger = Cut.BEFORE, re.compile(b"pg_replication_slot_advance")
        expect((take(2, acknowledge=True), proxy.next_cut), (inserts, None))

        # A stream that waits has acknowledged what it returned.
        before = cx.cluster.value("SELECT pg_logical_emit_message(true, 'test', 'skipped')")
        notes.result("replace", id="a", document={"n": 0})
        pending = cx.agent.send("collection", step=notes.step("changes", slot="feed", limit=3))
        eventually("an acknowledgment", lambda: pending.done() or sql(f"SELECT 1 {SLOT} AND confirmed_flush_lsn > '{before}'"))
        notes.result("delete_one", filter={"_id": "b"})
        sql(f"TRUNCATE {TABLE}")
        events = succeeds(cx.after_cut(proxy, Cut.BEFORE, pending))
        expect(events[:2], [["update", document("a", 2, n=0)], ["delete", ["b", None]]])
        expect(events[2][0], "truncate")
        sql(f"SELECT pg_drop_replication_slot(slot_name) {SLOT}")
        sql("DROP PUBLICATION IF EXISTS accounts; ALTER ROLE app NOREPLICATION")


SCENARIOS: list[Scenario] = [change_streams]
