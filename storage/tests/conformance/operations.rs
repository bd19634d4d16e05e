//! Random iterations against the model: snapshots kept, checkpoints, crashes, and the replay after them.

use crate::RANGES;
use crate::subject::{Iteration, Model, Subject, apply, backwards, dump, forwards, whole};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use storage::Ts;
use storage::engine::{ApplyState, Engine, Iter, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch};

/// Keys of a small alphabet, of all lengths from 0: prefixes of one another, too. Some lie where the hybrid engine changes
/// its store.
fn random_key(rng: &mut SmallRng) -> Vec<u8> {
    let len = rng.random_range(0..12);
    let start = [&[][..], &[], &[3, 0xF3], &[3, 0xF3, 0x80]][rng.random_range(0..4)];
    start.iter().copied().chain((0..len).map(|_| [0u8, 3, 5, 0xFF][rng.random_range(0..4)])).collect()
}

fn random_iteration(rng: &mut SmallRng, applied: &mut u64) -> Iteration {
    let space = |rng: &mut SmallRng| if rng.random_bool(0.7) { Space::Data } else { Space::Intent };
    let mut iteration = vec![];
    for range in RANGES {
        if rng.random_bool(0.3) {
            continue;
        }
        let mut batch = WriteBatch::new();
        for _ in 0..rng.random_range(0..12) {
            let (space, key) = (space(rng), random_key(rng));
            match rng.random_range(0..100) {
                0..70 => {
                    let len = if rng.random_bool(0.02) { 100_000 } else { rng.random_range(0..200) };
                    batch.put(space, &key, &vec![rng.random(); len]);
                }
                70..96 => batch.delete(space, &key),
                96..99 => batch.delete_range(space, &key, &random_key(rng)),
                _ => batch.delete_range(space, &[&key[..], &[0xFF]].concat(), &[]),
            }
        }
        *applied += 1;
        iteration.push((range, batch, ApplyState { applied: *applied, term: *applied / 7 }));
    }
    iteration
}

fn check_point_reads(rng: &mut SmallRng, snapshot: &impl Snapshot, model: &Model) {
    for _ in 0..20 {
        let key = random_key(rng);
        for space in [Space::Data, Space::Intent] {
            let found = snapshot.get(space, &key, ReadMode::Block).unwrap();
            assert_eq!(found.as_deref(), model.spaces[space as usize].get(&key).map(|v| &v[..]));
        }
    }
}

fn keys_from_memory(
    snapshot: &impl Snapshot,
    span: &Span,
    is_backward: bool,
) -> storage::Result<Vec<Vec<u8>>> {
    let (mut iter, mut keys) = (snapshot.iter(Space::Data, span, ReadMode::CacheOnly)?, vec![]);
    let mut more = if is_backward { iter.seek_lt(&[0xFF; 20])? } else { iter.seek_ge(&[])? };
    while more {
        keys.push(iter.key().to_vec());
        more = if is_backward { iter.prev()? } else { iter.next()? };
    }
    Ok(keys)
}

fn check_spans(rng: &mut SmallRng, snapshot: &impl Snapshot, model: &Model) {
    for _ in 0..10 {
        let span = Span { lo: random_key(rng), hi: random_key(rng) };
        let inside = |k: &[u8]| k >= &span.lo[..] && (span.hi.is_empty() || k < &span.hi[..]);
        let data = &model.spaces[Space::Data as usize];
        let expected: Vec<_> =
            data.iter().filter(|(k, _)| inside(k)).map(|(k, v)| (k.clone(), v.clone())).collect();
        assert!(forwards(snapshot, Space::Data, &span) == expected, "{span:?}");
        let mut back = backwards(snapshot, Space::Data, &span);
        back.reverse();
        assert!(back == expected, "{span:?}");

        // From memory an engine may use a cursor that has read another span, or another snapshot.
        let mut keys: Vec<_> = expected.iter().map(|(key, _)| key.clone()).collect();
        let is_backward = !span.hi.is_empty() && rng.random_bool(0.5);
        if is_backward {
            keys.reverse();
        }
        match keys_from_memory(snapshot, &span, is_backward) {
            Err(storage::Error::WouldBlock) => {}
            found => assert_eq!(found.unwrap(), keys, "{span:?}"),
        }

        let mut iter = snapshot.iter(Space::Data, &span, ReadMode::Block).unwrap();
        let at = random_key(rng);
        let ge = expected.iter().find(|(k, _)| *k >= at);
        assert_eq!(iter.seek_ge(&at).unwrap().then(|| iter.key().to_vec()), ge.map(|e| e.0.clone()));
        let lt = expected.iter().rev().find(|(k, _)| *k < at);
        assert_eq!(iter.seek_lt(&at).unwrap().then(|| iter.key().to_vec()), lt.map(|e| e.0.clone()));
        if lt.is_some() {
            let after = expected.iter().find(|(k, _)| *k > lt.unwrap().0);
            assert_eq!(iter.next().unwrap().then(|| iter.key().to_vec()), after.map(|e| e.0.clone()));
        }
    }
}

