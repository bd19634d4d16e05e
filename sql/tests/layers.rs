//! Imports between the crate's modules go down. Those that still go up stand in `layers.txt`, which only gets shorter.

use regex::Regex;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// From the bottom up.
const LAYERS: &str = "oid sqlstate error txn_error aside quote words regex registry types parse extension catalog ir privilege
    kernels expr bind table statistics node pgcatalog plan large_object relational exec plpgsql copy explain jobs saga ddl session";

fn sources(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] });
    files.filter(|file| file.extension().is_some_and(|e| e == "rs") && !file.ends_with("tests.rs")).collect()
}

/// The first names behind `crate::`, without those in comments and tests.
fn imported<'t>(text: &'t str, paths: &Regex) -> Vec<&'t str> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lists = paths.captures_iter(code).filter_map(|found| found.get(1).or(found.get(2)));
    lists
        .flat_map(|list| list.as_str().split(','))
        .filter_map(|path| path.trim().split([':', ' ']).next())
        .collect()
}

#[test]
fn no_new_import_goes_up() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let paths = Regex::new(r"//.*|crate::(?:(\w+)|\{([^;]*)\})").unwrap();
    let layer = |module: &str| LAYERS.split_whitespace().position(|known| known == module);
    let mut upward = BTreeSet::new();
    for file in sources(&root).iter().filter(|file| !file.ends_with("lib.rs")) {
        let name = file.strip_prefix(&root).unwrap().to_str().unwrap();
        let own = layer(name.split(['/', '.']).next().unwrap());
        assert!(own.is_some(), "{name}: give its module a place in LAYERS");
        let text = fs::read_to_string(file).unwrap();
        let above = imported(&text, &paths).into_iter().filter(|module| layer(module) > own);
        upward.extend(above.map(|module| format!("{name} -> {module}")));
    }
    let listed: BTreeSet<String> = include_str!("layers.txt").lines().map(str::to_owned).collect();
    let (new, gone): (Vec<_>, Vec<_>) =
        (upward.difference(&listed).collect(), listed.difference(&upward).collect());
    assert!(new.is_empty(), "move down what these need: {new:#?}");
    assert!(gone.is_empty(), "take these out of layers.txt: {gone:#?}");
}
