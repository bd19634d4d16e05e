//! Random transactions against a serial reference.
//!
//! Clients are futures, polled one at a time in an order that a seed chooses; proposals are applied, row locks lost, large
//! transactions resolved and garbage collected between the steps. Afterwards every read that completed is compared with the
//! commits replayed in timestamp order, and every commit with what it relied on. `injected_bugs` injects bugs that this has to find.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::Ts;
use storage::engine::Engine as _;

use super::report::mix;
use super::{TestNode, pause};
use crate::injected::Bug;
use crate::{
    Direction, Error, Isolation, Key, KvBlock, Limits, LockMode, Span, Transaction, TxnDb, TxnOptions,
    WaitPolicy,
};

const KEYS: usize = 6;
const CLIENTS: usize = 4;
const TXNS: usize = 6;
const COLLECTIONS: u64 = 20;

type Row = Option<Bytes>;
type State = BTreeMap<Key, Row>;

/// A completed read: the row of a key at a snapshot.
pub(super) struct Read {
    ts: Ts,
    key: Key,
    row: Row,
}

impl Read {
    fn check(&self, state: &State) -> Result<(), String> {
        let row = state.get(&self.key).cloned().flatten();
        if self.row == row {
            return Ok(());
        }
        Err(format!("{:?} at {}: {:?} instead of {row:?}", self.key, self.ts.0, self.row))
    }
}

pub(super) struct Committed {
    ts: Ts,
    writes: State,
    /// What locks showed of keys that had to stay so until the commit, and keys that had to be new; under
    /// SERIALIZABLE, what reads showed.
    seen: State,
    /// Above READ COMMITTED: no key that it writes may have a commit between this and its own.
    snapshot: Option<Ts>,
}

impl Committed {
    /// Whether there is a version: of a row that was inserted and deleted nothing stays.
    fn leaves(&self, key: &Key) -> bool {
        self.writes.get(key) != Some(&None) || self.seen.get(key) != Some(&None)
    }

    /// Whether it replaced a row that it had to know; a key that has to be new may have been freed lately.
    fn overwrites(&self, key: &Key) -> bool {
        self.writes.contains_key(key) && self.seen.get(key) != Some(&None)
    }
}

#[derive(Default)]
pub(super) struct History {
    pub(super) reads: Vec<Read>,
    pub(super) committed: Vec<Committed>,
    /// The process may end at any time: each commit writes a marker of its own, to be looked for later.
    has_markers: bool,
    /// Commits without a result, by their markers.
    open: BTreeMap<Key, Committed>,
    /// The newest commit that was acknowledged: every snapshot taken later sees it.
    acknowledged: Ts,
    /// A fingerprint of the results, in their order.
    pub(super) trace: u64,
    pub(super) conflicts: usize,
    pub(super) deadlocks: usize,
    pub(super) duplicates: usize,
}

impl History {
    /// One whose transactions mark their commits.
    pub(super) fn of_restarts() -> History {
        History { has_markers: true, ..History::default() }
    }

    /// Records a result.
    fn note(&mut self, ts: Ts, row: &[u8]) {
        self.trace = mix(self.trace, &[ts.0, txn_keys::hash(row)]);
    }

    /// Finds out how the commits have ended that the end of a process left without a result: a marker that is there says when.
    /// Returns how many there were.
    pub(super) fn settle(&mut self, db: &Arc<TxnDb>) -> usize {
        let open = std::mem::take(&mut self.open);
        let count = open.len();
        for (marker, mut commit) in open {
            let newest = futures::executor::block_on(db.read_newest(&marker)).expect("memory does not fail");
            if newest.row.is_some() {
                commit.ts = newest.ts;
                self.committed.push(commit);
            }
        }
        count
    }
}

#[test]
fn random_transactions_agree_with_a_serial_reference() {
    let mut total = History::default();
    let (mut commits, mut large) = (0, 0);
    let (mut runs, seeds) = match std::env::var("SEED").ok().and_then(|seed| seed.parse::<u64>().ok()) {
        Some(seed) => (0, seed..seed + 1),
        None => (0, 0..600),
    };
    for seed in seeds {
        let (history, large_commits) = run(seed, None).unwrap_or_else(|error| panic!("{error}"));
        commits += history.committed.len();
        large += large_commits;
        total.conflicts += history.conflicts;
        total.deadlocks += history.deadlocks;
        total.duplicates += history.duplicates;
        total.reads.extend(history.reads);
        runs += 1;
    }
    let done = CLIENTS * TXNS * runs;
    eprintln!(
        "{runs} seeds: {commits} commits ({large} large), {} reads, {} conflicts, {} deadlocks, {} duplicates",
        total.reads.len(),
        total.conflicts,
        total.deadlocks,
        total.duplicates
    );
    if runs > 1 {
        assert!(commits * 10 > done * 3, "fewer than three of ten commit: the test shows little");
        assert!(total.conflicts > 0 && total.deadlocks > 0 && total.duplicates > 0 && large > 100);
    }
}

