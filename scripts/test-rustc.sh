#!/bin/sh
# Cargo's RUSTC_WRAPPER for `make test-unit`: the largest test programs are compiled without optimization. What they link stays
# as the release build has it, which no profile of Cargo can say. Optimizing them takes far longer than their tests run.
case " $* " in
*" --crate-name sql "*" --test "* | *" --crate-name sql_"*" --test "* | *" --crate-name server "*" --test "*)
    exec "$@" -C opt-level=0 -C debug-assertions=off -C debuginfo=0
    ;;
esac
exec "$@"
