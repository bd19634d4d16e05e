//! The directory and the delta keys as the column family `Delta` holds them. Ids are big-endian u64.
//!
//! | key | value |
//! |---|---|
//! | `0x01 · range` | a copy of the range's apply state, as in the column family `meta` |
//! | `0x02 · segment` | format 1, lower and upper bound, newest timestamp, shape, then the file's contents (`segment`) |
//! | `0x02 · segment · user key` | nothing: a delta key |
//!
//! A build without copies opens the same directory and writes rows without delta keys. It does not update the copied apply
//! states either, so a start that finds one of them unlike its apply state gives up all segments.

use std::collections::BTreeMap;
use std::path::PathBuf;

use rocksdb::{IteratorMode, WriteBatch};

use super::super::store::{self, ColumnFamilyId, Store};
use super::Segment;
use crate::engine::batch::put_varint;
use crate::engine::{ApplyState, RangeId, Span};
use crate::segment::{Unpacker, put_bytes};
use crate::{Result, Ts};

const APPLY_STATE: u8 = 1;
const SEGMENT: u8 = 2;
const FORMAT: u64 = 1;

/// A change of the column family.
pub(super) enum Record {
    Put(Vec<u8>, Vec<u8>),
    /// A segment goes with its delta keys.
    Erase(u64),
}

impl Record {
    pub(super) fn apply_state_copy(range: RangeId, state: ApplyState) -> Record {
        Record::Put(key(APPLY_STATE, range.0, &[]), store::encode_state(state).to_vec())
    }

    pub(super) fn entry(segment: &Segment) -> Record {
        let mut value = vec![];
        put_varint(&mut value, FORMAT);
        put_bytes(&mut value, &segment.span.lo);
        put_bytes(&mut value, &segment.span.hi);
        put_varint(&mut value, segment.newest.0);
        put_varint(&mut value, segment.shape);
        segment.contents.pack(&mut value);
        Record::Put(key(SEGMENT, segment.id, &[]), value)
    }

    pub(super) fn add_delta_key(segment: u64, user_key: &[u8]) -> Record {
        Record::Put(key(SEGMENT, segment, user_key), vec![])
    }

    pub(super) fn push(&self, store: &Store, out: &mut WriteBatch) {
        let family = store.family(ColumnFamilyId::Delta);
        match self {
            Record::Put(key, value) => out.put_cf(family, key, value),
            Record::Erase(id) => {
                out.delete_range_cf(family, key(SEGMENT, *id, &[]), key(SEGMENT, id + 1, &[]))
            }
        }
    }
}

fn key(kind: u8, id: u64, rest: &[u8]) -> Vec<u8> {
    [&[kind][..], &id.to_be_bytes(), rest].concat()
}

/// All segments by id, with their delta keys as of the engine's change `version`. `None` represents one that cannot be trusted.
pub(super) fn read(
    store: &Store,
    states: &[(RangeId, ApplyState)],
    version: u64,
    path: impl Fn(u64) -> PathBuf,
) -> Result<BTreeMap<u64, Option<Segment>>> {
    let (mut apply_state_copies, mut segments) = (BTreeMap::new(), BTreeMap::new());
    let mut is_current = None;
    for item in store.db().iterator_cf(store.family(ColumnFamilyId::Delta), IteratorMode::Start) {
        let (key, value) = item.map_err(|e| store.error("read", e))?;
        let Some(([kind, id @ ..], user_key)) = key.split_first_chunk::<9>() else { continue };
        let number = u64::from_be_bytes(*id);
        match *kind {
            APPLY_STATE => apply_state_copies.extend([store::decode_entry(store, id, &value)?]),
            SEGMENT if user_key.is_empty() => {
                // A range that has left this node leaves its copy behind.
                let is_copied = |(range, state): &(_, _)| apply_state_copies.get(range) == Some(state);
                let is_current = *is_current.get_or_insert_with(|| states.iter().all(is_copied));
                segments.insert(number, entry(number, &value, path(number)).filter(|_| is_current));
            }
            SEGMENT => {
                if let Some(segment) = segments.entry(number).or_default() {
                    segment.add_delta_key(user_key, version);
                }
            }
            _ => {}
        }
    }
    Ok(segments)
}

fn entry(id: u64, value: &[u8], path: PathBuf) -> Option<Segment> {
    let mut fields = Unpacker(value);
    fields.number::<u64>().filter(|format| *format == FORMAT)?;
    let span = Span { lo: fields.bytes()?, hi: fields.bytes()? };
    Some(Segment::new(id, span, Ts(fields.number()?), fields.number()?, fields.contents()?, path))
}
