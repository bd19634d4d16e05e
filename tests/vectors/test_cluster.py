"""Every replica keeps segments of its own, through kills, splits and moves."""

import unittest

from history import History
from selection import long
from servers import Cluster, Database, Phantom, eventually
from vectors import assert_served, await_encoded, metric, recall

HEALTHY = "SELECT bool_and(state = 'ok') FROM pg_ranges"


def resume(history: History, node: Phantom) -> None:
    """Goes on through a node, once all ranges of the table take writes."""
    history.database = Database([node.port])
    history.database.until("UPDATE items SET note = 'resumed' WHERE id % 200 = 0; SELECT true")
    history.reconnect()


@long
class Replicas(unittest.TestCase):
    def test_a_new_leader_has_the_segments(self) -> None:
        cluster = self.enterContext(Cluster(3, "--spread=off"))
        history = History(cluster.admin, 3000)
        history.insert()
        eventually("segments on all nodes", lambda: all(metric(node, "segments") == 1 for node in cluster.nodes))
        old = cluster.leader()
        old.kill()
        resume(history, next(node for node in cluster.nodes if node is not old))
        new = cluster.leader()
        assert_served(new, history.cursor, history.touched[-1])
        self.assertEqual((metric(new, "segments_built_total"), metric(new, "scans_total")), (1, 0))
        history.run(30)

    def test_placed_ranges_with_kills_and_moves(self) -> None:
        cluster = Cluster(6, *Cluster.SPREAD)
        regions = {"east": cluster.nodes[:3], "west": cluster.nodes[3:]}
        for region, nodes in regions.items():
            for node in nodes:
                node.command.append(f"--locality=region={region}")
        self.enterContext(cluster)
        for region in regions:
            cluster.admin.sql(f"CREATE TABLESPACE {region} WITH (regions = '{region}')")
        history = History(cluster.admin, 12_000, "TABLESPACE east")
        for source, target in (("east", "west"), ("west", "east")):
            history.split()
            history.run(15)
            history.cursor.execute(f"ALTER TABLE items SET TABLESPACE {target}")
            history.race(30)
            self.await_move(regions[source], regions[target])
            self.assert_served_by(regions[target], history, regions[source][0])
            for victim in (history.random.choice(regions[target]), cluster.leader()):
                cluster.admin.until(HEALTHY)
                victim.kill()
                resume(history, history.random.choice([node for node in cluster.nodes if node is not victim]))
                history.run(10)
                victim.restart()
                cluster.admin.until(HEALTHY)
                resume(history, victim)
                history.run(10)

    def await_move(self, sources: list[Phantom], targets: list[Phantom]) -> None:
        """The nodes that have lost the rows are left with an empty segment."""
        eventually("the segments to follow the rows", lambda: all(metric(node, "file_bytes") > 200_000 for node in targets))
        eventually("the old segments to go", lambda: all(metric(node, "file_bytes") < 20_000 for node in sources))
        await_encoded(*targets)

    def assert_served_by(self, replicas: list[Phantom], history: History, gateway: Phantom) -> None:
        resume(history, gateway)
        before = sum(metric(node, "segments_searched_total") for node in replicas)
        self.assertGreaterEqual(recall(history.cursor, [f"v <-> '{history.vectors.one()}'" for _ in range(20)]), 0.95)
        self.assertGreaterEqual(sum(metric(node, "segments_searched_total") for node in replicas), before + 20)
