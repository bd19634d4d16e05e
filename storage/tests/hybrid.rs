//! The engine over two stores against the one in memory, with keys on all sides of the B+tree's; and what crashes leave of
//! the two.

use std::fs;
use std::path::{Path, PathBuf};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use storage::engine::btree::BtreeOptions;
use storage::engine::hybrid::{HybridEngine, HybridOptions};
use storage::engine::lsm::LsmOptions;
use storage::engine::mem::MemEngine;
use storage::engine::{ApplyState, Engine, Iter, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::key::{BTREE_SIDS, UNLOGGED_SIDS, prefix_span, table_prefix};
use storage::mvcc::{self, TxnTag, Version};
use storage::{Error, Ts};

const RANGE: RangeId = RangeId(2);
const SIDS: [u64; 5] = [7, BTREE_SIDS - 1, BTREE_SIDS, UNLOGGED_SIDS - 1, UNLOGGED_SIDS];
const WHOLE: Span = Span { lo: vec![], hi: vec![] };

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

/// The tree writes pages between its checkpoints. The LSM flushes only when it is instructed to, so its files can be copied.
fn open(dir: &Path) -> storage::Result<HybridEngine> {
    let btree = BtreeOptions { cache_bytes: 16 << 10, dirty_bytes: 4 << 10, page_bytes: 512 };
    HybridEngine::open(dir, &HybridOptions { lsm: LsmOptions::within(96 << 20), btree })
}

/// Copies a store of a running engine; again if a compaction has changed it meanwhile.
fn copy(from: &Path, to: &Path, store: &str) {
    let (from, to) = (from.join(store), to.join(store));
    let files = || {
        let file = |entry: fs::DirEntry| (entry.file_name(), entry.metadata().map(|file| file.len()).ok());
        fs::read_dir(&from)
            .unwrap()
            .map(|entry| file(entry.unwrap()))
            .collect::<std::collections::BTreeSet<_>>()
    };
    loop {
        let before = files();
        let _ = fs::remove_dir_all(&to);
        fs::create_dir_all(&to).unwrap();
        if before.iter().all(|(name, _)| fs::copy(from.join(name), to.join(name)).is_ok())
            && files() == before
        {
            return;
        }
    }
}

fn version(sid: u64, n: u8, ts: u64) -> Vec<u8> {
    let mut key = [&table_prefix(sid, 0)[..], &[n]].concat();
    mvcc::push_suffix(&mut key, Ts(ts));
    key
}

fn row(bytes: &[u8]) -> Vec<u8> {
    let mut value = vec![];
    mvcc::push_version(&mut value, Version { tag: TxnTag(1), row: Some(bytes) });
    value
}

fn random_key(rng: &mut SmallRng) -> Vec<u8> {
    version(SIDS[rng.random_range(0..SIDS.len())], rng.random_range(0..12), rng.random_range(1..4))
}

fn random_bound(rng: &mut SmallRng) -> Vec<u8> {
    let mut key = random_key(rng);
    key.truncate(rng.random_range(0..=key.len()));
    key
}

fn random_batch(rng: &mut SmallRng) -> WriteBatch {
    let mut batch = WriteBatch::new();
    for _ in 0..rng.random_range(0..20) {
        let (space, key) = (if rng.random_bool(0.9) { Space::Data } else { Space::Intent }, random_key(rng));
        match rng.random_range(0..100) {
            0..80 => batch.put(space, &key, &row(&vec![rng.random(); rng.random_range(0..300)])),
            80..90 => batch.delete(space, &key),
            90..98 => batch.purge(&key),
            _ => batch.delete_range(space, &random_bound(rng), &random_bound(rng)),
        }
    }
    batch
}

fn load(engine: &impl Engine, entries: &Entries) -> WriteBatch {
    let file =
        engine.stage(Space::Data, &mut |file| entries.iter().try_for_each(|(key, row)| file.add(key, row)));
    let mut batch = WriteBatch::new();
    batch.load(Space::Data, &file.unwrap().unwrap());
    batch
}

fn apply(engine: &impl Engine, batch: &WriteBatch, applied: u64) {
    engine.apply(&[(RANGE, batch, ApplyState { applied, term: 1 })]).unwrap();
}

fn contents(snapshot: &impl Snapshot) -> (Vec<Entries>, Option<ApplyState>) {
    let of_space = |space| {
        let (mut iter, mut entries) = (snapshot.iter(space, &WHOLE, ReadMode::Block).unwrap(), vec![]);
        let mut more = iter.seek_ge(&[]).unwrap();
        while more {
            entries.push((iter.key().to_vec(), iter.value().to_vec()));
            more = iter.next().unwrap();
        }
        entries
    };
    (vec![of_space(Space::Data), of_space(Space::Intent)], snapshot.state(RANGE).unwrap())
}

/// What random reads find: the same for the same seed and contents.
fn wander(snapshot: &impl Snapshot, seed: u64) -> Vec<Option<Vec<u8>>> {
    let (rng, mut found) = (&mut SmallRng::seed_from_u64(seed), vec![]);
    let span = Span { lo: random_bound(rng), hi: random_bound(rng) };
    let (mut iter, mut is_valid) = (snapshot.iter(Space::Data, &span, ReadMode::Block).unwrap(), false);
    for _ in 0..60 {
        let key = random_key(rng);
        let moved = match rng.random_range(if is_valid { 0..12 } else { 0..2 }) {
            0 => iter.seek_ge(&key),
            1 => iter.seek_lt(&key),
            2..7 => iter.next(),
            _ => iter.prev(),
        };
        is_valid = moved.unwrap();
        found.push(is_valid.then(|| [iter.key(), iter.value()].concat()));
        found.push(snapshot.get(Space::Data, &key, ReadMode::Block).unwrap().map(|value| value.to_vec()));
        let (user, ts) = mvcc::split(&key).unwrap();
        found.push(snapshot.get_le_ts(user, ts, ReadMode::Block).unwrap().map(|(_, value)| value.to_vec()));
    }
    found
}

/// An engine with its log, and what it must hold behind each entry.
struct Run {
    engine: HybridEngine,
    dir: PathBuf,
    model: MemEngine,
    log: Vec<WriteBatch>,
    history: Vec<<MemEngine as Engine>::Snap>,
}

impl Run {
    fn new(dir: PathBuf) -> Run {
        let model = MemEngine::new();
        Run { engine: open(&dir).unwrap(), dir, log: vec![], history: vec![model.snapshot()], model }
    }

    fn push(&mut self, batch: WriteBatch, for_model: &WriteBatch) {
        let applied = self.log.len() as u64 + 1;
        apply(&self.engine, &batch, applied);
        apply(&self.model, for_model, applied);
        self.log.push(batch);
        self.history.push(self.model.snapshot());
    }

    /// Goes on with what lies in `dir`: a prefix of the log, which brings the rest. Returns how long the prefix was.
    fn recover(&mut self, dir: PathBuf) -> usize {
        (self.engine, self.dir) = (open(&dir).unwrap(), dir);
        let held = self.engine.ranges().unwrap().first().map_or(0, |(_, state)| state.applied as usize);
        // The entries of files may be there ahead of their time.
        if !self.log[held..].iter().any(WriteBatch::is_load) {
            assert!(contents(&self.engine.snapshot()) == contents(&self.history[held]), "no prefix");
        }
        (held..self.log.len()).for_each(|at| apply(&self.engine, &self.log[at], at as u64 + 1));
        held
    }
}

#[test]
fn both_stores_hold_one_prefix_of_the_log_whenever_the_process_ends() {
    for seed in 0..3 {
        let (rng, place) = (&mut SmallRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
        let mut run = Run::new(place.path().join("first"));
        for step in 0..150 {
            let (before, next) = (run.engine.snapshot(), place.path().join(step.to_string()));
            let expected = contents(&run.model.snapshot());
            match rng.random_range(0..40) {
                0 => run.engine.checkpoint().unwrap(),
                1 => {
                    ["lsm", "btree"].into_iter().for_each(|store| copy(&run.dir, &next, store));
                    run.recover(next);
                }
                2 => {
                    // Between the two halves of a checkpoint: the LSM is durable, the tree is as it was.
                    copy(&run.dir, &next, "btree");
                    run.engine.checkpoint().unwrap();
                    copy(&run.dir, &next, "lsm");
                    assert_eq!(run.recover(next), run.log.len());
                }
                3..6 => {
                    let keys: std::collections::BTreeSet<_> =
                        (0..rng.random_range(1..8)).map(|_| random_key(rng)).collect();
                    let entries = keys.into_iter().map(|key| (key, row(b"loaded"))).collect();
                    let batches = (load(&run.engine, &entries), load(&run.model, &entries));
                    run.push(batches.0, &batches.1);
                }
                _ => {
                    let batch = random_batch(rng);
                    run.push(batch.clone(), &batch);
                    assert!(
                        contents(&before) == expected,
                        "seed {seed}, step {step}: a snapshot has changed"
                    );
                }
            }
            let (ours, model) = (run.engine.snapshot(), run.model.snapshot());
            assert!(contents(&ours) == contents(&model), "seed {seed}, step {step}");
            assert!(wander(&ours, step) == wander(&model, step), "seed {seed}, step {step}");
        }
    }
}

fn put_in_both(engine: &HybridEngine, ts: u64) {
    let mut batch = WriteBatch::new();
    [7, BTREE_SIDS + 7]
        .into_iter()
        .for_each(|sid| batch.put(Space::Data, &version(sid, 1, ts), &row(b"row")));
    apply(engine, &batch, ts);
}

#[test]
fn no_snapshot_has_a_iteration_in_one_store_alone() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path()).unwrap();
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| (1..2000).for_each(|ts| put_in_both(&engine, ts)));
        while !writer.is_finished() {
            let snapshot = engine.snapshot();
            let [lsm, btree] = [7, BTREE_SIDS + 7].map(|sid| {
                let user = [&table_prefix(sid, 0)[..], &[1]].concat();
                snapshot.get_le_ts(&user, Ts::MAX, ReadMode::Block).unwrap().map(|(ts, _)| ts)
            });
            assert_eq!(lsm, btree);
        }
    });
}

