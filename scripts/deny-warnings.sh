#!/bin/sh
# Runs a Cargo command, and fails if it prints a warning about a source file. Cargo repeats those of crates that are up to date.
set -u
output=$(CARGO_TERM_COLOR=never CARGO_TERM_QUIET=false "$@" 2>&1)
status=$?
printf '%s\n' "$output"
[ $status = 0 ] && ! printf '%s\n' "$output" | grep -q '^warning: .* generated [0-9]* warning'
