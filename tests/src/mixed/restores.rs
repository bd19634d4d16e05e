//! A backup schedule runs throughout. A restore to any time must equal what `AS OF SYSTEM TIME` showed for that time.

use std::sync::Mutex;
use std::time::Duration;

use bench::report::say;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::clients::Client;
use super::session::{Attempt, Failure, Session};
use super::workloads::{Checksums, Workloads};
use crate::backups::schedule::{Timestamp, quoted};
use crate::backups::{Harness, command};
use crate::clock::true_time;

/// A time is in the past after this pause, for all nodes whose clocks are right.
const CLOCK_MARGIN: Duration = Duration::from_millis(100);
const DUPLICATE_OBJECT: &str = "42710";
/// `AS OF SYSTEM TIME` may refuse a time from before a failover, and one that lies in the future of a clock that is behind.
pub(super) const OUT_OF_REACH: [&str; 2] = ["72000", "22023"];

/// Converts a time since 1970, to the millisecond.
pub(super) fn timestamp(session: &mut Session, time: Duration) -> Attempt<Timestamp> {
    let seconds = time.as_secs_f64();
    session
        .value(&format!("SELECT date_trunc('milliseconds', to_timestamp({seconds}) AT TIME ZONE 'UTC')"))
        .map(Timestamp)
}

pub(super) struct Restores<'a> {
    harness: Harness,
    location: String,
    workloads: &'a Workloads,
    snapshots: Mutex<Vec<(Timestamp, Checksums)>>,
}

impl<'a> Restores<'a> {
    /// Creates the schedule.
    pub(super) fn start(
        harness: Harness,
        workloads: &'a Workloads,
        session: &mut Session,
    ) -> Result<Self, String> {
        let location = harness.path("backups").to_string_lossy().into_owned();
        let sql = format!("CREATE BACKUP SCHEDULE mixed TO {} WITH (every = '20 s')", quoted(&location));
        session.apply(&sql, &[DUPLICATE_OBJECT])?;
        Ok(Restores { harness, location, workloads, snapshots: Mutex::default() })
    }

    pub(super) fn client(&self) -> Client<'_> {
        let client = Client::new("snapshot", |session| self.record_snapshot(session));
        client.every(25).expecting(&OUT_OF_REACH).needing_scratch()
    }

    fn record_snapshot(&self, session: &mut Session) -> Attempt {
        if !session.is_true("SELECT last_backup IS NOT NULL FROM pg_backup_schedules")? {
            return Err(Failure::Pending("the first backup".into()));
        }
        let time = timestamp(session, true_time())?;
        std::thread::sleep(CLOCK_MARGIN);
        session.execute(&format!("BEGIN READ ONLY AS OF SYSTEM TIME {}", time.literal()))?;
        let checksums = self.workloads.checksums(session)?;
        self.snapshots.lock().expect("a client does not panic").push((time, checksums));
        session.execute("COMMIT")
    }

    /// Waits until the archive has all commits, and drops the schedule.
    pub(super) fn finish(&self, session: &mut Session) -> Result<(), String> {
        let now: String = session.retry(|session| session.value("SELECT now()"))?;
        // The archive of an idle cluster advances only every ten seconds.
        session.apply("UPDATE scratch SET id = id", &[])?;
        session.wait_until(&format!("SELECT archived_until >= '{now}' FROM pg_backup_schedules"))?;
        session.apply("DROP BACKUP SCHEDULE IF EXISTS mixed", &[])
    }

    /// Restores the newest state, and up to `count` of the recorded times.
    pub(super) fn verify(&self, newest: &Checksums, count: usize) -> Result<(), String> {
        command::verify(&self.harness, &self.location)?;
        self.compare(None, newest).map_err(|why| format!("the restore of the newest state: {why}"))?;
        let snapshots = self.snapshots.lock().expect("a client does not panic");
        for (time, expected) in snapshots.sample(&mut StdRng::seed_from_u64(self.harness.seed), count) {
            self.compare(Some(time), expected).map_err(|why| format!("the restore to {time}: {why}"))?;
        }
        say(&format!("{} restores are equal", 1 + count.min(snapshots.len())));
        Ok(())
    }

    fn compare(&self, time: Option<&Timestamp>, expected: &Checksums) -> Result<(), String> {
        let dir = self.harness.path("restored");
        command::succeed(&mut command::restore(&self.harness, &self.location, time, &dir))?;
        let (server, _) = self.harness.start(&dir)?;
        let mut session = Session::new(vec![server.target.clone()], self.harness.seed);
        session.retry(|session| self.workloads.checksums(session)?.must_equal(expected))?;
        self.workloads.check_invariants(&mut session)?;
        drop(server);
        std::fs::remove_dir_all(&dir).map_err(|error| format!("removing {}: {error}", dir.display()))
    }
}
