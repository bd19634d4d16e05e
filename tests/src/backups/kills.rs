//! kill -9 at random times of backups, of the archive and of restores, under a bank's transfers.
//!
//! A cluster lives for five rounds, with one schedule:
//!
//! | Round | Killed | During |
//! |---|---|---|
//! | 1 | the leader | the schedule's first backup |
//! | 2 | `phantomdb restore` | |
//! | 3 | the leader | the archive alone |
//! | 4 | the leader | BACKUP, full or incremental |
//! | 5 | all nodes, and their directories are removed | the archive alone, or BACKUP |
//!
//! An S3 server is killed instead in every other of the first four. What was cut short is retried. Then `backup verify` must
//! pass, and a restore to the present must have every acknowledged transfer and the hashes of the living tables. After the
//! fifth round the newest state in the store is restored, and is the next incarnation's cluster.
//!
//! [`incarnation`] plays the rounds, [`stats`] counts them.

mod incarnation;
mod stats;

use std::time::{Duration, Instant};

use bench::paired::statement;
use launcher::cluster::{self, Cluster};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::hashes::Hashes;
use super::store::Store;
use super::{Harness, command, ledger, remove, say};
use crate::load::paced::{Paced, Reconnect};
use crate::load::{self, Memory};
use incarnation::{Incarnation, ROUNDS_OF_A_LIFE, Times};
use stats::Stats;

const CLIENTS: usize = 4;
/// Between two transfers of a client.
const INTERVAL: Duration = Duration::from_millis(40);
/// A table that makes backups and restores long enough to be hit.
const BALLAST: &str = "ballast";

#[derive(Debug, Clone)]
pub struct Plan {
    pub rounds: u32,
    pub nodes: usize,
    /// Of the ballast.
    pub rows: u64,
    /// The run fails if a lost machine takes more of the last commits with it.
    pub missing_limit: Option<Duration>,
}

pub fn run(harness: &Harness, store: &mut Store, plan: &Plan) -> Result<(), String> {
    let dir = harness.path(&format!("living-{store}"));
    let mut model = cluster::model(&harness.model.binary, &dir, &harness.model.arguments)?;
    model.environment.clone_from(&harness.model.environment);
    let mut cluster = Cluster::on_loopback(&model, plan.nodes)?;
    let ballast = fill(&cluster, plan.rows)?;
    let mut times = Times::measure(harness, &cluster.target(0), &store.location("trial"))?;
    let (mut rng, mut stats) = (StdRng::seed_from_u64(harness.seed), Stats::default());
    let mut memory = Memory::new(CLIENTS);
    for number in 0..plan.rounds.div_ceil(ROUNDS_OF_A_LIFE) {
        let rounds = (plan.rounds - number * ROUNDS_OF_A_LIFE).min(ROUNDS_OF_A_LIFE);
        let location = store.location(&format!("life{number}"));
        let load = Paced::new(cluster.targets(), Reconnect::Next, INTERVAL);
        let incarnation = Incarnation {
            harness,
            number,
            location: &location,
            leader_changed: Instant::now(),
            load: &load,
            store: &mut *store,
            cluster: &mut cluster,
            times: &mut times,
            rng: &mut rng,
            stats: &mut stats,
        };
        let lost_at = under_load(&load, &mut memory, || incarnation.play(rounds))?;
        let Some(lost_at) = lost_at else { break };
        let context = |error| format!("after the loss of all nodes in life {number}: {error}");
        restart(harness, &mut cluster, &location).map_err(context)?;
        let target = cluster.target(0);
        Hashes::now(&target)?.only(BALLAST).must_equal(&ballast).map_err(context)?;
        let restored = ledger::check(&target, CLIENTS, &load.seen().commits).map_err(context)?;
        stats.missing.push(restored.first_missing.map_or(Duration::ZERO, |first| lost_at - first));
        memory = restored.memory;
    }
    say(&format!("{store}, --nodes {}: {} rounds ended right", plan.nodes, plan.rounds));
    stats.report(plan.missing_limit)
}

/// Makes the tables; returns the ballast's hash.
fn fill(cluster: &Cluster, rows: u64) -> Result<Hashes, String> {
    let target = cluster.target(0);
    load::setup(&target, CLIENTS).map_err(|error| format!("making the bank: {error}"))?;
    statement(&target, &format!("CREATE TABLE {BALLAST} (id bigint PRIMARY KEY, filler text)"))?;
    let values = format!("SELECT n, repeat(md5(n::text), 4) FROM generate_series(1, {rows}) n");
    statement(&target, &format!("INSERT INTO {BALLAST} {values}"))?;
    Ok(Hashes::now(&target)?.only(BALLAST))
}

/// Runs `step` beside the clients; an error that no client should get fails it.
fn under_load<T>(
    load: &Paced,
    memory: &mut Memory,
    step: impl FnOnce() -> Result<T, String>,
) -> Result<T, String> {
    let done = std::thread::scope(|scope| {
        for (id, worker) in memory.workers.iter_mut().enumerate() {
            scope.spawn(move || load.work(id, worker));
        }
        let done = step();
        load.stop();
        done
    })?;
    match load.seen().unexpected.first() {
        Some(error) => Err(format!("a client of the bank: {error}")),
        None => Ok(done),
    }
}

/// Nothing is left but the store: the first node is restored from it, and the others join.
fn restart(harness: &Harness, cluster: &mut Cluster, location: &str) -> Result<(), String> {
    for at in cluster.nodes() {
        remove(&cluster.node(at).data_dir)?;
    }
    command::verify(harness, location)?;
    command::succeed(&mut command::restore(harness, location, None, &cluster.node(0).data_dir))?;
    Ok(cluster.bootstrap()?)
}
