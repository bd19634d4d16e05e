//! Sessions that show whether work goes on. Each node repeats each `Probe`, and the probes of all nodes contend for the same locks.
//! So a sick node that keeps a range, a lock or a session stops the probes of the healthy ones.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use cluster::NodeId;
use futures::future::{Either, join_all, select};
use parking_lot::Mutex;
use simulator::ailments::{Affliction, PROGRESS_BOUND};
use simulator::world::{MS, SECOND, World};

use super::cluster::Cluster;
use super::history::Row;
use super::role::{Service, Services};
use super::{WAIT, key, sleep};
use crate::testing::report::Report;
use crate::{Error, Key, LockMode, LockObject, Result, TableMode, TxnOptions};

const PAUSE: u64 = 250 * MS;
const RETRY_PAUSE: u64 = 50 * MS;
/// A probe holds its locks for this long before it commits, so that faults often find some locks held.
const THINK_TIME: u64 = 20 * MS;
/// The tags of the probes' transactions lie above those of the workload.
const FIRST_TAG: u64 = 1 << 24;
const CATALOG: LockObject = LockObject::Table { database: 1, table: 101 };

/// A transaction that locks and changes some rows, and a statement that reads them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Probe {
    /// One row in this range of the table.
    Row(u32),
    /// A row in each of the first two ranges.
    TwoRanges,
    /// As DDL: a row in a global range, under a table lock that every node has to grant.
    Catalog,
}

impl Probe {
    const ALL: [Probe; 5] = [Probe::Row(0), Probe::Row(1), Probe::Row(2), Probe::TwoRanges, Probe::Catalog];

    fn keys(self) -> Vec<Key> {
        match self {
            Probe::Row(range) => vec![key(range, 100)],
            Probe::TwoRanges => vec![key(0, 101), key(1, 101)],
            Probe::Catalog => vec![Key::from([&storage::key::table_prefix(8, 0)[..], b"probe"].concat())],
        }
    }

    /// The nodes may be at different steps of a move, so one view in which a range is lost excuses the probe.
    fn needs_lost_range(self, world: &World, affliction: &Affliction) -> bool {
        let mut views = world.processes().filter(|process| !affliction.is_sick(process.pid.node));
        let keys = self.keys();
        views.any(|view| {
            keys.iter().filter_map(|key| view.node.ranges().find(key)).any(|range| affliction.loses(&range))
        })
    }
}

pub(super) struct Probes {
    services: Arc<Services>,
    state: Mutex<ProbesState>,
}

#[derive(Default)]
struct ProbesState {
    /// The probes that have succeeded since the last check.
    succeeded: BTreeSet<(NodeId, Probe)>,
    /// When a check last found that.
    succeeded_at: BTreeMap<(NodeId, Probe), u64>,
    /// When each probe was last found to have succeeded, or to be excused.
    fine_at: BTreeMap<(NodeId, Probe), u64>,
    last_errors: BTreeMap<(NodeId, Probe), Error>,
    longest_pause: u64,
    attempts: u64,
    is_stopped: bool,
}

impl Probes {
    pub(super) fn start(cluster: &mut Cluster) -> Arc<Probes> {
        let probes = Arc::new(Probes { services: cluster.services.clone(), state: Mutex::default() });
        let shared = probes.clone();
        cluster.run_on_all(move |node| shared.clone().run(node));
        probes
    }

    /// Also reports the longest time for which a probe that had to succeed did not.
    pub(super) fn stop(&self, report: &mut Report) {
        let mut state = self.state.lock();
        state.is_stopped = true;
        report.add(
            &format!("runs whose longest pause was up to {} s", state.longest_pause.div_ceil(SECOND)),
            1,
        );
    }

    /// Describes a probe that no check has found to have succeeded after `since`, on any node.
    pub(super) fn lacks_success(&self, world: &World, since: u64) -> Option<String> {
        let state = self.state.lock();
        let mut all = world.nodes().into_iter().flat_map(|node| Probe::ALL.map(|probe| (node, probe)));
        let late = all.find(|of| state.succeeded_at.get(of).is_none_or(|at| *at <= since))?;
        Some(format!("{:?} on node {} fails with {:?}", late.1, late.0.0, state.last_errors.get(&late)))
    }

    /// Panics if a probe that needs no lost range has not succeeded for too long on a healthy node. It must be called often.
    pub(super) fn check(&self, world: &World, affliction: &Affliction) {
        let state = &mut *self.state.lock();
        for probe in Probe::ALL {
            let is_excused = probe.needs_lost_range(world, affliction);
            for node in world.nodes() {
                let fine_at = state.fine_at.entry((node, probe)).or_insert(world.now);
                let pause = world.now - *fine_at;
                let has_succeeded = state.succeeded.remove(&(node, probe));
                if has_succeeded {
                    state.succeeded_at.insert((node, probe), world.now);
                }
                if has_succeeded || is_excused || !affliction.is_healthy(node) {
                    *fine_at = world.now;
                }
                state.longest_pause = state.longest_pause.max(pause);
                assert!(
                    pause <= PROGRESS_BOUND,
                    "no progress: {probe:?} on node {} beside {affliction}, with the last error {:?}\n{}",
                    node.0,
                    state.last_errors.get(&(node, probe)),
                    world.picture()
                );
            }
        }
    }

    async fn run(self: Arc<Self>, node: NodeId) {
        join_all(Probe::ALL.map(|probe| self.repeat(node, probe))).await;
    }

    async fn repeat(&self, node: NodeId, probe: Probe) {
        while !self.state.lock().is_stopped {
            let outcome = match self.services.of(node) {
                None => Err(Error::NotLeader),
                // The server ends the sessions of a lease that is over.
                Some(it) => match select(pin!(self.attempt(&it, probe)), pin!(it.lease.ended())).await {
                    Either::Left((outcome, _)) => outcome,
                    Either::Right(_) => Err(Error::LeadershipLost),
                },
            };
            sleep(self.note((node, probe), outcome)).await;
        }
    }

    /// Returns the pause before the next attempt.
    fn note(&self, of: (NodeId, Probe), outcome: Result<()>) -> u64 {
        let mut state = self.state.lock();
        if let Err(error) = outcome {
            state.last_errors.insert(of, error);
            return RETRY_PAUSE;
        }
        state.last_errors.remove(&of);
        state.succeeded.insert(of);
        PAUSE
    }

    async fn attempt(&self, Service { db, lease, .. }: &Service, probe: Probe) -> Result<()> {
        let (keys, mut txn) = (probe.keys(), db.begin(TxnOptions::default()));
        self.state.lock().attempts += 1;
        txn.set_tag(FIRST_TAG + self.state.lock().attempts);
        if probe == Probe::Catalog {
            txn.lock_table(CATALOG, TableMode::AccessExclusive, WAIT).await?;
        }
        txn.start_statement();
        let locked = txn.lock(&keys, LockMode::Update, WAIT).await?;
        let counts = Vec::from_iter(locked.iter().map(|it| Row::decode(it.newest.as_deref()).count + 1));
        for (key, count) in keys.iter().zip(&counts) {
            txn.put(key.clone(), Row { count: *count, ..Row::default() }.encode());
        }
        sleep(THINK_TIME).await;
        txn.commit().await?;

        db.refresh().await?;
        let rows = db.view(db.snapshot_ts()).get_many(&keys).await?;
        if !lease.confirmed().await {
            return Err(Error::LeadershipLost);
        }
        for (row, count) in rows.iter().zip(counts) {
            assert!(
                Row::decode(row.as_deref()).count >= count,
                "stale read: {probe:?} misses its own commit"
            );
        }
        Ok(())
    }
}
