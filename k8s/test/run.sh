#!/bin/sh
# Tests the Helm chart, the compose files and packaging/monitoring/ with the server binary $1 (main.py). `make test-deploy` calls this.
set -eu
: "${1:?usage: run.sh PATH-OF-PHANTOMDB [TEST ...]}"
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/deploy
mkdir -p "$cache"

PATH=$PATH:$cache/helm/bin:$cache/promtool/usr/bin
if ! command -v helm >/dev/null 2>&1; then
    command -v micromamba >/dev/null 2>&1 || {
        echo "test-deploy: install helm (https://helm.sh/docs/intro/install), or micromamba, which then fetches it" >&2
        exit 1
    }
    micromamba create -q -y -p "$cache/helm" --override-channels -c conda-forge kubernetes-helm
fi
if ! command -v promtool >/dev/null 2>&1; then
    # Unpacked, not installed: up to Debian 12 it is in the package of the server, which would start a service.
    download() { apt-get download -qq promtool 2>/dev/null || apt-get download -qq prometheus; }
    mkdir -p "$cache/promtool"
    (cd "$cache/promtool" && { download || { apt-get update -qq && download; }; } && dpkg-deb -x ./*.deb . && rm ./*.deb) || {
        echo "test-deploy: install promtool (https://prometheus.io/download), or run apt-get update, after which this fetches it" >&2
        exit 1
    }
fi
"$cache/venv/bin/pip" --version >/dev/null 2>&1 || python3 -m venv --clear "$cache/venv"
"$cache/venv/bin/pip" install -q --disable-pip-version-check -r "$here/requirements.txt"

exec "$cache/venv/bin/python" -B "$here/main.py" "$@"
