"""Measures what each library adds to a point query over its driver with the driver's usual pool. It asserts no time.

Both sides run in one process, with one connection each to the leader, and take turns in short blocks. A ratio is the median over
all pairs of neighboring blocks, so other load on the machine affects both sides alike.
"""

import contextlib
import statistics
import time
from typing import NamedTuple

import scenarios
from agent import LIBRARIES, Agent
from app_cluster import AppCluster

BLOCK = 40
"""Queries in a row on one side."""
CONNECTIONS, SECONDS = 4, 0.6
"""Each new pair of connections is measured this long, because the server may treat one of two better by chance."""
SETUP = """
    SET ROLE app;
    SELECT doc_create('points', if_not_exists => true);
    INSERT INTO points (doc) VALUES ('{"_id": "1", "name": "a point", "tags": ["x", "y"], "total": 5}') ON CONFLICT DO NOTHING;
    RESET ROLE"""
QUERIES = {"row": "a row by key", "document": "a document by ID"}


class Block(NamedTuple):
    """Microseconds per query."""

    latency: float
    """The median."""
    cpu: float
    """The client's, in all its threads."""


def measure(agent: Agent, query: str, side: str) -> Block:
    before = agent.cpu_seconds()
    nanoseconds = agent.result("time", query=query, side=side, count=BLOCK)
    return Block(statistics.median(nanoseconds) / 1e3, (agent.cpu_seconds() - before) * 1e6 / BLOCK)


def compare(cluster: AppCluster, agent: Agent, query: str) -> list[tuple[Block, Block]]:
    """Pairs of the driver's and the library's block."""
    pairs: list[tuple[Block, Block]] = []
    for _ in range(CONNECTIONS):
        url = cluster.url([cluster.leader().address], ca=None)
        agent.open(url, discover=False)
        agent.result("open_driver", url=url)
        sides = ["driver", "library"]
        # Connects, prepares and warms up.
        for side in sides * 8:
            measure(agent, query, side)
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            blocks = {side: measure(agent, query, side) for side in sides}
            pairs.append((blocks["driver"], blocks["library"]))
            sides.reverse()
    return pairs


def report(cluster: AppCluster) -> None:
    cluster.create_role()
    for script in scenarios.SCHEMA, scenarios.RESET, SETUP:
        cluster.sql(script)
    print(f"{'':31}{'latency, µs':^26}{'client CPU, µs':^26}\n{'':31}" + "   driver  library   ratio" * 2 + "  queries")
    for name in LIBRARIES:
        # Unoptimized code would say nothing about the overhead.
        with contextlib.closing(Agent(name, "release")) as agent:
            for query, title in QUERIES.items():
                pairs, line = compare(cluster, agent, query), f"{name:17}{title:18}"
                for column in range(len(Block._fields)):
                    line += "".join(f"{statistics.median(pair[side][column] for pair in pairs):9.1f}" for side in (0, 1))
                    line += f"{statistics.median(library[column] / driver[column] for driver, library in pairs):8.3f}"
                print(f"{line}{len(pairs) * BLOCK:9}", flush=True)


if __name__ == "__main__":
    with AppCluster() as started:
        report(started)
