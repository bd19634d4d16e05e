#!/bin/sh
# test.sh [PART…]: runs parts of tests/parts.sh, by default those of `make test`, and with FULL=1 those of `make test-full`.
#
# Only a failed build stops the run early. Each part writes to its own log, and the logs of failed parts are printed at the end.
set -eu
cd "$(dirname "$0")/.."
logs=target/test-logs

# The CPU time of child processes, from files with the output of `times`.
cpu_seconds() { awk -F '[ms ]+' 'FNR == 2 { sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%d", sum }' "$@"; }

# Runs one part and prints its result and its time.
if [ "${1:-}" = --part ]; then
    part=$2 began=$(date +%s) result=FAIL
    if tests/parts.sh "$part" >"$logs/$part.log" 2>&1; then result=ok; fi
    touch "$logs/$part.$result"
    times >"$logs/$part.times"
    printf '%-4s  %-14s %5d s, %5d s of CPU\n' "$result" "$part" $(($(date +%s) - began)) "$(cpu_seconds "$logs/$part.times")"
    sed -En 's/^ *((SLOW \[ |Summary \[).*)/        \1/p' "$logs/$part.log"
    exit
fi

# Groups run in order, and two parts of a group at a time. A node that is starved of CPU loses its lease, so parts with
# several nodes have their own group. A group `idle:PART` runs beside all later groups, on the CPU time that they leave.
if [ $# -gt 0 ]; then
    set -- build "$*"
elif [ -n "${FULL:-}" ]; then
    set -- "build lint" idle:simulated rust "sql smoke diff dumps orms commands" \
        "failover distributed follower services mixed placed upgrade" console
else
    set -- "build lint" idle:simulated rust "sql smoke commands" "services failover mixed placed" console
fi

scripts/setup.sh tests postgres slapd clients deploy sdk console ${FULL:+backups}
rm -rf "$logs"
mkdir -p "$logs"
echo "make test: each part writes to $logs/PART.log; the first run also compiles the dependencies"
began=$(date +%s) started= failed=
for group; do
    echo "run   $group"
    started="$started ${group#idle:}"
    case $group in
        idle:*) nice -n 19 scripts/test.sh --part "${group#idle:}" & ;;
        *) echo "$group" | xargs -n 1 -P 2 scripts/test.sh --part ;;
    esac
    [ -e "$logs/build.ok" ] || break
done
wait
for part in $started; do
    [ -e "$logs/$part.ok" ] || failed="$failed $part"
done

for part in $failed; do
    printf '\n==== make test T=%s (%s, without the tests that passed)\n' "$part" "$logs/$part.log"
    sed -E '/^(ok  | *(PASS \[|Compiling |Checking ))/d' "$logs/$part.log"
done
seconds=$(($(date +%s) - began))
elapsed="$((seconds / 60)) min $((seconds % 60)) s ($(($(cpu_seconds "$logs"/*.times) / 60)) min of CPU)"
[ -z "$failed" ] || { echo "make test: FAILED after $elapsed:$failed"; exit 1; }
echo "make test: passed in $elapsed"
