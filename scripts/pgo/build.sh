#!/bin/sh
# build.sh TARGET STAGE…: builds the server with profile-guided optimization, into TARGET/pgo/release. Only our own crates are
# compiled twice. The stages are instrument, train and optimize.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
export CARGO_BUILD_BUILD_DIR="$1"
work=$1/pgo
shift

# build DIRECTORY FLAGS. Cargo keeps the results of each wrapper apart.
build() {
    mkdir -p "$1"
    printf '#!/bin/sh\nexec "%s" "%s" "$@"\n' "$here/rustc.sh" "$2" >"$1/rustc.sh"
    chmod +x "$1/rustc.sh"
    RUSTC_WORKSPACE_WRAPPER=$1/rustc.sh CARGO_TARGET_DIR=$1 cargo build --locked --release --workspace --bin phantomdb
}

train() {
    rm -rf "$work/raw"
    "$here/train.sh" "$work/instrumented/release/phantomdb"
    # Functions that never ran are left out, and so are optimized as usual.
    "${LLVM_PROFDATA:-$(rustc --print target-libdir)/../bin/llvm-profdata}" \
        merge --sparse -o "$work/server.profdata" "$work/raw"
}

for stage; do
    case $stage in
        instrument) build "$work/instrumented" "-Cprofile-generate=$work/raw" ;;
        train) train ;;
        # What ran rarely may be hot for somebody else: it is not optimized for size.
        optimize) build "$work" "-Cprofile-use=$work/server.profdata -Cllvm-args=-pgso=false" ;;
        *) echo "pgo: there is no stage $stage" >&2; exit 2 ;;
    esac
done
