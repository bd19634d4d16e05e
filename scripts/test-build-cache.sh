#!/bin/sh
# `make test-build-cache`: at-fixed-path.sh reuses a build of identical sources, and never one of other sources.
# Lints are reported whether or not a crate is compiled again.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CARGO_TARGET_DIR="$work/target" CARGO_BUILD_BUILD_DIR="$work/target"

# expect WHAT PATTERN: builds and runs the program. The files look old, as those of an unpacked archive do.
expect() {
    find . -exec touch -t 200001010000 {} +
    output=$("$here/at-fixed-path.sh" "$work/copy" cargo run --verbose --offline 2>&1) || true
    echo "$output" | grep -q "$2" || { printf 'FAIL  %s\n%s\n' "$1" "$output"; exit 1; }
    echo "ok    $1"
}

mkdir -p "$work/first/src" "$work/first/assets" "$work/first/scripts"
cd "$work/first"
touch scripts/direct-calls.sh scripts/test-rustc.sh
printf '[package]\nname = "sample"\nedition = "2024"\n' >Cargo.toml
echo 'mod value; fn main() { println!("value {}, assets {}", value::VALUE, env!("ASSETS")); }' >src/main.rs
echo 'pub const VALUE: u8 = 1;' >src/value.rs
cat >build.rs <<'END'
fn main() {
    println!("cargo::rerun-if-changed=assets");
    println!("cargo::rustc-env=ASSETS={}", std::fs::read_dir("assets").unwrap().count());
}
END
expect "a first build" "value 1, assets 0"

cp -R "$work/first" "$work/second"
cd "$work/second"
expect "another checkout reuses it" "Fresh sample"
echo 'pub const VALUE: u8 = 2;' >src/value.rs
expect "a changed file of the same size and time" "value 2, assets 0"
touch assets/new
expect "an added file" "value 2, assets 1"
rm assets/new
expect "a deleted file" "value 2, assets 0"
echo changed >scripts/test-rustc.sh
expect "a changed compiler wrapper" "Compiling sample"
mv src/value.rs src/two.rs
echo 'pub const VALUE: u8 = 3;' >src/three.rs
ln -s two.rs src/value.rs
expect "a link" "value 2, assets 0"
ln -sf three.rs src/value.rs
expect "a link to another file" "value 3, assets 0"

held() { "$here/at-fixed-path.sh" --hold "$work/copy" "$@"; }
held "$here/at-fixed-path.sh" "$work/copy" true
held sh -c '! flock --nonblock "$0" true' "$work/copy.held" || { echo "FAIL  a held copy admits others"; exit 1; }
echo "ok    a held copy admits only its holder"

rm src/value.rs
expect "a deleted module" "file not found for module"

# expect_lints WHAT STATUS: builds the tests as `make lint-build` does.
expect_lints() {
    status=0
    output=$(PHANTOMDB_CI_BUILD=1 RUSTC_WRAPPER="$here/test-rustc.sh" RUSTC_WORKSPACE_WRAPPER="$here/direct-calls.sh" \
        "$here/deny-warnings.sh" cargo build --offline --lib --tests) || status=$?
    [ $status = "$2" ] && echo "$output" | grep -q Finished || { printf 'FAIL  %s\n%s\n' "$1" "$output"; exit 1; }
    echo "ok    $1"
}

rm build.rs src/main.rs
echo 'pub fn one() -> u8 { 1 }' >src/lib.rs
expect_lints "a library without a lint" 0
echo 'pub fn one() -> u8 { return 1; }' >src/lib.rs
expect_lints "a lint in a library" 1
expect_lints "a lint in a library that is up to date" 1
printf '[lib]\nname = "untested"\ntest = false\n' >>Cargo.toml
expect_lints "a lint in a library without unit tests" 1
