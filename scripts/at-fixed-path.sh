#!/bin/sh
# Runs a command in a copy of the checkout: at-fixed-path.sh [--hold] DIRECTORY COMMAND...
#
# Cargo goes by the paths and times of files, so it would compile a fresh clone from nothing. The copy is updated by content: an
# identical file keeps its time, a changed or added one gets the present time, and a deleted one goes.
#
# With --hold the command runs here, and only its own calls use the copy until it ends. So no other checkout replaces its programs.
set -eu
hold=
[ "$1" != --hold ] || { hold=1; shift; }
copy=$1
shift
if ! command -v flock >/dev/null; then
    echo "There is no flock here, so the build runs in the checkout." >&2
    exec "$@"
fi
"$(dirname "$0")/setup.sh" rsync
mkdir -p "$copy"
if [ "$copy" != "${PHANTOMDB_HELD_COPY:-}" ]; then
    exec 8>"$copy.held"
    flock --nonblock 8 || { echo "Waiting for another build or test run in $copy." >&2; flock 8; }
fi
if [ -n "$hold" ]; then
    PHANTOMDB_HELD_COPY=$copy "$@" 8>&-
    exit
fi
exec 9>"$copy.lock"
flock 9

# Cargo does not notice a change of the compiler's wrappers.
options=--checksum wrappers=$(cksum scripts/direct-calls.sh scripts/test-rustc.sh)
[ "$wrappers" = "$(cat "$copy.wrappers" 2>/dev/null)" ] || options=--ignore-times
rsync --recursive --copy-links --perms "$options" --delete --delete-excluded --exclude=/.git --filter=':- .gitignore' ./ "$copy/"
echo "$wrappers" >"$copy.wrappers"
# The holder's commands may run concurrently.
exec 9>&-
cd "$copy"
# A server that a failed test leaves behind must not inherit the lock.
PHANTOMDB_HELD_COPY=$copy "$@" 8>&-
