#!/bin/sh
# tools.sh [helm] [promtool] [kubernetes]: fetches those tools if they are missing, and prints a PATH that has them.
set -eu
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/deploy
PATH=$cache/kubernetes/bin:$PATH:$cache/helm/bin:$cache/promtool/usr/bin

# Installs packages of conda-forge into the directory $1 of the cache.
fetch() {
    prefix=$cache/$1
    shift
    command -v micromamba >/dev/null 2>&1 || { echo "this test needs $*; install micromamba, which then fetches it" >&2; exit 1; }
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "$@"
}
download_promtool() { apt-get download -qq promtool 2>/dev/null || apt-get download -qq prometheus; }
# It is only unpacked: up to Debian 12 it is in the package of the server, which would start a service.
fetch_promtool() (
    mkdir -p "$cache/promtool" && cd "$cache/promtool"
    { download_promtool || { apt-get update -qq && download_promtool; }; } && dpkg-deb -x ./*.deb . && rm ./*.deb ||
        { echo "install promtool (https://prometheus.io/download), or run apt-get update, after which this fetches it" >&2; exit 1; }
)

for tool; do
    case $tool in
        helm) command -v helm >/dev/null || fetch helm kubernetes-helm ;;
        promtool) command -v promtool >/dev/null || fetch_promtool ;;
        kubernetes)
            [ -x "$cache/kubernetes/bin/kube-apiserver" ] ||
                fetch kubernetes kubernetes-server=1.34 kubernetes-client=1.34 etcd docker-compose
            ;;
    esac
done >&2
echo "$PATH"
