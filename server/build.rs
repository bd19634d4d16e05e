//! Compiles the allocator, and chooses link arguments.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// They make the binary smaller or faster. Each is used only if a program that is linked with it here runs here: a distribution's
/// Rust may link with GNU ld, which folds nothing, and an older C library does not load packed relocations.
const ARGUMENTS: [&str; 3] = [
    // Functions with the same code become one; data is not folded. Rust promises functions no addresses of their own, and so the
    // level `safe`, for want of tables that rustc does not write, folds none of them. A backtrace may name a function's twin.
    "-Wl,--icf=all",
    // A bit instead of 24 bytes for each pointer in the program's data. It needs glibc 2.36: `packaging/build.sh` says so.
    "-Wl,-z,pack-relative-relocs",
    // Huge pages (`src/huge_pages.rs`) need addresses and file offsets that agree modulo their size.
    "-Wl,-z,max-page-size=0x200000",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    compile_mimalloc();
    if variable("TARGET") != variable("HOST") || !variable("TARGET").ends_with("-linux-gnu") {
        return;
    }
    let directory = PathBuf::from(variable("OUT_DIR"));
    for argument in ARGUMENTS.into_iter().filter(|argument| works(argument, &directory)) {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
}

fn variable(name: &str) -> String {
    env::var(name).expect("cargo sets it")
}

/// Without large pages, for which `libmimalloc-sys` has no feature. With them each thread keeps 4 MiB for every size class from
/// 84 to 512 KiB, which no other thread can release: hundreds of megabytes after a few large queries.
fn compile_mimalloc() {
    let include = PathBuf::from(variable("DEP_MIMALLOC_INCLUDE_DIR"));
    let mut build = cc::Build::new();
    build.file(include.with_file_name("src").join("static.c")).include(include).opt_level(3).warnings(false);
    build.flags(["-DMI_ENABLE_LARGE_PAGES=0", "-DMI_MALLOC_OVERRIDE", "-DMI_DEBUG=0", "-DNDEBUG"]);
    build.flags(["-fno-builtin-malloc", "-ftls-model=initial-exec"]);
    if variable("CARGO_CFG_TARGET_VENDOR") == "apple" {
        build.flags(["-DMI_OSX_ZONE=1", "-DMI_OSX_INTERPOSE=1"]);
    }
    build.compile("allocator");
}

/// Links as cargo will link the binary.
fn works(argument: &str, directory: &Path) -> bool {
    let (source, program) = (directory.join("probe.rs"), directory.join("probe"));
    std::fs::write(&source, "fn main() {}").expect("the directory is this script's");
    let mut rustc = Command::new(env::var_os("RUSTC").expect("cargo sets it"));
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    rustc.args(flags.split('\x1f').filter(|flag| !flag.is_empty()));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.arg("-Clink-arg=-Wl,--fatal-warnings").arg(format!("-Clink-arg={argument}"));
    rustc.arg(source).arg("-o").arg(&program);
    succeeds(&mut rustc) && succeeds(&mut Command::new(program))
}

fn succeeds(command: &mut Command) -> bool {
    command.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}