#[test]
fn older_builds_are_rejected_once_the_tree_has_an_entry() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, mut everything) = (open(dir.path()).unwrap(), WriteBatch::new());
    let format = || std::fs::read_to_string(dir.path().join("lsm/FORMAT")).unwrap();
    everything.delete_range(Space::Data, &[], &[]);
    apply(&engine, &everything, 1);
    assert_eq!(format(), "phantomdb lsm 1\n");
    put_in_both(&engine, 2);
    assert_eq!(format(), "phantomdb lsm 2\n");
}

#[test]
fn stores_of_different_times_are_rejected() {
    let place = tempfile::tempdir().unwrap();
    let [live, early, late, mixed] = ["live", "early", "late", "mixed"].map(|name| place.path().join(name));
    let engine = open(&live).unwrap();
    for (times, saved) in [(1..3, &early), (3..6, &late)] {
        times.for_each(|ts| put_in_both(&engine, ts));
        // The second one makes durable that the first has trimmed the journal.
        (0..2).for_each(|_| engine.checkpoint().unwrap());
        ["lsm", "btree"].into_iter().for_each(|store| copy(&live, saved, store));
    }
    for (lsm, btree, fault) in
        [(&late, &early, "older than the LSM"), (&early, &late, "the LSM beside it ends at 2")]
    {
        copy(lsm, &mixed, "lsm");
        copy(btree, &mixed, "btree");
        assert!(
            matches!(open(&mixed), Err(Error::Corruption { what, .. }) if what.contains(fault)),
            "{fault}"
        );
    }
}

