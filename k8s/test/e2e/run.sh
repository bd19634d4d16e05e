#!/bin/sh
# Tests the image and the chart with the server binary $1 on a real control plane (__main__.py). `make test-kubernetes` calls this.
set -eu
: "${1:?usage: run.sh PATH-OF-PHANTOMDB [--older PATH] [--jobs N] [TEST ...]}"
[ "$(id -u)" -eq 0 ] || { echo "test-kubernetes: needs root" >&2; exit 1; }
umask 022
here=$(cd "$(dirname "$0")/.." && pwd)
. "$here/tools.sh"
[ -x "$cache/kubernetes/bin/kube-apiserver" ] ||
    fetch kubernetes kubernetes-server=1.34 kubernetes-client=1.34 etcd docker-compose

unshare --mount "$here/e2e/image.sh" "$1" "$cache/image"
shift
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 1' HUP INT TERM
# No process, mount or network device outlives these namespaces.
PATH=$cache/kubernetes/bin:$PATH PYTHONPATH=$here no_proxy='*' NO_PROXY='*' unshare --net --pid --mount-proc --kill-child \
    "$cache/venv/bin/python" -B -m e2e --image "$cache/image" --directory "$work" "$@"
