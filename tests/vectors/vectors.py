"""Generated vectors, a node's metrics, and searches of the table `items (id, v, ...)` with and without its index."""

import io
import os
import random
import re
from collections.abc import Iterable
from typing import Any

from servers import Phantom, eventually

SEED = int(os.environ.get("SEED", "1"))
DEFAULT_EFFORT = 40
FULL_EFFORT = 1000
"""This `hnsw.ef_search` probes every list of a segment with up to 100,000 rows."""


class Vectors:
    """Overlapping clusters, whose variance falls with the axis."""

    def __init__(self, dimensions: int, clusters: int = 20) -> None:
        self.random = random.Random(SEED)
        self.scales = [(axis + 1) ** -0.5 for axis in range(dimensions)]
        self.centers = [[self.random.gauss(0, 1.5 * scale) for scale in self.scales] for _ in range(clusters)]

    def one(self, cluster: int | None = None) -> str:
        center = self.random.choice(self.centers) if cluster is None else self.centers[cluster]
        return f"[{','.join(f'{self.random.gauss(mean, scale):.4f}' for mean, scale in zip(center, self.scales, strict=True))}]"

    def copy(self, cursor: Any, ids: Iterable[int], cluster: int | None = None, table: str = "items") -> None:
        cursor.copy_expert(f"COPY {table} (id, v) FROM STDIN", io.StringIO("".join(f"{id}\t{self.one(cluster)}\n" for id in ids)))


def metric(node: Phantom, name: str) -> float:
    return float(re.findall(rf"^phantomdb_vector_index_{name} (\S+)", node.get("/metrics"), re.MULTILINE)[0])


def await_encoded(*nodes: Phantom) -> None:
    eventually("an empty backlog", lambda: all(metric(node, "backlog") == 0 for node in nodes))


def nearest(cursor: Any, distance: str, limit: int, effort: int | None, where: str = "true") -> list[tuple[int, float | None]]:
    """Returns ids and distances. Without an effort it scans the table."""
    uses_index = effort is not None
    cursor.execute(
        f"SET enable_indexscan = {uses_index}; SET enable_seqscan = {not uses_index}; SET hnsw.ef_search = {effort or 1};"
        f"SELECT id, {distance} FROM items WHERE {where} ORDER BY 2 LIMIT {limit}"
    )
    rows = cursor.fetchall()
    cursor.execute("RESET enable_indexscan; RESET enable_seqscan")
    return rows


def assert_equals_scan(cursor: Any, query: str, limit: int = 10, where: str = "true") -> None:
    """Rows that tie with the last one may differ."""
    found, exact = (nearest(cursor, f"v <-> '{query}'", limit, effort, where) for effort in (FULL_EFFORT, None))
    difference = set(found) ^ set(exact)
    assert len(set(found)) == len(found), f"a row came twice for {query}"
    assert [row[1] for row in found] == [row[1] for row in exact], f"index and scan differ by {difference} for {query}"
    assert all(distance == exact[-1][1] for _, distance in difference), f"index and scan differ by {difference} for {query}"


def assert_served(node: Phantom, cursor: Any, query: str) -> None:
    """Checks that segments alone come to answer a search. The backlog does not show a load that is still being resolved."""

    def is_served() -> bool:
        await_encoded(node)
        searched, scans = metric(node, "segments_searched_total"), metric(node, "scans_total")
        assert_equals_scan(cursor, query)
        return metric(node, "segments_searched_total") > searched and metric(node, "scans_total") == scans

    eventually("a search without a scan", is_served)


def recall(cursor: Any, distances: list[str]) -> float:
    """Returns the share of the ten nearest rows that the index finds at its default settings."""
    hits = sum(len(set(nearest(cursor, it, 10, DEFAULT_EFFORT)) & set(nearest(cursor, it, 10, None))) for it in distances)
    return hits / (10 * len(distances))
