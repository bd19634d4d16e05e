//! `phantomdb restore` and `phantomdb backup verify`.

use std::path::Path;
use std::process::{Command, Stdio};

use super::Rig;
use super::schedule::Moment;

/// The command that restores a moment, or else the newest state.
pub(super) fn restore(rig: &Rig, location: &str, to: Option<&Moment>, data_dir: &Path) -> Command {
    let mut command = phantomdb(rig);
    command.args(["restore", "--from", location, "--data-dir"]).arg(data_dir);
    if let Some(moment) = to {
        command.args(["--to", &moment.to_string()]);
    }
    command
}

pub(super) fn verify(rig: &Rig, location: &str) -> Result<(), String> {
    succeed(phantomdb(rig).args(["backup", "verify", location]))
}

/// Runs a command to its end. The error has its arguments and what it printed, but not its environment with the keys.
pub(super) fn succeed(command: &mut Command) -> Result<(), String> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let output = command.output().map_err(|error| format!("{line}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = [output.stdout, output.stderr].concat();
    Err(format!("{line}: {}: {}", output.status, String::from_utf8_lossy(&printed).trim()))
}

fn phantomdb(rig: &Rig) -> Command {
    let mut command = Command::new(&rig.model.binary);
    command.envs(rig.model.environment.iter().map(|(name, value)| (name, value))).stdin(Stdio::null());
    command
}
