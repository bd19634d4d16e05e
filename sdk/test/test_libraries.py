"""Runs the scenarios through each library and ORM hook, against three real nodes."""

import contextlib
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import changes
import documents
import install
import misuse
import pytest
import scenarios
import transfers
from agent import LANGUAGES, LIBRARIES, ORMS, Agent
from app_cluster import PASSWORD, AppCluster
from selection import LONG, long, short
from servers import BINARY, ENVIRONMENT, POSTGRES_15, TIMEOUT, Phantom, eventually

MISUSE: list[scenarios.Scenario] = [misuse.misuse, misuse.misuse_with_faults]
OF_ORMS = MISUSE + scenarios.OF_ORMS + [documents.documents_in_orm]
OF_LIBRARIES = MISUSE + documents.SCENARIOS + changes.SCENARIOS + scenarios.OF_LIBRARIES + [scenarios.join_and_drain]
MARKS: dict[scenarios.Scenario, pytest.MarkDecorator] = {
    scenarios.cuts: short,
    misuse.misuse_with_faults: long,
    scenarios.join_and_drain: long,
}
CASES = [
    pytest.param(name, scenario, marks=MARKS.get(scenario, ()))
    for name in LANGUAGES
    for scenario in (OF_ORMS if name in ORMS else OF_LIBRARIES)
]
TRANSFERS, KILLS = (5000, 10) if LONG else (150, 1)


@pytest.fixture(scope="module")
def shared_cluster() -> Iterator[AppCluster]:
    with AppCluster() as cluster:
        cluster.create_role()
        cluster.sql(scenarios.SCHEMA)
        cluster.sql(misuse.SCHEMA)
        yield cluster


@pytest.fixture
def cluster(shared_cluster: AppCluster) -> AppCluster:
    shared_cluster.await_ready()
    shared_cluster.sql(scenarios.RESET)
    return shared_cluster


@pytest.fixture(scope="module")
def packages(shared_cluster: AppCluster) -> dict[str, str]:
    return install.build_packages(shared_cluster.directory)


@pytest.mark.parametrize(("name", "scenario"), CASES)
def test_scenario(cluster: AppCluster, name: str, scenario: scenarios.Scenario) -> None:
    with contextlib.closing(Agent(name)) as agent:
        scenario(scenarios.Context(cluster, agent))


@pytest.mark.parametrize("scenario", [transfers.transfers, pytest.param(transfers.negative_control, marks=long)])
def test_all_at_once(cluster: AppCluster, scenario: Callable[[transfers.Context], str]) -> None:
    with contextlib.ExitStack() as cleanup:
        agents = {name: cleanup.enter_context(contextlib.closing(Agent(name))) for name in LANGUAGES}
        print(scenario(transfers.Context(cluster, agents, TRANSFERS, KILLS)))


def test_printed_url(tmp_path: Path) -> None:
    """The URL in a server's status block verifies its certificate, and every client takes it."""
    with Phantom(password=PASSWORD, data=tmp_path / "a b&c+d") as server:
        printed = eventually("the status block", lambda: re.search(r"connect +(\S+)", server.log()))[1]
        assert "sslmode=verify-full&sslrootcert=" in printed
        url = printed.replace("postgres@", f"postgres:{PASSWORD}@")
        query = "SELECT ssl::text FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
        for program in ([f"{POSTGRES_15}/psql", "-X", url], [BINARY, "sql", "--url", url]):
            assert "true" in subprocess.check_output([*program, "-c", query], env=ENVIRONMENT, text=True, timeout=TIMEOUT)
        for name in LIBRARIES:
            with contextlib.closing(Agent(name)) as agent:
                agent.open(url)
                assert agent.result("query", sql=query) == "true"


@long
@pytest.mark.parametrize("library", install.PROJECTS)
def test_installation(cluster: AppCluster, packages: dict[str, str], library: str) -> None:
    install.check(cluster, packages, library)
