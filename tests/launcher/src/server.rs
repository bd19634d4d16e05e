//! A server's process tree. Dropping it kills the tree, so that a failed test leaves no process behind.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use crate::wire::{Target, Wire, WireError};
use crate::{LaunchError, io_error};

/// How often a starting server is polled for readiness.
pub(crate) const POLL: Duration = Duration::from_millis(10);

/// A running server.
#[derive(Debug)]
pub struct Server {
    name: &'static str,
    child: Child,
    /// Where clients connect.
    pub target: Target,
}

impl Server {
    /// Starts a command in a process group of its own.
    pub fn spawn(name: &'static str, mut command: Command, target: Target) -> Result<Server, LaunchError> {
        command.process_group(0);
        let child = command.spawn().map_err(io_error(format!("starting {name}")))?;
        Ok(Server { name, child, target })
    }

    /// Waits until a client has run a statement; returns how long that took.
    pub fn wait_ready(&mut self, limit: Duration) -> Result<Duration, LaunchError> {
        let began = Instant::now();
        loop {
            if let Some(status) = self.ended()? {
                return Err(LaunchError::Ended(self.name, status));
            }
            if probe(&self.target).is_ok() {
                return Ok(began.elapsed());
            }
            if began.elapsed() > limit {
                return Err(LaunchError::NotReady(self.name, limit));
            }
            std::thread::sleep(POLL);
        }
    }

    /// How it ended, if it has.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>, LaunchError> {
        self.child.try_wait().map_err(io_error("waiting for the server"))
    }

    /// The process id of the server's first process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// kill -9 of the whole process group, and waits for its end.
    pub fn kill(&mut self) {
        self.signal(libc::SIGKILL);
        // The child has been waited for if this fails; nothing is left to do then.
        let _ = self.child.wait();
    }

    /// Requests a clean shutdown and waits.
    pub fn stop(&mut self, limit: Duration) -> Result<ExitStatus, LaunchError> {
        // PostgreSQL takes SIGTERM for "wait for the clients"; SIGINT is the clean shutdown of both servers.
        self.signal(libc::SIGINT);
        self.wait_end(limit)
    }

    /// SIGTERM, as a service manager sends it, and waits.
    pub fn terminate(&mut self, limit: Duration) -> Result<ExitStatus, LaunchError> {
        self.signal(libc::SIGTERM);
        self.wait_end(limit)
    }

    fn wait_end(&mut self, limit: Duration) -> Result<ExitStatus, LaunchError> {
        let began = Instant::now();
        loop {
            if let Some(status) = self.ended()? {
                return Ok(status);
            }
            if began.elapsed() > limit {
                self.kill();
                return Err(LaunchError::Failed(format!("{} did not stop within {limit:?}", self.name)));
            }
            std::thread::sleep(POLL);
        }
    }

    /// Sends a signal to the whole process group.
    pub fn signal(&self, signal: libc::c_int) {
        let group = libc::pid_t::try_from(self.child.id()).expect("a pid fits pid_t");
        // SAFETY: kill takes two integers and touches no memory of ours; the group is the child's own.
        unsafe { libc::kill(-group, signal) };
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            self.kill();
        }
    }
}

fn probe(target: &Target) -> Result<(), WireError> {
    let mut wire = Wire::connect(target, Duration::from_secs(5))?;
    wire.simple("SELECT 1").map(|_| ())
}

/// A new directory for a harness's servers, removed when it is dropped.
pub fn temp_dir(harness: &str, work_dir: &Path) -> Result<tempfile::TempDir, LaunchError> {
    let dir = tempfile::Builder::new().prefix(&format!("phantomdb-{harness}-")).tempdir_in(work_dir);
    dir.map_err(io_error(work_dir.display().to_string()))
}

/// The last lines of what the server of a data directory has printed.
pub fn last_output(data_dir: &Path) -> String {
    const LINES: usize = 20;
    let text = std::fs::read_to_string(data_dir.with_extension("out")).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}
