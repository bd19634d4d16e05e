"""A slot through a rolling upgrade from the previous release, whose LSNs are timestamps."""

import os
import unittest

from databases import Case
from servers import BINARY, Cluster

CHANGES = "SELECT lsn - '0/0', (new_row->>'id')::int FROM pg_changes('s', 0)"
CURRENT = "SELECT pg_current_wal_lsn() - '0/0'"


class Upgrade(Case):
    @unittest.skipUnless(os.environ.get("OLDER"), "OLDER=BINARY runs it")
    def test_a_slot_loses_and_repeats_nothing_in_an_upgrade(self):
        cluster = Cluster(3, *Cluster.SPREAD)
        for node in cluster.nodes:
            node.command[0] = os.path.abspath(os.environ["OLDER"])
        db = self.enterContext(cluster).admin
        db.sql("CREATE TABLE t (id int PRIMARY KEY)")
        db.sql("SELECT pg_create_logical_replication_slot('s', 'wal2json')")
        db.sql("BEGIN; INSERT INTO t VALUES (0); PREPARE TRANSACTION 'older'")
        changes, positions = [], []

        def commit_on_each_node() -> None:
            for node in cluster.nodes:
                number = len(changes) + 1
                node.admin.until(f"INSERT INTO t VALUES ({number}) ON CONFLICT DO NOTHING; SELECT true")
                *earlier, last = node.admin.sql(CHANGES)
                self.assertEqual((earlier, last[1]), (changes, number))
                changes.append(last)
                positions.extend([last[0], node.admin.value(CURRENT)])

        for node in cluster.nodes:
            commit_on_each_node()
            node.command[0] = BINARY
            node.restart()
            cluster.await_ready()
        # The option needs the new format.
        db.until("CREATE PUBLICATION p WITH (publish_generated_columns = stored); SELECT true")
        commit_on_each_node()
        self.assertEqual(positions, sorted(positions))
        self.assertLess(positions[-1] - positions[-6], 1 << 20)

        db.sql("COMMIT PREPARED 'older'")
        db.sql("SELECT pg_replication_slot_advance('s', max(end_lsn)) FROM pg_changes('s', 9)")
        self.assertEqual([number for _, number in db.sql(CHANGES)], [10, 11, 12, 0])
