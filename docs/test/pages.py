"""Finds the Markdown pages, and splits each into prose, headings and fenced code blocks."""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GENERATED = {"target", "node_modules"}


@dataclass
class Block:
    """A code block. `words` follow its opening fence, language first; `section` is the anchor of the heading above it."""

    location: str
    section: str
    words: list[str]
    text: str = ""


@dataclass
class Page:
    """`prose` has the lines outside of code blocks, by line number."""

    prose: dict[int, str] = field(default_factory=dict)
    anchors: list[str] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)


def all_pages() -> Iterator[Path]:
    """The Markdown files of the source tree."""
    for directory, children, files in os.walk(ROOT):
        children[:] = sorted(name for name in children if name not in GENERATED and not name.startswith("."))
        yield from (Path(directory, name) for name in sorted(files) if name.endswith(".md"))


def anchor(heading: str) -> str:
    """The fragment that GitHub derives from a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).strip().replace(" ", "-")


@cache
def read(path: Path) -> Page:
    """Parses the page at an absolute path."""
    page = Page()
    in_block = False
    section = ""
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        if fence := re.fullmatch(r"\s*```(.*)", line):
            in_block = not in_block
            if in_block:
                page.blocks.append(Block(f"{path.relative_to(ROOT)}:{number}", section, fence[1].split()))
        elif in_block:
            page.blocks[-1].text += line + "\n"
        else:
            page.prose[number] = line
            if re.match(r"#+ ", line):
                section = anchor(line)
                page.anchors.append(section)
    return page
