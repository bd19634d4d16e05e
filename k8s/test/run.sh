#!/bin/sh
# Tests the Helm chart and the compose files with the server binary $1 (main.py). `make test-deploy` calls this.
set -eu
: "${1:?usage: run.sh PATH-OF-PHANTOMDB [TEST ...]}"
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/deploy
mkdir -p "$cache"

PATH=$PATH:$cache/helm/bin
if ! command -v helm >/dev/null 2>&1; then
    command -v micromamba >/dev/null 2>&1 || {
        echo "test-deploy: install helm (https://helm.sh/docs/intro/install), or micromamba, which then fetches it" >&2
        exit 1
    }
    micromamba create -q -y -p "$cache/helm" --override-channels -c conda-forge kubernetes-helm
fi
"$cache/venv/bin/pip" --version >/dev/null 2>&1 || python3 -m venv --clear "$cache/venv"
"$cache/venv/bin/pip" install -q --disable-pip-version-check -r "$here/requirements.txt"

"$cache/venv/bin/ruff" check -q --no-cache "$here"
exec "$cache/venv/bin/python" -B "$here/main.py" "$@"
