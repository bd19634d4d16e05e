#!/bin/sh
# Cargo's RUSTC_WRAPPER for `make test-unit`: large test programs are compiled without optimization. What they link stays as the
# release build has it, which no profile of Cargo can say. Optimizing them takes far longer than their tests run; not so the
# unit tests of `sql`, which crash a million sagas.
case " $* " in
*" sql/tests/main.rs "* | *" --crate-name sql_"*" --test "* | *" --crate-name server "*" --test "*)
    exec "$@" -C opt-level=0 -C debug-assertions=off -C debuginfo=0
    ;;
esac
exec "$@"
