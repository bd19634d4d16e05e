//! The record of a large transaction, in the data space at `Ts::ZERO`. It is written for the commit. That of a spill area in the
//! ranges is there from before the first entry until after the last, without a timestamp unless the entries count: it tells the next
//! lease where to look.
//!
//! | layout | key | its pairs of keys |
//! |---|---|---|
//! | global | `0x02 · 2 u64 BE · 0x80 · id u64 BE` | the first and the last key of each index that it wrote |
//! | in ranges | `0x02 · 2 u64 BE · 0x84 · id u64 BE` | the prefix of each index with writes and an empty key, or the reverse for one with reads or locks: no row's value is in a global range |
//!
//! Value, integers little-endian u64: commit timestamp or 0 · tag · number of rolled back intervals · from, to of each · then the
//! pairs of keys, each key as length and bytes.

use storage::engine::{AnySnapshot, Direction, ReadMode, Space, Span, WriteBatch};
use storage::mvcc::{TxnTag, Version, push_suffix, push_version};
use storage::{Error, Result, Ts};
use txn_keys::cursor::Cursor;
use txn_keys::span_of_prefix;

use super::Large;
use super::contents::{Contents, Extent};
use super::spill_area::{Kind, Layout};
use crate::participant::RANGE;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) committed: Option<Ts>,
    pub(crate) tag: TxnTag,
    pub(crate) contents: Contents,
}

fn prefix(layout: Layout) -> Vec<u8> {
    cluster::keys::range_local(
        RANGE,
        cluster::keys::UPPER_TAGS + if layout == Layout::Global { 0 } else { 4 },
    )
}

fn engine_key(layout: Layout, id: u64) -> Vec<u8> {
    let mut key = [&prefix(layout)[..], &id.to_be_bytes()].concat();
    push_suffix(&mut key, Ts::ZERO);
    key
}

/// The transaction whose record a user key names.
pub(crate) fn owner(user_key: &[u8]) -> Option<u64> {
    let rest = [Layout::Global, Layout::InRanges]
        .into_iter()
        .find_map(|layout| user_key.strip_prefix(&prefix(layout)[..]))?;
    Some(u64::from_be_bytes(rest.try_into().ok()?))
}

pub(crate) fn put(batch: &mut WriteBatch, large: &Large, committed: Option<Ts>) {
    // Its id is a timestamp, and a zero would be read as a record without a commit.
    assert!(committed.is_none_or(|ts| ts.0 > large.id), "a large transaction commits after it has begun");
    let keys: Vec<Vec<u8>> = match large.layout {
        Layout::Global => {
            large.spans().into_iter().flat_map(|Span { lo, hi }| [lo, hi[..hi.len() - 1].to_vec()]).collect()
        }
        Layout::InRanges => {
            let pair = |(index, is_written)| if is_written { [index, vec![]] } else { [vec![], index] };
            large.contents.read().indexes().into_iter().flat_map(pair).collect()
        }
    };
    let rolled_back = large.contents.read().rolled_back.clone();
    let head = [committed.unwrap_or_default().0, large.tag.0, rolled_back.len() as u64];
    let numbers = head.into_iter().chain(rolled_back.into_iter().flat_map(|(from, to)| [from, to]));
    let mut bytes = Vec::from_iter(numbers.flat_map(u64::to_le_bytes));
    for key in keys {
        bytes.extend_from_slice(&(key.len() as u64).to_le_bytes());
        bytes.extend_from_slice(&key);
    }
    let mut value = Vec::new();
    push_version(&mut value, Version { tag: large.tag, row: Some(&bytes) });
    batch.put(Space::Data, &engine_key(large.layout, large.id), &value);
}

pub(super) fn delete(batch: &mut WriteBatch, layout: Layout, id: u64) {
    batch.delete(Space::Data, &engine_key(layout, id));
}

pub(crate) fn read(bytes: &[u8]) -> Result<Record> {
    parse(bytes).ok_or(Error::Malformed { what: "record of a large transaction" })
}

