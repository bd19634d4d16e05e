#!/bin/sh
# Installs what the build and the tests need and this machine lacks. Changes nothing on a machine that has it all.
# Each argument adds the tools of one job, such as `cargo` for the build and the Rust tests, or `console`.
set -eu
cd "$(dirname "$0")/.."

cache=${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb
jobs=" $* "
wants() { case $jobs in *" $1 "*) ;; *) return 1 ;; esac; }
if wants sdk; then jobs="$jobs clients "; fi

missing=""
# libclang-cpp.so is another library: it comes with LLVM's own tools and does not serve bindgen.
have_libclang() {
    [ -n "${LIBCLANG_PATH:-}" ] && return 0
    [ "$(uname -s)" = Darwin ] && xcode-select -p >/dev/null 2>&1 && return 0
    ldconfig -p 2>/dev/null | grep -q 'libclang\(-[0-9.]*\)\?\.so' && return 0
    ls /usr/lib/llvm-*/lib/libclang.so* /usr/lib/llvm-*/lib/libclang-[0-9]*.so* 2>/dev/null | grep -q .
}

command -v cargo >/dev/null 2>&1 || {
    echo "setup: cargo is missing; install Rust 1.100 or newer (https://rustup.rs) and run make again" >&2
    exit 1
}
rust=$(rustc --version | cut -d' ' -f2)
case "$(printf '%s\n1.100.0\n' "$rust" | sort -V | head -n 1)" in
    1.100.0) ;;
    *) echo "setup: rustc $rust is too old, 1.100.0 or newer is needed (rustup update stable)" >&2; exit 1 ;;
esac

have_libclang || missing="$missing libclang-dev"           # RocksDB's bindings are generated from its header
command -v c++ >/dev/null 2>&1 || missing="$missing g++"    # RocksDB itself
command -v psql >/dev/null 2>&1 || missing="$missing postgresql-client"
if wants tests || wants clients || wants deploy || wants backups; then
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))' || { echo "setup: Python 3.15 or newer is needed" >&2; exit 1; }
    python3 -c 'import ensurepip' 2>/dev/null || missing="$missing python3-venv"
fi
if wants sysbench; then
    command -v sysbench >/dev/null 2>&1 || missing="$missing sysbench"
fi
if wants pgbouncer; then
    [ -x /usr/sbin/pgbouncer ] || missing="$missing pgbouncer"
fi
if wants replication; then
    command -v mvn >/dev/null 2>&1 || { echo "setup: Debezium's test needs Java 25 and Maven 3.10" >&2; exit 1; }
    command -v pgcopydb >/dev/null 2>&1 || missing="$missing pgcopydb"
    [ -e /usr/lib/postgresql/15/lib/wal2json.so ] || missing="$missing postgresql-15-wal2json"
fi
if wants guard; then
    command -v vgdb >/dev/null 2>&1 || missing="$missing valgrind"
fi
if wants pgo && [ -z "${LLVM_PROFDATA:-}" ]; then
    # The format of a raw profile changes with LLVM's version, and Debian's lags behind rustc's.
    [ -x "$(rustc --print target-libdir)/../bin/llvm-profdata" ] || rustup component add llvm-tools
fi
if wants guard || wants pgo; then
    pgbench --version >/dev/null 2>&1 || missing="$missing postgresql"
fi
if wants clients || wants deploy; then
    command -v curl >/dev/null 2>&1 || missing="$missing curl"
    command -v openssl >/dev/null 2>&1 || missing="$missing openssl"
fi
if wants clients; then
    command -v pg_config >/dev/null 2>&1 || missing="$missing libpq-dev"
fi
is_new_go() { "$1" version 2>/dev/null | grep -Eq 'go1\.(2[7-9]|[3-9][0-9])'; }
# The scripts prefer the cached program, so an old one has to go.
if wants sdk && ! is_new_go "$cache/go/bin/go"; then rm -rf "$cache/go"; fi
if wants sdk && ! is_new_go go && [ ! -x "$cache/go/bin/go" ]; then
    if command -v micromamba >/dev/null 2>&1; then
        micromamba create -q -y -p "$cache/go" --override-channels -c conda-forge 'go-nocgo>=1.27'
    else
        echo "setup: the Go client needs Go 1.27 or newer; install it, or micromamba, which then fetches it" >&2
        exit 1
    fi
fi
if wants clients || wants console; then
    node --version 2>/dev/null | grep -Eq '^v(2[6-9]|[3-9][0-9])\.' || { echo "setup: Node.js 26 or newer is needed (https://nodejs.org)" >&2; exit 1; }
