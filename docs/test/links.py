"""Checks that the links, anchors and source paths in all pages exist. External URLs are not fetched."""

import re
from pathlib import Path

from pages import GENERATED, ROOT, all_pages, read

CODE_SPAN = re.compile(r"`([^`]*)`")
LINK = re.compile(r"\]\((?!\w+:)([^)\s]+)\)")
# A path that has a word in capitals, such as sql/functions/src/FAMILY.rs, is a pattern.
PLACEHOLDER = re.compile(r"\b[A-Z]{3,}\b(?!\.md)")


def link_resolves(page: Path, link: str) -> bool:
    """Whether the target file exists and has the heading that the link names."""
    name, _, fragment = link.partition("#")
    target = (page.parent / name).resolve() if name else page
    return target.exists() and (not fragment or fragment in read(target).anchors)


def is_missing_path(page: Path, word: str) -> bool:
    """Whether `word` starts with a top-level directory, yet names no file from the root or from the page's directory."""
    path = re.fullmatch(r"([\w-]+)/[\w./*-]+", word)
    if not path or path[1] in GENERATED or not (ROOT / path[1]).is_dir():
        return False
    pattern = PLACEHOLDER.sub("*", word)
    return not any(ROOT.glob(pattern)) and not any(page.parent.glob(pattern))


def check() -> list[str]:
    """One message for each broken reference."""
    errors = []
    for page in all_pages():
        for number, line in read(page).prose.items():
            broken = [link for link in LINK.findall(CODE_SPAN.sub("", line)) if not link_resolves(page, link)]
            broken += [word for span in CODE_SPAN.findall(line) for word in span.split() if is_missing_path(page, word)]
            errors += [f"{page.relative_to(ROOT)}:{number}: {name} does not exist" for name in broken]
    return errors
