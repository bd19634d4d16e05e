//! Restores to random seconds of a server with TPC-H's tables, on which TPC-B runs.
//!
//! Schedules come and go, for [`super::loss`]. The last one stays for three incremental backups, before each of which
//! rows of TPC-H are changed and deleted too. Each restored second must have the hashes that the server itself shows
//! `AS OF SYSTEM TIME`, and not those of another second. An S3 server is killed during the second incremental backup
//! and during the last restore.

use std::time::Duration;

use bench::paired::{balance_check, statement};
use launcher::running::size_of_directory;
use launcher::wire::Target;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;

use super::hashes::Hashes;
use super::loss::{self, Iteration, Load};
use super::schedule::{self, Kind, Timestamp};
use super::store::Store;
use super::{Data, Harness, command, megabytes, remove, say, timed};

const INCREMENTALS: u32 = 3;
/// Orders that are changed before an incremental backup.
const ORDERS_CHANGED: u32 = 200;
/// From the beginning of a backup or restore to the kill of the store.
const OUTAGE_AFTER: Duration = Duration::from_millis(100);

/// How much is done on each store.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Seconds to restore, at least two.
    pub instants: usize,
    /// Schedules whose cost is measured, at least one.
    pub iterations: u32,
    /// Of each window of the load, and between two backups.
    pub window: Duration,
    pub clients: u32,
}

struct Living<'a> {
    harness: &'a Harness,
    plan: &'a Plan,
    target: Target,
    http: u16,
}

/// Loads once, and goes through the stores.
pub fn run(harness: &Harness, data: &Data, plan: &Plan, stores: &mut [Store]) -> Result<(), String> {
    let data_dir = harness.path("living");
    let (server, http) = harness.start(&data_dir)?;
    let ((), seconds) = timed(|| data.load_all(&server.target))?;
    say(&format!(
        "loaded in {seconds:.0} s; the data directory has {}",
        megabytes(size_of_directory(&data_dir))
    ));
    let living = Living { harness, plan, target: server.target.clone(), http };
    for store in stores {
        living.back_up_idle(store)?;
        let (location, instants) = living.back_up_under_load(store)?;
        let hash = |instant| Hashes::at(&living.target, instant);
        let (expected, seconds) = timed(|| instants.iter().map(hash).collect::<Result<Vec<_>, _>>())?;
        say(&format!("hashes of {} seconds taken in {seconds:.0} s", instants.len()));
        let ((), seconds) = timed(|| command::verify(harness, &location))?;
        say(&format!("backup verify passed in {seconds:.1} s"));
        for (at, instant) in instants.iter().enumerate() {
            let struck = (at + 1 == instants.len()).then_some(&mut *store);
            let found = restore(harness, &location, instant, struck)?;
            check(&found, &expected, at).map_err(|error| format!("restored to {instant}: {error}"))?;
            say(&format!(
                "  {} tables, {} rows: equal, and unlike the other seconds",
                found.tables(),
                found.rows()
            ));
        }
    }
    Ok(())
}

