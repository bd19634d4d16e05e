use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryViewArray};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::store::{self, ColumnFamilyId};
use super::*;
use crate::engine::lsm::LsmOptions;
use crate::engine::{ApplyState, RangeId, Space, WriteBatch};
use crate::key::{prefix_span, table_prefix};
use crate::mvcc::{self, TxnTag, Version};
use crate::segment::ColumnId;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

const RANGE: RangeId = RangeId(2);

fn table() -> Span {
    prefix_span(&table_prefix(70_000, 0))
}

fn key(number: u16) -> Vec<u8> {
    [&table().lo[..], &number.to_be_bytes()].concat()
}

fn version(number: u16, ts: u64, row: Option<&[u8]>) -> (Vec<u8>, Vec<u8>) {
    let (mut key, mut value) = (key(number), vec![]);
    mvcc::push_suffix(&mut key, Ts(ts));
    mvcc::push_version(&mut value, Version { tag: TxnTag(ts), row });
    (key, value)
}

fn open(dir: &Path) -> LsmEngine {
    LsmEngine::open(dir, &LsmOptions::within(16 << 20)).unwrap()
}

fn apply(engine: &LsmEngine, batch: &WriteBatch, ts: u64) {
    engine.apply(&[(RANGE, batch, ApplyState { applied: ts, term: 1 })]).unwrap();
}

fn put(engine: &LsmEngine, numbers: impl IntoIterator<Item = u16>, ts: u64, row: Option<&[u8]>) {
    let mut batch = WriteBatch::new();
    for (key, value) in numbers.into_iter().map(|number| version(number, ts, row)) {
        batch.put(Space::Data, &key, &value);
    }
    apply(engine, &batch, ts);
}

/// Makes a segment of at most so many rows, which holds their keys and bytes; `meanwhile` runs before it is published.
fn build(engine: &LsmEngine, span: &Span, max: usize, meanwhile: impl FnOnce()) -> bool {
    let (mut segment_builder, mut rows) = (Copies(engine).segment_builder(span).unwrap(), Rows::new());
    while rows.len() < max
        && segment_builder.next(|key, row| drop(rows.insert(key.to_vec(), row.to_vec()))).unwrap()
    {}
    meanwhile();
    let column = |number, values: BinaryViewArray| {
        let batches: Vec<ArrayRef> = vec![Arc::new(values)];
        NewColumn { id: ColumnId { number, version: 0 }, format: 0, ascending: false, batches }
    };
    let columns = [
        column(0, BinaryViewArray::from_iter_values(rows.keys())),
        column(1, BinaryViewArray::from_iter_values(rows.values())),
    ];
    !rows.is_empty() && Copies(engine).publish(segment_builder, &span.hi, 0, &columns).unwrap()
}

/// The rows of a segment's file, before any delta.
fn filed(segment: &Segment) -> (Rows, Settled) {
    let column = |number| {
        let batches = segment.column(ColumnId { number, version: 0 }).unwrap();
        batches[0].as_binary_view().iter().map(|value| value.unwrap().to_vec()).collect::<Vec<_>>()
    };
    (column(0).into_iter().zip(column(1)).collect(), Settled::default())
}

fn caught_up(engine: &LsmEngine, segment: &Segment, ts: u64, known: (Rows, Settled)) -> (Rows, Settled) {
    let (mut rows, delta) = (known.0, Copies(engine).delta(segment, Ts(ts), known.1).unwrap());
    for (key, row) in delta.rows {
        match row {
            Some(row) => rows.insert(key.to_vec(), row.to_vec()),
            None => rows.remove(&key[..]),
        };
    }
    (rows, delta.settled)
}

fn shown(engine: &LsmEngine, segment: &Segment, ts: u64) -> Rows {
    caught_up(engine, segment, ts, filed(segment)).0
}

fn segments(engine: &LsmEngine) -> Vec<Arc<Segment>> {
    Copies(engine).segments(&table())
}

fn files(dir: &Path) -> usize {
    std::fs::read_dir(dir.join("col")).unwrap().count()
}

