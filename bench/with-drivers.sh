#!/bin/sh
# Runs a Python script with the drivers that the benchmarks need.
set -eu
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/collections
"$venv/bin/pip" --version >/dev/null 2>&1 || python3 -m venv --clear "$venv"
"$venv/bin/pip" install -q --disable-pip-version-check 'psycopg[binary]>=3.2,<4' 'pymongo>=4,<5'
exec "$venv/bin/python" -B "$@"
