"""Runs the scenarios through each library and ORM hook, against three real nodes."""

import contextlib
from collections.abc import Callable, Iterator

import changes
import documents
import install
import misuse
import pytest
import scenarios
import transfers
from agent import LANGUAGES, ORMS, Agent
from app_cluster import AppCluster
from selection import LONG, long, short

MISUSE: list[scenarios.Scenario] = [misuse.misuse, misuse.misuse_with_faults]
OF_ORMS = MISUSE + scenarios.OF_ORMS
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


@long
@pytest.mark.parametrize("library", install.PROJECTS)
def test_installation(cluster: AppCluster, packages: dict[str, str], library: str) -> None:
    install.check(cluster, packages, library)
