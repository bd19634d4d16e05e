//! Describes the command line in the formats of other tools: completions for shells, and man pages.

use crate::cli::Cli;
use clap::CommandFactory;
use clap_complete::Shell;
use std::path::Path;

/// The script that completes commands and options in that shell.
pub fn completions(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "phantomdb", &mut script);
    script
}

/// Writes `phantomdb.1`, and a page for each command, into a directory that is made if it is missing.
pub fn write_pages(dir: &Path) -> Result<(), String> {
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), dir))
        .map_err(|error| format!("cannot write to {}: {error}", dir.display()))
}