fn parse(mut rest: &[u8]) -> Option<Record> {
    let mut number = || {
        let (head, tail) = rest.split_first_chunk::<8>()?;
        rest = tail;
        Some(u64::from_le_bytes(*head))
    };
    let (ts, tag, intervals) = (number()?, number()?, number()?);
    let (mut contents, mut written, mut others) = (Contents::default(), vec![], vec![]);
    for _ in 0..intervals {
        contents.roll_back(number()?, number()?);
    }
    while !rest.is_empty() {
        let (first, last) = (take_key(&mut rest)?, take_key(&mut rest)?);
        match (first.is_empty(), last.is_empty()) {
            (_, true) => written.push(span_of_prefix(&first)),
            (true, false) => others.push(span_of_prefix(&last)),
            (false, false) => written.push(Span { lo: first, hi: [&last[..], &[0]].concat() }),
        }
    }
    contents.extents.fill(Extent::from_iter(others));
    contents.extents[Kind::Writes as usize] = Extent::from_iter(written);
    Some(Record { committed: Some(Ts(ts)).filter(|ts| *ts != Ts::ZERO), tag: TxnTag(tag), contents })
}

fn take_key(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let (head, tail) = rest.split_first_chunk::<8>()?;
    let key = tail.get(..usize::try_from(u64::from_le_bytes(*head)).ok()?)?;
    *rest = &tail[key.len()..];
    Some(key.to_vec())
}

pub(crate) fn all(snapshot: &AnySnapshot, layout: Layout) -> Result<Vec<(u64, Record)>> {
    let span = span_of_prefix(&prefix(layout));
    let mut cursor = Cursor::open(snapshot, &span, Direction::Forward, Ts::MAX, None, ReadMode::Block)?;
    let mut records = Vec::new();
    while let Some((key, _, row)) = cursor.current()? {
        if let (Some(id), Some(row)) = (owner(key), row) {
            records.push((id, read(row)?));
        }
        cursor.advance()?;
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lock::TxnId;

    fn stored(layout: Layout, committed: Option<Ts>) -> Vec<u8> {
        let (large, mut batch) = (Large::new(42, TxnId(1), TxnTag(5), layout), WriteBatch::new());
        large.contents.write().roll_back(3, 9);
        large.contents.write().include(Kind::Writes, ["ab", "acd"].iter(), |_| span_of_prefix(b"a"));
        large.contents.write().include(Kind::Locks, ["xy"].iter(), |_| span_of_prefix(b"x"));
        put(&mut batch, &large, committed);
        let storage::engine::Op::Put { key, value, .. } = batch.iter().next().unwrap() else { panic!() };
        assert_eq!(owner(storage::mvcc::split(key).unwrap().0), Some(42));
        storage::mvcc::read_version(value).unwrap().row.unwrap().to_vec()
    }

    fn numbers(numbers: &[u64]) -> Vec<u8> {
        numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
    }

    #[test]
    fn a_record_reads_back_and_cut_bytes_do_not() {
        let row = stored(Layout::Global, Some(Ts(77)));
        assert_eq!(row, [&numbers(&[77, 5, 1, 3, 9, 2])[..], b"ab", &numbers(&[3]), b"acd"].concat());
        let record = read(&row).unwrap();
        assert_eq!(
            (record.committed, record.tag, &record.contents.rolled_back[..]),
            (Some(Ts(77)), TxnTag(5), &[(3, 9)][..])
        );
        assert_eq!(record.contents.of(Kind::Writes).spans(), [Span { lo: "ab".into(), hi: "acd\0".into() }]);
        for cut in 1..row.len() {
            let short = read(&row[..row.len() - cut]);
            assert!(short.is_err() || short.unwrap() != record);
        }
    }

    #[test]
    fn the_record_of_a_spill_area_in_the_ranges_names_only_indexes() {
        let row = stored(Layout::InRanges, None);
        assert_eq!(row, [&numbers(&[0, 5, 1, 3, 9, 1])[..], b"a", &numbers(&[0, 0, 1]), b"x"].concat());
        let record = read(&row).unwrap();
        assert_eq!(
            (record.committed, [Kind::Writes, Kind::Locks].map(|kind| record.contents.of(kind).spans())),
            (None, [vec![span_of_prefix(b"a")], vec![span_of_prefix(b"x")]])
        );
    }
}
