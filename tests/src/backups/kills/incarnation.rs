//! The rounds of one cluster, from its schedule's first backup to the loss of all its nodes.

use std::fmt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use bench::paired::statement;
use launcher::cluster::Cluster;
use launcher::wire::Target;
use rand::RngExt;
use rand::rngs::StdRng;

use super::CLIENTS;
use super::stats::Stats;
use crate::backups::hashes::Hashes;
use crate::backups::schedule::{self, Kind, Timestamp};
use crate::backups::store::Store;
use crate::backups::{Harness, command, ledger, remove, timed};
use crate::load::paced::Paced;

pub(super) const ROUNDS_OF_A_LIFE: u32 = 5;
/// The archive writes about once in this many seconds, so a kill within them meets any step of it.
const ARCHIVE_INTERVAL_SECONDS: f64 = 1.2;
/// Kills aim at this share of the time that the work took last; it is not equally long each time.
const AIM: f64 = 0.9;
/// After a start or a failover, commits and backups can bear a time that is this far ahead (docs/using/isolation.md).
const CLOCK_LEAD: Duration = Duration::from_secs(2);
/// How long the bank may take to commit again after a kill.
const RESUME_TIMEOUT: Duration = Duration::from_secs(120);

/// Seconds that each work took when it was last left alone.
pub(super) struct Times {
    full: f64,
    incremental: f64,
    restore: f64,
}

impl Times {
    pub(super) fn measure(harness: &Harness, target: &Target, location: &str) -> Result<Times, String> {
        let (_, full) = timed(|| schedule::backup(target, location, Kind::Full))?;
        let (_, incremental) = timed(|| schedule::backup(target, location, Kind::Incremental))?;
        let data_dir = harness.path("trial");
        let ((), restore) =
            timed(|| command::succeed(&mut command::restore(harness, location, None, &data_dir)))?;
        remove(&data_dir)?;
        Ok(Times { full, incremental, restore })
    }

    fn of(&mut self, kind: Kind) -> &mut f64 {
        match kind {
            Kind::Full => &mut self.full,
            Kind::Incremental => &mut self.incremental,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    FirstBackup,
    Restore,
    Archive,
    Backup(Kind),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    /// The process that does the work: the leader, or `phantomdb restore`.
    Worker,
    Store,
    AllNodes,
}

#[derive(Debug, Clone, Copy)]
struct Round {
    victim: Victim,
    work: Work,
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let victim = match (self.victim, self.work) {
            (Victim::Worker, Work::Restore) => "the command",
            (Victim::Worker, _) => "the leader",
            (Victim::Store, _) => "the store",
            (Victim::AllNodes, _) => "all nodes",
        };
        let work = match self.work {
            Work::FirstBackup => "a schedule's first backup",
            Work::Restore => "a restore",
            Work::Archive => "the archive alone",
            Work::Backup(Kind::Full) => "a full backup",
            Work::Backup(Kind::Incremental) => "an incremental backup",
        };
        write!(f, "{victim} during {work}")
    }
}

pub(super) struct Incarnation<'a> {
    pub harness: &'a Harness,
    /// From 0.
    pub number: u32,
    pub location: &'a str,
    /// When a leader last went, or the cluster was bootstrapped.
    pub leader_changed: Instant,
    pub load: &'a Paced,
    pub store: &'a mut Store,
    pub cluster: &'a mut Cluster,
    pub times: &'a mut Times,
    pub rng: &'a mut StdRng,
    pub stats: &'a mut Stats,
}

/// A timestamp that the store holds, and what a restore to it must show.
struct RestorePoint {
    instant: Timestamp,
    /// Commits that were acknowledged before this are older than the timestamp.
    requested: Instant,
    hashes: Hashes,
}

