//! A node without threads for the tests: proposals are applied at once, or held until the test says
//! so, or lost; ranges split where the test says so. Every interleaving is the test's choice.

mod btree_gc;
mod caches;
mod change_log;
mod clock;
mod crashes;
mod follower;
mod gc;
mod holders;
mod index;
mod injected_bugs;
mod machine;
mod model;
mod ranges;
mod replica;
mod report;
mod restart;
mod restart_simulation;
mod rules;
mod scripts;
mod spread;
mod tombstones;
mod unlogged;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::task::Poll;
use std::time::Duration;

use cluster::{Descriptor, Ranges, Route, SplitAt};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::mem::MemEngine;
use storage::engine::{
    AnyEngine, ApplyState, Engine, Iter, Op, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch,
};
use tokio::sync::oneshot;

use crate::backend::{Backend, Job, Proposed, Rejected};
use crate::participant::RANGE;
use crate::{Error, Key, Limits, Participant, Result, TxnDb};

type ReplySender = oneshot::Sender<Result<(), Rejected>>;

/// A batch as a follower gets it.
type Entry = (RangeId, WriteBatch, ApplyState);

/// A row of `table`.
fn key(n: u32) -> Key {
    let mut key = storage::key::table_prefix(7, 0);
    key.extend_from_slice(&n.to_be_bytes());
    Key::from(key)
}

/// The table of the tests that need one.
fn table() -> Span {
    storage::key::prefix_span(&storage::key::table_prefix(7, 0))
}

pub(crate) struct TestNode {
    pub(crate) engine: MemEngine,
    /// The same engine, as the transactions see it.
    any: AnyEngine,
    pub(crate) participant: Arc<Participant>,
    last_ts: AtomicU64,
    /// A timestamp that was taken earlier and reaches the next caller.
    late_ts: Mutex<Option<Ts>>,
    applied: AtomicU64,
    hold: AtomicBool,
    queue: Mutex<VecDeque<(RangeId, WriteBatch, ReplySender)>>,
    ranges: Ranges,
    jobs: Mutex<VecDeque<Job>>,
    /// Proposals that still get through before the node dies.
    left: AtomicU64,
    /// Where a range splits just before the next proposal arrives.
    split_next: Mutex<Option<Vec<u8>>>,
    /// What was applied and no follower has taken yet; `None`: the node is alone.
    log: Mutex<Option<Vec<Entry>>>,
}

impl TestNode {
    pub(crate) fn start(limits: &Limits) -> (Arc<TestNode>, Arc<TxnDb>) {
        TestNode::restart(MemEngine::new(), limits, Ts(100))
    }

    /// A node over what an engine holds; timestamps go on above `floor`.
    pub(crate) fn restart(engine: MemEngine, limits: &Limits, floor: Ts) -> (Arc<TestNode>, Arc<TxnDb>) {
        TestNode::restart_with(engine, limits, floor, Participant::new(limits))
    }

    pub(crate) fn restart_with(
        engine: MemEngine,
        limits: &Limits,
        floor: Ts,
        participant: Arc<Participant>,
    ) -> (Arc<TestNode>, Arc<TxnDb>) {
        participant.on_lease_gained(floor);
        let ranges = Ranges::default();
        let all = Span { lo: vec![3], hi: vec![] };
        ranges.put([Descriptor {
            range: RANGE,
            spans: all.into(),
            conf_version: 1,
            version: 1,
            has_ceded: false,
            replicas: vec![],
            placed: None,
        }]);
        let node = Arc::new(TestNode {
            any: engine.clone().into(),
            engine,
            participant: participant.clone(),
            last_ts: AtomicU64::new(floor.0),
            late_ts: Mutex::default(),
            applied: AtomicU64::new(0),
            hold: AtomicBool::new(false),
            queue: Mutex::default(),
            ranges,
            jobs: Mutex::default(),
            left: AtomicU64::new(u64::MAX),
            split_next: Mutex::default(),
            log: Mutex::default(),
        });
        let db = TxnDb::with_backend(node.clone(), participant, limits.clone()).unwrap();
        (node, db)
    }

    /// For odd seeds the spill areas lie in the ranges.
    pub(crate) fn choose_layout(db: &TxnDb, seed: u64) {
        db.spill_into_ranges_if(move || seed % 2 == 1);
    }

