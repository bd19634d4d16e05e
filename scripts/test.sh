#!/bin/sh
# Runs the parts of `make test`: test.sh JOBS GROUP...
#
# A group is a list of make targets. Groups run in order, and up to JOBS parts of a group run concurrently. Only a failure
# of test-build stops the run early. Each part writes to its own log; the logs of failed parts are printed at the end.
# A group of the form `idle:PART` runs beside all later groups, on the CPU time that they leave.
set -eu
logs=target/test-logs

# The CPU time of child processes, from files with the output of `times`.
cpu_seconds() { awk -F '[ms ]+' 'FNR == 2 { sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%d", sum }' "$@"; }

passed() { [ -e "$logs/$1.ok" ] && [ ! -e "$logs/$1.FAIL" ]; }

# Runs one part and prints its result and its time.
if [ "$1" = --part ]; then
    part=$2 began=$(date +%s) result=FAIL built=--assume-old=test-build
    [ "$part" != test-build ] || built=
    if make --no-print-directory --assume-old=setup $built "$part" >"$logs/$part.log" 2>&1; then
        result=ok
    fi
    # A part that an earlier, killed run has left behind can end at any time. So a failure has its own file.
    touch "$logs/$part.$result"
    times >"$logs/$part.times"
    printf '%-4s  %-16s %5d s, %5d s of CPU\n' "$result" "$part" $(($(date +%s) - began)) "$(cpu_seconds "$logs/$part.times")"
    sed -En 's/^ *((SLOW \[ |--share |Summary \[).*)/        \1/p' "$logs/$part.log"
    exit
fi

jobs=$1
shift
rm -rf "$logs"
mkdir -p "$logs"
echo "make test: each part writes to $logs/PART.log; the first run also compiles the dependencies"
began=$(date +%s) started= failed=
for group; do
    echo "run   $group"
    started="$started ${group#idle:}"
    case $group in
        idle:*) nice -n 19 "$0" --part "${group#idle:}" & ;;
        *) echo "$group" | xargs -n 1 -P "$jobs" "$0" --part ;;
    esac
    case " $group " in *" test-build "*) passed test-build || break ;; esac
done
wait
for part in $started; do
    passed "$part" || failed="$failed $part"
done

for part in $failed; do
    printf '\n==== make %s (%s, without the tests that passed)\n' "$part" "$logs/$part.log"
    sed -E '/^(ok  | *(PASS \[|Compiling |Checking ))/d' "$logs/$part.log"
done
seconds=$(($(date +%s) - began))
elapsed="$((seconds / 60)) min $((seconds % 60)) s ($(($(cpu_seconds "$logs"/*.times) / 60)) min of CPU)"
[ -z "$failed" ] || { echo "make test: FAILED after $elapsed:$failed"; exit 1; }
echo "make test: passed in $elapsed"
