//! `phantomdb restore` and `phantomdb backup verify`.

use std::path::Path;
use std::process::{Command, Stdio};

use super::Harness;
use super::schedule::Timestamp;

/// The command that restores a timestamp, or else the newest state.
pub(crate) fn restore(harness: &Harness, location: &str, to: Option<&Timestamp>, data_dir: &Path) -> Command {
    let mut command = phantomdb(harness);
    command.args(["restore", "--from", location, "--data-dir"]).arg(data_dir);
    if let Some(instant) = to {
        command.args(["--to", &instant.to_string()]);
    }
    command
}

pub(crate) fn verify(harness: &Harness, location: &str) -> Result<(), String> {
    succeed(phantomdb(harness).args(["backup", "verify", location]))
}

/// Runs a command to its end. The error has its arguments and what it printed, but not its environment with the keys.
pub(crate) fn succeed(command: &mut Command) -> Result<(), String> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let output = command.output().map_err(|error| format!("{line}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = [output.stdout, output.stderr].concat();
    Err(format!("{line}: {}: {}", output.status, String::from_utf8_lossy(&printed).trim()))
}

fn phantomdb(harness: &Harness) -> Command {
    let mut command = Command::new(&harness.model.binary);
    command.envs(harness.model.environment.iter().map(|(name, value)| (name, value))).stdin(Stdio::null());
    command
}
