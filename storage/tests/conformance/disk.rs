//! What only an engine on disk can do wrong: its space, its directory, a cold cache, flipped bits.

use crate::RANGES;
use crate::subject::{Model, Subject, apply, copy_consistently, dump, forwards, whole};
use crate::versions::{version, versioned};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::path::Path;
use storage::engine::lsm::{LsmEngine, LsmOptions};
use storage::engine::{ApplyState, Engine, Iter, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::{Error, Ts};

/// The disk gets back what a removed span took, and nothing beside the span goes.
#[test]
fn lsm_gives_back_the_space_of_removed_spans() {
    let subject = Subject::lsm(4 << 20);
    let key = |table: u8, n: u32| [&[3, table][..], &n.to_be_bytes(), &[0; 8]].concat();
    let mut rng = SmallRng::seed_from_u64(6);
    let mut state = ApplyState { applied: 0, term: 1 };
    for n in 0..20 {
        let mut batch = WriteBatch::new();
        for row in 0..200 {
            let value: Vec<u8> = (0..1000).map(|_| rng.random()).collect();
            (1..4).for_each(|table| batch.put(Space::Data, &key(table, n * 200 + row), &value));
        }
        state.applied += 1;
        apply(&subject.engine, &vec![(RANGES[0], batch, state)]);
    }
    subject.engine.checkpoint().unwrap();
    let table = |n: u8| Span { lo: vec![3, n], hi: vec![3, n + 1] };
    assert!(subject.engine.approx_bytes(&table(2)).unwrap() > 3_000_000);
    let mut batch = WriteBatch::new();
    batch.delete_range(Space::Data, &table(2).lo, &table(2).hi);
    state.applied += 1;
    apply(&subject.engine, &vec![(RANGES[0], batch, state)]);
    subject.engine.compact(&table(2)).unwrap();
    assert!(subject.engine.approx_bytes(&table(2)).unwrap() < 500_000);
    let snapshot = subject.engine.snapshot();
    for (n, rows) in [(1, 4000), (2, 0), (3, 4000)] {
        assert_eq!(forwards(&snapshot, Space::Data, &table(n)).len(), rows);
    }
}

#[test]
fn lsm_rejects_what_it_must_not_open() {
    let options = LsmOptions {
        cache_bytes: 8 << 20,
        write_buffer_bytes: 4 << 20,
        background_jobs: 2,
        open_files: usize::MAX,
    };
    let dir = tempfile::tempdir().unwrap();
    let open = || LsmEngine::open(dir.path(), &options);
    let held = open().unwrap();
    assert!(matches!(open(), Err(Error::InUse { .. })));
    drop(held);
    let format = dir.path().join("FORMAT");
    assert_eq!(std::fs::read(&format).unwrap(), b"phantomdb lsm 1\n");
    std::fs::write(&format, b"phantomdb lsm 3\n").unwrap();
    assert!(matches!(open(), Err(Error::NewerFormat { found: 3, supported: 2, .. })));
    for damaged in [&b"phantomdb lsm 0\n"[..], b"phantomdb lsm 1", b"", b"\xFF\xFF"] {
        std::fs::write(&format, damaged).unwrap();
        assert!(matches!(open(), Err(Error::Corruption { .. })), "{damaged:?}");
    }
    std::fs::remove_file(&format).unwrap();
    assert!(matches!(open(), Err(Error::Corruption { .. })));
    std::fs::write(&format, b"phantomdb lsm 1\n").unwrap();
    drop(open().unwrap());
}

#[test]
fn lsm_closes_without_loss() {
    let options = LsmOptions {
        cache_bytes: 8 << 20,
        write_buffer_bytes: 4 << 20,
        background_jobs: 2,
        open_files: usize::MAX,
    };
    let dir = tempfile::tempdir().unwrap();
    for i in 1..4 {
        let engine = LsmEngine::open(dir.path(), &options).unwrap();
        let state = ApplyState { applied: i, term: 1 };
        if i > 1 {
            assert_eq!(engine.ranges().unwrap(), [(RANGES[0], ApplyState { applied: i - 1, term: 1 })]);
        }
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, &versioned(1, i), b"row");
        apply(&engine, &vec![(RANGES[0], batch, state)]);
        assert_eq!(forwards(&engine.snapshot(), Space::Data, &whole()).len() as u64, i);
    }
}

