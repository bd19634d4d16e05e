//! The engine beside its model, while nothing fails.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use rand::RngExt;
use storage::engine::btree::{BtreeOptions, BtreeSnapshot};
use storage::engine::{Engine, Iter, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::vfs::SimVfs;
use storage::{Error, Ts};

use crate::run::{Model, RANGE, Run, WHOLE, apply, open, row_key, version, version_key};

const OPERATIONS_PER_SEED: u64 = 2_000;
const SMALL: BtreeOptions = BtreeOptions { cache_bytes: 64 << 10, dirty_bytes: 8 << 10, page_bytes: 256 };

#[test]
fn random_operations() {
    let seeds = crate::cases("PHANTOM_OPERATIONS", 24_000).div_ceil(OPERATIONS_PER_SEED);
    let (mut height, mut collected) = (0, 0);
    for seed in 0..seeds {
        let mut run = Run::new(seed);
        let mut open_snapshots: Vec<(BtreeSnapshot, Model)> = vec![];
        for _ in 0..OPERATIONS_PER_SEED / 100 {
            run.steps(100).unwrap();
            run.compare();
            height = height.max(run.engine.check().unwrap().height);
            let snapshot = run.engine.snapshot();
            let shown = Model::of(&snapshot).unwrap();
            (0..10).for_each(|_| compare_reads(&mut run, &snapshot, &shown));
            open_snapshots.push((snapshot, shown));
            if open_snapshots.len() > 3 {
                let (snapshot, shown) =
                    open_snapshots.swap_remove(run.rng.random_range(0..open_snapshots.len()));
                assert!(Model::of(&snapshot).unwrap() == shown, "seed {seed}: a snapshot has changed");
            }
        }
        run.engine.compact(&WHOLE).unwrap();
        let left = Model::of(&run.engine.snapshot()).unwrap();
        assert!(left == run.model.clone().collected(run.safe_point), "seed {seed}: garbage is left");
        collected += run.engine.collected().versions;
    }
    assert!(height >= 4 && collected > 0, "height {height}, {collected} versions collected");
    eprintln!("B+tree: {} operations beside the model", seeds * OPERATIONS_PER_SEED);
}

/// Point reads, sizes, and a cursor that seeks and turns at random.
fn compare_reads(run: &mut Run, snapshot: &BtreeSnapshot, shown: &Model) {
    let (data, seed) = (&shown.spaces[0], run.seed);
    let key = run.plain_key();
    assert_eq!(
        snapshot.get(Space::Data, &key, ReadMode::Block).unwrap().as_deref(),
        data.get(&key).map(|v| &v[..])
    );
    let (row, ts) = (run.rng.random_range(0..100), run.rng.random_range(0..6_000));
    let found = snapshot.get_le_ts(&row_key(row), Ts(ts), ReadMode::Block).unwrap();
    let expected = data.range(version_key(row, ts)..=version_key(row, 0)).next();
    let found = found.map(|(ts, value)| (version_key(row, ts.0), value.to_vec()));
    assert_eq!(found.as_ref().map(|(key, value)| (key, value)), expected, "seed {seed}");

    let span = Span { lo: run.plain_key(), hi: row_key(row) };
    let inside: Vec<_> = data.range(span.lo.clone()..span.hi.clone()).collect();
    let bytes: usize = inside.iter().map(|(key, value)| key.len() + value.len()).sum();
    assert_eq!(run.engine.approx_bytes(&span).unwrap(), bytes as u64, "seed {seed}");
    let mut iter = snapshot.iter(Space::Data, &span, ReadMode::Block).unwrap();
    let mut at: Option<usize> = None;
    for _ in 0..40 {
        let key = run.plain_key();
        let below = inside.partition_point(|(other, _)| **other < key);
        let (is_valid, to) = match run.rng.random_range(0..8) {
            0 => (iter.seek_ge(&key), Some(below)),
            1 => (iter.seek_lt(&key), below.checked_sub(1)),
            2..5 => (iter.next(), at.map(|at| at + 1)),
            _ => (iter.prev(), at.and_then(|at| at.checked_sub(1))),
        };
        at = to.filter(|to| *to < inside.len());
        let found = is_valid.unwrap().then(|| (iter.key(), iter.value()));
        assert_eq!(found, at.map(|at| (&inside[at].0[..], &inside[at].1[..])), "seed {seed}");
    }
}

/// Every iteration writes all rows, so a snapshot or a checkpoint with a page of another iteration shows.
#[test]
fn readers_and_checkpoints_beside_the_writer() {
    let vfs = SimVfs::new(1);
    let (engine, is_done) = (open(&vfs, &SMALL).unwrap(), AtomicBool::new(false));
    let assert_whole = |snapshot: &BtreeSnapshot| {
        let model = Model::of(snapshot).unwrap();
        assert_eq!(model.spaces[1].len(), if model.applied == 0 { 0 } else { 200 });
        assert!(model.spaces[1].values().all(|value| *value == model.applied.to_le_bytes()));
    };
    std::thread::scope(|threads| {
        threads.spawn(|| {
            while !is_done.load(SeqCst) {
                let snapshot = engine.snapshot();
                engine.checkpoint().unwrap();
                assert_whole(&snapshot);
            }
        });
        let written = (1..=300u64).try_for_each(|iteration| {
            let mut batch = WriteBatch::new();
            (0..200).for_each(|row| batch.put(Space::Intent, &row_key(row), &iteration.to_le_bytes()));
            apply(&engine, &batch)
        });
        is_done.store(true, SeqCst);
        written.unwrap();
    });
    engine.check().unwrap();
    let engine = open(&vfs.power_cut(), &SMALL).unwrap();
    engine.check().unwrap();
    assert_whole(&engine.snapshot());
}

#[test]
fn a_checkpoint_holds_what_was_there_before_the_other_store_was_called() {
    let mut run = Run::new(2);
    run.steps(50).unwrap();
    run.checkpoint().unwrap();
    let (engine, nothing) = (&run.engine, WriteBatch::new());
    let persisted = || engine.persisted(RANGE).unwrap().unwrap().applied;
    let (before, ops) = (persisted(), run.vfs.ops());
    let reject = || Err(Error::WouldBlock);
    assert!(engine.checkpoint_after(reject).is_err(), "the callback runs although nothing has changed");
    assert_eq!(run.vfs.ops(), ops);
    apply(engine, &nothing).unwrap();
    assert!(engine.checkpoint_after(reject).is_err());
    assert_eq!(persisted(), before);
    engine.checkpoint_after(|| apply(engine, &nothing)).unwrap();
    assert_eq!(persisted(), before + 1);
    let engine = open(&run.vfs.power_cut(), &run.options).unwrap();
    assert_eq!(engine.persisted(RANGE).unwrap().unwrap().applied, before + 1);
}

#[test]
fn a_marker_waits_for_the_versions_that_a_copy_brings_behind_it() {
    let engine = open(&SimVfs::new(1), &SMALL).unwrap();
    engine.set_gc_safe_point(Ts(10));
    for (row, ts, value) in [(1, 5, None), (1, 4, Some(&b"deleted"[..])), (2, 11, Some(&b"new"[..]))] {
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, &version_key(row, ts), &version(value));
        apply(&engine, &batch).unwrap();
    }
    let left = Model::of(&engine.snapshot()).unwrap();
    assert!(left.spaces[0].keys().eq([&version_key(2, 11)]));
}

