"""Installs each library into new projects, from git (at HEAD) and from its package, and runs the first example of its README."""

import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from agent import BUILD
from app_cluster import AppCluster
from servers import CACHE, ENVIRONMENT

SDK = Path(__file__).resolve().parent.parent
GO_PROGRAM = """package main
import ("context"; "log"; "os"; "github.com/jackc/pgx/v5"; phantomdb "phantomdb/sdk/go")
func main() {{
{}
if err != nil {{ log.Fatal(err) }}
}}
"""


class Project(NamedTuple):
    """The commands are the README's."""

    file: str
    frame: str
    from_git: str
    from_package: str
    run: str


VENV = '"$PYTHON" -m venv --without-pip venv; "$PYTHON" -m pip --python venv install -q --no-compile "psycopg[binary]"'
NPM = "echo {} >package.json; npm install --prefer-offline --no-audit --no-fund"
GO_MOD = "go mod init example; go mod edit -replace phantomdb/sdk/go="
CARGO = "cargo init --vcs none --name example; cargo add"
PROJECTS = {
    "python": Project(
        "example.py",
        "{}",
        f'{VENV} "git+$URL#subdirectory=sdk/python"',
        f'{VENV} "$DIST"/*.whl',
        "venv/bin/python example.py",
    ),
    "js": Project("example.mjs", "{}", f'{NPM} "git+$URL"', f'{NPM} "$DIST"/*.tgz', "node example.mjs"),
    "go": Project(
        "main.go",
        GO_PROGRAM,
        f'git clone -q "$URL" ../phantomdb; {GO_MOD}../phantomdb/sdk/go',
        f'"$PYTHON" -m zipfile -e "$DIST"/phantomdb-go-*.zip ..; {GO_MOD}../phantomdb-go',
        "go mod tidy; go run .",
    ),
    "rust": Project(
        "main.rs",
        "{}",
        f'{CARGO} --git "$URL" phantomdb-client',
        f'tar -xzmf "$DIST"/*.crate -C ..; {CARGO} --path ../phantomdb-client-*',
        "cargo add tokio --features macros,rt-multi-thread; CARGO_PROFILE_DEV_DEBUG=false cargo run -q",
    ),
}


def build_packages(directory: Path) -> dict[str, str]:
    """Returns the variables `URL` and `DIST`, with which the projects find the repository and the packages."""
    repository, dist = directory / "repository.git", directory / "dist"
    subprocess.run(["git", "clone", "-q", "--bare", SDK.parent, repository], check=True)
    subprocess.run([BUILD, "package", dist], check=True, stdout=subprocess.DEVNULL)
    return {"URL": repository.as_uri(), "DIST": str(dist)}


def check(cluster: AppCluster, packages: dict[str, str], library: str) -> None:
    env = ENVIRONMENT | packages | {"DATABASE_URL": cluster.url(), "PYTHON": sys.executable}
    env |= {"CARGO_TARGET_DIR": str(CACHE / "sdk/rust"), "PATH": f"{CACHE}/go/bin:{env['PATH']}"}
    project = PROJECTS[library]
    example = re.findall(r"```\w+\n(.*?)```", (SDK / library / "README.md").read_text(), re.DOTALL)[0]
    for source, install in (("git", project.from_git), ("package", project.from_package)):
        directory = cluster.directory / f"{library}-from-{source}"
        directory.mkdir()
        (directory / project.file).write_text(project.frame.format(example))
        cluster.sql("DROP TABLE IF EXISTS visits")
        done = subprocess.run(["sh", "-ec", f"{install}; {project.run}"], cwd=directory, env=env, capture_output=True, text=True)
        assert done.returncode == 0, f"{library} from {source}: {done.stderr}"
        assert cluster.value("SELECT count(*) FROM visits") == 1