/// A read that must not wait says so on a cold cache, and succeeds after a read that may wait.
#[test]
fn lsm_cache_only_reads_do_not_wait() {
    let mut subject = Subject::lsm(4 << 20);
    let mut batch = WriteBatch::new();
    for ts in 0..5_000 {
        batch.put(Space::Data, &versioned((ts % 7) as u8, ts), &version(Some(&ts.to_be_bytes())));
        batch.put(Space::Intent, &ts.to_be_bytes(), b"intent");
    }
    apply(&subject.engine, &vec![(RANGES[0], batch, ApplyState { applied: 1, term: 1 })]);
    subject.engine.checkpoint().unwrap();
    subject.crash();
    let snapshot = subject.engine.snapshot();
    let newest = |mode| snapshot.get_le_ts(&[3, 2, 0], Ts::MAX, mode).map(|found| found.map(|(ts, _)| ts.0));
    let intent = |mode| snapshot.get(Space::Intent, &7u64.to_be_bytes(), mode);
    assert!(matches!(newest(ReadMode::CacheOnly), Err(Error::WouldBlock)));
    assert!(matches!(intent(ReadMode::CacheOnly), Err(Error::WouldBlock)));
    let scan = |mode| {
        let mut iter = snapshot.iter(Space::Data, &whole(), mode)?;
        let mut more = iter.seek_ge(&[])?;
        let mut count = 0;
        while more {
            (count, more) = (count + 1, iter.next()?);
        }
        Ok(count)
    };
    assert!(matches!(scan(ReadMode::CacheOnly), Err(Error::WouldBlock)));
    for mode in [ReadMode::Block, ReadMode::CacheOnly] {
        assert_eq!(scan(mode).unwrap(), 5_000);
        assert_eq!(newest(mode).unwrap(), Some(4_993));
        assert_eq!(intent(mode).unwrap().as_deref(), Some(&b"intent"[..]));
    }
}

/// A bit flipped in any file of a closed database is an error that says so, or makes no difference to what
/// is read; never a wrong row and never the end of the process. One thing else is let through: RocksDB takes
/// a manifest that seems to end early for one that was being written. The database is then as an earlier
/// checkpoint left it, apply state included, which the node compares with its log.
#[test]
fn lsm_reports_flipped_bits() {
    let options = LsmOptions {
        cache_bytes: 8 << 20,
        write_buffer_bytes: 4 << 20,
        background_jobs: 2,
        open_files: usize::MAX,
    };
    let dir = tempfile::tempdir().unwrap();
    let good = dir.path().join("good");
    let engine = LsmEngine::open(&good, &options).unwrap();
    let mut checkpoints = vec![dump(&engine.snapshot())];
    for i in 1..4 {
        let mut batch = WriteBatch::new();
        (0..200).for_each(|n| batch.put(Space::Data, &versioned(n, 1_000 * i + u64::from(n)), &[n; 50]));
        apply(&engine, &vec![(RANGES[0], batch, ApplyState { applied: i, term: 1 })]);
        engine.checkpoint().unwrap();
        checkpoints.push(dump(&engine.snapshot()));
    }
    drop(engine);
    let mut rng = SmallRng::seed_from_u64(5);
    let (mut reported, mut harmless) = (0, 0);
    for name in std::fs::read_dir(&good).unwrap().map(|entry| entry.unwrap().file_name()) {
        let name = name.to_string_lossy().into_owned();
        let bytes = std::fs::read(good.join(&name)).unwrap();
        // LOG is text for people.
        if bytes.is_empty() || name.starts_with("LOG") || name.starts_with("OPTIONS") {
            continue;
        }
        for _ in 0..12 {
            let bad = dir.path().join("bad");
            let _ = std::fs::remove_dir_all(&bad);
            copy_consistently(&good, &bad);
            let mut bytes = bytes.clone();
            let at = rng.random_range(0..bytes.len());
            bytes[at] ^= 1 << rng.random_range(0..8);
            std::fs::write(bad.join(&name), bytes).unwrap();
            match read_everything(&bad, &options) {
                Err(Error::WouldBlock | Error::Malformed { .. }) => {
                    panic!("{name}, byte {at}: wrong kind of error")
                }
                Err(_) => reported += 1,
                Ok(found) => {
                    let (newest, older) = checkpoints.split_last().unwrap();
                    let went_back = name.starts_with("MANIFEST") && older.contains(&found);
                    assert!(found == *newest || went_back, "{name}, byte {at}: the contents changed");
                    harmless += 1;
                }
            }
        }
    }
    assert!(reported > harmless, "{reported} reported, {harmless} harmless");
}

/// What a database shows, or the first error on the way.
fn read_everything(dir: &Path, options: &LsmOptions) -> storage::Result<Model> {
    let engine = LsmEngine::open(dir, options)?;
    let snapshot = engine.snapshot();
    let mut model = Model { states: engine.ranges()?.into_iter().collect(), ..Model::default() };
    for space in [Space::Data, Space::Intent] {
        let mut iter = snapshot.iter(space, &whole(), ReadMode::Block)?;
        let mut more = iter.seek_ge(&[])?;
        while more {
            model.spaces[space as usize].insert(iter.key().to_vec(), iter.value().to_vec());
            more = iter.next()?;
        }
    }
    Ok(model)
}
