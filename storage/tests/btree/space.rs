//! Disk and memory follow what the engine holds, not what has gone through it.

use std::sync::Arc;

use storage::Ts;
use storage::engine::btree::{BtreeEngine, BtreeOptions};
use storage::engine::{Engine, ReadMode, Snapshot, Space, WriteBatch};
use storage::vfs::{RealVfs, SimVfs};

use crate::run::{Model, apply, open, row_key, version, version_key};

const OPTIONS: BtreeOptions =
    BtreeOptions { cache_bytes: 256 << 10, dirty_bytes: 64 << 10, page_bytes: 1024 };

fn rows(rows: std::ops::Range<u32>, byte: u8) -> WriteBatch {
    let mut batch = WriteBatch::new();
    rows.for_each(|row| batch.put(Space::Intent, &row_key(row), &[byte; 50]));
    batch
}

/// Nobody purges or compacts, and no iteration touches the leaves of the jobs whose time has come.
#[test]
fn a_queue_stays_small() {
    let vfs = SimVfs::new(1);
    let engine = open(&vfs, &OPTIONS).unwrap();
    for job in 1..=20_000 {
        let (mut batch, now) = (WriteBatch::new(), u64::from(job));
        batch.put(Space::Data, &version_key(job + 50, now), &version(Some(&[7; 50])));
        batch.put(Space::Data, &version_key(job, now), &version(None));
        apply(&engine, &batch).unwrap();
        if job % 100 == 0 {
            engine.set_gc_safe_point(Ts(now.saturating_sub(200)));
        }
        if job % 1000 == 0 {
            engine.checkpoint().unwrap();
            let stats = engine.check().unwrap();
            assert!(stats.entries <= 2 * 300 + 50 && stats.leaves < 100, "job {job}: {stats:?}");
            assert!(vfs.used() < 300 << 10, "job {job}: {} bytes", vfs.used());
        }
    }
    assert!(engine.collected().versions > 39_000);
}

#[test]
fn a_large_iteration_keeps_the_budgets_and_fills_its_leaves() {
    let vfs = SimVfs::new(1);
    let engine = open(&vfs, &OPTIONS).unwrap();
    // The rows arrive in front of another table's.
    apply(&engine, &rows(1 << 30..(1 << 30) + 3, 1)).unwrap();
    apply(&engine, &rows(0..30_000, 1)).unwrap();
    let stats = engine.check().unwrap();
    assert!(stats.dirty_bytes <= 72 << 10 && stats.cached_bytes <= 256 << 10, "{stats:?}");
    assert!(stats.leaves < 30_000 / 15, "16 entries fit into a leaf: {stats:?}");
    assert_eq!(engine.ranges().unwrap().len(), 1);
    assert_eq!(open(&vfs.power_cut(), &OPTIONS).unwrap().ranges().unwrap(), [], "written is not durable");
}

#[test]
fn leaves_merge_and_the_file_shrinks() {
    let (vfs, mut batch) = (SimVfs::new(1), WriteBatch::new());
    let engine = open(&vfs, &OPTIONS).unwrap();
    apply(&engine, &rows(0..10_000, 1)).unwrap();
    (0..10_000).filter(|row| row % 20 != 0).for_each(|row| batch.delete(Space::Intent, &row_key(row)));
    apply(&engine, &batch).unwrap();
    let stats = engine.check().unwrap();
    assert!(stats.entries == 500 && stats.leaves <= 500 / 4 + 1, "{stats:?}");
    let mut batch = WriteBatch::new();
    batch.delete_range(Space::Intent, &[], &[]);
    // The first checkpoint may have to put its own pages behind the old ones.
    for _ in 0..2 {
        apply(&engine, &batch).unwrap();
        engine.checkpoint().unwrap();
    }
    let stats = engine.check().unwrap();
    assert_eq!((stats.height, stats.used_pages), (1, 2));
    assert!(vfs.used() < 32 << 10, "{} bytes", vfs.used());
}

#[test]
fn a_snapshot_keeps_its_own_pages_and_no_others() {
    let vfs = SimVfs::new(1);
    let engine = open(&vfs, &OPTIONS).unwrap();
    apply(&engine, &rows(0..2_000, 0)).unwrap();
    engine.checkpoint().unwrap();
    let (snapshot, once) = (engine.snapshot(), vfs.used());
    let shown = Model::of(&snapshot).unwrap();
    for round in 1..20 {
        apply(&engine, &rows(0..2_000, round)).unwrap();
        engine.checkpoint().unwrap();
        assert!(vfs.used() < 4 * once, "round {round}: {} bytes, {once} at first", vfs.used());
    }
    drop(engine);
    assert!(Model::of(&snapshot).unwrap() == shown);
}

#[test]
fn a_value_above_the_maximum_row_size() {
    let (dir, mut batch) = (tempfile::tempdir().unwrap(), WriteBatch::new());
    let open = || BtreeEngine::open(Arc::new(RealVfs), dir.path(), &BtreeOptions::within(1 << 20)).unwrap();
    let value = (0..251).collect::<Vec<u8>>().repeat((65 << 20) / 251);
    batch.put(Space::Intent, b"long", &value);
    batch.put(Space::Intent, b"short", b"");
    let engine = open();
    apply(&engine, &batch).unwrap();
    assert!(engine.check().unwrap().dirty_bytes < 1 << 20);
    engine.checkpoint().unwrap();
    drop(engine);
    assert!(open().snapshot().get(Space::Intent, b"long", ReadMode::Block).unwrap().unwrap() == value);
}
