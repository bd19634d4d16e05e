#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests the segments of vector indexes, on servers of its own.
# LONG=1 runs them at full size, and adds those of memory and clusters. SEED=N varies the vectors and the histories.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/replication/venv
python=$("$here/../../scripts/venv.sh" "$venv" "$here/../replication/requirements.txt")
PHANTOM_BIN=$(realpath "$1")
export PHANTOM_BIN PYTHONPATH="$here/../replication:$here/../../sdk/test"
shift
exec "$python" -B -m unittest discover --start-directory "$here" "$@"