impl Living<'_> {
    /// The result to compare with pg_basebackup's.
    fn back_up_idle(&self, store: &Store) -> Result<(), String> {
        let (taken, seconds) = timed(|| schedule::backup(&self.target, &store.location("idle"), Kind::Full))?;
        let (size, entries) = (megabytes(taken.bytes), taken.entries);
        say(&format!("{store}: full backup without load: {size}, {entries} entries, {seconds:.1} s"));
        Ok(())
    }

    /// Returns the last schedule's location, and random seconds that it holds.
    fn back_up_under_load(&self, store: &mut Store) -> Result<(String, Vec<Timestamp>), String> {
        let (target, window) = (&self.target, self.plan.window);
        let load = Load::start(self.harness, target, self.http, self.plan.clients)?;
        // Caches fill first.
        load.watch(window)?;
        let (mut iterations, mut location, mut instants) = (Vec::new(), String::new(), Vec::new());
        let mut before = load.watch(window)?;
        for iteration in 1..=self.plan.iterations {
            location = store.location(&format!("round{iteration}"));
            let backup = load.during(|| {
                schedule::create(target, &location)?;
                schedule::wait_backup(target)
            })?;
            let archive = load.watch(window)?;
            if iteration == self.plan.iterations {
                instants = self.go_on(store, &location)?;
            }
            schedule::remove(target)?;
            let after = load.watch(window)?;
            iterations.push(Iteration { before, backup, archive, after });
            before = after;
        }
        load.finish()?;
        loss::report(&iterations);
        Ok((location, instants))
    }

    /// Takes the incremental backups, and draws seconds from the full one's until after the last.
    fn go_on(&self, store: &mut Store, location: &str) -> Result<Vec<Timestamp>, String> {
        let target = &self.target;
        let first = schedule::second_from(target, "(SELECT last_full_backup FROM pg_backup_schedules)")?;
        for number in 1..=INCREMENTALS {
            self.change_orders()?;
            let backup = || schedule::backup(target, location, Kind::Incremental);
            let ((taken, note), seconds) =
                timed(|| despite_outage((number == 2).then_some(&mut *store), backup))?;
            let (size, entries) = (megabytes(taken.bytes), taken.entries);
            say(&format!("incremental backup {number}: {size}, {entries} entries, {seconds:.1} s{note}"));
            std::thread::sleep(self.plan.window);
        }
        let last = schedule::second_from(target, "clock_timestamp()")?.max(first + self.plan.instants as u64);
        schedule::wait_archive(target, &Timestamp::of_second(target, last)?)?;
        let mut rng = StdRng::seed_from_u64(self.harness.seed);
        let mut seconds = (first..=last).sample(&mut rng, self.plan.instants);
        seconds.sort_unstable();
        let offsets: Vec<u64> = seconds.iter().map(|second| second - first).collect();
        say(&format!("seconds {offsets:?} of the {} after the full backup's", last - first));
        seconds.into_iter().map(|second| Timestamp::of_second(target, second)).collect()
    }

    /// TPC-B deletes nothing, and leaves the large tables alone.
    fn change_orders(&self) -> Result<(), String> {
        let lowest = statement(&self.target, "SELECT l_orderkey FROM lineitem ORDER BY l_orderkey LIMIT 1")?;
        let end = format!("{lowest} + {ORDERS_CHANGED}");
        let sql = format!(
            "DELETE FROM lineitem WHERE l_orderkey < {end}; \
             UPDATE orders SET o_totalprice = 0 WHERE o_orderkey >= {lowest} AND o_orderkey < {end}"
        );
        statement(&self.target, &sql).map(drop)
    }
}

/// Restores, starts, and hashes.
fn restore(
    harness: &Harness,
    location: &str,
    instant: &Timestamp,
    struck: Option<&mut Store>,
) -> Result<Hashes, String> {
    let data_dir = harness.path("restored");
    let restore = || command::succeed(&mut command::restore(harness, location, Some(instant), &data_dir));
    let (((), note), restoring) = timed(|| despite_outage(struck, restore))?;
    let size = megabytes(size_of_directory(&data_dir));
    let ((server, _), starting) = timed(|| harness.start(&data_dir))?;
    say(&format!("restore to {instant}: {size}, {restoring:.1} s{note}; start {starting:.1} s"));
    let found = Hashes::now(&server.target)?;
    balance_check(&server.target)?;
    drop(server);
    remove(&data_dir)?;
    Ok(found)
}

/// What was restored must be what was expected `at` its own second, and at no other.
fn check(found: &Hashes, expected: &[Hashes], at: usize) -> Result<(), String> {
    found.must_equal(&expected[at])?;
    if expected.iter().filter(|other| found.must_equal(other).is_ok()).count() > 1 {
        return Err("the negative control failed: another second has the same hashes".into());
    }
    Ok(())
}

/// Runs `step` while the store's process, if there is one, is killed and started; a step that fails of that is run
/// once more. The text is for the report.
fn despite_outage<T: Send>(
    store: Option<&mut Store>,
    step: impl Fn() -> Result<T, String> + Sync,
) -> Result<(T, &'static str), String> {
    let Some(s3) = store.and_then(Store::process) else { return Ok((step()?, "")) };
    std::thread::scope(|scope| {
        let running = scope.spawn(&step);
        std::thread::sleep(OUTAGE_AFTER);
        let inside = !running.is_finished();
        s3.outage()?;
        match running.join().map_err(|_| "a step panicked".to_owned())? {
            Ok(done) if inside => Ok((done, " (the store was killed, and it went on)")),
            Ok(done) => Ok((done, " (the store was killed after its end)")),
            Err(_) if inside => Ok((step()?, " (the store was killed, and it was retried)")),
            Err(error) => Err(error),
        }
    })
}
