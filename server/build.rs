//! Chooses link arguments.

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
    if variable("TARGET") != variable("HOST") || !variable("TARGET").ends_with("-linux-gnu") {
        return;
    }
    let directory = PathBuf::from(variable("OUT_DIR"));
    link_compiler_libraries_statically(&directory);
    for argument in ARGUMENTS.into_iter().filter(|argument| works(argument, &directory)) {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
}

/// The program then needs only glibc, whichever compiler built it. rustc names these libraries itself, so options such as
/// `-static-libstdc++` have no effect. Instead the linker finds these scripts before it finds the shared libraries.
fn link_compiler_libraries_statically(directory: &Path) {
    for (name, archives) in
        [("libstdc++.so", "-l:libstdc++.a"), ("libgcc_s.so", "-l:libgcc_eh.a -l:libgcc.a")]
    {
        std::fs::write(directory.join(name), format!("GROUP({archives})"))
            .expect("the directory is this script's");
    }
    println!("cargo::rustc-link-arg-bins=-L{}", directory.display());
}

fn variable(name: &str) -> String {
    env::var(name).expect("cargo sets it")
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
