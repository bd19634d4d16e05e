"""Prints the licences and notices of the crates and the console's packages in phantomdb. The packages and the image ship them.

With the argument phantomdb-operator, it prints those of that program.
"""

import gzip
import io
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any, cast

Package = dict[str, Any]

ROOT = Path(__file__).resolve().parents[1]
WORKSPACES = {"phantomdb": ROOT, "phantomdb-operator": ROOT / "k8s/operator"}
NOTICE = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.(rs|c|h|py)$)", re.IGNORECASE)
# Directories of a crate, or of the C library in it, of which nothing is compiled.
UNUSED = {"assets", "contrib", "examples", "programs", "tests"}
# These crates were published without the licence file of their repository, which the other crate has.
LICENSED_WITH = {"tonic-prost": "tonic"}
HEAD = """\
PhantomDB contains Rust's standard library (MIT OR Apache-2.0, copyright The Rust Project Developers) and the crates below, whose
sources are at https://crates.io/crates/NAME/VERSION. Where a crate offers a choice of licences, all of its texts are shown.
"""
RULE = "=" * 100


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def linked(program: str) -> list[Package]:
    """Without our own crates, and without those that only run during the build or the tests."""
    host = output("rustc", "--print", "host-tuple").strip()
    cargo = os.environ.get("CARGO", "cargo")
    manifest = f"--manifest-path={WORKSPACES[program]}/Cargo.toml"
    metadata = json.loads(output(cargo, "metadata", manifest, "--locked", "--format-version=1", f"--filter-platform={host}"))
    packages = {package["id"]: package for package in metadata["packages"]}
    needs = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    waiting = [key for key in metadata["workspace_members"] if packages[key]["name"] == program]
    found: set[str] = set()
    while waiting:
        key = waiting.pop()
        if key not in found and not any("proc-macro" in target["kind"] for target in packages[key]["targets"]):
            found.add(key)
            waiting += [need["pkg"] for need in needs[key] if any(kind["kind"] is None for kind in need["dep_kinds"])]
    others = [packages[key] for key in found.difference(metadata["workspace_members"])]
    return sorted(others, key=lambda package: (package["name"], package["version"]))


def texts(package: Package) -> dict[str, str]:
    """By the place in the crate."""
    directory = Path(package["manifest_path"]).parent
    files = {path.relative_to(directory) for path in directory.rglob("*") if NOTICE.match(path.name) and path.is_file()}
    files = {path for path in files if UNUSED.isdisjoint(path.parts)}
    if package["license_file"]:
        files.add(Path(package["license_file"]))
    if files:
        return {str(path): (directory / path).read_text(encoding="utf-8", errors="replace") for path in sorted(files)}
    # That licence is the same for everybody: others name their holder in their text.
    if "Apache-2.0" not in re.split(r"/| OR ", package["license"] or ""):
        sys.exit(f"notices.py: {package['name']} {package['version']} ({package['license']}) has no file with its licence")
    return {"no file of its own": (ROOT / "LICENSE").read_text(encoding="utf-8")}


def main() -> None:
    cast(io.TextIOWrapper, sys.stdout).reconfigure(encoding="utf-8")
    users: dict[str, list[str]] = defaultdict(list)
    print(HEAD)
    (program,) = sys.argv[1:] or ["phantomdb"]
    packages = linked(program)
    by_name = {package["name"]: package for package in packages}
    for package in packages:
        holder = by_name[LICENSED_WITH[package["name"]]] if package["name"] in LICENSED_WITH else package
        crate = f"{package['name']} {package['version']}"
        print(f"{crate}: {package['license'] or 'see its text'}")
        for place, text in texts(holder).items():
            users[text.strip("\n")].append(f"{crate} ({place})")
    for text, crates in users.items():
        print("", RULE, *crates, RULE, text, sep="\n")
    if program == "phantomdb":
        console = gzip.decompress((ROOT / "console/dist/licenses.txt.gz").read_bytes()).decode()
        print("", RULE, "The web console", RULE, console, sep="\n")


if __name__ == "__main__":
    main()
