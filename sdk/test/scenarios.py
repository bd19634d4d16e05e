"""What every library must do. Each scenario starts with empty tables and a healthy cluster.

A starved leader can lose its lease at any time, so no scenario expects an exact number of retries.
"""

import contextlib
import dataclasses
import itertools
import random
import re
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any

from agent import Agent, Response
from app_cluster import PASSWORD, AppCluster
from proxy import Cut, Proxy
from servers import TIMEOUT, Phantom, eventually, reserve_port

ACCOUNTS, WORKERS = 100, 16
SCHEMA = """
    SET ROLE app;
    CREATE EXTENSION IF NOT EXISTS documents;
    CREATE TABLE IF NOT EXISTS account (id int PRIMARY KEY, balance int NOT NULL);
    -- Nothing here keeps a transfer from being applied twice.
    CREATE TABLE IF NOT EXISTS ledger (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), transfer int NOT NULL);
    CREATE SEQUENCE IF NOT EXISTS runs;
    -- Diesel knows a deadlock only by the server's message.
    CREATE OR REPLACE FUNCTION fail(state text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
        RAISE '%', CASE state WHEN '40P01' THEN 'deadlock detected' ELSE 'on purpose' END USING ERRCODE = state; END $$;
    CREATE OR REPLACE SAGA book(transfer int, divisor int) AS (
        STEP note DO $$ INSERT INTO ledger (transfer) VALUES ($transfer) $$ PIVOT,
        STEP divide DO $$ SELECT 1 / $divisor $$ RETRY (max 1, backoff '1ms'..'1ms'));
    RESET ROLE"""
RESET = f"""
    DELETE FROM ledger; DELETE FROM account; SELECT setval('runs', 1, false);
    INSERT INTO account SELECT n, 0 FROM generate_series(1, {ACCOUNTS}) n"""
SLEEPING = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND state = 'active' AND query LIKE '%pg_sleep%'"
WAITING = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND pg_blocking_pids(pid) <> '{}'"
BUSY = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND state <> 'idle'"


@dataclasses.dataclass
class Context:
    cluster: AppCluster
    agent: Agent

    def ledger(self) -> list[int]:
        return [transfer for (transfer,) in self.cluster.sql("SELECT transfer FROM ledger ORDER BY 1")]

    @contextlib.contextmanager
    def proxy(self) -> Iterator[Proxy]:
        with contextlib.closing(Proxy(self.cluster.nodes[0].port)) as proxy:
            self.agent.open(self.cluster.url([proxy.address], ca=None), discover=False)
            yield proxy

    def after_cut(self, proxy: Proxy, cut: Cut, pending: Future[Response]) -> Response:
        """A COMMIT that is held back goes on once the library has finished, or waits for one of that transaction's locks."""
        if cut is Cut.HOLD:
            while not (pending.done() or self.cluster.value(WAITING)):
                time.sleep(0.02)
            proxy.release.set()
        response = pending.result(2 * TIMEOUT)
        assert proxy.next_cut is None, f"no COMMIT was cut: {response}"
        return response

    def read(self, op: str, text: str) -> Any:
        """Single statements are not retried by the library."""
        return eventually(text, lambda: self.agent.call(op, sql=text).get("result"))


def sql(text: str) -> dict[str, str]:
    return {"sql": text}


def note(transfer: int) -> dict[str, str]:
    return sql(f"INSERT INTO ledger (transfer) VALUES ({transfer}) RETURNING transfer::text")


def expect(actual: object, expected: object) -> None:
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def succeeds(response: Response) -> Any:
    assert "error" not in response, response
    return response.get("result")


def fails(response: Response, error: str) -> None:
    assert response.get("error") == error, f"expected {error}, got {response}"


def growing_timeouts() -> Iterator[int]:
    """Milliseconds. On a loaded machine, a short deadline passes before the step that a scenario is about."""
    return (1000 << doublings for doublings in itertools.count())


def dead_first_host(cx: Context) -> None:
    dead = f"127.0.0.1:{reserve_port(cx.cluster)}"
    cx.agent.open(cx.cluster.url([dead, cx.cluster.nodes[0].address]))
    expect(succeeds(cx.agent.transaction(note(1))), "1")


def discovery(cx: Context) -> None:
    """The only given node dies, and the client continues on those that it has discovered."""
    cluster, seed = cx.cluster, cx.cluster.nodes[1]
    cx.agent.open(cluster.url([seed.address]))
    eventually("discovery", lambda: set(cx.agent.result("nodes")) >= {node.address for node in cluster.nodes})
    seed.kill()
    try:
        succeeds(cx.agent.transaction(note(1)))
    finally:
        seed.start()
    expect(cx.ledger(), [1])


