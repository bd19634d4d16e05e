#!/bin/sh
# run.sh PHANTOMDB [OPTION…]: runs fuzz.py, which starts a server of its own. --help lists the options.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
venv=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/replication/venv
python=$("$here/../../scripts/venv.sh" "$venv" "$here/../replication/requirements.txt")
PHANTOM_BIN=$(realpath "$1")
export PHANTOM_BIN PYTHONPATH="$here/../replication:$here/../../sdk/test"
shift
exec "$python" -B "$here/fuzz.py" "$@"
