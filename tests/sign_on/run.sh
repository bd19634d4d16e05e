#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests logins by LDAP and OpenID Connect, on servers of its own.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb
python=$("$here/../../scripts/venv.sh" "$cache/sign-on" "$here/requirements.txt")
PHANTOM_BIN=$(realpath "$1")
export PHANTOM_BIN SLAPD_ROOT="$cache/slapd" PYTHONPATH="$here/../replication:$here/../../sdk/test"
shift
exec "$python" -B -m unittest discover --start-directory "$here" "$@"
