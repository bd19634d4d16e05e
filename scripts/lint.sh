#!/bin/sh
# Runs the linters and type checkers of everything outside the server's Cargo workspace.
set -eu
cd "$(dirname "$0")/.."

tests/with-python.sh ruff check -q
tests/with-python.sh mypy
console/run.sh lint
tests/clients/run.sh lint
sdk/test/build.sh lint

# Cargo does not notice a new NAME/mod.rs beside NAME.rs, so a cached build would accept what a fresh one rejects.
if git ls-files --cached --others --exclude-standard 2>/dev/null | grep '/mod\.rs$' >&2; then
    echo "name these modules NAME.rs" >&2
    exit 1
fi