def join_and_drain(cx: Context) -> None:
    cluster, first = cx.cluster, cx.cluster.nodes[0]
    cx.agent.open(cluster.url([first.address]))

    def knows(node: Phantom) -> bool:
        # A lost connection triggers a discovery, which otherwise takes up to 30 s.
        cluster.sql(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app' AND state = 'idle' "
            "AND query NOT LIKE '%pg_nodes%' AND query <> ''"
        )
        succeeds(cx.agent.transaction(sql("SELECT 'up'")))
        return node.address in cx.agent.result("nodes")

    joiner = cluster.new_node()
    joiner.start()
    joiner.await_ready()
    eventually("the new node to be discovered", lambda: knows(joiner))
    number = str(cluster.value(f"SELECT id FROM pg_nodes WHERE sql_address = '{joiner.address}'"))
    cluster.command("node", "drain", number)
    eventually("the draining node to be dropped", lambda: not knows(joiner))
    cluster.command("node", "decommission", number)
    joiner.kill()


def paused_leader(cx: Context) -> None:
    """The client waits for a response from a node that will neither send it nor close the connection."""
    cluster = cx.cluster
    leader = cluster.leader()
    cx.agent.open(cluster.url([leader.address]), node_timeout_ms=2000)
    # Its first connection is now to the leader.
    succeeds(cx.agent.transaction(note(1)))
    eventually("discovery", lambda: len(cx.agent.result("nodes")) >= 3)
    leader.process.send_signal(signal.SIGSTOP)
    try:
        responses = [cx.agent.begin(note(transfer)) for transfer in range(2, 10)]
        for response in responses:
            succeeds(response.result(2 * TIMEOUT))
    finally:
        leader.process.send_signal(signal.SIGCONT)
    expect(cx.ledger(), list(range(1, 10)))


def cuts(cx: Context) -> None:
    with cx.proxy() as proxy:
        for transfer, cut in enumerate(Cut):
            proxy.next_cut = cut
            response = cx.after_cut(proxy, cut, cx.agent.begin(note(transfer)))
            expect(succeeds(response), str(transfer))
            assert cut is not Cut.BEFORE or response["retries"] > 0, response
        expect(cx.ledger(), [0, 1, 2])

        proxy.next_cut = Cut.AFTER
        fails(cx.agent.transaction(note(3), resolve=False), "unknown")


def unknown_at_deadline(cx: Context) -> None:
    timeouts = growing_timeouts()
    with cx.proxy() as proxy:

        def reach_commit() -> Response | None:
            proxy.next_cut, proxy.is_down_after_cut = Cut.HOLD, True
            response = cx.agent.transaction(note(1), timeout_ms=next(timeouts))
            return None if proxy.next_cut else response

        response = eventually("a COMMIT within the deadline", reach_commit)
        fails(response, "unknown")
        proxy.release.set()
        is_committed = cx.agent.result("resolve", key=response["key"])
        expect(cx.ledger(), [1] if is_committed else [])
        expect(cx.agent.result("resolve", key="never used"), False)

        seconds, rest = response["key"].removeprefix("pg_local:").split(".")
        for form in "pg_local:", "":
            expect(cx.agent.result("resolve", key=f"{form}{int(seconds) - 3600}.{rest}"), False)
            fails(cx.agent.call("resolve", key=f"{form}{int(seconds) - 24 * 3600}.{rest}"), "unknown")


def errors(cx: Context) -> None:
    agent = cx.agent
    agent.open(cx.cluster.url())
    # Any of these would run into the deadline if it were retried.
    fails(agent.transaction(note(1), sql("INSERT INTO account VALUES (1, 0) RETURNING 'row'")), "23505")
    fails(agent.transaction(note(2), {"fail": True}), "application")
    fails(agent.transaction(note(3), {"swallow": "SELECT fail('22012')"}), "aborted")
    fails(agent.transaction(note(4), read_only=True), "25006")
    expect(cx.ledger(), [])

    conflicts = "SELECT CASE nextval('runs') WHEN 1 THEN fail('40001') WHEN 2 THEN fail('40P01') ELSE 'passed' END"
    response = agent.transaction(note(5), sql(conflicts))
    assert succeeds(response) == "passed" and response["retries"] >= 2, response
    # A savepoint that was retried would never end either.
    nested = [{"nested": [note(7), sql("SELECT fail('40001')")]}, {"nested": [note(8), {"fail": True}]}, {"nested": [note(9)]}]
    succeeds(agent.transaction(note(6), *nested, sql("SELECT 'done'")))
    fails(agent.transaction({"nested": [note(10)]}, {"fail": True}), "application")
    expect(cx.ledger(), [5, 6, 9])


