#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests logical replication on servers of its own.
# LONG=1 adds the long tests. PORTS=FIRST-LAST confines the servers to those ports.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/replication/venv
if ! cmp -s "$here/requirements.txt" "$venv/requirements.txt"; then
    python3 -m venv --clear "$venv"
    "$venv/bin/pip" install -q --disable-pip-version-check -r "$here/requirements.txt"
    cp "$here/requirements.txt" "$venv"
fi
PHANTOM_BIN=$(realpath "$1")
# For the module `cluster`, which reserves ports and polls.
export PHANTOM_BIN PYTHONPATH="$here/../../sdk/test"
shift
exec "$venv/bin/python" -B -m unittest discover --start-directory "$here" "$@"
