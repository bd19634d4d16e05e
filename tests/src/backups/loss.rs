//! What backups cost TPC-B: its commits a second in windows with them, against the windows without before and after.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use bench::pgbench::{self, Cell, Protocol, Script};
use bench::report::median;
use launcher::Server;
use launcher::http::Metrics;
use launcher::wire::Target;

use super::{Data, Harness, say, timed};

/// pgbench wants an end; it is killed long before.
const DAY_SECONDS: u32 = 86_400;

/// TPC-B, running until it is dropped.
pub(super) struct Load {
    pgbench: Server,
    complaints: PathBuf,
    http: SocketAddr,
}

/// A time window of the load.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    pub seconds: f64,
    /// Commits a second.
    pub rate: f64,
}

impl Load {
    pub(super) fn start(harness: &Harness, target: &Target, http: u16, clients: u32) -> Result<Load, String> {
        let cell = Cell { script: Script::TpcbLike, protocol: Protocol::Prepared, clients };
        let complaints = harness.path("pgbench.out");
        let file = File::create(&complaints).map_err(|error| format!("{}: {error}", complaints.display()))?;
        let mut command = pgbench::command(&Data::pgbench()?, target, cell, DAY_SECONDS);
        command.stdout(Stdio::null()).stderr(file);
        let pgbench = Server::spawn("pgbench", command, target.clone())?;
        Ok(Load { pgbench, complaints, http: (Ipv4Addr::LOCALHOST, http).into() })
    }

    /// Measures while `step` runs.
    pub(super) fn during(&self, step: impl FnOnce() -> Result<(), String>) -> Result<Window, String> {
        let commits = || Metrics::read(self.http)?.count("phantomdb_txn_commits_total");
        let before = commits()?;
        let (after, seconds) = timed(|| step().and_then(|()| Ok(commits()?)))?;
        Ok(Window { seconds, rate: (after - before) as f64 / seconds })
    }

    pub(super) fn watch(&self, time: Duration) -> Result<Window, String> {
        self.during(|| {
            std::thread::sleep(time);
            Ok(())
        })
    }

    /// Ends it; fails if a client has met an error.
    pub(super) fn finish(mut self) -> Result<(), String> {
        let ended = self.pgbench.ended()?;
        let printed = fs::read_to_string(&self.complaints).map_err(|error| error.to_string())?;
        if ended.is_some() || printed.contains("error") {
            return Err(format!("TPC-B did not last: {printed}"));
        }
        Ok(())
    }
}

/// The life of one schedule, between two windows without any.
#[derive(Debug, Clone, Copy)]
pub(super) struct Iteration {
    pub before: Window,
    /// With the archive and a full backup.
    pub backup: Window,
    pub archive: Window,
    pub after: Window,
}

impl Iteration {
    fn percent_lost(&self, window: Window) -> f64 {
        100.0 * (1.0 - window.rate / f64::midpoint(self.before.rate, self.after.rate))
    }
}

pub(super) fn report(iterations: &[Iteration]) {
    for Iteration { before, backup, archive, after } in iterations {
        say(&format!(
            "commits/s: without {:.0}, full backup and archive {:.0} ({:.1} s), archive {:.0}, without {:.0}",
            before.rate, backup.rate, backup.seconds, archive.rate, after.rate
        ));
    }
    say(&format!(
        "TPC-B loses {:.1} % to the archive, {:.1} % to archive and full backup (medians of {} iterations)",
        median(iterations, |iteration| iteration.percent_lost(iteration.archive)),
        median(iterations, |iteration| iteration.percent_lost(iteration.backup)),
        iterations.len()
    ));
}
