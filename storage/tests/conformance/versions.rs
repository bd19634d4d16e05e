//! Rows by timestamp: reads, readers beside the writer, and the collection of old versions.

use crate::RANGES;
use crate::subject::{Subject, apply, forwards, whole};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use storage::engine::mem::MemEngine;
use storage::engine::{ApplyState, Engine, ReadMode, SafePoint, Snapshot, Space, Span, WriteBatch};
use storage::mvcc::{self, TxnTag, Version};
use storage::{Error, Ts};

/// A versioned key of a prefix-free set.
pub(crate) fn versioned(n: u8, ts: u64) -> Vec<u8> {
    let mut key = vec![3, n % 7, 0];
    mvcc::push_suffix(&mut key, Ts(ts));
    key
}

pub(crate) fn version(row: Option<&[u8]>) -> Vec<u8> {
    let mut value = vec![];
    mvcc::push_version(&mut value, Version { tag: TxnTag(1), row });
    value
}

/// Reads at a timestamp against the model, on fresh and on old snapshots, from two threads.
fn reads_at_a_timestamp(subject: &Subject<impl Engine>) {
    let mut rng = SmallRng::seed_from_u64(9);
    let mut model: BTreeMap<(u8, u64), Vec<u8>> = BTreeMap::new();
    let mut open_snapshots: Vec<(_, BTreeMap<(u8, u64), Vec<u8>>)> = vec![];
    for i in 1..600u64 {
        let mut batch = WriteBatch::new();
        let (n, value) = (rng.random_range(0..7), version(Some(&i.to_le_bytes())));
        batch.put(Space::Data, &versioned(n, i), &value);
        model.insert((n, i), value);
        apply(&subject.engine, &vec![(RANGES[0], batch, ApplyState { applied: i, term: 1 })]);
        if i % 50 == 0 {
            open_snapshots.push((subject.engine.snapshot(), model.clone()));
        }
        if i % 120 == 0 {
            subject.engine.checkpoint().unwrap();
        }
        let snapshot = subject.engine.snapshot();
        check_reads(&mut rng, &snapshot, &model);
        if let Some((snapshot, model)) = open_snapshots.get(rng.random_range(0..12)) {
            check_reads(&mut rng, snapshot, model);
            let seed = rng.random();
            std::thread::scope(|s| {
                s.spawn(|| check_reads(&mut SmallRng::seed_from_u64(seed), snapshot, model));
            });
        }
    }
}

fn check_reads(rng: &mut SmallRng, snapshot: &impl Snapshot, model: &BTreeMap<(u8, u64), Vec<u8>>) {
    for _ in 0..4 {
        let (n, ts) = (rng.random_range(0..8), rng.random_range(0..700));
        let user_key = [3, n, 0];
        let expected = model.range((n, 0)..=(n, ts)).next_back();
        for mode in [ReadMode::Block, ReadMode::CacheOnly] {
            let found = match snapshot.get_le_ts(&user_key, Ts(ts), mode) {
                Err(Error::WouldBlock) if mode == ReadMode::CacheOnly => continue,
                found => found.unwrap(),
            };
            let found = found.map(|(ts, value)| (ts.0, value.to_vec()));
            assert_eq!(found, expected.map(|((_, ts), value)| (*ts, value.clone())));
        }
    }
}

#[test]
fn mem_reads_at_a_timestamp() {
    reads_at_a_timestamp(&Subject::mem());
}

#[test]
fn lsm_reads_at_a_timestamp() {
    reads_at_a_timestamp(&Subject::lsm(16 << 20));
    reads_at_a_timestamp(&Subject::lsm(256 << 10));
}

#[test]
fn btree_reads_at_a_timestamp() {
    reads_at_a_timestamp(&Subject::btree(256));
}

