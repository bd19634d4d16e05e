"""Tests the manual: checks all pages (links.py, layout.py) and runs the commands of the guides (examples.py).

`OLDER` names the binary to upgrade from, by default the same one. `FULL=1` adds the examples of the slow drivers.
"""

import os

import examples
import layout
import links
import pytest
from pages import ROOT, Block, read
from selection import FULL, short
from servers import BINARY, ENVIRONMENT, POSTGRES_15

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
SHORT = {"tutorial", "upgrades"}
SLOW_DRIVERS = {"prisma", "go", "java", "rust"}
# Seconds after which a scenario counts as hung. The slow drivers must be compiled first.
TIMEOUT = 3600 if FULL else 600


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


def scenario_blocks(name: str) -> list[Block]:
    """The blocks to run. Prints those that are skipped."""
    blocks = []
    for block in (block for step in ["common.sh", *SCENARIOS[name]] for block in step_blocks(step)):
        if "skip" in block.words:
            print(f"skip  {block.location}: {block.text.split('#')[0].strip()}")
        elif SLOW_DRIVERS.intersection(block.words) and not FULL:
            print(f"skip  {block.location}: {block.section} runs with FULL=1")
        else:
            blocks.append(block)
    return blocks


def environment() -> dict[str, str]:
    """The setup scripts' variables, without any of the caller's that could point a command at another server."""
    env = ENVIRONMENT | {"ROOT": str(ROOT), "BINARY": BINARY, "OLDER": os.path.abspath(os.environ.get("OLDER") or BINARY)}
    if (POSTGRES_15 / "postgres").exists():
        env["POSTGRES_BIN"] = str(POSTGRES_15)
    return env


def report(errors: list[str]) -> None:
    if errors:
        pytest.fail("\n".join(errors), pytrace=False)


@short
def test_links() -> None:
    report(links.check())


@short
def test_layout() -> None:
    report(layout.check())


@pytest.mark.parametrize("name", [pytest.param(name, marks=short if name in SHORT else ()) for name in SCENARIOS])
def test_examples(name: str) -> None:
    report(examples.run(scenario_blocks(name), environment(), TIMEOUT))
