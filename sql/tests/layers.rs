//! Imports between the modules of each SQL crate go down, and no crate is too large.

use regex::Regex;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// From the bottom up; each `lib.rs` says what each is for.
const LAYERS: &str =
    "txn_error memo cancel catalog ir privilege settings statistics shared info log bind pgcatalog system
    expr table plan resources vector_index node remote access capture analyze window batch row query write exec jobs ddl advice history
    explain plpgsql saga commit_mark replication dispatch follower copy session subscriber saga_runner distributed start";

fn layer(module: &Path) -> Option<usize> {
    LAYERS.split_whitespace().position(|layer| module.starts_with(layer))
}

/// Returns the Rust files below a directory, without the modules `tests` and `testing`.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let paths =
        paths.filter(|path| path.file_stem().is_some_and(|name| name != "tests" && name != "testing"));
    let files = paths.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] });
    files.filter(|file| file.extension().is_some_and(|e| e == "rs")).collect()
}

/// Returns a file's text without the tests at its end.
fn without_tests(text: &str) -> &str {
    text.split_once("#[cfg(test)]\nmod tests {").map_or(text, |(code, _)| code)
}

/// What a module's text names of higher layers, outside of comments and tests.
fn upward(module: &Path, text: &str) -> Vec<PathBuf> {
    static PATHS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"//.*|\b((?:crate|super)::[\w:]*)(?:\{([^;]*)\})?").unwrap());
    let mut named = vec![];
    for found in PATHS.captures_iter(without_tests(text)) {
        let Some(prefix) = found.get(1) else { continue };
        for item in found.get(2).map_or("", |list| list.as_str()).trim_end_matches([',', '\n']).split(',') {
            let mut path = module.to_owned();
            for name in prefix.as_str().split("::").chain(item.trim().split([':', ' ', '{'])) {
                match name {
                    "crate" => path.clear(),
                    "super" => drop(path.pop()),
                    name => path.push(name),
                }
            }
            named.push(path);
        }
    }
    named.retain(|path| layer(path) > layer(module));
    named
}

#[test]
fn no_import_goes_up() {
    for directory in ["catalog", "state", "system", "plan", "runtime", "exec", "ddl", "."] {
        check_crate(&Path::new(env!("CARGO_MANIFEST_DIR")).join(directory).join("src"));
    }
}

/// The compiler's front end takes a crate on one thread, and the crates above it wait. They do not wait for its tests.
#[test]
fn no_crate_exceeds_35_000_lines() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let manifest = fs::read_to_string(root.join("Cargo.toml")).unwrap();
    let (members, _) = manifest.split_once("members = [").unwrap().1.split_once(']').unwrap();
    let members = Vec::from_iter(members.split('"').skip(1).step_by(2));
    assert!(members.contains(&"sql/bind"), "{members:?}");
    for member in members {
        let is_compiled = |file: &&PathBuf| file.starts_with(root.join(member).join("src"));
        let count = |file: &PathBuf| without_tests(&fs::read_to_string(file).unwrap()).lines().count();
        let lines: usize = sources(&root.join(member)).iter().filter(is_compiled).map(count).sum();
        assert!(lines <= 35_000, "split {member}: it has {lines} lines");
    }
}

fn check_crate(root: &Path) {
    let mut wrong = vec![];
    for file in sources(root).iter().filter(|file| !file.ends_with("lib.rs")) {
        let module = file.strip_prefix(root).unwrap().with_extension("");
        assert!(layer(&module).is_some(), "give {module:?} a place in LAYERS");
        let above = upward(&module, &fs::read_to_string(file).unwrap());
        wrong.extend(above.iter().map(|path| format!("{} -> {}", module.display(), path.display())));
    }
    assert!(wrong.is_empty(), "move down what these need: {wrong:#?}");
}

#[test]
fn an_upward_import_is_found_however_it_is_written() {
    let found = |text| upward(Path::new("access/read"), text).len();
    assert_eq!(found("use crate::session::Session;"), 1);
    assert_eq!(found("use crate::{Oid, ddl as d, plan};"), 1);
    assert_eq!(found("use crate::{access, row::run};"), 1);
    assert_eq!(found("fn f() { super::super::write::modify::run() }"), 1);
    assert_eq!(found("use super::lock; // crate::session"), 0);
}
