#!/bin/sh
# rustc.sh FLAGS RUSTC ARGUMENT…: compiles one of our own crates for a stage of build.sh.
flags=$1
shift
# A profile finds functions by their symbols. These depend on the metadata, which Cargo derives from the wrapper's path.
for argument; do
    shift
    case $argument in
        metadata=*) argument=metadata=$CARGO_PKG_NAME ;;
        build_script_build | --test | --print*) flags="" ;;
    esac
    set -- "$@" "$argument"
done
# Under full RELRO, rustc routes each call between crates through the global offset table, which costs a short statement many
# cache misses and mispredictions. `-z now` restores full RELRO in the linked program.
[ "$(uname -s)" != Linux ] || flags="$flags -Crelro-level=partial -Clink-arg=-Wl,-z,now"
# shellcheck disable=SC2086  # a list of words on purpose
exec "$@" $flags