#[test]
fn the_tree_has_a_safe_point_of_its_own_and_takes_a_whole_new_content() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path()).unwrap();
    (1..=5).for_each(|ts| put_in_both(&engine, ts));
    let in_btree = prefix_span(&table_prefix(BTREE_SIDS + 7, 0));
    let bytes = engine.approx_bytes(&in_btree).unwrap();
    engine.checkpoint().unwrap();
    engine.set_btree_safe_point(Ts(5).into());
    engine.compact(&WHOLE).unwrap();
    assert_eq!(contents(&engine.snapshot()).0[0].len(), 5 + 1);
    assert_eq!(engine.approx_bytes(&in_btree).unwrap(), bytes / 5);

    // As a node takes the snapshot of another one.
    let (mut batch, entry) = (WriteBatch::new(), (version(BTREE_SIDS + 9, 1, 9), row(b"new")));
    batch.delete_range(Space::Data, &[], &[]);
    batch.put(Space::Data, &entry.0, &entry.1);
    assert!(matches!(engine.apply_unlogged(&batch, ReadMode::CacheOnly), Err(Error::WouldBlock)));
    engine.apply_unlogged(&batch, ReadMode::Block).unwrap();
    engine.checkpoint().unwrap();
    drop(engine);
    assert_eq!(contents(&open(dir.path()).unwrap().snapshot()).0[0], [entry]);
}

#[test]
fn staged_files_go_when_they_are_given_up_or_durable() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path()).unwrap();
    let files = || {
        let names =
            ["lsm", "btree"].into_iter().flat_map(|store| fs::read_dir(dir.path().join(store)).unwrap());
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("load-") || name.starts_with("staged-")).count()
    };
    let entries = [7, BTREE_SIDS + 7].map(|sid| (version(sid, 1, 1), row(b"loaded"))).to_vec();
    let [named, given_up, _left] = [(); 3].map(|()| load(&engine, &entries));
    apply(&engine, &named, 1);
    let Some(storage::engine::Op::Load { file, .. }) = given_up.iter().next() else { panic!("no load") };
    engine.unstage(Some(file)).unwrap();
    assert_eq!(files(), 4);
    engine.unstage(None).unwrap();
    assert_eq!(files(), 2);
    engine.checkpoint().unwrap();
    assert_eq!(files(), 0);
}
