//! Finding suite files and running each in a schema of its own.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use launcher::wire::{Target, Wire, WireError};
use sqllogictest::{Runner, strict_column_validator};

use crate::runner::{Client, Protocol};
use crate::sessions;

/// What to do with the results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Compare with the file.
    Check,
    /// Write them into the file: the server is the reference (PostgreSQL 15).
    Override,
}

/// Suite files below a path, or the file itself, in a stable order.
pub fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?.path();
        if entry.is_dir() {
            found.extend(files(&entry)?);
        } else if entry.extension().is_some_and(is_suite) {
            found.push(entry);
        }
    }
    found.sort();
    Ok(found)
}

fn is_suite(extension: &OsStr) -> bool {
    extension == "slt" || extension == sessions::EXTENSION
}

/// The number of records of a file that send a statement.
pub fn records(path: &Path) -> io::Result<usize> {
    let text = fs::read_to_string(path)?;
    if is_script(path) {
        let steps = sessions::script::parse(&text).map_err(io::Error::other)?;
        return Ok(steps.iter().filter(|line| matches!(line, sessions::script::Line::Step(_))).count());
    }
    Ok(text.lines().filter(|line| line.starts_with("statement ") || line.starts_with("query ")).count())
}

fn is_script(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == sessions::EXTENSION)
}

/// Runs one file; the text says what failed and on which line.
pub fn run(target: &Target, protocol: Protocol, mode: Mode, path: &Path) -> Result<(), String> {
    if is_script(path) {
        return sessions::run(target, protocol, mode, path);
    }
    let schema = schema_name(path);
    let target = &node_for(target, &schema);
    fresh_schema(target, &schema).map_err(|error| format!("making schema {schema}: {error}"))?;
    let mut runner = Runner::new(|| {
        let client = Client::connect(target, protocol, &schema);
        async move { client }
    });
    runner.with_column_validator(strict_column_validator);
    if ["phantom.executor=batch", "phantom.distribute=always"].iter().any(|it| target.options.contains(it)) {
        // For `skipif`.
        runner.add_label("batch");
    }
    match mode {
        Mode::Check => runner.run_file(path).map_err(|error| error.to_string()),
        Mode::Override => block_on(runner.update_test_file(
            path,
            " ",
            sqllogictest::default_validator,
            sqllogictest::default_normalizer,
            strict_column_validator,
        ))
        .map_err(|error| error.to_string()),
    }
}

/// Chooses a node of a spread cluster by name, so that a file runs on the same one alone and in every share.
fn node_for(target: &Target, schema: &str) -> Target {
    let turn = schema.bytes().map(usize::from).sum::<usize>() % (target.other_ports.len() + 1);
    let port = target.other_ports.get(turn).copied().unwrap_or(target.port);
    Target { port, other_ports: vec![], ..target.clone() }
}

pub(crate) fn schema_name(path: &Path) -> String {
    let stem = path.file_stem().map(|stem| stem.to_string_lossy().to_lowercase()).unwrap_or_default();
    let letters: String = stem.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    format!("slt_{letters}")
}

pub(crate) fn fresh_schema(target: &Target, schema: &str) -> Result<(), WireError> {
    let mut wire = Wire::connect(target, Duration::from_secs(60))?;
    // Notices (does not exist, cascades to) are expected here.
    wire.simple(&format!("DROP SCHEMA IF EXISTS {schema} CASCADE"))?;
    wire.simple(&format!("CREATE SCHEMA {schema}"))?;
    Ok(())
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    futures::executor::block_on(future)
}
