//! The safe points as the log of the first data range has them, in the data space and at `Ts::ZERO`.
//!
//! | entry | key | value |
//! |---|---|---|
//! | safe point | `0x02 · range · 0x82` | u64 BE |
//! | its exempt spans | `0x02 · range · 0x85` | both bounds of each span, as a varint length and so many bytes |
//! | that of the B+tree | `0x02 · range · 0x90` | u64 BE, then for each range its id and applied index, u64 BE |
//! | its exempt spans | `0x02 · range · 0x91` | as above |

use cluster::keys::{UPPER_TAGS, range_local};
use storage::Ts;
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{AnySnapshot, ReadMode, SafePoint, Snapshot as _, Space, Span, WriteBatch};
use storage::mvcc::{TxnTag, Version, push_suffix, push_version, read_version};

use crate::participant::RANGE;
use crate::{Error, Result};

/// The tags of the two keys of one safe point.
#[derive(Clone, Copy)]
pub(super) struct Record {
    ts: u8,
    exempt: u8,
}

impl Record {
    pub(super) const LSM: Record = Record { ts: UPPER_TAGS + 2, exempt: UPPER_TAGS + 5 };
    pub(super) const BTREE: Record = Record { ts: UPPER_TAGS + 0x10, exempt: UPPER_TAGS + 0x11 };

    /// The batch that stores a safe point, with some numbers behind its timestamp.
    pub(super) fn write(self, safe_point: &SafePoint, numbers: &[u64]) -> WriteBatch {
        let (mut batch, mut spans) = (WriteBatch::new(), vec![]);
        let row =
            Vec::from_iter([&safe_point.ts.0].into_iter().chain(numbers).flat_map(|it| it.to_be_bytes()));
        put(&mut batch, self.ts, &row);
        for bound in safe_point.exempt.iter().flat_map(|span| [&span.lo, &span.hi]) {
            put_varint(&mut spans, bound.len() as u64);
            spans.extend_from_slice(bound);
        }
        put(&mut batch, self.exempt, &spans);
        batch
    }

    pub(super) fn read(self, snapshot: &AnySnapshot) -> Result<(SafePoint, Vec<u64>)> {
        let Some(row) = get(snapshot, self.ts)? else { return Ok((SafePoint::default(), vec![])) };
        let ([ts, numbers @ ..], []) = row.as_chunks::<8>() else { return Err(malformed()) };
        let spans = get(snapshot, self.exempt)?.unwrap_or_default();
        let (mut rest, mut exempt) = (&spans[..], vec![]);
        while !rest.is_empty() {
            let (lo, hi) = take_bound(&mut rest).zip(take_bound(&mut rest)).ok_or_else(malformed)?;
            exempt.push(Span { lo, hi });
        }
        let safe_point = SafePoint { ts: Ts(u64::from_be_bytes(*ts)), exempt: exempt.into() };
        Ok((safe_point, numbers.iter().copied().map(u64::from_be_bytes).collect()))
    }
}

fn put(batch: &mut WriteBatch, tag: u8, row: &[u8]) {
    let (mut key, mut value) = (range_local(RANGE, tag), Vec::new());
    push_suffix(&mut key, Ts::ZERO);
    push_version(&mut value, Version { tag: TxnTag(0), row: Some(row) });
    batch.put(Space::Data, &key, &value);
}

fn get(snapshot: &AnySnapshot, tag: u8) -> Result<Option<Vec<u8>>> {
    match snapshot.get_le_ts(&range_local(RANGE, tag), Ts::MAX, ReadMode::Block)? {
        Some((_, value)) => Ok(Some(read_version(&value)?.row.ok_or_else(malformed)?.to_vec())),
        None => Ok(None),
    }
}

fn take_bound(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let length = usize::try_from(get_varint(rest)?).ok()?;
    rest.split_off(..length).map(<[u8]>::to_vec)
}

fn malformed() -> Error {
    storage::Error::Malformed { what: "safe point" }.into()
}

#[cfg(test)]
mod tests {
    use storage::engine::mem::MemEngine;
    use storage::engine::{AnyEngine, ApplyState, Engine as _};

    use super::*;

    #[test]
    fn the_bytes_are_as_documented() {
        let engine = AnyEngine::from(MemEngine::new());
        let safe_point = SafePoint { ts: Ts(7), exempt: [Span { lo: vec![3, 9], hi: vec![] }].into() };
        engine.apply(&[(RANGE, &Record::BTREE.write(&safe_point, &[2, 4]), ApplyState::default())]).unwrap();
        let snapshot = engine.snapshot();
        assert_eq!(get(&snapshot, 0x90).unwrap().unwrap(), [7, 2, 4].map(u64::to_be_bytes).concat());
        assert_eq!(get(&snapshot, 0x91).unwrap().unwrap(), [2, 3, 9, 0]);
        assert_eq!(Record::BTREE.read(&snapshot).unwrap(), (safe_point, vec![2, 4]));
        assert_eq!(Record::LSM.read(&snapshot).unwrap(), (SafePoint::default(), vec![]));
    }
}
