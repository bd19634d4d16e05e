#!/bin/sh
# Fills the directory $2, which becomes the image's /usr/local, with the binary $1, the entry point and the licenses.
set -eu
: "${2:?usage: install.sh PATH-OF-PHANTOMDB DIRECTORY}"
umask 022
root=$(dirname "$0")/..

install -D --strip "$1" "$2/bin/phantomdb"
install "$root/docker/entrypoint.sh" "$2/bin/docker-entrypoint.sh"
install -D -m 0644 "$root/LICENSE" "$2/share/doc/phantomdb/LICENSE"
python3 -B "$root/packaging/notices.py" >"$2/share/doc/phantomdb/THIRD-PARTY-NOTICES"
