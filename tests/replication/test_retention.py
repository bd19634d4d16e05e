"""A slot neither fills a disk nor stands in the way of emptying one."""

import os
import random
import tempfile
from pathlib import Path

from databases import Case
from selection import long
from servers import Cluster, Database, Phantom, eventually

SHIM = Path(__file__).resolve().parents[1] / "disk/shim.c"
NEW_SLOT = "SELECT pg_create_logical_replication_slot(%s, 'wal2json')"
STATUS = "SELECT array_agg(wal_status ORDER BY slot_name) FROM pg_replication_slots"


def noise(megabytes: float) -> bytes:
    return os.urandom(int(megabytes * 2**20))


class Retention(Case):
    def low_disk_switch(self, node: Phantom) -> Path:
        """Returns a file. While that exists, the node, which has yet to start, finds no free space."""
        library = Path(self.enterContext(tempfile.TemporaryDirectory())) / "shim.so"
        self.program("cc", "-shared", "-fPIC", "-w", "-o", library, SHIM)
        node.command[:0] = ["env", f"LD_PRELOAD={library}", f"DISK_DIR={node.data.resolve()}"]
        return node.data.with_suffix(".low")

    def await_full_disk(self, db: Database, node: Phantom) -> None:
        def has_noticed() -> bool:
            # An idle node does not measure its disk.
            db.sql("ALTER ROLE postgres SET work_mem = %s", random.randrange(4000, 8000))
            return "the disk is full" in node.log()

        eventually("the full disk", has_noticed)

    def test_deletions_are_logged_on_a_full_disk(self):
        node = Phantom()
        switch, db = self.low_disk_switch(node), self.enterContext(node).admin
        db.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3)")
        db.sql("SELECT pg_split_range('t', 2)")
        db.sql(NEW_SLOT, "s")
        switch.touch()
        self.await_full_disk(db, node)
        self.assert_fails(db, "INSERT INTO t VALUES (4)", "53100")
        self.assert_fails(db, "SELECT pg_logical_emit_message(true, 'test', '')", "53100")
        for statement in ("DELETE FROM t WHERE id = 1", "DELETE FROM t WHERE id = 2", "TRUNCATE t", "DROP TABLE t"):
            db.sql(statement)
        self.assertEqual(db.value("SELECT array_agg(operation) FROM pg_changes('s')"), ["delete", "delete", "truncate"])
        db.sql("SELECT pg_replication_slot_advance('s', pg_current_wal_lsn()); SELECT pg_drop_replication_slot('s')")

    @long
    def test_only_a_full_majority_costs_a_slot_and_only_the_one_that_lags(self):
        self.lose_the_majority(is_second_dead=False)

    @long
    def test_a_dead_voter_has_no_room(self):
        self.lose_the_majority(is_second_dead=True)

    def lose_the_majority(self, *, is_second_dead: bool) -> None:
        cluster = Cluster(3, "--replace-after=2s")
        switches = {node: self.low_disk_switch(node) for node in cluster.nodes}
        leader = self.enterContext(cluster).leader()
        db = leader.admin
        db.sql(NEW_SLOT, "behind")
        for _ in range(80):
            db.sql("SELECT pg_logical_emit_message(true, 'test', %s)", noise(1))
        db.sql("CHECKPOINT")
        db.sql(NEW_SLOT, "current")
        self.assertEqual(db.value(STATUS), ["reserved", "reserved"])
        first, second = (node for node in cluster.nodes if node is not leader)
        switches[first].touch()
        self.await_full_disk(db, first)
        # Each round measures all slots, and then shows them in the metrics.
        for _ in range(2):
            db.sql(NEW_SLOT, "marker")
            eventually("a round", lambda: 'slot="marker"' in leader.get("/metrics"))
            db.sql("SELECT pg_drop_replication_slot('marker')")
            eventually("a round", lambda: 'slot="marker"' not in leader.get("/metrics"))
        self.assertEqual(db.value(STATUS), ["reserved", "reserved"])
        if is_second_dead:
            second.kill()
        else:
            switches[second].touch()
            self.await_full_disk(db, second)
        db.until(STATUS, ["lost", "reserved"])

    @long
    def test_old_definitions_count_and_are_trimmed(self):
        node = self.enterContext(Phantom())
        db = node.admin
        db.sql(NEW_SLOT, "s")
        for _ in range(12):
            db.sql("CREATE OR REPLACE FUNCTION f() RETURNS text LANGUAGE sql AS %s", f"SELECT '{noise(0.25).hex()}'")

        def live_bytes() -> int:
            with tempfile.TemporaryDirectory() as directory:
                db.sql(f"BACKUP CLUSTER TO '{directory}'")
                return sum(path.stat().st_size for path in Path(directory).rglob("*"))

        retaining = live_bytes()
        db.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'")
        db.sql("SELECT pg_reload_conf()")
        db.until(STATUS, ["lost"])
        eventually("the trimming", lambda: live_bytes() < retaining / 4)
