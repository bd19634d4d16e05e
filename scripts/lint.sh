#!/bin/sh
# `make lint-scripts`: ruff on all Python files, mypy on those that are not tests, and checks of module files and build profiles.
set -eu
cd "$(dirname "$0")/.."
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/lint
scripts/venv.sh "$venv" scripts/requirements.txt >/dev/null

"$venv/bin/ruff" check -q --no-cache .
# The benchmarks install their peers, DuckDB and DataFusion, only when they run.
"$venv/bin/mypy" --strict --ignore-missing-imports --cache-dir "$venv/cache" bench packaging scripts

# Cargo does not notice a new NAME/mod.rs beside NAME.rs, so a cached build would accept what a fresh one rejects.
if git ls-files --cached --others --exclude-standard 2>/dev/null | grep '/mod\.rs$' >&2; then
    echo "name these modules NAME.rs" >&2
    exit 1
fi

# A crate that a profile omits would be fully optimized after every edit.
for package in $(cargo tree --quiet --workspace --edges normal --depth 0 | cut -d' ' -f1); do
    for profile in scripts/ci.toml scripts/quick.toml; do
        grep -q "^$package = { opt-level" "$profile" || { echo "$profile: add an opt-level for $package" >&2; exit 1; }
    done
done
