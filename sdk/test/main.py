"""Runs the scenarios through each library and ORM hook, against three real nodes. run.sh installs what they need."""

import argparse
import contextlib
import os
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

import install
import scenarios
from agent import Agent
from cluster import Cluster

ORMS = {"django", "sqlalchemy", "sequelize", "gorm", "diesel"}


def commands(cache: Path) -> dict[str, list[str]]:
    """How to start each agent."""
    python = [sys.executable, "-B", str(Path(__file__).with_name("agents") / "python_agent.py")]
    programs = {
        ("python", "python-async", "django", "sqlalchemy"): python,
        ("js", "sequelize"): ["node", str(cache / "js" / "agent.mjs")],
        ("go", "gorm"): [str(cache / "go-agent")],
        ("rust", "diesel"): [str(cache / "rust" / "debug" / "examples" / "agent")],
    }
    return {name: [*command, name] for names, command in programs.items() for name in names}


def chosen(name: str, args: argparse.Namespace) -> list[scenarios.Scenario]:
    result = scenarios.OF_ORMS if name in ORMS else scenarios.OF_LIBRARIES
    if args.slow:
        result = result + ([scenarios.negative_control] if name in ORMS else scenarios.SLOW)
    return [scenario for scenario in result if not args.only or scenario.__name__ in args.only]


def run(name: str, command: list[str], cluster: Cluster, args: argparse.Namespace) -> bool:
    """Stops at the first failure, which may have left the cluster in any state."""
    with contextlib.closing(Agent(command)) as agent:
        for scenario in chosen(name, args):
            began = time.monotonic()
            try:
                cluster.await_ready()
                cluster.sql(scenarios.RESET)
                summary = scenario(scenarios.Context(cluster, agent, args.transfers, args.kills))
            except Exception:
                print(f"FAIL  {name} {scenario.__name__}\n{traceback.format_exc()}", flush=True)
                return False
            print(f"ok    {name:13}{scenario.__name__:20}{time.monotonic() - began:5.1f} s  {summary or ''}", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="sdk/test/run.sh", description=__doc__)
    parser.add_argument("cache", type=Path, help="set by run.sh")
    parser.add_argument("binary", type=Path, help="the phantomdb to test")
    parser.add_argument("--agents", nargs="+", help="default: all")
    parser.add_argument("--only", nargs="+", metavar="SCENARIO", help="default: all")
    parser.add_argument("--slow", action="store_true", help="add the membership changes and the negative control")
    parser.add_argument("--install", action="store_true", help="instead, install from git and run the READMEs' examples")
    parser.add_argument("--transfers", type=int, default=150)
    parser.add_argument("--kills", type=int, default=1)
    args = parser.parse_args()
    agents = commands(args.cache)
    if unknown := set(args.only or []) - {scenario.__name__ for scenario in scenarios.OF_LIBRARIES + scenarios.SLOW}:
        parser.error(f"unknown scenarios: {', '.join(unknown)}")
    for variable in [variable for variable in os.environ if variable.startswith("PG")]:
        del os.environ[variable]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    with tempfile.TemporaryDirectory(prefix="phantomdb-sdk-") as directory, contextlib.ExitStack() as cleanup:
        cluster = Cluster(args.binary.resolve(), Path(directory), cleanup)
        if args.install:
            install.check(cluster, args.cache, [name for name in args.agents or agents if name in install.PROJECTS])
            return 0
        cluster.sql(scenarios.SCHEMA)
        return 0 if all(run(name, agents[name], cluster, args) for name in args.agents or agents) else 1


if __name__ == "__main__":
    sys.exit(main())