/// Readers beside the writer: a point read through a fresh snapshot never misses what was applied before the snapshot was
/// taken, and never sees half an iteration.
fn readers_beside_the_writer(subject: &Subject<impl Engine>, iterations: u64) {
    let done = std::sync::atomic::AtomicU64::new(0);
    let order = std::sync::atomic::Ordering::SeqCst;
    std::thread::scope(|s| {
        for _ in 0..2 {
            s.spawn(|| {
                while done.load(order) < iterations {
                    let floor = done.load(order);
                    let snapshot = subject.engine.snapshot();
                    let newest = |n: u8| {
                        let found = snapshot.get_le_ts(&[3, n, 0], Ts::MAX, ReadMode::Block).unwrap();
                        found.map_or(0, |(ts, _)| ts.0)
                    };
                    let (a, b, reread) = (newest(1), newest(2), newest(1));
                    assert!(a >= floor, "a read missed an applied iteration: {a} < {floor}");
                    assert_eq!((a, a), (b, reread), "a snapshot moved or an iteration was partly visible");
                    let state = snapshot.state(RANGES[0]).unwrap().map_or(0, |s| s.applied);
                    assert_eq!(state, a);
                }
            });
        }
        for i in 1..=iterations {
            let mut batch = WriteBatch::new();
            batch.put(Space::Data, &versioned(1, i), &version(Some(b"a")));
            batch.put(Space::Data, &versioned(2, i), &version(Some(b"b")));
            apply(&subject.engine, &vec![(RANGES[0], batch, ApplyState { applied: i, term: 1 })]);
            done.store(i, order);
            if i % 3000 == 0 {
                subject.engine.checkpoint().unwrap();
            }
        }
    });
}

#[test]
fn mem_readers_beside_the_writer() {
    readers_beside_the_writer(&Subject::mem(), 5_000);
}

#[test]
fn lsm_readers_beside_the_writer() {
    readers_beside_the_writer(&Subject::lsm(1 << 20), 10_000);
}

#[test]
fn btree_readers_beside_the_writer() {
    readers_beside_the_writer(&Subject::btree(512), 10_000);
}

/// Collected garbage is invisible at or above the safe point, wherever flushes put the versions.
fn garbage<E: Engine>(subject: &Subject<E>) {
    let compact = |engine: &E| {
        engine.checkpoint().unwrap();
        engine.compact(&whole()).unwrap();
    };
    let mut rng = SmallRng::seed_from_u64(4);
    let mut model: BTreeMap<(u8, u64), Vec<u8>> = BTreeMap::new();
    for i in 1..400u64 {
        let mut batch = WriteBatch::new();
        let n = rng.random_range(0..7);
        let value = version((!rng.random_bool(0.3)).then_some(b"row"));
        batch.put(Space::Data, &versioned(n, i), &value);
        batch.put(Space::Data, &[&[2], &versioned(n, i)[..]].concat(), b"unversioned");
        model.insert((n, i), value);
        apply(&subject.engine, &vec![(RANGES[0], batch, ApplyState { applied: i, term: 1 })]);
        if i % 40 == 0 {
            subject.engine.checkpoint().unwrap();
        }
        if i % 90 == 0 {
            let safe_point = i - 30;
            subject.engine.set_gc_safe_point(Ts(safe_point));
            compact(&subject.engine);
            let snapshot = subject.engine.snapshot();
            for (n, ts) in (0..7).flat_map(|n| (safe_point..=i).map(move |ts| (n, ts))) {
                let found = snapshot.get_le_ts(&[3, n, 0], Ts(ts), ReadMode::Block).unwrap();
                // A tombstone that hides nothing any more may have gone.
                let may_go = |ts: u64, value: &[u8]| ts <= safe_point && value == version(None);
                let expected = model.range((n, 0)..=(n, ts)).next_back();
                let expected = expected.filter(|((_, ts), value)| found.is_some() || !may_go(*ts, value));
                let expected = expected.map(|((_, ts), value)| (*ts, value.clone()));
                assert_eq!(found.map(|(ts, value)| (ts.0, value.to_vec())), expected);
            }
        }
    }
    subject.engine.set_gc_safe_point(Ts(400));
    compact(&subject.engine);
    let tables = Span { lo: vec![3], hi: vec![4] };
    let snapshot = subject.engine.snapshot();
    let puts = forwards(&snapshot, Space::Data, &tables)
        .into_iter()
        .filter(|(_, value)| mvcc::read_version(value).unwrap().row.is_some())
        .count();
    assert!(puts <= 7, "{puts} puts of 7 keys are left");
    let collected = subject.engine.collected();
    assert!(collected.versions > 200 && collected.bytes > collected.versions, "{collected:?}");
    let local = Span { lo: vec![2], hi: vec![3] };
    assert_eq!(forwards(&snapshot, Space::Data, &local).len(), 399, "keys without versions are not garbage");
}

