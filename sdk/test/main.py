"""Runs the scenarios through each library and ORM hook, against three real nodes. run.sh installs what they need."""

import argparse
import contextlib
import os
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path

import changes
import documents
import install
import misuse
import overhead
import scenarios
import transfers
from agent import Agent
from cluster import Cluster

ORMS = {"django", "sqlalchemy", "sqlalchemy-async", "sequelize", "gorm", "diesel"}
MISUSE: list[scenarios.Scenario] = [misuse.misuse, misuse.misuse_with_faults]
OF_ORMS = MISUSE + scenarios.OF_ORMS
OF_LIBRARIES = MISUSE + documents.SCENARIOS + changes.SCENARIOS + scenarios.OF_LIBRARIES + scenarios.SLOW
OF_ALL = [transfers.transfers, transfers.negative_control]
SLOW = [*scenarios.SLOW, misuse.misuse_with_faults, transfers.negative_control]


def commands(cache: Path, rust_profile: str) -> dict[str, list[str]]:
    """How to start each agent."""
    python = [sys.executable, "-B", str(Path(__file__).with_name("agents") / "python_agent.py")]
    programs = {
        ("python", "python-async", "django", "sqlalchemy", "sqlalchemy-async"): python,
        ("js", "sequelize"): ["node", str(cache / "js" / "agent.mjs")],
        ("go", "gorm"): [str(cache / "go-agent")],
        ("rust", "diesel"): [str(cache / "rust" / rust_profile / "examples" / "agent")],
    }
    return {name: [*command, name] for names, command in programs.items() for name in names}


def is_chosen(scenario: Callable[..., object], args: argparse.Namespace) -> bool:
    return scenario.__name__ in args.only if args.only else args.slow or scenario not in SLOW


def run[C](name: str, scenario: Callable[[C], str | None], context: C, cluster: Cluster) -> None:
    """Exits at a failure, which may have left the cluster in any state."""
    began = time.monotonic()
    try:
        cluster.await_ready()
        cluster.sql(scenarios.RESET)
        summary = scenario(context)
    except Exception:
        sys.exit(f"FAIL  {name} {scenario.__name__}\n{traceback.format_exc()}")
    print(f"ok    {name:17}{scenario.__name__:20}{time.monotonic() - began:5.1f} s{summary or ''}", flush=True)


def run_all(cluster: Cluster, programs: dict[str, list[str]], args: argparse.Namespace) -> None:
    """Each step has its own processes: an idle client would go on logging in to discover nodes."""
    for name, command in programs.items():
        candidates = OF_ORMS if name in ORMS else OF_LIBRARIES
        with contextlib.closing(Agent(command)) as agent:
            for scenario in candidates:
                if is_chosen(scenario, args):
                    run(name, scenario, scenarios.Context(cluster, agent), cluster)
    with contextlib.ExitStack() as cleanup:
        if chosen := [scenario for scenario in OF_ALL if is_chosen(scenario, args)]:
            agents = {name: cleanup.enter_context(contextlib.closing(Agent(command))) for name, command in programs.items()}
            for shared in chosen:
                run("all", shared, transfers.Context(cluster, agents, args.transfers, args.kills), cluster)


def main() -> int:
    parser = argparse.ArgumentParser(prog="sdk/test/run.sh", description=__doc__)
    parser.add_argument("cache", type=Path, help="set by run.sh")
    parser.add_argument("binary", type=Path, help="the phantomdb to test")
    parser.add_argument("--agents", nargs="+", help="default: all")
    parser.add_argument("--only", nargs="+", metavar="SCENARIO", help="default: all")
    parser.add_argument("--slow", action="store_true", help="add membership changes, more faults and the negative control")
    parser.add_argument("--install", action="store_true", help="instead, install each library and run its README's example")
    parser.add_argument("--overhead", action="store_true", help="instead, measure point queries against the bare drivers")
    parser.add_argument("--transfers", type=int, default=150)
    parser.add_argument("--kills", type=int, default=1)
    args = parser.parse_args()
    known = commands(args.cache, "release" if args.overhead else "debug")
    if unknown := set(args.agents or []) - known.keys():
        parser.error(f"unknown agents: {', '.join(unknown)}")
    agents = {name: known[name] for name in args.agents or known}
    if unknown := set(args.only or []) - {scenario.__name__ for scenario in [*OF_LIBRARIES, *OF_ALL]}:
        parser.error(f"unknown scenarios: {', '.join(unknown)}")
    for variable in [variable for variable in os.environ if variable.startswith("PG")]:
        del os.environ[variable]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    with tempfile.TemporaryDirectory(prefix="phantomdb-sdk-") as directory, contextlib.ExitStack() as cleanup:
        cluster = Cluster(args.binary.resolve(), Path(directory), cleanup)
        if args.install:
            install.check(cluster, args.cache, [name for name in agents if name in install.PROJECTS])
            return 0
        cluster.sql(scenarios.SCHEMA)
        cluster.sql(misuse.SCHEMA)
        if args.overhead:
            cluster.sql(scenarios.RESET)
            overhead.report(cluster, {name: command for name, command in agents.items() if name not in ORMS})
        else:
            run_all(cluster, agents, args)
        return 0


if __name__ == "__main__":
    sys.exit(main())