/// The history of a seed, and how many large transactions it had; an error if the reference disagrees.
pub(super) fn run(seed: u64, bug: Option<Bug>) -> Result<(History, usize), String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let limits = Limits {
        cache_bytes: [0, 1 << 18, 1 << 22][rng.random_range(0..3)],
        buffer_bytes: [1 << 20, 300, 300][rng.random_range(0..3)],
        chunk_bytes: 64,
        file_bytes: 64,
        gc_ttl: Duration::ZERO,
        gc_bytes: 0,
        ..Limits::default()
    };
    let loses_locks = rng.random_bool(0.3);
    let splits = [0, 0, 3][rng.random_range(0..3)];
    let (node, db) = TestNode::start(&limits);
    TestNode::choose_layout(&db, seed);
    // An odd key leaves its range alone, which then has a span on either side of it.
    let split = |at: usize| match at % 2 {
        0 => node.split(format!("k{at}").as_bytes()),
        _ => node.split_span(format!("k{at}").as_bytes(), format!("k{}", at + 1).as_bytes()),
    };
    (0..splits).for_each(|_| split(rng.random_range(0..KEYS)));
    node.participant.injected.inject(bug);
    let history = Arc::new(Mutex::new(History::default()));
    node.hold(true);
    let mut clients: Vec<BoxFuture<'static, ()>> = (0..CLIENTS)
        .map(|_| client(db.clone(), StdRng::seed_from_u64(rng.random()), history.clone(), TXNS).boxed())
        .collect();
    clients.push(collector(db.clone()).boxed());
    let mut steps = 0;
    while !clients.is_empty() {
        match rng.random_range(0..100) {
            0..75 => {
                let at = rng.random_range(0..clients.len());
                if (&mut clients[at]).now_or_never().is_some() {
                    drop(clients.remove(at));
                }
            }
            75..97 => drop(node.apply_nth(rng.random_range(0..4))),
            97 if loses_locks => node.participant.locks.forget_all(),
            98 if splits > 0 => split(rng.random_range(0..KEYS)),
            _ => {
                node.hold(false);
                node.run_jobs();
                node.engine.checkpoint().expect("memory does not fail");
                node.hold(true);
            }
        }
        steps += 1;
        assert!(steps < 100_000, "seed {seed}: nobody gets on");
    }
    node.hold(false);
    node.run_jobs();
    let gauges = db.gauges();
    assert_eq!((gauges.waiting_txns, gauges.inflight_keys, gauges.large_txns), (0, 0, 0), "seed {seed}");
    if !loses_locks {
        assert_eq!(gauges.locked_keys, 0, "seed {seed}");
    }
    let history = std::mem::take(&mut *history.lock());
    check(&history, &db).map_err(|error| format!("seed {seed}: {error}"))?;
    let (_, restarted) = TestNode::restart(node.engine.clone(), &limits, node.last_ts());
    check(&history, &restarted).map_err(|error| format!("seed {seed}, after a restart: {error}"))?;
    Ok((history, db.metrics().large_commits as usize))
}

