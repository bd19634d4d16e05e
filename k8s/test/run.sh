#!/bin/sh
# Tests the Helm chart, the compose files and packaging/monitoring/ with the server binary $1 (main.py). `make test-deploy` calls this.
set -eu
: "${1:?usage: run.sh PATH-OF-PHANTOMDB [TEST ...]}"
here=$(cd "$(dirname "$0")" && pwd)
. "$here/tools.sh"

PATH=$PATH:$cache/promtool/usr/bin
if ! command -v promtool >/dev/null 2>&1; then
    # Unpacked, not installed: up to Debian 12 it is in the package of the server, which would start a service.
    download() { apt-get download -qq promtool 2>/dev/null || apt-get download -qq prometheus; }
    mkdir -p "$cache/promtool"
    (cd "$cache/promtool" && { download || { apt-get update -qq && download; }; } && dpkg-deb -x ./*.deb . && rm ./*.deb) || {
        echo "test-deploy: install promtool (https://prometheus.io/download), or run apt-get update, after which this fetches it" >&2
        exit 1
    }
fi

exec "$cache/venv/bin/python" -B "$here/main.py" "$@"
