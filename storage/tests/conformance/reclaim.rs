//! Reclaiming the disk space of a removed span changes nothing that a snapshot shows.

use crate::RANGES;
use crate::subject::{Subject, apply, forwards, whole};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use storage::engine::btree::{BtreeEngine, BtreeOptions};
use storage::engine::{ApplyState, Engine, Space, Span, WriteBatch};
use storage::vfs::RealVfs;

const ROWS: u32 = 2000;

fn key(n: u32) -> Vec<u8> {
    [&[3, 1][..], &n.to_be_bytes(), &[0; 8]].concat()
}

fn table() -> Span {
    Span { lo: vec![3, 1], hi: vec![3, 2] }
}

fn commit(engine: &impl Engine, batch: WriteBatch) {
    let applied = engine.ranges().unwrap().first().map_or(0, |(_, state)| state.applied) + 1;
    apply(engine, &vec![(RANGES[0], batch, ApplyState { applied, term: 1 })]);
}

/// One file of 2 MB with the keys 1 to `ROWS`, as a large transaction writes it.
fn load(engine: &impl Engine, space: Space) {
    let mut rng = SmallRng::seed_from_u64(1);
    let file = engine.stage(space, &mut |file| {
        (1..=ROWS).try_for_each(|n| file.add(&key(n), &rng.random::<[u8; 1000]>()))
    });
    let mut batch = WriteBatch::new();
    batch.load(space, &file.unwrap().unwrap());
    commit(engine, batch);
}

fn remove(engine: &impl Engine, space: Space, span: &Span) {
    let mut batch = WriteBatch::new();
    batch.delete_range(space, &span.lo, &span.hi);
    commit(engine, batch);
}

fn an_older_snapshot_keeps_its_rows(engine: &impl Engine) {
    for space in [Space::Intent, Space::Data] {
        load(engine, space);
        let before = engine.snapshot();
        remove(engine, space, &table());
        engine.reclaim(space, &table()).unwrap();
        engine.checkpoint().unwrap();
        assert_eq!(forwards(&before, space, &table()).len(), ROWS as usize);
        assert_eq!(forwards(&engine.snapshot(), space, &table()).len(), 0);
    }
}

#[test]
fn every_engine_keeps_the_rows_of_an_older_snapshot() {
    an_older_snapshot_keeps_its_rows(&Subject::mem().engine);
    an_older_snapshot_keeps_its_rows(&Subject::btree(4096).engine);
    an_older_snapshot_keeps_its_rows(&Subject::lsm(16 << 20).engine);
    an_older_snapshot_keeps_its_rows(&Subject::hybrid(16 << 20).engine);
}

#[test]
fn lsm_drops_files_once_no_snapshot_needs_them() {
    for has_reader in [false, true] {
        let subject = Subject::lsm(16 << 20);
        let engine = &subject.engine;
        let has_file = || engine.compacted_with(&table()).unwrap() > 1_000_000;
        load(engine, Space::Data);
        let reader = has_reader.then(|| engine.snapshot());
        remove(engine, Space::Data, &table());
        let _later = engine.snapshot();
        engine.reclaim(Space::Data, &table()).unwrap();
        assert_eq!(has_file(), has_reader);
        drop(reader);
        engine.checkpoint().unwrap();
        assert!(!has_file());
    }
}

#[test]
fn lsm_keeps_the_key_at_the_end_of_the_span() {
    let subject = Subject::lsm(16 << 20);
    let span = Span { hi: key(ROWS), ..table() };
    load(&subject.engine, Space::Data);
    remove(&subject.engine, Space::Data, &span);
    subject.engine.reclaim(Space::Data, &span).unwrap();
    assert_eq!(forwards(&subject.engine.snapshot(), Space::Data, &whole()).len(), 1);
}

#[test]
fn lsm_keeps_what_was_written_after_the_removal() {
    let subject = Subject::lsm(16 << 20);
    remove(&subject.engine, Space::Data, &table());
    load(&subject.engine, Space::Data);
    subject.engine.compact(&table()).unwrap();
    subject.engine.reclaim(Space::Data, &table()).unwrap();
    assert_eq!(forwards(&subject.engine.snapshot(), Space::Data, &table()).len(), ROWS as usize);
}

/// Of the files below a directory, without their holes.
fn allocated_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| allocated_bytes(&entry.unwrap().path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.blocks() * 512),
    }
}

#[test]
fn btree_gives_back_the_space_of_a_table_in_the_middle_of_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let options = BtreeOptions { cache_bytes: 1 << 20, dirty_bytes: 1 << 20, page_bytes: 4096 };
    let engine = BtreeEngine::open(Arc::new(RealVfs), dir.path(), &options).unwrap();
    for space in [Space::Data, Space::Intent] {
        load(&engine, space);
        engine.checkpoint().unwrap();
    }
    let before = allocated_bytes(dir.path());
    remove(&engine, Space::Data, &table());
    engine.reclaim(Space::Data, &table()).unwrap();
    engine.checkpoint().unwrap();
    assert!(allocated_bytes(dir.path()) < before * 2 / 3);
    assert_eq!(forwards(&engine.snapshot(), Space::Intent, &table()).len(), ROWS as usize);
}
