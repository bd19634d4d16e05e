//! Much data at once, in staged files that a batch names.

use crate::RANGES;
use crate::subject::{Subject, apply, dump, forwards, whole};
use crate::versions::versioned;
use storage::engine::{ApplyState, Engine, Snapshot, Space, WriteBatch};

/// The entries of a staged file are there with the state of the batch that loads it, over and beside what
/// is in memory, and once more after a crash that lost the state.
fn loading<E: Engine>(mut subject: Subject<E>) {
    let mut batch = WriteBatch::new();
    batch.put(Space::Data, &versioned(1, 5), b"in memory");
    apply(&subject.engine, &vec![(RANGES[0], batch, ApplyState { applied: 1, term: 1 })]);
    let before = subject.engine.snapshot();
    let keys: Vec<_> = (0..7).flat_map(|n| (1..200).rev().map(move |ts| versioned(n, ts))).collect();
    let stage = |subject: &Subject<E>, keys: &[Vec<u8>]| {
        subject
            .engine
            .stage(Space::Data, &mut |file| keys.iter().try_for_each(|key| file.add(key, b"loaded")))
    };
    let name = stage(&subject, &keys).unwrap().expect("it has entries");
    assert_eq!(dump(&subject.engine.snapshot()).spaces[0].len(), 1, "nobody sees a staged file");
    let mut batch = WriteBatch::new();
    batch.load(Space::Data, &name);
    let state = ApplyState { applied: 2, term: 1 };
    let load = |subject: &Subject<E>| {
        apply(&subject.engine, &vec![(RANGES[0], batch.clone(), state)]);
        let snapshot = subject.engine.snapshot();
        assert_eq!(snapshot.state(RANGES[0]).unwrap(), Some(state));
        let found = forwards(&snapshot, Space::Data, &whole());
        assert!(found.iter().map(|e| &e.0).eq(keys.iter()), "keys differ");
        assert!(found.iter().all(|e| e.1 == b"loaded"));
    };
    load(&subject);
    assert_eq!(dump(&before).spaces[0].len(), 1, "a snapshot saw a later load");
    drop(before);
    subject.crash();
    load(&subject);
    subject.engine.unstage(None).unwrap();
    subject.crash();
    load(&subject);
    subject.engine.checkpoint().unwrap();
    subject.crash();
    assert_eq!(subject.engine.ranges().unwrap(), [(RANGES[0], state)]);
    assert!(
        subject.engine.apply(&[(RANGES[0], &batch, state)]).is_err(),
        "the file went with the checkpoint"
    );

    assert_eq!(stage(&subject, &[]).unwrap(), None);
    assert!(stage(&subject, &[keys[1].clone(), keys[0].clone()]).is_err(), "keys out of order");
    let left = stage(&subject, &keys).unwrap().unwrap();
    let given_up = stage(&subject, &keys).unwrap().unwrap();
    subject.engine.unstage(Some(&given_up)).unwrap();
    subject.crash();
    subject.engine.unstage(None).unwrap();
    for name in [left, given_up] {
        let mut batch = WriteBatch::new();
        batch.load(Space::Data, &name);
        assert!(subject.engine.apply(&[(RANGES[0], &batch, state)]).is_err());
    }
}

#[test]
fn mem_loading() {
    loading(Subject::mem());
}

#[test]
fn lsm_loading() {
    loading(Subject::lsm(16 << 20));
}

#[test]
fn hybrid_loading() {
    loading(Subject::hybrid(16 << 20));
}

#[test]
fn btree_loading() {
    loading(Subject::btree(256));
}
