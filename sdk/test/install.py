"""Installs each library from a git URL into a new project, and runs the first example of its README. It tests HEAD."""

import os
import re
import subprocess
import sys
from pathlib import Path

from cluster import Cluster

SDK = Path(__file__).resolve().parent.parent
GO_PROGRAM = """package main
import ("context"; "log"; "os"; "github.com/jackc/pgx/v5"; phantomdb "phantomdb/sdk/go")
func main() {{
{}
if err != nil {{ log.Fatal(err) }}
}}
"""
# By library: the example's file, its frame, and the commands of the README.
PROJECTS = {
    "python": (
        "example.py",
        "{}",
        '"$PYTHON" -m venv venv; venv/bin/pip install -q "git+$URL#subdirectory=sdk/python" "psycopg[binary]"; '
        "venv/bin/python example.py",
    ),
    "js": ("example.mjs", "{}", 'echo {} >package.json; npm install --no-audit --no-fund "git+$URL"; node example.mjs'),
    "go": (
        "main.go",
        GO_PROGRAM,
        'git clone -q "$URL" ../phantomdb; go mod init example; go mod edit -replace phantomdb/sdk/go=../phantomdb/sdk/go; '
        "go mod tidy; go run .",
    ),
    "rust": (
        "main.rs",
        "{}",
        'cargo init --vcs none --name example; cargo add --git "$URL" phantomdb-client; '
        "cargo add tokio --features macros,rt-multi-thread; CARGO_PROFILE_DEV_DEBUG=false cargo run -q -j1",
    ),
}


def check(cluster: Cluster, cache: Path, libraries: list[str]) -> None:
    repository = cluster.directory / "repository.git"
    subprocess.run(["git", "clone", "-q", "--bare", SDK.parent, repository], check=True)
    env = os.environ | {"URL": repository.as_uri(), "DATABASE_URL": cluster.url(), "PYTHON": sys.executable}
    env["CARGO_TARGET_DIR"] = str(cache / "rust")
    for library in libraries:
        file, frame, commands = PROJECTS[library]
        example = re.findall(r"```\w+\n(.*?)```", (SDK / library / "README.md").read_text(), re.DOTALL)[0]
        project = cluster.directory / f"project-{library}"
        project.mkdir()
        (project / file).write_text(frame.format(example))
        cluster.sql("DROP TABLE IF EXISTS visits")
        done = subprocess.run(["sh", "-ec", commands], cwd=project, env=env, capture_output=True, text=True)
        assert done.returncode == 0, f"{library}: {done.stderr}"
        assert cluster.value("SELECT count(*) FROM visits") == 1
        print(f"ok    {library:13}installed from git", flush=True)
