# Provides Helm and the Python packages, for both run.sh. $here is this directory.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb/deploy
mkdir -p "$cache"

# Installs packages of conda-forge into the directory $1 of the cache.
fetch() {
    prefix=$cache/$1
    shift
    command -v micromamba >/dev/null 2>&1 || { echo "this test needs $*; install micromamba, which then fetches it" >&2; exit 1; }
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "$@"
}

PATH=$PATH:$cache/helm/bin
command -v helm >/dev/null 2>&1 || fetch helm kubernetes-helm
"$here/../../scripts/venv.sh" "$cache/venv" "$here/requirements.txt" >/dev/null
