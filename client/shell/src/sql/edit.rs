//! `\e`, which runs the user's text editor.

use crate::import::about;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::SystemTime;
use transfer::{Error, Result};

/// Returns the text that the user has saved, or `None` if the editor has ended without saving.
pub(super) fn edit_text(text: &[u8]) -> Result<Option<Vec<u8>>> {
    let mut file = tempfile::Builder::new().prefix("phantomdb.").suffix(".sql").tempfile()?;
    file.write_all(text)?;
    // Saving changes this time even if it happens within the same tick of the clock.
    file.as_file().set_modified(SystemTime::UNIX_EPOCH)?;
    edit_file(file.path())
}

/// Returns the file's content, or `None` if the editor has ended without saving.
pub(super) fn edit_file(path: &Path) -> Result<Option<Vec<u8>>> {
    let chosen = ["PSQL_EDITOR", "EDITOR", "VISUAL"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok().filter(|line| !line.trim().is_empty()));
    let editor = chosen.as_deref().unwrap_or("vi");
    let modified = || fs::metadata(path).and_then(|file| file.modified()).ok();
    let before = modified();
    let status =
        Command::new("sh").args(["-c", &format!("exec {editor} \"$1\""), "sh"]).arg(path).status()?;
    if !status.success() {
        return Err(Error::input(format!("the editor {editor} has failed with {status}")));
    }
    (modified() != before).then(|| fs::read(path).map_err(|error| about(path, error))).transpose()
}
