//! A follower with an engine of its own beside random writers on the leader. It applies each range's log late and at a pace of
//! its own, and its replica restarts periodically. At every closed timestamp it must read what the leader reads: by key, by
//! scan, and from rows that are cached under a stamp, as the batch executor caches columns.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::BoxFuture;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::engine::mem::MemEngine;
use storage::engine::{Engine as _, RangeId};

use super::{Entry, TestNode, key, pause, table};
use crate::injected::Bug;
use crate::{ClosedTimestamp, Direction, Key, KvBlock, Limits, ReadView, Replica, Stamp, TxnDb, TxnOptions};

const SEEDS: u64 = 100;
const KEYS: u32 = 12;
const WRITERS: usize = 3;
const TXNS: usize = 12;

type Rows = Vec<(Key, Bytes)>;

/// What the runs have met.
#[derive(Debug, Default)]
struct Seen {
    reads: usize,
    cached_rows: usize,
    starts: usize,
    large_commits: u64,
}

#[test]
fn a_follower_reads_what_the_leader_reads() {
    let mut seen = Seen::default();
    for seed in 0..SEEDS {
        run(seed, None, &mut seen).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
    eprintln!("{seen:?}");
    let min = SEEDS as usize;
    assert!(seen.reads > 10 * min && seen.cached_rows > min && seen.starts > min, "{seen:?}");
    assert!(seen.large_commits > SEEDS, "{seen:?}");
}

#[test]
fn a_replica_that_reads_stale_memory_is_caught() {
    let variants = [
        (Bug::ReplicaNotNotified, "by key"),
        (Bug::ReplicaNotNotified, "cached"),
        (Bug::ReplicaStartsInformed, "cached"),
    ];
    for (bug, variant) in variants {
        let shows = |seed: &u64| {
            run(*seed, Some(bug), &mut Seen::default()).is_err_and(|why| why.starts_with(variant))
        };
        let seed = (0..SEEDS).find(shows).unwrap_or_else(|| panic!("no seed shows {bug:?} {variant}"));
        eprintln!("{bug:?} {variant}: seed {seed}");
    }
}

fn run(seed: u64, bug: Option<Bug>, seen: &mut Seen) -> Result<(), String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let limits = Limits {
        cache_bytes: [0, 1 << 22][rng.random_range(0..2)],
        buffer_bytes: [1 << 20, 400][rng.random_range(0..2)],
        chunk_bytes: 64,
        file_bytes: 64,
        ..Limits::default()
    };
    let (node, db) = TestNode::start(&limits);
    TestNode::choose_layout(&db, seed);
    let mut follower = Follower::new(limits, bug);
    follower.receive(&node);
    node.hold(true);
    let mut writers: Vec<BoxFuture<'static, ()>> =
        (0..WRITERS).map(|_| writer(db.clone(), StdRng::seed_from_u64(rng.random())).boxed()).collect();
    // Statements in transit to the follower.
    let mut closed_timestamps: Vec<ClosedTimestamp> = vec![];
    while !writers.is_empty() {
        follower.receive(&node);
        match rng.random_range(0..200) {
            0..60 => {
                let at = rng.random_range(0..writers.len());
                if (&mut writers[at]).now_or_never().is_some() {
                    drop(writers.remove(at));
                }
            }
            60..100 => drop(node.apply_nth(rng.random_range(0..3))),
            100..150 => follower.apply_some(&mut rng),
            150..170 => closed_timestamps
                .extend(db.close_timestamp(db.snapshot_ts()).now_or_never().and_then(Result::unwrap)),
            170..190 => {
                if let Some(at) =
                    closed_timestamps.iter().position(|closed_ts| follower.has_reached(closed_ts))
                {
                    follower.compare(&closed_timestamps.remove(at), &db, seen)?;
                }
            }
            190 => node.split(&key(rng.random_range(0..KEYS))),
            191..194 => {
                follower.restart();
                seen.starts += 1;
            }
            _ => {
                node.hold(false);
                node.run_jobs();
                node.hold(true);
            }
        }
    }
    seen.large_commits += db.metrics().large_commits;
    Ok(())
}

