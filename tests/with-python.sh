#!/bin/sh
# Runs a command in a Python environment with one dependency group of pyproject.toml, by default `dev`.
#
#   with-python.sh [--group NAME] COMMAND…
#   with-python.sh pytest [DIRECTORY…]      the system tests; harness/selection.py says which ones run
#
# PHANTOM_BIN names the server to test, by default the one of `cargo build`.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/python
group=dev
if [ "${1:?usage: with-python.sh [--group NAME] COMMAND…}" = --group ]; then
    group=$2
    shift 2
fi
python=python3
if [ -e "$root/bench/$group/.python-version" ]; then
    python=$(cd "$root/bench/$group" && "python$(cat .python-version)" -c 'import sys; print(sys.executable)')
fi

venv=$cache/$group
mkdir -p "$cache"
(
    # Parts of the tests run concurrently.
    if command -v flock >/dev/null; then flock 9; fi
    if ! cmp -s "$root/pyproject.toml" "$venv/pyproject.toml" || [ "$("$venv/bin/python" -V 2>&1)" != "$("$python" -V)" ]; then
        "$python" -m venv --clear "$venv"
        "$venv/bin/pip" install -q --disable-pip-version-check --no-compile --group "$root/pyproject.toml:$group" >&2
        cp "$root/pyproject.toml" "$venv"
    fi
) 9>"$venv.lock"

if [ -z "${PHANTOM_BIN:-}" ]; then
    # Unoptimized code needs the stack that .cargo/config.toml gives it.
    export PHANTOM_BIN="${CARGO_TARGET_DIR:-$root/target}/debug/phantomdb" RUST_MIN_STACK=33554432
fi
export PATH="$venv/bin:$PATH" PYTHONPATH="$root/tests/harness"
export PYTHONPYCACHEPREFIX="$cache/bytecode" MYPY_CACHE_DIR="$cache/mypy" RUFF_NO_CACHE=true
exec "$@"