fi
if wants mongodb && [ ! -x "$cache/mongodb/bin/mongod" ]; then
    command -v micromamba >/dev/null 2>&1 || { echo "setup: MongoDB comes from conda-forge; install micromamba" >&2; exit 1; }
    micromamba create -q -y -p "$cache/mongodb" --override-channels -c conda-forge mongodb=8.3 'pymongo>=4.12'
fi
if wants console; then
    [ -n "${CHROMIUM:-}" ] || command -v chromium >/dev/null 2>&1 || missing="$missing chromium"
fi
if wants package; then
    command -v dpkg-shlibdeps >/dev/null 2>&1 || missing="$missing dpkg-dev"
    command -v python3 >/dev/null 2>&1 || missing="$missing python3"
fi
if wants kubernetes; then
    command -v buildah >/dev/null 2>&1 || missing="$missing buildah"
    command -v bwrap >/dev/null 2>&1 || missing="$missing bubblewrap"
    command -v ip >/dev/null 2>&1 || missing="$missing iproute2"
fi
if wants test-package || wants kubernetes; then
    command -v debootstrap >/dev/null 2>&1 || missing="$missing debootstrap"
fi
if wants postgres || wants backups; then
    [ -x /usr/lib/postgresql/15/bin/postgres ] || missing="$missing postgresql-15"
fi
if wants backups; then
    minio=$cache/minio
    if ! command -v minio >/dev/null 2>&1 && [ ! -x "$minio/bin/minio" ]; then
        if command -v micromamba >/dev/null 2>&1; then
            micromamba create -q -y -p "$minio" --override-channels -c conda-forge minio-server
        else
            echo "setup: --store s3 needs minio; install it, or micromamba, which then fetches it" >&2
        fi
    fi
fi
if wants tests && ! clippy-driver --version >/dev/null 2>&1; then
    rustup component add clippy rustfmt
fi

as_root=""
[ "$(id -u)" -eq 0 ] || as_root="sudo"
# Another program may be using apt, as the automatic updates do on a new machine. `apt-get update` cannot wait for its lock.
apt_update() {
    for _ in $(seq 120); do
        output=$(LC_ALL=C $as_root apt-get update -qq 2>&1) && return
        case $output in *"Could not get lock"*) echo "setup: waiting for another use of apt" && sleep 5 ;; *) break ;; esac
    done
    echo "$output" >&2
    return 1
}
# Only unpacked: installing the package would start a service. slapd needs the libldap of its own version, which the system may lack.
if wants slapd && ! ls "$cache"/slapd/usr/lib/*/libldap* >/dev/null 2>&1; then
    apt_update
    libldap=$(apt-cache depends slapd | grep -o -m 1 'libldap[^ ]*')
    rm -rf "$cache/slapd"
    mkdir -p "$cache/slapd"
    (cd "$cache/slapd" && apt-get download -qq libltdl7 libwrap0 slapd "$libldap" && for deb in *.deb; do dpkg-deb -x "$deb" .; done)
fi

if [ -n "$missing" ]; then
    command -v apt-get >/dev/null 2>&1 || { echo "setup: please install:$missing (no apt-get here)" >&2; exit 1; }
    echo "setup: installing$missing"
    apt_update
    # shellcheck disable=SC2086  # a list of words on purpose
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq -o DPkg::Lock::Timeout=600 --no-install-recommends $missing >/dev/null
fi

if wants cargo && [ "$(uname -s)" = Linux ]; then
    # ROCKSDB_LIB_DIR keeps the crate librocksdb-sys from compiling RocksDB. storage/build.rs links our library instead.
    printf '[env]\nPHANTOMDB_ROCKSDB = "%s"\nROCKSDB_LIB_DIR = "%s"\n' "$cache/rocksdb" "$cache/rocksdb" >.cargo/local.toml
    PHANTOMDB_ROCKSDB=$cache/rocksdb scripts/rocksdb.sh debug >/dev/null
fi
if { wants cargo || wants tests; } && ! cargo nextest --version >/dev/null 2>&1; then
    if command -v micromamba >/dev/null 2>&1; then
        micromamba create -q -y -p "$cache/nextest" --override-channels -c conda-forge cargo-nextest
        install -D "$cache/nextest/bin/cargo-nextest" "${CARGO_HOME:-$HOME/.cargo}/bin/cargo-nextest"
        rm -rf "$cache/nextest"
    elif wants tests; then
        cargo install --quiet --locked cargo-nextest
    else
        # Compiling it takes minutes, which a demo or a package does not need.
        echo "setup: to run the Rust tests, first run: cargo install --locked cargo-nextest"
    fi
fi
