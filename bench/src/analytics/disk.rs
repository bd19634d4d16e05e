//! What loaded tables take on disk. Logs are left out on both sides: their size follows settings, not the data.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;

use launcher::running::{Running, files_below};
use launcher::wire::Target;

use super::stage::{connect, number, statement};

/// A line for the report.
pub fn compare(node: &Running, postgres: Option<&Target>) -> Result<String, String> {
    statement(node.target(), "CHECKPOINT")?;
    let mut files = files_below(node.data_dir());
    // A loaded file may have two names: it counts once, under the engine's, which sorts first.
    files.sort();
    let mut seen = HashSet::new();
    files.retain(|file| fs::metadata(&file.0).is_ok_and(|found| seen.insert(found.ino())));
    let megabytes = |part: &str| {
        let chosen = files.iter().filter(|file| file.0.to_string_lossy().contains(part));
        chosen.map(|file| file.1).sum::<u64>() as f64 / 1e6
    };
    let (columns, staged, log) = (megabytes(".parquet"), megabytes("/staged-"), megabytes("/phantomdb/log/"));
    let ours = megabytes("") - log;
    let parts = format!("{columns:.0} MB columns, {staged:.0} MB staged by loads");
    let line = format!("disk: phantomdb {ours:.0} MB ({parts}), and {log:.0} MB of log");
    let Some(postgres) = postgres else { return Ok(line) };
    let theirs = number(&mut connect(postgres)?, "SELECT pg_database_size(current_database())")? as f64 / 1e6;
    Ok(format!("{line}; postgres {theirs:.0} MB: {:.2}x", ours / theirs))
}