    /// From `key` on the keys belong to a new range, if they do not begin one already.
    pub(crate) fn split(&self, key: &[u8]) {
        self.split_at(key, &SplitAt::Key(key.to_vec()));
    }

    /// The range that holds `lo` gives its keys from there to `hi` to a new one, if it has others.
    pub(crate) fn split_span(&self, lo: &[u8], hi: &[u8]) {
        self.split_at(lo, &SplitAt::Spans(Span { lo: lo.to_vec(), hi: hi.to_vec() }.into()));
    }

    fn split_at(&self, key: &[u8], at: &SplitAt) {
        let parent = self.ranges.find(key).expect("ranges tile the keys");
        let next = RangeId(self.ranges.all().into_keys().next_back().expect("there is one").0 + 1);
        if let Some((parent, child)) = parent.split(at, next) {
            self.ranges.put([parent, child]);
        }
    }

    /// Splits a range between the lookup of a commit's keys and its proposal.
    pub(crate) fn split_at_next_proposal(&self, key: &[u8]) {
        *self.split_next.lock() = Some(key.to_vec());
    }

    /// From now on proposals wait for `apply_next`.
    pub(crate) fn hold(&self, hold: bool) {
        self.hold.store(hold, SeqCst);
        while !hold && self.apply_next() {}
    }

    /// Applies the oldest held proposal.
    pub(crate) fn apply_next(&self) -> bool {
        let Some((range, batch, result)) = self.queue.lock().pop_front() else { return false };
        self.apply(range, &batch);
        let _ = result.send(Ok(()));
        true
    }

    /// Applies the `n`th held proposal, if those of its range before it are commits of other keys, else the
    /// oldest: timestamps and log order need not agree.
    pub(crate) fn apply_nth(&self, n: usize) -> bool {
        let mut queue = self.queue.lock();
        let plain = |batch: &WriteBatch| {
            batch.iter().all(|op| matches!(op, Op::Put { space: Space::Data, key, .. } if key[0] > 2))
        };
        // Ranges do not wait for each other.
        let free = |(range, batch, _): &(RangeId, WriteBatch, ReplySender)| {
            let mut before = queue.iter().take(n).filter(|(other, ..)| other == range);
            before.all(|(_, other, _)| plain(other) && plain(batch))
        };
        if !queue.get(n).is_some_and(free) {
            drop(queue);
            return self.apply_next();
        }
        let Some((range, batch, result)) = queue.remove(n) else { return false };
        drop(queue);
        self.apply(range, &batch);
        let _ = result.send(Ok(()));
        true
    }

    /// Rejects the oldest held proposal.
    pub(crate) fn reject_next(&self) -> bool {
        let Some((.., result)) = self.queue.lock().pop_front() else { return false };
        let _ = result.send(Err(Rejected::Not(Error::DiskFull)));
        true
    }

    /// Runs the background work that waits; returns how many tasks there were.
    pub(crate) fn run_jobs(&self) -> usize {
        let jobs = std::mem::take(&mut *self.jobs.lock());
        let count = jobs.len();
        jobs.into_iter().for_each(cluster::rpc::block_on);
        count
    }

    /// The node dies after `n` more proposals: later ones are neither applied nor acknowledged.
    pub(crate) fn lose_after(&self, n: u64) {
        self.left.store(n, SeqCst);
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.left.load(SeqCst) == 0
    }

    /// Runs the background work on a thread of its own: it never ends if the node dies meanwhile.
    pub(crate) fn run_jobs_until_lost(self: &Arc<Self>) {
        let (node, (done, ended)) = (self.clone(), std::sync::mpsc::channel());
        std::thread::spawn(move || {
            node.run_jobs();
            let _ = done.send(());
        });
        while !self.is_lost() && ended.recv_timeout(Duration::from_millis(1)).is_err() {}
    }

    /// The next request for a timestamp gets one that left the oracle earlier.
    pub(crate) fn deliver_late(&self, ts: Ts) {
        *self.late_ts.lock() = Some(ts);
    }

    /// Proposals that are held.
    pub(crate) fn held(&self) -> usize {
        self.queue.lock().len()
    }