#[test]
fn a_segment_with_its_delta_shows_the_rows_of_every_snapshot_from_its_newest_on() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(21));
    let (mut engine, mut history, mut compared) = (open(dir.path()), vec![Rows::new()], 0);
    let (mut cached, mut continued) = (BTreeMap::<u64, (Rows, Settled)>::new(), 0);
    for ts in 1..=600_u64 {
        let mut rows = history[history.len() - 1].clone();
        let first = random.random_range(0..500);
        let (numbers, row) = (first..first + random.random_range(1..6), ts.to_be_bytes());
        let row = random.random_bool(0.7).then_some(&row[..]);
        for number in numbers.clone() {
            row.map(|row| rows.insert(key(number), row.to_vec()))
                .unwrap_or_else(|| rows.remove(&key(number)));
        }
        history.push(rows);
        match random.random_range(0..100) {
            0..10 => {
                let span = Span { lo: key(first.saturating_sub(20)), hi: key(first + 60) };
                build(&engine, &span, 40, || put(&engine, numbers, ts, row));
            }
            10 => {
                put(&engine, numbers, ts, row);
                drop(engine);
                engine = open(dir.path());
                cached.clear();
            }
            _ => put(&engine, numbers, ts, row),
        }
        for segment in segments(&engine).iter().filter(|_| ts % 5 == 0) {
            let at = random.random_range(segment.newest.0..=ts);
            let mut wanted = history[at as usize].clone();
            wanted.retain(|key, _| segment.span.contains(key));
            assert_eq!(shown(&engine, segment, at), wanted, "at {at} of {ts}");
            let known = cached.remove(&segment.id).filter(|(_, settled)| settled.since <= Ts(at));
            continued += usize::from(known.as_ref().is_some_and(|(_, settled)| settled.through > 0));
            let next = caught_up(&engine, segment, at, known.unwrap_or_else(|| filed(segment)));
            assert_eq!(next.0, wanted, "at {at} of {ts}, from an earlier delta on");
            cached.insert(segment.id, next);
            compared += usize::from(segment.delta_keys() > 0);
        }
    }
    assert!(compared > 200 && continued > 50, "{compared}, {continued}");
}

#[test]
fn a_delta_has_what_was_written_since_the_last_and_what_its_reader_could_not_see() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path());
    put(&engine, 0..100, 1, Some(b"old"));
    assert!(build(&engine, &table(), 100, || ()));
    let segment = segments(&engine).remove(0);
    assert_eq!(segment.changed(), None);
    put(&engine, [5], 4, Some(b"new"));
    let delta = |ts, known| Copies(&engine).delta(&segment, Ts(ts), known).unwrap();
    let (early, late) = (delta(3, Settled::default()).settled, delta(9, Settled::default()).settled);
    assert_eq!(late, Settled { since: Ts(4), through: segment.changed().unwrap() });
    assert_eq!((delta(9, early).rows.len(), delta(9, late).rows.len()), (1, 0));
    put(&engine, [5], 6, None);
    assert_eq!(delta(9, late).rows, [(key(5).into(), None)]);
    let mut purge = WriteBatch::new();
    purge.purge(&version(5, 6, None).0);
    apply(&engine, &purge, 7);
    assert_eq!(shown(&engine, &segment, 9).len(), 99, "a row that is collected stays away");
}

#[test]
fn loads_removed_spans_and_many_changes_end_segments_and_spoil_builders() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path());
    put(&engine, 0..400, 1, Some(b"row"));
    let quarter = |at: u16| Span { lo: key(at * 100), hi: key(at * 100 + 100) };
    assert!((0..4).all(|at| build(&engine, &quarter(at), 100, || ())));
    let (loaded, value) = version(150, 2, Some(b"loaded"));
    let mut load = WriteBatch::new();
    load.load(
        Space::Data,
        &engine.stage(Space::Data, &mut |file| file.add(&loaded, &value)).unwrap().unwrap(),
    );
    assert!(!build(&engine, &quarter(1), 100, || apply(&engine, &load, 2)));
    let mut removal = WriteBatch::new();
    removal.delete_range(Space::Data, &key(210), &key(220));
    apply(&engine, &removal, 3);
    put(&engine, 300..390, 4, Some(b"many"));
    let left = |engine: &LsmEngine| segments(engine).iter().map(|own| own.span.clone()).collect::<Vec<_>>();
    assert_eq!(left(&engine), [quarter(0)]);
    Copies(&engine).sweep().unwrap();
    assert_eq!((files(dir.path()), Copies(&engine).totals().delta_bytes), (1, 0));
    drop(engine);
    assert_eq!(left(&open(dir.path())), [quarter(0)]);
}

#[test]
fn a_start_trusts_no_entry_without_file_and_none_that_an_older_build_has_written_past() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path());
    put(&engine, 0..200, 1, Some(b"row"));
    assert!([0, 100].iter().all(|at| build(&engine, &Span { lo: key(*at), hi: key(at + 100) }, 100, || ())));
    std::fs::remove_file(segments(&engine)[0].path()).unwrap();
    std::fs::write(dir.path().join("col/0000000099.parquet"), b"of a crash").unwrap();
    drop(engine);
    let engine = open(dir.path());
    assert_eq!((segments(&engine).len(), files(dir.path())), (1, 1));
    let (mut older, state) = (rocksdb::WriteBatch::default(), ApplyState { applied: 2, term: 1 });
    older.put_cf(
        engine.store.family(ColumnFamilyId::Meta),
        store::range_key(RANGE),
        store::encode_state(state),
    );
    engine.store.write(older, ReadMode::Block).unwrap();
    drop(engine);
    assert_eq!((segments(&open(dir.path())).len(), files(dir.path())), (0, 0));
}
