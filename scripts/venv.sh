#!/bin/sh
# venv.sh DIRECTORY REQUIREMENTS: prints the Python of a virtual environment, which is made again when the requirements change.
set -eu
if ! cmp -s "$2" "$1/requirements.txt"; then
    python3 -m venv --clear "$1"
    "$1/bin/pip" install -q --disable-pip-version-check -r "$2" >&2
    cp "$2" "$1/requirements.txt"
fi
echo "$1/bin/python"
