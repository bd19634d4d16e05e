#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests logical replication on servers of its own.
# LONG=1 adds the long tests. PORTS=FIRST-LAST confines the servers to those ports.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
python=$("$here/../../scripts/venv.sh" "${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/replication/venv" "$here/requirements.txt")
PHANTOM_BIN=$(realpath "$1")
# For the module `cluster`, which reserves ports and polls.
export PHANTOM_BIN PYTHONPATH="$here/../../sdk/test"
shift
exec "$python" -B -m unittest discover --start-directory "$here" "$@"
