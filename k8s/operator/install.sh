#!/bin/sh
# Fills the directory $2, which is added to the image's /usr/local, with the binary $1 and the licenses of its crates.
set -eu
: "${2:?usage: install.sh PATH-OF-OPERATOR DIRECTORY}"
umask 022

install -D --strip "$1" "$2/bin/phantomdb-operator"
mkdir -p "$2/share/doc/phantomdb-operator"
python3 -B "$(dirname "$0")/../../packaging/notices.py" phantomdb-operator >"$2/share/doc/phantomdb-operator/THIRD-PARTY-NOTICES"
