//! Runs `phantomdb`. Secrets go through its environment and standard input, since arguments show in the list of processes.

use crate::error::{Error, Result};
use std::io::{Write, read_to_string};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// Returns the standard output. Without a `timeout`, a silent node would stop all repairs of its cluster.
pub(super) fn run(
    arguments: &[&str],
    variable: (&str, &str),
    input: &str,
    timeout: Duration,
) -> Result<String> {
    let mut child = Command::new("phantomdb")
        .args(arguments)
        .envs([variable])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
    let ((mut stdin, stdout), stderr) = pipes.expect("all are piped");
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        // A command that does not read its input has failed, and says why.
        scope.spawn(move || stdin.write_all(input.as_bytes()));
        scope.spawn(move || sender.send(read_to_string(stdout)));
        let errors = scope.spawn(move || read_to_string(stderr));
        let Ok(output) = receiver.recv_timeout(timeout) else {
            child.kill()?;
            child.wait()?;
            return Err(Error::Timeout);
        };
        match child.wait()? {
            status if status.success() => Ok(output?),
            status => Err(Error::Command(format!(
                "{} ({status})",
                errors.join().expect("reading does not panic")?.trim()
            ))),
        }
    })
}
