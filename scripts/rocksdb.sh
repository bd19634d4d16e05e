#!/bin/sh
# rocksdb.sh debug|release: prints the directory that has librocksdb.a for that profile, and first makes it if it is missing.
#
# The crate's own build takes each of 340 files by itself, and nearly all of that time goes into reading the same headers
# again: an hour of CPU time. Here four files include the others, as RocksDB's own `make unity.a` has it. A debug build takes
# conda-forge's library of the same version instead, where micromamba is installed.
set -eu
cd "$(dirname "$0")/.."
version=$(grep -A1 '"librocksdb-sys"' Cargo.lock | sed -n 's/^version = ".*+\(.*\)"/\1/p')
kind=compiled
if [ "$1" = debug ] && command -v micromamba >/dev/null; then kind=conda; fi
directory=${PHANTOMDB_ROCKSDB:?make setup sets it}/$version-$kind-$(cksum <scripts/rocksdb.sh | cut -d' ' -f1)
echo "$directory"

mkdir -p "$directory"
exec 9>"$directory/lock"
flock 9
[ -e "$directory/librocksdb.a" ] && exit 0
work=$directory/work
rm -rf "$work"
mkdir "$work"
# Cargo watches the library, and would build again if it were newer than the start of the build that made it.
finish() { touch -d @0 "$work/librocksdb.a" && mv "$work/librocksdb.a" "$directory" && rm -rf "$work"; }

if [ $kind = conda ]; then
    cd "$work"
    micromamba create -q -y -p "$work/conda" --override-channels -c conda-forge --no-deps "rocksdb=$version=*_default" >&2
    cp conda/lib/librocksdb.a .
    # That library can also compress with Snappy and zlib. A release could not read such files, so any such call stops the process.
    nm -u librocksdb.a | grep -Eo '\b(_Z[A-Z]+6snappy|inflate|deflate)\w*' | sort -u |
        sed 's/.*/__attribute__((weak)) void &(void) { __builtin_trap(); }/' | "${CC:-cc}" -x c -c -o unused.o -
    ar rs librocksdb.a unused.o
    finish
    exit
fi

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

echo "rocksdb: compiling, which takes a few minutes" >&2
# The longest first, two at a time: each takes up to 3 GiB.
# shellcheck disable=SC2086  # a list of words on purpose
printf '%s\n' db rest utilities table |
    xargs -P 2 -I '{}' "${CXX:-c++}" $flags -c "$work/{}.cc" -o "$work/{}.o"
ar crs "$work/librocksdb.a" "$work"/*.o
finish