def deadline(cx: Context) -> None:
    cluster, agent = cx.cluster, cx.agent
    agent.open(cluster.url())
    fails(agent.transaction(sql("SELECT fail('40001')"), timeout_ms=200), "deadline")
    # More than the pool holds, on all nodes. A leaked connection would leave none for what follows.
    steps = [note(1), sql("SELECT set_config('application_name', 'leaked', false)"), sql("SELECT pg_sleep(3600)::text")]
    timeouts = growing_timeouts()

    def reaches_server() -> bool:
        timeout_ms = next(timeouts)
        pending = [agent.begin(*steps, timeout_ms=timeout_ms) for _ in range(WORKERS + 2)]
        eventually("the statements", lambda: pending[-1].done() or cluster.value(SLEEPING))
        has_slept = not pending[-1].done()
        for response in pending:
            fails(response.result(TIMEOUT), "deadline")
        return has_slept

    eventually("a statement within the deadline", reaches_server)
    eventually("the server to stop the statements", lambda: cluster.value(BUSY) == 0)
    succeeds(agent.transaction(sql("SELECT 'read'"), read_only=True))
    shown = "current_setting('application_name') = 'leaked', current_setting('transaction_read_only')"
    for response in [agent.begin(note(2), sql(f"SELECT concat({shown})")) for _ in range(WORKERS)]:
        expect(succeeds(response.result(2 * TIMEOUT)), "foff")
    expect(cx.ledger(), [2] * WORKERS)


def cancel(cx: Context) -> None:
    cx.agent.open(cx.cluster.url())
    pending = cx.agent.begin(note(1), {"cancel": True})
    eventually("the statement", lambda: cx.cluster.value(SLEEPING))
    cx.agent.result("cancel")
    fails(pending.result(TIMEOUT), "canceled")
    eventually("the server to stop the statement", lambda: cx.cluster.value(BUSY) == 0)
    succeeds(cx.agent.transaction(note(2)))
    expect(cx.ledger(), [2])


def follower_reads(cx: Context) -> None:
    cx.agent.open(cx.cluster.url())

    def count() -> int:
        metrics = "".join(node.get("/metrics") for node in cx.cluster.nodes)
        return sum(map(int, re.findall(r"^phantomdb_follower_reads_total\S* (\d+)", metrics, re.MULTILINE)))

    before = count()

    def is_counted() -> bool:
        expect(cx.read("follower", "SELECT count(*)::text FROM account"), str(ACCOUNTS))
        return count() > before

    eventually("a read on a follower", is_counted)
    settings = "SELECT concat_ws(' ', current_setting('phantom.read_from'), current_setting('transaction_read_only'))"
    expect(cx.read("follower", settings), "follower on")
    succeeds(cx.agent.transaction(sql("SELECT 'read'"), read_only=True))
    expect(cx.read("query", settings), "leader off")


def sagas(cx: Context) -> None:
    agent, key = cx.agent, str(random.random())
    agent.open(cx.cluster.url())

    def start(transfer: int, divisor: int) -> dict[str, object]:
        return {"saga": "book", "args": [transfer, divisor], "key": f"{key} {transfer}"}

    def call(name: str, saga: str) -> Any:
        return agent.result("saga", call=name, saga=int(saga))

    fails(agent.transaction(start(1, 1), {"fail": True}), "application")
    first, second = (succeeds(agent.transaction(start(2, 1))) for _ in range(2))
    expect(second, first)
    expect([call(name, first) for name in ("wait", "get", "steps")], ["completed", "completed", 2])
    expect(call("get", "0"), None)

    for transfer, repair, state in ((3, "skip", "completed"), (4, "abort", "compensated")):
        saga = succeeds(agent.transaction(start(transfer, 0)))
        expect(call("wait", saga), "stuck")
        call("retry", saga)
        expect(call("wait", saga), "stuck")
        call(repair, saga)
        expect(call("wait", saga), state)
    expect(cx.ledger(), [2, 3, 4])


def security(cx: Context) -> None:
    """All other scenarios but those with the proxy connect with `verify-full`."""
    # After five wrong passwords for a role, the server delays each of its logins by up to 16 s.
    cluster, role = cx.cluster, f"rejected_{random.getrandbits(32)}"
    cluster.sql(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'")
    rejected = {
        "another CA": cluster.url(ca="other-ca"),
        "another host name": cluster.url([f"localhost:{cluster.nodes[0].port}"]),
        "a wrong password": cluster.url(password=f"{PASSWORD}-2"),
        "a dead host": cluster.url([f"127.0.0.1:{reserve_port(cluster)}"]),
        "an invalid port": cluster.url(["127.0.0.1:port"]),
        "an invalid escape": cluster.url(password=f"{PASSWORD}%zz"),
        "an unescaped slash": cluster.url(password=f"{PASSWORD}/2"),
        "an unclosed bracket": cluster.url(["[::1"]),
    }
    for case, url in rejected.items():
        response = cx.agent.call("open", url=url.replace("//app:", f"//{role}:"), discover=True, node_timeout_ms=30_000)
        assert "error" in response, f"{case} was accepted"
        assert PASSWORD not in response["message"], f"{case}: {response}"
        assert case != "a wrong password" or "password authentication failed" in response["message"], response
        assert not case.startswith("another") or "certificate" in response["message"].lower(), response


Scenario = Callable[[Context], None]
OF_ORMS: list[Scenario] = [dead_first_host, cuts, errors, deadline, security]
OF_LIBRARIES: list[Scenario] = [*OF_ORMS, unknown_at_deadline, cancel, follower_reads, sagas, discovery, paused_leader]
