"""SERIALIZABLE transfers under leader kills. All agents run under the same kills, each on its own accounts."""

import collections
import dataclasses
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from agent import Agent
from app_cluster import AppCluster
from scenarios import ACCOUNTS, WORKERS, expect
from servers import eventually

NUMBERS = 10_000_000
"""How many transfer numbers each agent has."""
MIN_CONTROL_KILLS = 10
"""The negative control gives up no sooner, because one kill can miss an agent by chance."""
STALL_SECONDS = 0.2
"""Long enough for a transfer to reach its COMMIT, and shorter than the leader's lease."""


@dataclasses.dataclass
class Context:
    cluster: AppCluster
    agents: dict[str, Agent]
    transfers: int
    kills: int


class Load:
    """The transfers of one agent."""

    def __init__(self, cx: Context, name: str, resolve: bool) -> None:
        index = list(cx.agents).index(name)
        self.name, self._agent, self._cluster, self._resolve = name, cx.agents[name], cx.cluster, resolve
        self._accounts = range((index + 1) * ACCOUNTS + 1, (index + 2) * ACCOUNTS + 1)
        self._numbers = range(index * NUMBERS, (index + 1) * NUMBERS)
        self._rng, self._lock = random.Random(index), threading.Lock()
        self._plan: list[list[int]] = []
        self.retries: list[int] = []
        """Of each finished transfer."""
        cx.cluster.sql(f"INSERT INTO account SELECT n, 0 FROM generate_series({self._accounts[0]}, {self._accounts[-1]}) n")
        self._agent.open(cx.cluster.url())

    def work(self, total: int, killed: threading.Event) -> None:
        """A fast agent goes past the total rather than be idle at the kill."""
        while True:
            with self._lock:
                if len(self._plan) >= total and killed.is_set():
                    return
                step = [self._numbers[len(self._plan)], *self._rng.sample(self._accounts, 2)]
                self._plan.append(step)
            response = self._agent.transaction({"transfer": step}, resolve=self._resolve)
            # What a plain retry loop does.
            while not self._resolve and response.get("error") == "unknown":
                response = self._agent.transaction({"transfer": step}, resolve=self._resolve)
            assert "error" not in response, f"{self.name}: {response}"
            self.retries.append(response["retries"])

    def audit(self) -> dict[int, int]:
        """Compares the balances with the ledger. Returns how often each transfer was applied, unless that is once."""
        ledger = f"SELECT transfer FROM ledger WHERE transfer BETWEEN {self._numbers[0]} AND {self._numbers[-1]}"
        counts = collections.Counter(number for (number,) in self._cluster.sql(ledger))
        balances = collections.Counter[int]()
        for number, source, target in self._plan:
            balances.update({source: -counts[number], target: counts[number]})
        accounts = f"SELECT id, balance FROM account WHERE id BETWEEN {self._accounts[0]} AND {self._accounts[-1]} ORDER BY id"
        expect((self.name, self._cluster.sql(accounts)), (self.name, [(n, balances[n]) for n in self._accounts]))
        return {number: counts[number] for number, _, _ in self._plan if counts[number] != 1}

    def summary(self, kills: int) -> str:
        return f"\n      {self.name:17}{len(self._plan)} transfers, {kills} leader kills, {sum(self.retries)} retries, "


def kill_leader(cluster: AppCluster, stall: bool) -> None:
    """Few commits are in doubt at a random moment. While the followers stall, commits pile up that they then complete."""
    leader = cluster.leader()
    followers = [node for node in cluster.nodes if node is not leader and stall]
    for node in followers:
        node.process.send_signal(signal.SIGSTOP)
    time.sleep(STALL_SECONDS if stall else 0)
    leader.kill()
    for node in followers:
        node.process.send_signal(signal.SIGCONT)
    leader.start()


def run_round(cluster: AppCluster, loads: list[Load], kill: int, total: int) -> None:
    """Kills the leader while all workers of all agents are busy, and continues until each agent has made `total` transfers."""
    cluster.await_ready()
    killed, warm = threading.Event(), {load: len(load.retries) + 2 * WORKERS for load in loads}
    with ThreadPoolExecutor(WORKERS * len(loads)) as pool:
        workers = [pool.submit(load.work, total, killed) for load in loads for _ in range(WORKERS)]

        def is_busy() -> bool:
            """Before the kill, a worker ends only by failing."""
            return all(len(load.retries) >= warm[load] for load in loads) or any(worker.done() for worker in workers)

        try:
            eventually("all agents to be busy", is_busy)
            kill_leader(cluster, stall=kill % 2 == 1)
        finally:
            killed.set()
        for worker in workers:
            worker.result()


def transfers(cx: Context) -> str:
    loads = [Load(cx, name, resolve=True) for name in cx.agents]
    for kill in range(1, cx.kills + 1):
        run_round(cx.cluster, loads, kill, cx.transfers * kill // cx.kills)
    for load in loads:
        expect((load.name, load.audit()), (load.name, {}))
    return "".join(load.summary(cx.kills) + "each applied once" for load in loads)


def negative_control(cx: Context) -> str:
    """The same without resolution. An agent stops once it has applied a transfer twice."""
    loads, summary = [Load(cx, name, resolve=False) for name in cx.agents], ""
    for kill in range(1, max(cx.kills, MIN_CONTROL_KILLS) + 1):
        run_round(cx.cluster, loads, kill, total=0)
        for load in list(loads):
            if repeated := load.audit():
                assert min(repeated.values()) > 1, f"{load.name} has lost a transfer: {repeated}"
                summary += load.summary(kill) + f"{len(repeated)} applied twice"
                loads.remove(load)
        if not loads:
            return summary
    raise AssertionError(f"{[load.name for load in loads]} repeated no transfer, so the scenario proves nothing")
