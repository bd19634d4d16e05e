#!/bin/sh
# Tests the images, the chart and the operator $2 with the server $1 on a real control plane (__main__.py).
# `make test-kubernetes` calls this.
set -eu
: "${2:?usage: run.sh PATH-OF-PHANTOMDB PATH-OF-OPERATOR [--older PATH] [--max-wait SECONDS] [--jobs N] [TEST ...]}"
[ "$(id -u)" -eq 0 ] || { echo "test-kubernetes: needs root" >&2; exit 1; }
umask 022
here=$(cd "$(dirname "$0")/.." && pwd)
. "$here/tools.sh"
"$cache/venv/bin/pip" install -q --disable-pip-version-check -r "$here/e2e/requirements.txt"
[ -x "$cache/kubernetes/bin/kube-apiserver" ] ||
    fetch kubernetes kubernetes-server=1.34 kubernetes-client=1.34 etcd docker-compose

unshare --mount "$here/e2e/image.sh" "$1" "$2" "$cache/image"
shift 2
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 1' HUP INT TERM
# No process, mount or network device outlives these namespaces.
PATH=$cache/kubernetes/bin:$PATH PYTHONPATH=$here no_proxy='*' NO_PROXY='*' unshare --net --pid --mount-proc --kill-child \
    "$cache/venv/bin/python" -B -m e2e --images "$cache/image" --directory "$work" "$@"