    /// Entries of the intent space.
    pub(crate) fn intents(&self) -> usize {
        let all = Span { lo: vec![], hi: vec![] };
        let mut iter =
            Backend::snapshot(self).iter(Space::Intent, &all, ReadMode::Block).expect("memory does not fail");
        let mut count = 0;
        let mut valid = iter.seek_ge(&[]).expect("memory does not fail");
        while valid {
            count += 1;
            valid = iter.next().expect("memory does not fail");
        }
        count
    }

    /// What was applied since the last call. From the first one on the node has a follower.
    fn take_log(&self) -> Vec<Entry> {
        self.log.lock().replace(vec![]).unwrap_or_default()
    }

    pub(crate) fn last_ts(&self) -> Ts {
        Ts(self.last_ts.load(SeqCst))
    }

    fn apply(&self, range: RangeId, batch: &WriteBatch) {
        let state = ApplyState { applied: self.applied.fetch_add(1, SeqCst) + 1, term: 1 };
        self.engine.apply(&[(range, batch, state)]).expect("memory does not fail");
        self.log.lock().iter_mut().for_each(|log| log.push((range, batch.clone(), state)));
        if range != cluster::keys::META {
            self.participant.on_applied(batch);
        }
    }
}

impl Backend for TestNode {
    fn next_ts(&self) -> Result<Ts> {
        if let Some(late) = self.late_ts.lock().take() {
            return Ok(late);
        }
        Ok(Ts(self.last_ts.fetch_add(1, SeqCst) + 1))
    }

    fn engine(&self) -> &AnyEngine {
        &self.any
    }

    fn ranges(&self) -> &Ranges {
        &self.ranges
    }

    fn propose(&self, Route { range, version }: Route, batch: WriteBatch) -> Proposed {
        if let Some(key) = self.split_next.lock().take() {
            self.split(&key);
        }
        let current = self.ranges.get(range).map(|descriptor| descriptor.version);
        if version.is_some() && version != current {
            return futures::future::ready(Err(Rejected::Moved)).boxed();
        }
        if range != cluster::keys::META {
            assert_in_range(&self.ranges.get(range).expect("ranges stay"), &batch);
        }
        let left = self.left.load(SeqCst);
        if left == 0 {
            return futures::future::pending().boxed();
        }
        if left < u64::MAX {
            self.left.store(left - 1, SeqCst);
        }
        if !self.hold.load(SeqCst) {
            self.apply(range, &batch);
            return futures::future::ready(Ok(())).boxed();
        }
        let (result, outcome) = oneshot::channel();
        self.queue.lock().push_back((range, batch, result));
        outcome.map(|o| o.unwrap_or(Err(Rejected::Unknown(Error::OutcomeUnknown)))).boxed()
    }

    fn loads_files(&self) -> bool {
        self.log.lock().is_none()
    }

    fn spawn(&self, job: Job) {
        self.jobs.lock().push_back(job);
    }

    fn pause(&self, _: Duration) -> BoxFuture<'static, ()> {
        pause().boxed()
    }
}

/// A key in the log of another range would be ordered against nothing else that happens to it.
fn assert_in_range(range: &Descriptor, batch: &WriteBatch) {
    for op in batch.iter() {
        let (first, end) = match op {
            Op::Put { key, .. } | Op::Delete { key, .. } | Op::Purge { key } => (key, None),
            Op::DeleteRange { lo, hi, .. } => (lo, Some(hi)),
            Op::Load { .. } => continue,
        };
        // An entry of a spill area counts as its user key, which is followed by as many bytes as a version has.
        let unspilled = |key| cluster::spill::split(key).map_or(key, |(_, rest)| rest);
        let (first, end) = (unspilled(first), end.map(unspilled));
        let is_here = match (cluster::keys::owner(first), end) {
            (Some(owner), _) => owner == range.range,
            (None, None) => range.contains(storage::mvcc::split(first).expect("it has a version").0),
            (None, Some(end)) => {
                range.spans.span_of(first).is_some_and(|span| span.hi.is_empty() || end <= &span.hi[..])
            }
        };
        assert!(is_here, "{op:?} is proposed to {range:?}");
    }
}

/// Lets the scheduler choose somebody else.
async fn pause() {
    let mut paused = false;
    futures::future::poll_fn(|context| {
        context.waker().wake_by_ref();
        if std::mem::replace(&mut paused, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}