/// Replays the commits in timestamp order and compares.
pub(super) fn check(history: &History, db: &Arc<TxnDb>) -> Result<(), String> {
    let mut commits: Vec<&Committed> = history.committed.iter().collect();
    commits.sort_by_key(|commit| commit.ts);
    let mut reads: Vec<&Read> = history.reads.iter().collect();
    reads.sort_by_key(|read| read.ts);
    let mut reads = reads.into_iter().peekable();
    let mut state = State::new();
    for (at, commit) in commits.iter().enumerate() {
        if at > 0 && commits[at - 1].ts == commit.ts {
            return Err("two commits at one timestamp".into());
        }
        while let Some(read) = reads.next_if(|read| read.ts < commit.ts) {
            read.check(&state)?;
        }
        for (key, row) in &commit.seen {
            if *row != state.get(key).cloned().flatten() {
                return Err(format!(
                    "{key:?} has changed what was seen before the commit at {}",
                    commit.ts.0
                ));
            }
        }
        if let Some(snapshot) = commit.snapshot {
            let between = commits[..at].iter().rev().take_while(|other| snapshot < other.ts);
            let mut changed = between.flat_map(|other| other.writes.keys().filter(|key| other.leaves(key)));
            if let Some(lost) = changed.find(|key| commit.overwrites(key)) {
                return Err(format!("an update of {lost:?} is lost under the commit at {}", commit.ts.0));
            }
        }
        state.extend(commit.writes.clone());
    }
    reads.try_for_each(|read| read.check(&state))?;
    let now: Vec<(Key, Bytes)> = state.into_iter().filter_map(|(key, row)| Some((key, row?))).collect();
    let view = db.view(db.snapshot_ts());
    let found = futures::executor::block_on(scan(&view, Direction::Forward));
    // The first place where they differ, by key.
    let differs = |(found, should): &(&(Key, Bytes), &(Key, Bytes))| found != should;
    match found.iter().zip(&now).find(differs) {
        None if found.len() == now.len() => Ok(()),
        None => Err(format!("{} rows at the end instead of {}", found.len(), now.len())),
        Some((found, should)) => Err(format!("at the end {found:?} instead of {should:?}")),
    }
}

async fn scan(view: &crate::ReadView, direction: Direction) -> Vec<(Key, Bytes)> {
    let mut scan = view.scan(Span { lo: b"k".to_vec(), hi: b"l".to_vec() }, direction);
    let (mut block, mut rows) = (KvBlock::new(), vec![]);
    while scan.next_block(2, 1 << 20, &mut block).await.expect("memory does not fail") {
        for (key, row) in block.iter() {
            rows.push((Key::copy_from_slice(key), Bytes::copy_from_slice(row)));
        }
        pause().await;
    }
    rows
}

/// Collects whatever nobody sees, all the time.
pub(super) async fn collector(db: Arc<TxnDb>) {
    for iteration in 0..COLLECTIONS {
        pause().await;
        db.advance_gc(Duration::from_secs(iteration)).await.expect("memory does not fail");
        db.collect_garbage().await.expect("memory does not fail");
    }
}

/// Runs transactions, one after the other.
pub(super) async fn client(db: Arc<TxnDb>, mut rng: StdRng, history: Arc<Mutex<History>>, count: usize) {
    for _ in 0..count {
        let levels = [Isolation::ReadCommitted, Isolation::RepeatableRead, Isolation::Serializable];
        let isolation = levels[rng.random_range(0..levels.len())];
        let mut run = Run {
            txn: db.begin(TxnOptions { isolation, ..TxnOptions::default() }),
            own: State::new(),
            seen: State::new(),
            snapshot: None,
            history: history.clone(),
        };
        let mut outcome = Ok(());
        for _ in 0..rng.random_range(1..5) {
            pause().await;
            outcome = run.statement(&mut rng).await;
            if outcome.is_err() {
                break;
            }
        }
        let marker = Key::from(format!("kz{:016x}", rng.random::<u64>()).into_bytes());
        let outcome = match outcome {
            Ok(()) if rng.random_bool(0.9) => run.commit(marker.clone()).await,
            Ok(()) => continue,
            Err(error) => Err(error),
        };
        let mut history = history.lock();
        let open = history.open.remove(&marker);
        match outcome {
            Ok(commit) => {
                let Some((ts, open)) = commit.ts.zip(open) else { continue };
                history.note(ts, &[]);
                history.committed.push(Committed { ts, ..open });
                history.acknowledged = history.acknowledged.max(ts);
            }
            Err(Error::WriteConflict { .. } | Error::ReadConflict { .. }) => history.conflicts += 1,
            Err(Error::Deadlock { .. }) => history.deadlocks += 1,
            Err(Error::DuplicateKey { .. }) => history.duplicates += 1,
            Err(other) => panic!("{other}"),
        }
    }
}

struct Run {
    txn: Transaction,
    own: State,
    seen: State,
    snapshot: Option<Ts>,
    history: Arc<Mutex<History>>,
}

