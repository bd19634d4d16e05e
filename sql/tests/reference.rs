//! The reference pages in `docs/reference` say what the code says, and nothing else. `UPDATE_GOLDEN=1` rewrites them.

mod errors;
mod functions;
mod settings;

use std::path::Path;

/// Characters in a line of a page.
const WIDTH: usize = 130;

/// Compares a page with the one in `docs/reference`.
fn check(name: &str, page: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(name);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, page).expect("the page can be written");
        return;
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "docs/reference/{name} is out of date: run this test with UPDATE_GOLDEN=1");
}

/// Items with commas in between, in lines of `WIDTH`; all but the first begin with `indent`.
fn listed<S: AsRef<str>>(items: impl IntoIterator<Item = S>, indent: &str) -> String {
    let mut text = String::new();
    let mut line = 0;
    for item in items {
        let item = item.as_ref();
        if line > 0 && line + item.len() + 2 > WIDTH {
            text = text + ",\n" + indent + item;
            line = indent.len() + item.len();
        } else {
            let comma = if line > 0 { ", " } else { "" };
            text = text + comma + item;
            line += comma.len() + item.len();
        }
    }
    text
}
