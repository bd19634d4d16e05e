#!/bin/sh
# Runs a Python script with the drivers that the benchmarks need, and with the requirements.txt beside it if there is one.
set -eu
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/collections
"$venv/bin/pip" --version >/dev/null 2>&1 || python3 -m venv --clear "$venv"
"$venv/bin/pip" install -q --disable-pip-version-check 'psycopg[binary]>=3.2,<4' 'pymongo>=4,<5'
requirements=$(dirname "$1")/requirements.txt
[ ! -e "$requirements" ] || "$venv/bin/pip" install -q --disable-pip-version-check -r "$requirements"
PYTHONPATH=$(dirname "$0") exec "$venv/bin/python" -B "$@"
