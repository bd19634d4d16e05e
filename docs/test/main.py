"""Tests the manual: checks all pages (links.py, layout.py) and runs the commands of the guides (examples.py)."""

import argparse
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import examples
import layout
import links
from pages import ROOT, Block, read

PAGE_CHECKS = {"links": links.check, "layout": layout.check}
# A step is a page, one section of a page, or a script in setup/ that provides what the page assumes.
SCENARIOS = {
    "tutorial": ["README.md#quick-start", "docs/using/tutorial.md", "docs/using/vector-search.md"],
    "connect": ["drivers.sh", "docs/using/connect.md"],
    "migrate": ["source.sh", "docs/using/migrate.md"],
    "upgrades": [
        "older.sh",
        "docs/operating/operations.md#start-a-node",
        "docs/operating/cluster-operations.md#start-a-cluster",
        "newer.sh",
        "docs/operating/upgrades.md",
    ],
}
SLOW_DRIVERS = {"prisma", "go", "java", "rust"}
POSTGRES_BIN = Path("/usr/lib/postgresql/15/bin")
# Seconds after which a scenario counts as hung; with --all-drivers it also compiles them.
TIMEOUT, ALL_DRIVERS_TIMEOUT = 600, 3600


def step_blocks(step: str) -> list[Block]:
    """The code blocks of one step of a scenario."""
    if step.endswith(".sh"):
        path = f"docs/test/setup/{step}"
        return [Block(path, "", ["sh"], (ROOT / path).read_text(encoding="utf-8"))]
    path, _, section = step.partition("#")
    blocks = [block for block in read(ROOT / path).blocks if section in ("", block.section)]
    if not blocks:
        raise ValueError(f"{step} has no code blocks")
    return blocks


def scenario_blocks(name: str, all_drivers: bool) -> list[Block]:
    """The blocks to run. Prints those that are skipped."""
    blocks = []
    for block in (block for step in ["common.sh", *SCENARIOS[name]] for block in step_blocks(step)):
        if "skip" in block.words:
            print(f"skip  {block.location}: {block.text.split('#')[0].strip()}")
        elif SLOW_DRIVERS.intersection(block.words) and not all_drivers:
            print(f"skip  {block.location}: {block.section} runs with --all-drivers")
        else:
            blocks.append(block)
    return blocks


def environment(binary: Path, older: Path) -> dict[str, str]:
    """The setup scripts' variables, without any of the caller's that could point a command at another server."""
    env = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("PG", "PHANTOMDB_")) or name == "PHANTOMDB_CLIENTS_CACHE"
    }
    paths = {"ROOT": ROOT, "BINARY": binary, "OLDER": older}
    if (POSTGRES_BIN / "postgres").exists():
        paths["POSTGRES_BIN"] = POSTGRES_BIN
    else:
        print("skip  PostgreSQL 15 is not installed: a second PhantomDB is the source of the migration")
    return env | {name: str(path.resolve()) for name, path in paths.items()}


def report(name: str, errors: list[str]) -> bool:
    """Prints the result of one check, and returns whether it passed."""
    print(f"{'FAIL' if errors else 'ok':6}{name}", *errors, sep="\n", flush=True)
    return not errors


def main() -> int:
    """Returns the exit status."""
    checks = [*PAGE_CHECKS, *SCENARIOS]
    parser = argparse.ArgumentParser(prog="docs/test/run.sh", description=__doc__)
    parser.add_argument("binary", type=Path, help="the phantomdb to test")
    parser.add_argument("--older", type=Path, help="the phantomdb to upgrade from (default: the same one)")
    parser.add_argument("--all-drivers", action="store_true", help="also run the Prisma, Go, Java and Rust examples")
    parser.add_argument("--only", nargs="+", choices=checks, default=checks, help="the checks to run")
    args = parser.parse_args()
    older = args.older or args.binary
    for binary in (args.binary, older):
        if not binary.is_file():
            parser.error(f"{binary} is not a file")
    env = environment(args.binary, older)
    timeout = ALL_DRIVERS_TIMEOUT if args.all_drivers else TIMEOUT
    for stop in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, lambda *_: examples.interrupt())
    with ThreadPoolExecutor() as pool:
        results = {
            name: pool.submit(PAGE_CHECKS[name])
            if name in PAGE_CHECKS
            else pool.submit(examples.run, scenario_blocks(name, args.all_drivers), env, timeout)
            for name in args.only
        }
        passed = [report(name, result.result()) for name, result in results.items()]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
