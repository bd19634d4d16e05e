#!/bin/sh
# Compiles RocksDB, from the sources that its crate brings, into $ROCKSDB_LIB_DIR/librocksdb.a, unless it is there.
#
# The crate's own build takes each of 340 files by itself, and nearly all of that time goes into reading the same headers
# again: an hour of CPU time. Here four files include the others, as RocksDB's own `make unity.a` has it: five minutes. A
# plain `cargo build`, without ROCKSDB_LIB_DIR, still works the crate's way.
set -eu
: "${ROCKSDB_LIB_DIR:?is where the library goes; the Makefile sets it}"
[ -e "$ROCKSDB_LIB_DIR/librocksdb.a" ] && exit 0

cd "$(dirname "$0")/.."
cargo fetch --locked --quiet
# The directory of a crate's sources, of the version that Cargo.lock names.
crate() {
    cargo metadata --format-version 1 --locked --offline |
        grep -o "\"manifest_path\":\"[^\"]*/$1-[0-9][^\"]*/Cargo.toml\"" | head -n 1 |
        sed 's/^"manifest_path":"//; s/\/Cargo.toml"$//'
}
lz4=$(crate lz4-sys)/liblz4/lib
zstd=$(crate zstd-sys)/zstd/lib
cd "$(crate librocksdb-sys)"

# What the crate's build.rs gives on Linux, with RocksDB's own -O2. As part of a program, its functions can be inlined; -fPIC
# forbids that. We read none of its per-thread counters. The block cache is charged what the allocator really hands out.
case $(uname -m) in
    x86_64) machine="-msse2" ;;
    aarch64) machine="-march=armv8-a+crc+aes+crypto" ;;
    *) machine="" ;;
esac
flags="-std=c++20 -O2 -fPIE -fno-semantic-interposition -fvisibility-inlines-hidden -ffunction-sections -fdata-sections $machine -w -include cstdint
    -I. -Irocksdb -Irocksdb/include -I$lz4 -I$zstd -DLZ4=1 -DZSTD=1 -DNDEBUG=1
    -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX
    -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT
    -DROCKSDB_RANGESYNC_PRESENT -DROCKSDB_MALLOC_USABLE_SIZE -DNPERF_CONTEXT -DNIOSTATS_CONTEXT"

work=$ROCKSDB_LIB_DIR/work
rm -rf "$work"
mkdir -p "$work"
{ grep -v '^util/build_version.cc$' rocksdb_lib_sources.txt; echo ../build_version.cc; } |
    while read -r source; do
        case $source in
            db/*) part=db ;;
            table/*) part=table ;;
            utilities/*) part=utilities ;;
            *) part=rest ;;
        esac
        echo "#include \"$source\"" >>"$work/$part.cc"
    done

# SstFileWriter evicts what it writes from the page cache, and the C API cannot turn that off. We read these files at once.
# The compiler looks beside the including file first, and so takes this copy.
mkdir "$work/table"
sed 's/invalidate_page_cache(_invalidate_page_cache)/invalidate_page_cache(false)/' rocksdb/table/sst_file_writer.cc \
    >"$work/table/sst_file_writer.cc"
grep -q 'invalidate_page_cache(false)' "$work/table/sst_file_writer.cc" || { echo "rocksdb: the patch no longer applies" >&2; exit 1; }

echo "rocksdb: compiling, about 3 minutes on 2 cores"
# The longest first, two at a time: each takes up to 3 GiB.
# shellcheck disable=SC2086  # a list of words on purpose
printf '%s\n' db rest utilities table |
    xargs -P 2 -I '{}' "${CXX:-c++}" $flags -c "$work/{}.cc" -o "$work/{}.o"
ar crs "$work/librocksdb.a" "$work"/*.o
mv "$work/librocksdb.a" "$ROCKSDB_LIB_DIR/librocksdb.a"
rm -rf "$work"
