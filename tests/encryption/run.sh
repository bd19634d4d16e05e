#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests encryption at rest, on servers of its own.
# LONG=1 adds the slower tests. OLDER=BINARY, a version without encryption, adds its data directory.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/replication/venv
python=$("$here/../../scripts/venv.sh" "$venv" "$here/../replication/requirements.txt")
PHANTOM_BIN=$(realpath "$1")
export PHANTOM_BIN PYTHONPATH="$here/../replication:$here/../../sdk/test"
shift
exec "$python" -B -m unittest discover --start-directory "$here" "$@"
