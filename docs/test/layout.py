"""Checks that tables show all their cells, and that the page of limits stays short."""

import re
from collections.abc import Iterator
from pathlib import Path

from pages import ROOT, all_pages, read

LIMITS_PAGE = "docs/limits.md"
# Everybody who migrates has to read the whole page.
MAX_LIMITS_BYTES = 20_000
# A pipe ends a cell even in a code span, unless it is escaped.
CELL_BORDER = re.compile(r"(?<!\\)\|")


def uneven_rows(page: Path) -> Iterator[str]:
    """One message for each row with another number of cells than its header. GitHub hides surplus cells."""
    columns = None
    for number, line in read(page).prose.items():
        cells = len(CELL_BORDER.findall(line)) - 1
        if not line.lstrip().startswith("|"):
            columns = None
        elif columns is None:
            columns = cells
        elif cells != columns:
            yield f"{page.relative_to(ROOT)}:{number}: the row has {cells} cells, and its header has {columns}"


def check() -> list[str]:
    """One message for each fault."""
    errors = [error for page in all_pages() for error in uneven_rows(page)]
    size = (ROOT / LIMITS_PAGE).stat().st_size
    if size >= MAX_LIMITS_BYTES:
        errors.append(f"{LIMITS_PAGE}: {size} bytes is not under {MAX_LIMITS_BYTES}; move rows to their topics")
    return errors
