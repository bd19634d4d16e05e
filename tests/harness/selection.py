"""The pytest plugin that decides which tests run.

| Environment | Tests                                                                       |
|-------------|-----------------------------------------------------------------------------|
|             | those marked `short`, or those that `-k` or `FILE::NAME` selects            |
| `FULL=1`    | all but those marked `long`                                                 |
| `LONG=1`    | all, at their long sizes                                                    |
"""

import os
import signal

import pytest

LONG = bool(os.environ.get("LONG"))
FULL = LONG or bool(os.environ.get("FULL"))
short = pytest.mark.short
long = pytest.mark.skipif(not LONG, reason="needs LONG=1")


def runs_short_share(config: pytest.Config) -> bool:
    return not (FULL or config.option.keyword or any("::" in argument for argument in config.args))


def pytest_configure() -> None:
    # A terminated run must still end its servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_report_header(config: pytest.Config) -> list[str]:
    return ["Only the short share runs. FULL=1 selects the other tests too."] if runs_short_share(config) else []


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if runs_short_share(config):
        config.hook.pytest_deselected(items=[item for item in items if not item.get_closest_marker("short")])
        items[:] = [item for item in items if item.get_closest_marker("short")]