/// Three tables get ten versions of each row. The second one is exempt, and its garbage is the oldest.
fn exempt_spans<E: Engine>(subject: &Subject<E>) {
    let (engine, mut applied) = (&subject.engine, 0);
    let table = |number: u8| Span { lo: vec![3, number], hi: vec![3, number + 1] };
    for (number, ts) in [2, 1, 3].into_iter().flat_map(|number| [number; 10]).zip(1..) {
        let mut batch = WriteBatch::new();
        for row in 0..100 {
            let mut key = vec![3, number, row];
            mvcc::push_suffix(&mut key, Ts(ts));
            batch.put(Space::Data, &key, &version(Some(b"row")));
        }
        applied += 1;
        apply(engine, &vec![(RANGES[0], batch, ApplyState { applied, term: 1 })]);
    }
    let versions_after = |safe_point: SafePoint| {
        engine.set_gc_safe_point(safe_point);
        engine.checkpoint().unwrap();
        engine.compact(&whole()).unwrap();
        [1, 2, 3].map(|number| forwards(&engine.snapshot(), Space::Data, &table(number)).len())
    };
    let [before, exempt, behind] = versions_after(SafePoint { ts: Ts(50), exempt: [table(2)].into() });
    // The B+tree spares the leaves that they share with it.
    assert!(before < 150 && exempt == 1000 && behind < 150, "{before}, {exempt}, {behind}");
    assert_eq!(versions_after(Ts(50).into()), [100; 3]);
}

#[test]
fn exempt_spans_keep_their_versions_until_the_exemption_ends() {
    exempt_spans(&Subject::lsm(16 << 20));
    exempt_spans(&Subject::btree(256));
    exempt_spans(&Subject::mem());
}

#[test]
fn lsm_garbage() {
    garbage(&Subject::lsm(16 << 20));
}

#[test]
fn btree_garbage() {
    garbage(&Subject::btree(256));
    garbage(&Subject::btree(8192));
}

#[test]
fn mem_garbage() {
    garbage(&Subject::mem());
}

/// Older versions lie in files, in memory and in the purge's own iteration.
fn purges(subject: &Subject<impl Engine>) {
    let mut applied = 0;
    let mut step = |batch| {
        applied += 1;
        (RANGES[0], batch, ApplyState { applied, term: 1 })
    };
    let puts = |versions: &[(u8, u64)]| {
        let mut batch = WriteBatch::new();
        versions
            .iter()
            .for_each(|(n, ts)| batch.put(Space::Data, &versioned(*n, *ts), &version(Some(b"row"))));
        batch
    };
    apply(&subject.engine, &vec![step(puts(&[(1, 0), (1, 1), (2, 0), (2, 1), (3, 1), (4, 1)]))]);
    subject.engine.checkpoint().unwrap();
    apply(&subject.engine, &vec![step(puts(&[(2, 2), (4, 2)]))]);
    let mut purge = WriteBatch::new();
    // Of the second key this replica lacks the very version that is named.
    [versioned(2, 4), versioned(4, 3)].iter().for_each(|key| purge.purge(key));
    apply(&subject.engine, &vec![step(puts(&[(2, 3), (2, 4), (2, 5), (3, 4)])), step(purge)]);
    let left = forwards(&subject.engine.snapshot(), Space::Data, &whole());
    let left: Vec<_> = left.into_iter().map(|(key, _)| key).collect();
    assert_eq!(left, [(1, 1), (1, 0), (2, 5), (3, 4), (3, 1)].map(|(n, ts)| versioned(n, ts)));
}

#[test]
fn lsm_purges() {
    purges(&Subject::lsm(16 << 20));
}

#[test]
fn hybrid_purges() {
    purges(&Subject::hybrid(16 << 20));
}

#[test]
fn btree_purges() {
    purges(&Subject::btree(256));
}

#[test]
fn mem_purges() {
    purges(&Subject::mem());
}

#[test]
fn mem_drops_only_what_a_crash_does_not_bring_back() {
    let engine = MemEngine::new();
    let mut batch = WriteBatch::new();
    batch.put(Space::Data, &versioned(1, 1), &version(Some(b"row")));
    batch.put(Space::Data, &versioned(1, 2), &version(None));
    engine.apply(&[(RANGES[0], &batch, ApplyState { applied: 1, term: 1 })]).unwrap();
    let versions = || forwards(&engine.snapshot(), Space::Data, &whole()).len();
    engine.set_gc_safe_point(Ts(2));
    assert_eq!(versions(), 2, "neither is durable");
    engine.checkpoint().unwrap();
    engine.compact(&whole()).unwrap();
    assert_eq!(versions(), 1);
    engine.crash();
    assert_eq!(versions(), 1);
}
