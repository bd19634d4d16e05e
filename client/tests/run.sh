#!/bin/sh
# run.sh PHANTOMDB [-k NAME]: tests import, export, the shell and the other commands against a server of their own.
set -eu
PHANTOM_BIN=$(realpath "$1")
export PHANTOM_BIN
shift
exec python3 -B -m unittest discover --start-directory "$(dirname "$0")" "$@"
