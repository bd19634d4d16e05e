//! The child process that decodes an uploaded Parquet file or workbook, so that no such file can end the node.

use crate::{machine, os};
use std::process::Command;
use std::{env, io};

/// The command is not part of `Cli`, because completions list even hidden commands.
pub(crate) const COMMAND: &str = "decode-upload";
/// Other variables may hold secrets.
const INHERITED_VARIABLES: [&str; 2] = ["TMPDIR", "LD_LIBRARY_PATH"];
/// A decoder may use this part of the machine's memory, within these bounds.
const MEMORY_PART: u64 = 16;
const MIN_MEMORY: u64 = 256 << 20;
const MAX_MEMORY: u64 = 1 << 30;

pub(crate) fn command() -> io::Result<Command> {
    let mut command = Command::new(os::own_program()?);
    let inherited = INHERITED_VARIABLES.into_iter().filter_map(|name| Some((name, env::var_os(name)?)));
    // By default the allocator maps 1 GiB before `main`, and a later limit does not apply to that.
    command.arg(COMMAND).env_clear().envs(inherited).env("MIMALLOC_ARENA_RESERVE", "32MiB");
    Ok(command)
}

pub(crate) fn run() -> io::Result<()> {
    os::make_expendable((machine::memory() / MEMORY_PART).clamp(MIN_MEMORY, MAX_MEMORY))?;
    transfer::decode_for_parent()
}
