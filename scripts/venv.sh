#!/bin/sh
# venv.sh DIRECTORY REQUIREMENTS: prints the Python of a virtual environment, which is made again when the requirements
# or the version of Python change.
set -eu
# Parts of `make test` that share an environment run concurrently.
if command -v flock >/dev/null; then
    mkdir -p "$1"
    exec 9>"$1.lock"
    flock 9
fi
if ! cmp -s "$2" "$1/requirements.txt" || [ "$("$1/bin/python" --version 2>&1)" != "$(python3 --version)" ]; then
    python3 -m venv --clear "$1"
    "$1/bin/pip" install -q --disable-pip-version-check -r "$2" >&2
    cp "$2" "$1/requirements.txt"
fi
echo "$1/bin/python"
