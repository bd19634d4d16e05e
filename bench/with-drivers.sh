#!/bin/sh
# Runs a Python script with the drivers that the benchmarks need, and with the requirements.txt beside it if there is one.
# A .python-version beside the script chooses the interpreter. Each version of Python has its own environment.
set -eu
python=$(cd "$(dirname "$1")" && "python$(cat .python-version 2>/dev/null || echo 3)" -c 'import sys; print(sys.executable)')
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/bench-$("$python" -c 'import sys; print(sys.implementation.cache_tag)')
"$venv/bin/pip" --version >/dev/null 2>&1 || "$python" -m venv --clear "$venv"
"$venv/bin/pip" install -q --disable-pip-version-check 'psycopg[binary]>=3.3.11,<4' 'pymongo>=4.21,<5'
requirements=$(dirname "$1")/requirements.txt
[ ! -e "$requirements" ] || "$venv/bin/pip" install -q --disable-pip-version-check -r "$requirements"
PYTHONPATH=$(dirname "$0") exec "$venv/bin/python" -B "$@"