#[test]
fn older_garbage_that_is_exempt_does_not_keep_untouched_leaves_from_collection() {
    let engine = open(&SimVfs::new(1), &SMALL).unwrap();
    let write = |rows: std::ops::Range<u32>, ts| {
        let mut batch = WriteBatch::new();
        rows.for_each(|row| batch.put(Space::Data, &version_key(row, ts), &version(None)));
        apply(&engine, &batch).unwrap();
    };
    write(0..100, 1);
    write(100..200, 2);
    let border = version_key(100, u64::MAX);
    let exempt =
        [storage::engine::Span { lo: vec![], hi: storage::mvcc::split(&border).unwrap().0.to_vec() }];
    engine.set_gc_safe_point(storage::engine::SafePoint { ts: Ts(5), exempt: exempt.into() });
    (0..100).for_each(|_| write(250..251, 9));
    let left = Model::of(&engine.snapshot()).unwrap();
    let (kept, others): (Vec<_>, Vec<_>) = left.spaces[0].keys().partition(|key| **key < border);
    assert!(kept.len() == 100 && others.len() < 50, "{} and {}", kept.len(), others.len());
}

#[test]
fn who_must_not_wait_reads_no_page() {
    let (vfs, mut batch) = (SimVfs::new(1), WriteBatch::new());
    let options = BtreeOptions { cache_bytes: 1 << 20, ..SMALL };
    let engine = open(&vfs, &options).unwrap();
    (0..100).for_each(|row| batch.put(Space::Intent, &row_key(row), &[1; 1000]));
    apply(&engine, &batch).unwrap();
    engine.checkpoint().unwrap();
    let vfs = vfs.power_cut();
    let engine = open(&vfs, &options).unwrap();
    let get = |mode| engine.snapshot().get(Space::Intent, &row_key(7), mode);
    let reads = vfs.reads();
    assert!(matches!(get(ReadMode::CacheOnly), Err(Error::WouldBlock)));
    assert!(matches!(engine.apply_unlogged(&batch, ReadMode::CacheOnly), Err(Error::WouldBlock)));
    assert_eq!((vfs.reads(), engine.dirty_bytes()), (reads, 0));
    for mode in [ReadMode::Block, ReadMode::CacheOnly] {
        assert_eq!(get(mode).unwrap().as_deref(), Some(&[1; 1000][..]));
    }
}
