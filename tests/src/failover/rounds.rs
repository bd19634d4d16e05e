//! One outage after the other: a node is struck, writes resume, the node comes back, the cluster is healthy.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use launcher::cluster::Cluster;
use rand::RngExt;

use super::times::{longest_gap, resumed};
use super::{Fault, Plan};
use crate::disk::{DiskFault, Disks};
use crate::load::paced::Paced;

/// After so long without a commit the cluster counts as one that never resumes.
const RESUME_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a killed follower stays away: long enough to be missed, and to have something to catch up with.
const FOLLOWER_AWAY: Duration = Duration::from_secs(1);
/// Milliseconds that the load is watched after a node is back. Longer than a lease acknowledgement is valid, which a restarted
/// node waits out; uneven, so that faults meet every phase of the heartbeats.
const WATCH_MS: std::ops::Range<u64> = 600..900;

/// What one fault of one node cost.
#[derive(Debug, Clone, Copy)]
pub struct Outage {
    /// From the fault to the first commit that was begun after it.
    pub resumed: Duration,
    /// The longest time without a commit until the node was let back.
    pub gap_away: Duration,
    /// The same from then until the cluster was whole and had been watched.
    pub gap_back: Duration,
    /// From the node's restart or release until the cluster was whole.
    pub caught_up: Duration,
    /// Whether the lease had another term afterwards.
    pub new_term: bool,
    /// How the node ended, if it was asked to.
    pub exit: Option<ExitStatus>,
}

/// A cluster under load.
pub(super) struct Stage<'a> {
    pub(super) cluster: Cluster,
    pub(super) disks: Disks,
    pub(super) load: &'a Paced,
    pub(super) plan: &'a Plan,
}

impl Stage<'_> {
    /// All rounds.
    pub(super) fn play(&mut self) -> Result<Vec<Outage>, String> {
        let (mut outages, older) = (Vec::new(), self.cluster.node(0).binary.clone());
        for round in 1..=self.plan.rounds {
            let leader = self.cluster.wait_healthy()?;
            let next = self.cluster.next(leader);
            let victims = match self.plan.fault {
                Fault::Kill | Fault::Stop | Fault::Hang => vec![leader],
                Fault::Follower => vec![if round % 2 == 1 { next } else { self.cluster.next(next) }],
                // Once all nodes are upgraded, there is no way back.
                Fault::Upgrade if round < self.plan.rounds => self.cluster.nodes().skip(1).collect(),
                _ => self.cluster.nodes().collect(),
            };
            for at in victims {
                let is_forward = round % 2 == 1 || round == self.plan.rounds;
                let binary = if is_forward { &self.plan.newer } else { &older };
                let outage = self.outage(at, (self.plan.fault == Fault::Upgrade).then(|| binary.clone()));
                outages.push(outage.map_err(|error| format!("round {round}, node {}: {error}", at + 1))?);
            }
        }
        if self.plan.fault == Fault::Upgrade {
            self.check_refused(older)?;
        }
        Ok(outages)
    }

    /// The previous release must not open the directory of a node in an upgraded cluster.
    fn check_refused(&mut self, older: PathBuf) -> Result<(), String> {
        self.cluster.terminate(0)?;
        self.cluster.node(0).binary = older;
        let started = self.cluster.start(0).and_then(|()| self.cluster.wait_ready(0));
        if !started.as_ref().is_err_and(|error| error.to_string().contains("was written by a newer version"))
        {
            return Err(format!("the older binary has not refused its upgraded directory: {started:?}"));
        }
        self.cluster.node(0).binary.clone_from(&self.plan.newer);
        self.cluster.start(0)?;
        self.cluster.wait_healthy()?;
        Ok(())
    }

    /// The node comes back with `binary`, if one is given.
    fn outage(&mut self, at: usize, binary: Option<PathBuf>) -> Result<Outage, String> {
        let term = self.term()?;
        let (struck, exit) = self.strike(at)?;
        let resumed = self.wait_resumed(struck)?;
        std::thread::sleep(self.time_away().saturating_sub(struck.elapsed()));
        // The cluster must serve at the end of the fault too: a leader may go on for a while without its disk.
        self.wait_resumed(Instant::now())?;
        if let Some(binary) = binary {
            self.cluster.node(at).binary = binary;
        }
        let back = Instant::now();
        self.bring_back(at)?;
        self.cluster.wait_healthy()?;
        let caught_up = back.elapsed();
        self.load.call_home();
        std::thread::sleep(Duration::from_millis(rand::rng().random_range(WATCH_MS)));
        self.wait_resumed(Instant::now())?;
        let (watched, new_term) = (Instant::now(), self.term()? != term);
        let commits = &self.load.seen().commits;
        let (gap_away, gap_back) = (longest_gap(commits, struck, back), longest_gap(commits, back, watched));
        Ok(Outage { resumed, gap_away, gap_back, caught_up, new_term, exit })
    }

    /// Returns the time of the fault.
    fn strike(&mut self, at: usize) -> Result<(Instant, Option<ExitStatus>), String> {
        let struck = Instant::now();
        match self.plan.fault {
            Fault::Kill | Fault::Follower => {
                // The end of a process is not instant, so the outage counts from the signal.
                self.cluster.server(at)?.signal(libc::SIGKILL);
                let struck = Instant::now();
                self.cluster.kill(at)?;
                return Ok((struck, None));
            }
            Fault::Stop => self.cluster.server(at)?.signal(libc::SIGSTOP),
            Fault::Hang => self.disks.inject(at, DiskFault::Hang)?,
            _ => return Ok((struck, Some(self.cluster.terminate(at)?))),
        }
        Ok((Instant::now(), None))
    }

    fn time_away(&self) -> Duration {
        match self.plan.fault {
            Fault::Follower => FOLLOWER_AWAY,
            Fault::Stop | Fault::Hang => self.plan.hold,
            _ => Duration::ZERO,
        }
    }

    fn bring_back(&mut self, at: usize) -> Result<(), String> {
        match self.plan.fault {
            Fault::Stop => self.cluster.server(at)?.signal(libc::SIGCONT),
            Fault::Hang => self.disks.release(at, DiskFault::Hang)?,
            _ => self.cluster.start(at)?,
        }
        Ok(())
    }

    pub(super) fn wait_resumed(&self, since: Instant) -> Result<Duration, String> {
        loop {
            let seen = self.load.seen();
            if let Some(taken) = resumed(&seen.commits, since) {
                return Ok(taken);
            }
            if since.elapsed() > RESUME_TIMEOUT {
                let last = seen.failed.last().map_or("none", String::as_str);
                return Err(format!("no commit for {RESUME_TIMEOUT:?}; the last error of a client: {last}"));
            }
            drop(seen);
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn term(&mut self) -> Result<u64, String> {
        let leader = self.cluster.wait_healthy()?;
        Ok(self.cluster.metrics(leader)?.count("phantomdb_lease_term")?)
    }
}
