//! The file of earlier entries. It has a JSON string on each line, and only its owner can read it.

use crate::print::report;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

/// A file with twice as many entries is cut to this number.
pub(super) const KEPT_ENTRIES: usize = 1000;

pub(super) struct HistoryFile {
    path: Option<PathBuf>,
}

impl HistoryFile {
    pub(super) fn new() -> HistoryFile {
        let path = std::env::var_os("PHANTOMDB_SQL_HISTORY").map(PathBuf::from);
        HistoryFile { path: path.or_else(|| Some(std::env::home_dir()?.join(".phantomdb_history"))) }
    }

    pub(super) fn load(&self) -> Vec<String> {
        let Some(path) = &self.path else { return vec![] };
        let text = fs::read_to_string(path).unwrap_or_default();
        let mut entries: Vec<String> =
            text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        if entries.len() > 2 * KEPT_ENTRIES {
            entries.drain(..entries.len() - KEPT_ENTRIES);
            // The next entry reports a file that cannot be written.
            let _ = fs::write(path, String::from_iter(entries.iter().map(|entry| line(entry))));
        }
        entries
    }

    /// An entry that begins with a space or may contain a secret stays out of the file.
    pub(super) fn append(&mut self, entry: &str) {
        let is_secret = entry.starts_with(' ')
            || entry.split_once("://").is_some_and(|(_, url)| url.contains('@'))
            || ["password", "passphrase", "secret"].iter().any(|word| entry.to_lowercase().contains(word));
        let Some(path) = self.path.as_ref().filter(|_| !is_secret) else { return };
        let file = File::options().create(true).append(true).mode(0o600).open(path);
        if let Err(error) = file.and_then(|mut file| file.write_all(line(entry).as_bytes())) {
            report(&format!("cannot save the history in {}: {error}", path.display()));
            self.path = None;
        }
    }
}

fn line(entry: &str) -> String {
    format!("{}\n", serde_json::json!(entry))
}