/// Random iterations, snapshots kept over later iterations, checkpoints and crashes, against a model.
fn random_operations(mut subject: Subject<impl Engine>, seed: u64, iterations: usize) {
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut applied = 0;
    // The model after every iteration; a crash goes back to one of them.
    let mut history = vec![Model::default()];
    let mut open_snapshots: Vec<(_, Model)> = vec![];
    let mut persisted = BTreeMap::new();
    for _ in 0..iterations {
        let iteration = random_iteration(&mut rng, &mut applied);
        let mut model = history.last().unwrap().clone();
        model.apply(&iteration);
        apply(&subject.engine, &iteration);
        history.push(model.clone());
        let snapshot = subject.engine.snapshot();
        check_point_reads(&mut rng, &snapshot, &model);
        if rng.random_bool(0.05) {
            check_spans(&mut rng, &snapshot, &model);
            open_snapshots.push((snapshot, model.clone()));
        }
        if rng.random_bool(0.05) && !open_snapshots.is_empty() {
            let (snapshot, model) = open_snapshots.swap_remove(rng.random_range(0..open_snapshots.len()));
            assert!(dump(&snapshot) == model, "a snapshot changed under later writes");
        }
        check_persisted(&subject.engine, &model, &mut persisted);
        if rng.random_bool(0.02) {
            subject.engine.checkpoint().unwrap();
            check_checkpoint(&subject.engine, &model);
        }
        if rng.random_bool(0.01) {
            open_snapshots.clear();
            let floor = persisted.clone();
            subject.crash();
            let recovered = dump(&subject.engine.snapshot());
            let at = history.iter().rposition(|m| *m == recovered);
            history.truncate(at.expect("a crash left no prefix of the iterations") + 1);
            assert_eq!(
                subject.engine.ranges().unwrap(),
                recovered.states.clone().into_iter().collect::<Vec<_>>()
            );
            for (range, state) in floor {
                assert!(recovered.states[&range].applied >= state, "a crash lost what was persisted");
                assert_eq!(subject.engine.persisted(range).unwrap(), Some(recovered.states[&range]));
            }
        }
    }
}

/// Persisted never runs ahead of applied and never goes back.
fn check_persisted(engine: &impl Engine, model: &Model, before: &mut BTreeMap<RangeId, u64>) {
    for range in RANGES {
        let Some(state) = engine.persisted(range).unwrap() else { continue };
        let last = before.insert(range, state.applied).unwrap_or(0);
        assert!(state.applied >= last, "persisted went back");
        assert!(state.applied <= model.states[&range].applied, "persisted ran ahead");
    }
}

fn check_checkpoint(engine: &impl Engine, model: &Model) {
    for range in RANGES {
        assert_eq!(engine.persisted(range).unwrap(), model.states.get(&range).copied());
    }
}

#[test]
fn mem_random_operations() {
    (0..8).for_each(|seed| random_operations(Subject::mem(), seed, 400));
}

#[test]
fn lsm_random_operations() {
    random_operations(Subject::lsm(16 << 20), 1, 300);
    // Memtables of 64 KiB flush by themselves, in the middle of anything.
    (2..5).for_each(|seed| random_operations(Subject::lsm(256 << 10), seed, 300));
}

#[test]
fn hybrid_random_operations() {
    random_operations(Subject::hybrid(256 << 10), 1, 300);
}

#[test]
fn btree_random_operations() {
    random_operations(Subject::btree(256), 1, 300);
    random_operations(Subject::btree(8192), 2, 300);
}

/// One of 99 keys, half of them in each store of the hybrid engine.
fn few(n: u8) -> Vec<u8> {
    vec![3, 0xF3, 80 + n]
}

/// An engine that crashes after every step, and gets the iterations that it lost again, as a node's log brings them:
/// iterations, loaded files, removed spans, checkpoints and rewriting in any order.
fn recovers_by_replay(mut subject: Subject<impl Engine>, seed: u64, steps: u64) {
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut iterations: Vec<Iteration> = vec![];
    let mut model = Model::default();
    let mut durable = 0;
    for step in 0..steps {
        let state = ApplyState { applied: iterations.len() as u64 + 1, term: 1 };
        let mut batch = WriteBatch::new();
        match rng.random_range(0..10) {
            0..5 => {
                for _ in 0..rng.random_range(1..200) {
                    batch.put(Space::Data, &few(rng.random_range(0..99)), &[rng.random(); 40]);
                    batch.delete(Space::Intent, &few(rng.random_range(0..99)));
                }
            }
            5..7 => {
                let space = if rng.random_bool(0.5) { Space::Data } else { Space::Intent };
                let entries: Vec<_> = (0..99u8).map(|n| (few(n), [rng.random::<u8>(); 40])).collect();
                let file = subject.engine.stage(space, &mut |file| {
                    entries.iter().try_for_each(|(key, value)| file.add(key, value))
                });
                batch.load(space, &file.unwrap().unwrap());
                model.spaces[space as usize].extend(entries.iter().map(|(k, v)| (k.clone(), v.to_vec())));
            }
            7 => {
                let span = Span { lo: few(rng.random_range(0..50)), hi: few(rng.random_range(50..99)) };
                let space = if rng.random_bool(0.5) { Space::Data } else { Space::Intent };
                batch.delete_range(space, &span.lo, &span.hi);
                let iteration = vec![(RANGES[0], batch, state)];
                model.apply(&iteration);
                apply(&subject.engine, &iteration);
                iterations.push(iteration);
                subject.engine.reclaim(space, &span).unwrap();
                batch = WriteBatch::new();
            }
            8 => subject.engine.compact(&whole()).unwrap(),
            _ => {
                subject.engine.checkpoint().unwrap();
                durable = iterations.len() as u64;
            }
        }
        if !batch.is_empty() {
            let iteration = vec![(RANGES[0], batch, state)];
            if !iteration[0].1.is_load() {
                model.apply(&iteration);
            }
            model.states.insert(RANGES[0], state);
            apply(&subject.engine, &iteration);
            iterations.push(iteration);
        }
        subject.crash();
        let held = subject.engine.ranges().unwrap().first().map_or(0, |(_, state)| state.applied);
        assert!(held >= durable, "seed {seed}, step {step}: {held} is left of {durable}");
        for iteration in &iterations[held as usize..] {
            apply(&subject.engine, iteration);
        }
        assert!(dump(&subject.engine.snapshot()) == model, "seed {seed}, step {step}");
    }
}

