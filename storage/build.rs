//! Links RocksDB, and compiles the file system through which it reaches an encrypted directory.

use std::env;
use std::process::{Command, Stdio};

const FILE_SYSTEM: &str = "src/engine/lsm/file_system.cc";
const ROCKSDB_SCRIPT: &str = "../scripts/rocksdb.sh";

fn main() {
    compile_file_system();
    // Without `make setup`, and on other systems than Linux, `librocksdb-sys` compiles and links RocksDB itself.
    println!("cargo::rerun-if-env-changed=PHANTOMDB_ROCKSDB");
    if env::var_os("PHANTOMDB_ROCKSDB").is_some() {
        link_rocksdb();
    }
}

fn compile_file_system() {
    println!("cargo::rerun-if-changed={FILE_SYSTEM}");
    let rocksdb = env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR").expect("librocksdb-sys names its sources");
    // As in scripts/rocksdb.sh: with RTTI, and with NDEBUG, on which the layout of classes may depend.
    cc::Build::new()
        .cpp(true)
        .std("c++23")
        .define("NDEBUG", "1")
        .flag(format!("-isystem{rocksdb}/rocksdb/include"))
        .file(FILE_SYSTEM)
        .compile("phantomdb_file_system");
}

/// Each profile has its own library, which the one variable that `librocksdb-sys` reads cannot express.
fn link_rocksdb() {
    let profile = env::var("PROFILE").expect("cargo sets it");
    let script = Command::new(ROCKSDB_SCRIPT).arg(profile).stderr(Stdio::inherit()).output();
    let script = script.expect("the script is part of the checkout");
    assert!(script.status.success(), "{ROCKSDB_SCRIPT} failed");
    let directory = String::from_utf8(script.stdout).expect("cargo needs paths in UTF-8");
    let directory = directory.trim_end();
    println!("cargo::rerun-if-changed={ROCKSDB_SCRIPT}");
    println!("cargo::rerun-if-changed={directory}/librocksdb.a");
    println!("cargo::rustc-link-search=native={directory}");
    println!("cargo::rustc-link-lib=static:-bundle=rocksdb");
}
