//! Compiles the file system through which RocksDB reaches an encrypted directory.

const SOURCE: &str = "src/engine/lsm/file_system.cc";

fn main() {
    println!("cargo:rerun-if-changed={SOURCE}");
    let rocksdb = std::env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR").expect("librocksdb-sys names its sources");
    // As in scripts/rocksdb.sh: with RTTI, and with NDEBUG, on which the layout of classes may depend.
    cc::Build::new()
        .cpp(true)
        .std("c++23")
        .define("NDEBUG", "1")
        .flag(format!("-isystem{rocksdb}/rocksdb/include"))
        .file(SOURCE)
        .compile("phantomdb_file_system");
}