fn long_run(usual: u64, part: u64) -> u64 {
    let cases = std::env::var("PHANTOM_CASES").ok().map(|cases| cases.parse::<u64>().expect("a number"));
    cases.map_or(usual, |cases| (cases / part).max(usual))
}

#[test]
fn mem_recovers_by_replay() {
    let runs = long_run(20, 1000);
    (0..runs).for_each(|seed| recovers_by_replay(Subject::mem(), seed, 100));
    eprintln!("engine in memory: {} crashes", runs * 100);
}

/// A copy of the directory simulates a crash: a part of the cases.
#[test]
fn lsm_recovers_by_replay() {
    let runs = long_run(3, 4000);
    for seed in 0..runs {
        let memtables = if seed % 2 == 0 { 16 << 20 } else { 256 << 10 };
        recovers_by_replay(Subject::lsm(memtables), seed, 40);
    }
    eprintln!("engine on disk: {} crashes", runs * 40);
}

#[test]
fn hybrid_recovers_by_replay() {
    (0..long_run(2, 4000)).for_each(|seed| recovers_by_replay(Subject::hybrid(256 << 10), seed, 30));
}

#[test]
fn btree_recovers_by_replay() {
    let runs = long_run(5, 1000);
    (0..runs).for_each(|seed| recovers_by_replay(Subject::btree(256 << (seed % 6)), seed, 100));
    eprintln!("B+tree: {} crashes", runs * 100);
}

/// Keys of 0 bytes and 64 KiB, values of megabytes, batches of nothing.
fn extremes<E: Engine>(mut subject: Subject<E>) {
    let long = vec![7; 64 << 10];
    let big = vec![8; 16 << 20];
    let mut batch = WriteBatch::new();
    for space in [Space::Data, Space::Intent] {
        batch.put(space, b"", b"");
        batch.put(space, &long, &big);
    }
    let state = ApplyState { applied: 1, term: 1 };
    apply(&subject.engine, &vec![(RANGES[0], batch, state)]);
    apply(&subject.engine, &vec![]);
    let check = |subject: &Subject<E>| {
        let snapshot = subject.engine.snapshot();
        for space in [Space::Data, Space::Intent] {
            assert_eq!(snapshot.get(space, b"", ReadMode::Block).unwrap().as_deref(), Some(&b""[..]));
            assert!(snapshot.get(space, &long, ReadMode::Block).unwrap().as_deref() == Some(&big));
            assert_eq!(forwards(&snapshot, space, &whole()).len(), 2);
            assert_eq!(backwards(&snapshot, space, &whole()).len(), 2);
        }
        assert_eq!(snapshot.get_le_ts(b"", Ts::MAX, ReadMode::Block).unwrap(), None);
        assert_eq!(snapshot.get_le_ts(&long, Ts::MAX, ReadMode::Block).unwrap(), None);
    };
    check(&subject);
    assert!(subject.engine.dirty_bytes() >= 32 << 20);
    subject.engine.checkpoint().unwrap();
    assert!(subject.engine.dirty_bytes() < 1 << 20);
    check(&subject);
    subject.crash();
    check(&subject);
    let bytes = subject.engine.approx_bytes(&whole()).unwrap();
    assert!(bytes > 50_000, "{bytes}");
    assert_eq!(subject.engine.approx_bytes(&Span { lo: vec![9], hi: vec![] }).unwrap(), 0);
}

#[test]
fn mem_extremes() {
    extremes(Subject::mem());
}

#[test]
fn lsm_extremes() {
    // So large that nothing is flushed before the checkpoint.
    extremes(Subject::lsm(256 << 20));
}

#[test]
fn btree_extremes() {
    extremes(Subject::btree(8192));
}