impl Run {
    /// Commits what was written, with a marker beside it if somebody will look for one.
    async fn commit(self, marker: Key) -> crate::Result<crate::Commit> {
        let Run { mut txn, mut own, seen, snapshot, history } = self;
        if !own.is_empty() {
            if history.lock().has_markers {
                let row = Bytes::from_static(b"marker");
                txn.put_own(marker.clone(), row.clone());
                own.insert(marker.clone(), Some(row));
            }
            history.lock().open.insert(marker, Committed { ts: Ts::ZERO, writes: own, seen, snapshot });
        }
        txn.commit().await
    }

    async fn statement(&mut self, rng: &mut StdRng) -> crate::Result<()> {
        let key = Key::from(format!("k{}", rng.random_range(0..KEYS)).into_bytes());
        let row = Bytes::from(format!("row {} of some length", rng.random::<u64>()));
        let acknowledged = self.history.lock().acknowledged;
        let ts = self.txn.start_statement();
        assert!(self.snapshot.is_some() || ts >= acknowledged, "an acknowledged commit is seen");
        if self.txn.isolation() != Isolation::ReadCommitted {
            assert_eq!(*self.snapshot.get_or_insert(ts), ts, "the snapshot stays");
        }
        match rng.random_range(0..10) {
            0 => self.scan(ts, Direction::Forward).await,
            1 => self.scan(ts, Direction::Reverse).await,
            2 | 3 => self.get(ts, key).await?,
            4 => {
                // A subtransaction that fails.
                let savepoint = self.txn.savepoint();
                self.txn.put(key, row);
                self.txn.start_statement();
                self.txn.put(Key::copy_from_slice(b"k0"), Bytes::from_static(b"undone"));
                self.txn.spill_if_needed().await?;
                pause().await;
                self.txn.rollback_to(savepoint)?;
                self.txn.release(savepoint)?;
            }
            5 if rng.random_bool(0.3) => {
                // Nobody else makes the same key. No key is the beginning of another one.
                let key = Key::from(format!("kx{:016x}", rng.random::<u64>()).into_bytes());
                self.txn.put_own(key.clone(), row.clone());
                self.own.insert(key, Some(row));
            }
            5 => {
                if self.txn.check_absent(&key).await? {
                    self.txn.insert(key.clone(), row.clone(), 1);
                    if !self.own.contains_key(&key) {
                        self.seen.insert(key.clone(), None);
                    }
                    self.own.insert(key, Some(row));
                }
            }
            _ => self.update(rng, key, row).await?,
        }
        self.txn.spill_if_needed().await
    }

    async fn get(&mut self, ts: Ts, key: Key) -> crate::Result<()> {
        let row = self.txn.view().get(&key).await?;
        self.saw(ts, key, row);
        Ok(())
    }

    async fn scan(&mut self, ts: Ts, direction: Direction) {
        let view = self.txn.view();
        let rows = scan(&view, direction).await;
        let ordered = match direction {
            Direction::Forward => rows.is_sorted_by(|a, b| a.0 < b.0),
            Direction::Reverse => rows.is_sorted_by(|a, b| a.0 > b.0),
        };
        assert!(ordered, "scans are in order");
        let mut rows: BTreeMap<Key, Bytes> = rows.into_iter().collect();
        for key in (0..KEYS).map(|n| Key::from(format!("k{n}").into_bytes())) {
            let row = rows.remove(&key);
            self.saw(ts, key, row);
        }
    }

    fn saw(&mut self, ts: Ts, key: Key, row: Row) {
        if let Some(own) = self.own.get(&key) {
            assert_eq!(row, *own, "own write of {key:?}");
            return;
        }
        if self.txn.isolation() == Isolation::Serializable {
            self.seen.entry(key.clone()).or_insert_with(|| row.clone());
        }
        let mut history = self.history.lock();
        history.note(ts, row.as_deref().unwrap_or_default());
        history.reads.push(Read { ts, key, row });
    }

    /// Locks, or not, and writes or deletes.
    async fn update(&mut self, rng: &mut StdRng, key: Key, row: Bytes) -> crate::Result<()> {
        if rng.random_bool(0.8) {
            let wait = WaitPolicy::Wait { timeout: None };
            let locked = self.txn.lock(std::slice::from_ref(&key), LockMode::Update, wait).await?.remove(0);
            self.seen.entry(key.clone()).or_insert(locked.newest);
        }
        pause().await;
        if rng.random_bool(0.8) {
            self.txn.put(key.clone(), row.clone());
            self.own.insert(key, Some(row));
        } else {
            self.txn.delete(key.clone());
            self.own.insert(key, None);
        }
        Ok(())
    }
}