impl Incarnation<'_> {
    /// Returns when all nodes were killed, if it came to that.
    pub(super) fn play(mut self, rounds: u32) -> Result<Option<Instant>, String> {
        for at in 0..rounds {
            let round = self.round(at);
            let number = self.number * ROUNDS_OF_A_LIFE + at + 1;
            let context = |error| format!("round {number}, {round}: {error}");
            let is_inside = self.strike(round).map_err(context)?;
            self.stats.count(round.to_string(), is_inside);
            if round.victim == Victim::AllNodes {
                return Ok(Some(Instant::now()));
            }
        }
        Ok(None)
    }

    fn round(&mut self, at: u32) -> Round {
        let kind = if self.number % 3 == 2 { Kind::Incremental } else { Kind::Full };
        let targets_store = (self.number + at) % 2 == 1 && self.store.process().is_some();
        let victim = if targets_store { Victim::Store } else { Victim::Worker };
        let (victim, work) = match at {
            0 => (victim, Work::FirstBackup),
            1 => (victim, Work::Restore),
            2 => (victim, Work::Archive),
            3 => (victim, Work::Backup(kind)),
            _ if self.number.is_multiple_of(2) => (Victim::AllNodes, Work::Archive),
            _ => (Victim::AllNodes, Work::Backup(Kind::Full)),
        };
        Round { victim, work }
    }

    /// Plays a round and checks its end; returns whether the kill came before the end of the work.
    fn strike(&mut self, Round { victim, work }: Round) -> Result<bool, String> {
        let leader = self.cluster.wait_healthy()?;
        let is_inside = match work {
            Work::Restore => return self.strike_restore(victim, leader),
            Work::FirstBackup => self.strike_first_backup(victim, leader)?,
            Work::Backup(kind) => self.strike_backup(victim, leader, kind)?,
            Work::Archive => {
                self.pause_within(ARCHIVE_INTERVAL_SECONDS);
                self.kill(victim, leader)?;
                true
            }
        };
        if victim != Victim::AllNodes {
            let restore_point = self.restore_point()?;
            self.restore(&restore_point)?;
            self.check(&restore_point)?;
        }
        Ok(is_inside)
    }

    fn strike_first_backup(&mut self, victim: Victim, leader: usize) -> Result<bool, String> {
        let target = self.cluster.target(leader);
        schedule::create(&target, self.location)?;
        self.pause_within(self.times.full * AIM);
        let is_inside = statement(&target, "SELECT last_backup IS NULL FROM pg_backup_schedules")? == "t";
        self.kill(victim, leader)?;
        schedule::wait_backup(&self.leader()?)?;
        Ok(is_inside)
    }

    fn strike_backup(&mut self, victim: Victim, leader: usize, kind: Kind) -> Result<bool, String> {
        let (target, location) = (self.cluster.target(leader), self.location);
        let seconds = *self.times.of(kind);
        let (is_inside, outcome) = std::thread::scope(|scope| {
            let running = scope.spawn(|| schedule::backup(&target, location, kind));
            self.pause_within(seconds * AIM);
            let is_inside = !running.is_finished();
            self.kill(victim, leader)?;
            running.join().map(|outcome| (is_inside, outcome)).map_err(|_| "BACKUP panicked".to_owned())
        })?;
        match outcome {
            Err(error) if !is_inside => return Err(error),
            Err(_) if victim != Victim::AllNodes => {
                let target = self.leader()?;
                *self.times.of(kind) = timed(|| schedule::backup(&target, location, kind))?.1;
            }
            Err(_) | Ok(_) => {}
        }
        Ok(is_inside)
    }

    fn strike_restore(&mut self, victim: Victim, leader: usize) -> Result<bool, String> {
        let restore_point = self.restore_point()?;
        let mut command =
            command::restore(self.harness, self.location, Some(&restore_point.instant), &self.restored());
        let failed = |error: std::io::Error| format!("phantomdb restore: {error}");
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().map_err(failed)?;
        self.pause_within(self.times.restore * AIM);
        let is_inside = child.try_wait().map_err(failed)?.is_none();
        match victim {
            Victim::Worker => child.kill().map_err(failed)?,
            _ => self.kill(victim, leader)?,
        }
        let status = child.wait().map_err(failed)?;
        if !status.success() && !is_inside {
            return Err(format!("phantomdb restore ended with {status} before the kill"));
        }
        // A kill between the last step and the exit leaves a whole directory, which a second restore rightly rejects.
        let classify = if status.success() { None } else { self.restore(&restore_point).err() };
        match (self.check(&restore_point), classify) {
            (Ok(()), classify) => Ok(is_inside && classify.is_none()),
            (Err(error), None) => Err(error),
            (Err(error), Some(classify)) => Err(format!("{classify}\nand the directory as it is: {error}")),
        }
    }

    /// Kills the victim, and restarts it unless all nodes are lost.
    fn kill(&mut self, victim: Victim, leader: usize) -> Result<(), String> {
        match victim {
            Victim::Store => self.store.process().map_or(Ok(()), |s3| s3.outage()),
            Victim::Worker => {
                self.cluster.kill(leader)?;
                self.leader_changed = Instant::now();
                Ok(self.cluster.start(leader)?)
            }
            Victim::AllNodes => {
                let followers = self.cluster.nodes().filter(|at| *at != leader);
                Ok(std::iter::once(leader).chain(followers).try_for_each(|at| self.cluster.kill(at))?)
            }
        }
    }

    /// The present, once the bank commits again and the archive has reached it.
    fn restore_point(&mut self) -> Result<RestorePoint, String> {
        let target = self.leader()?;
        let (began, known) = (Instant::now(), self.load.seen().commits.len());
        while self.load.seen().commits.len() == known {
            if began.elapsed() > RESUME_TIMEOUT {
                return Err(format!("no transfer for {RESUME_TIMEOUT:?}"));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        std::thread::sleep(CLOCK_LEAD.saturating_sub(self.leader_changed.elapsed()));
        let requested = Instant::now();
        // The server cuts a timestamp to whole milliseconds.
        std::thread::sleep(Duration::from_millis(2));
        let instant = Timestamp::now(&target)?;
        let hashes = Hashes::at(&target, &instant)?;
        schedule::wait_archive(&target, &instant)?;
        Ok(RestorePoint { instant, requested, hashes })
    }

    fn restore(&mut self, restore_point: &RestorePoint) -> Result<(), String> {
        let mut restore =
            command::restore(self.harness, self.location, Some(&restore_point.instant), &self.restored());
        self.times.restore = timed(|| command::succeed(&mut restore))?.1;
        Ok(())
    }

    /// Checks the store and the restored directory, which is then removed.
    fn check(&self, restore_point: &RestorePoint) -> Result<(), String> {
        command::verify(self.harness, self.location)?;
        let (server, _) = self.harness.start(&self.restored())?;
        let context = |error| format!("restored to {}: {error}", restore_point.instant);
        Hashes::now(&server.target)?.must_equal(&restore_point.hashes).map_err(context)?;
        let commits = self.load.seen().commits.clone();
        let restored = ledger::check(&server.target, CLIENTS, &commits).map_err(context)?;
        if let Some(first) = restored.first_missing.filter(|first| *first < restore_point.requested) {
            return Err(context(format!(
                "a commit of {:?} before is missing",
                restore_point.requested - first
            )));
        }
        drop(server);
        remove(&self.restored())
    }

    fn leader(&mut self) -> Result<Target, String> {
        let leader = self.cluster.wait_healthy()?;
        Ok(self.cluster.target(leader))
    }

    fn restored(&self) -> PathBuf {
        self.harness.path("restored")
    }

    fn pause_within(&mut self, seconds: f64) {
        std::thread::sleep(Duration::from_secs_f64(seconds * self.rng.random::<f64>()));
    }
}
