#!/bin/sh
# Tests the images, the chart and the operator $2 with the server $1 on a real control plane (__main__.py).
# `make long T=kubernetes` calls this.
set -eu
: "${2:?usage: run.sh PATH-OF-PHANTOMDB PATH-OF-OPERATOR [--older PATH] [--max-wait SECONDS] [--jobs N] [TEST ...]}"
[ "$(id -u)" -eq 0 ] || { echo "test-kubernetes: needs root" >&2; exit 1; }
umask 022
here=$(cd "$(dirname "$0")/.." && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/deploy
PATH=$("$here/tools.sh" helm kubernetes)

unshare --mount "$here/e2e/image.sh" "$1" "$2" "$cache/image"
shift 2
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 1' HUP INT TERM
# No process, mount or network device outlives these namespaces.
"$here/../../tests/with-python.sh" env PYTHONPATH="$here" no_proxy='*' NO_PROXY='*' unshare --net --pid --mount-proc --kill-child \
    python -m e2e --images "$cache/image" --directory "$work" "$@"
