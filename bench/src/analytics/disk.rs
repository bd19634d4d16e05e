//! What loaded tables take on disk. Logs are left out on both sides: their size follows settings, not the data.

use std::path::PathBuf;

use sqllogic::wire::Target;

use super::stage::{connect, number, statement};
use crate::launch::running::{Running, files_below, size_of_folder};

/// A line for the report.
pub fn compare(node: &Running, postgres: Option<&Target>) -> Result<String, String> {
    statement(node.target(), "CHECKPOINT")?;
    let megabytes = |bytes: u64| bytes as f64 / 1e6;
    let files = files_below(node.data_dir());
    let is_segment = |file: &&(PathBuf, u64)| file.0.extension().is_some_and(|ending| ending == "parquet");
    let columns = megabytes(files.iter().filter(is_segment).map(|file| file.1).sum());
    let log = megabytes(size_of_folder(&node.data_dir().join("log")));
    let ours = megabytes(files.iter().map(|file| file.1).sum()) - log;
    let line = format!("disk: phantomdb {ours:.0} MB, {columns:.0} MB of it columns, and {log:.0} MB of log");
    let Some(postgres) = postgres else { return Ok(line) };
    let theirs = number(&mut connect(postgres)?, "SELECT pg_database_size(current_database())")? as f64 / 1e6;
    Ok(format!("{line}; postgres {theirs:.0} MB: {:.2}x", ours / theirs))
}
