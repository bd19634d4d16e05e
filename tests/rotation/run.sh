#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests the rotation of a cluster's credentials, on servers of its own.
# LONG=1 adds the tests that wait for a refusal. OLDER=BINARY, a version without rotation, adds a rolling upgrade.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/replication/venv
python=$("$here/../../scripts/venv.sh" "$venv" "$here/../replication/requirements.txt")
PHANTOM_BIN=$(realpath "$1")
export PHANTOM_BIN PYTHONPATH="$here/../replication:$here/../../sdk/test"
shift
exec "$python" -B -m unittest discover --start-directory "$here" "$@"
