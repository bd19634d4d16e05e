#!/bin/sh
# Tests the manual with a server binary: run.sh PHANTOMDB [--all-drivers] [--older PHANTOMDB] [--only NAME ...]. See main.py.
exec python3 -B "$(dirname "$0")/main.py" "$@"