async fn writer(db: Arc<TxnDb>, mut rng: StdRng) {
    for _ in 0..TXNS {
        let mut txn = db.begin(TxnOptions::default());
        for _ in 0..rng.random_range(1..5) {
            let key = key(rng.random_range(0..KEYS));
            match rng.random_bool(0.8) {
                true => txn.put(key, format!("row {} of some length", rng.random::<u64>()).into()),
                false => txn.delete(key),
            }
            txn.spill_if_needed().await.expect("memory does not fail");
            pause().await;
        }
        txn.commit().await.expect("it depends on nothing");
    }
}

struct Follower {
    engine: MemEngine,
    logs: BTreeMap<RangeId, VecDeque<Entry>>,
    replica: Arc<Replica>,
    cached: Option<(Stamp, Rows)>,
    limits: Limits,
    bug: Option<Bug>,
}

impl Follower {
    fn new(limits: Limits, bug: Option<Bug>) -> Follower {
        let engine = MemEngine::new();
        let replica = replica(&engine, &limits, bug);
        Follower { engine, logs: BTreeMap::new(), replica, cached: None, limits, bug }
    }

    fn restart(&mut self) {
        (self.replica, self.cached) = (replica(&self.engine, &self.limits, self.bug), None);
    }

    fn receive(&mut self, leader: &TestNode) {
        for entry in leader.take_log() {
            self.logs.entry(entry.0).or_default().push_back(entry);
        }
    }

    /// The next entries of one range.
    fn apply_some(&mut self, rng: &mut StdRng) {
        self.logs.retain(|_, log| !log.is_empty());
        let at = rng.random_range(0..self.logs.len().max(1));
        let Some(log) = self.logs.values_mut().nth(at) else { return };
        for (range, batch, state) in log.drain(..rng.random_range(1..=log.len())) {
            self.engine.apply(&[(range, &batch, state)]).expect("memory does not fail");
            self.replica.applied(range, &batch);
        }
    }

    fn has_reached(&self, closed_ts: &ClosedTimestamp) -> bool {
        let states: BTreeMap<_, _> =
            self.engine.ranges().expect("memory does not fail").into_iter().collect();
        closed_ts
            .applied_indexes
            .iter()
            .all(|(range, required)| states.get(range).is_some_and(|own| own.applied >= required.applied))
    }

    fn compare(
        &mut self,
        closed_ts: &ClosedTimestamp,
        leader: &Arc<TxnDb>,
        seen: &mut Seen,
    ) -> Result<(), String> {
        self.replica.admit(closed_ts).map_err(|error| error.to_string())?;
        let (view, should) = (self.replica.db().view(closed_ts.ts), scan(&leader.view(closed_ts.ts)));
        let same = |variant: &str, rows: &Rows| match *rows == should {
            true => Ok(()),
            false => Err(format!("{variant} at {}: {rows:?} instead of {should:?}", closed_ts.ts.0)),
        };
        seen.reads += 1;
        let get = |key: Key| block_on(view.get(&key)).expect("memory does not fail").map(|row| (key, row));
        same("by key", &(0..KEYS).map(key).filter_map(get).collect())?;
        let stamp = block_on(view.stamp(&table()));
        if let Some((_, rows)) = self.cached.as_ref().filter(|(cached, _)| Some(*cached) == stamp) {
            seen.cached_rows += 1;
            return same("cached", rows);
        }
        let rows = scan(&view);
        same("by scan", &rows)?;
        if let Some(stamp) = stamp {
            self.cached = Some((stamp, rows));
        }
        Ok(())
    }
}

fn replica(engine: &MemEngine, limits: &Limits, bug: Option<Bug>) -> Arc<Replica> {
    let replica = Replica::new(Arc::new(engine.clone().into()), limits.clone());
    replica.db().participant.injected.inject(bug);
    replica
}

fn scan(view: &ReadView) -> Rows {
    let mut scan = view.scan(table(), Direction::Forward).caching();
    let (mut block, mut rows) = (KvBlock::new(), vec![]);
    while block_on(scan.next_block(64, 1 << 20, &mut block)).expect("memory does not fail") {
        rows.extend(block.iter().map(|(key, row)| (Key::copy_from_slice(key), Bytes::copy_from_slice(row))));
    }
    rows
}
