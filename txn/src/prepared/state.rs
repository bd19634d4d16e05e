//! All that a prepared transaction consists of, as bytes: whole, or divided by tables.
//!
//! Numbers are little endian, `bytes` are a length u32 and so many bytes:
//!
//! | part | format |
//! |---|---|
//! | version | u8: 1, or 2 with reserved reads |
//! | writes | count u32, each: key bytes, expectation, row |
//! | expectation | 0: any; 1 · constraint u32: absent; 2 · constraint u32: never |
//! | row | 0: deleted; 1 · bytes; 2 · the key's `key_changes`, bytes · one of the former |
//! | locks | count u32, each: key bytes, modes u16, 0 (of a table) or 1 · requirement |
//! | required keys | count u32, each: key bytes, requirement |
//! | requirement | 0: alive; 1 · timestamp u64: unchanged since |
//! | required spans | count u32, each: first key bytes, end bytes, timestamp u64 |
//! | reserved reads (version 2) | count u32, each: first key bytes, end bytes |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cluster::Ranges;
use cluster::keys::{SLOTS_SID, user_tables};
use storage::Ts;
use storage::engine::Span;
use storage::key::{prefix_span, split_table_prefix, table_prefix};
use txn_buffer::key_changes;
use txn_buffer::{Expect, Position, Write};

use crate::lock::Modes;
use crate::transaction::{MayChange, Require, RequiredSpan};
use crate::{Error, Key, Result, Transaction};

const VERSION: u8 = 1;
const VERSION_WITH_READS: u8 = 2;

#[derive(Default)]
pub(super) struct SerializedState {
    pub(super) writes: Vec<(Key, Write)>,
    pub(super) locks: Vec<(Key, Modes, Option<Require>)>,
    pub(super) required: Vec<(Key, Require)>,
    pub(super) required_spans: Vec<RequiredSpan>,
    pub(super) reads: Option<Vec<Span>>,
}

impl SerializedState {
    pub(super) fn of(txn: &Transaction) -> SerializedState {
        let (buffer, table) = (txn.buffer.read(), &txn.db.participant.locks);
        let writes = buffer.iter().map(|(key, writes)| {
            let newest = writes.last().expect("a key in the buffer has a write").clone();
            (key.clone(), Write { key_changes: key_changes::of(writes.iter()), ..newest })
        });
        let locks =
            txn.locks.iter().map(|held| (held.key.clone(), table.held(txn.id, &held.key), held.require));
        SerializedState {
            writes: writes.collect(),
            locks: locks.collect(),
            required: txn.required.clone(),
            required_spans: txn.required_spans.clone(),
            reads: txn.footprint.as_ref().map(|footprint| footprint.reads.spans().to_vec()),
        }
    }

    /// Gives each entry to the storage id of its table. `None` has the locks of tables, and the keys of global ranges.
    pub(super) fn by_table(self, ranges: &Ranges) -> BTreeMap<Option<u64>, SerializedState> {
        let written = BTreeSet::from_iter(self.writes.iter().filter_map(|(key, _)| storage_id(key)));
        // A change for the log holds the values of a row, and lies in a range of that row's table.
        let beside = |key: &[u8]| {
            let holder = ranges.find(key).filter(|range| range.is_placed())?;
            // Until a shard of the log has merged into its range, it is a range of its own.
            let range = holder.slot_for().and_then(|owner| ranges.get(owner)).unwrap_or(holder);
            written.iter().copied().find(|sid| range.spans.meets(&prefix_span(&table_prefix(*sid, 0))))
        };
        let table = |key: &[u8]| storage_id(key).or_else(|| beside(key));
        let reads = self.reads.as_ref().map(|_| vec![]);
        let mut parts = BTreeMap::from([(None, SerializedState { reads, ..SerializedState::default() })]);
        for write in self.writes {
            parts.entry(table(&write.0)).or_default().writes.push(write);
        }
        for lock in self.locks {
            parts.entry(storage_id(&lock.0)).or_default().locks.push(lock);
        }
        for required in self.required {
            parts.entry(storage_id(&required.0)).or_default().required.push(required);
        }
        for required in self.required_spans {
            parts.entry(storage_id(&required.span.lo)).or_default().required_spans.push(required);
        }
        for span in self.reads.into_iter().flatten() {
            parts.entry(storage_id(&span.lo)).or_default().reads.get_or_insert_default().push(span);
        }
        parts
    }

    pub(super) fn add(&mut self, other: SerializedState) {
        self.writes.extend(other.writes);
        self.locks.extend(other.locks);
        self.required.extend(other.required);
        self.required_spans.extend(other.required_spans);
        other.reads.into_iter().for_each(|reads| self.reads.get_or_insert_default().extend(reads));
    }

    pub(super) fn write(&self) -> Vec<u8> {
        let mut out = vec![if self.reads.is_some() { VERSION_WITH_READS } else { VERSION }];
        push_u32(&mut out, self.writes.len());
        for (key, write) in &self.writes {
            push_bytes(&mut out, key);
            push_write(&mut out, write);
        }
        push_u32(&mut out, self.locks.len());
        for (key, modes, require) in &self.locks {
            push_bytes(&mut out, key);
            out.extend(modes.bits().to_le_bytes());
            out.push(require.is_some().into());
            require.iter().for_each(|require| push_require(&mut out, *require));
        }
        push_u32(&mut out, self.required.len());
        for (key, require) in &self.required {
            push_bytes(&mut out, key);
            push_require(&mut out, *require);
        }
        push_u32(&mut out, self.required_spans.len());
        for required in &self.required_spans {
            push_span(&mut out, &required.span);
            out.extend(required.since.0.to_le_bytes());
        }
        if let Some(reads) = &self.reads {
            push_u32(&mut out, reads.len());
            reads.iter().for_each(|span| push_span(&mut out, span));
        }
        out
    }

    pub(super) fn read(serialized: &[u8]) -> Result<SerializedState> {
        let mut reader = StateReader { rest: serialized };
        let version = reader.u8()?;
        if !matches!(version, VERSION | VERSION_WITH_READS) {
            return Err(damaged());
        }
        let serialized = SerializedState {
            writes: reader.each(|reader| {
                let key = reader.key()?;
                let expect = match reader.u8()? {
                    0 => Expect::Any,
                    1 => Expect::Absent { constraint: reader.u32()? },
                    2 => Expect::Never { constraint: reader.u32()? },
                    _ => return Err(damaged()),
                };
                let (mut key_changes, mut kind) = (None, reader.u8()?);
                if kind == 2 {
                    (key_changes, kind) = (Some(Box::new(reader.key()?)), reader.u8()?);
                }
                let row = if kind == 0 { None } else { Some(Bytes::copy_from_slice(reader.bytes()?)) };
                Ok((key, Write { at: Position::default(), row, expect, key_changes }))
            })?,
            locks: reader.each(|reader| {
                let (key, modes) = (reader.key()?, Modes::from_bits(reader.u16()?));
                Ok((key, modes, if reader.u8()? == 0 { None } else { Some(reader.require()?) }))
            })?,
            required: reader.each(|reader| Ok((reader.key()?, reader.require()?)))?,
            required_spans: reader.each(|reader| {
                let span = reader.span()?;
                Ok(RequiredSpan { span, since: Ts(reader.u64()?), may_change: MayChange::Nothing })
            })?,
            reads: (version == VERSION_WITH_READS).then(|| reader.each(StateReader::span)).transpose()?,
        };
        if reader.rest.is_empty() { Ok(serialized) } else { Err(damaged()) }
    }
}

/// Of a key of a user's table.
fn storage_id(key: &[u8]) -> Option<u64> {
    let (table, _) = split_table_prefix(key).ok()?;
    Some(table.sid).filter(|sid| *sid != u64::from(SLOTS_SID) && user_tables().contains(key))
}

pub(super) fn damaged() -> Error {
    Error::DamagedSerializedState
}

fn push_u32(out: &mut Vec<u8>, count: usize) {
    out.extend(u32::try_from(count).expect("a write buffer is below 4 GiB").to_le_bytes());
}

fn push_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    push_u32(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn push_span(out: &mut Vec<u8>, span: &Span) {
    push_bytes(out, &span.lo);
    push_bytes(out, &span.hi);
}

fn push_write(out: &mut Vec<u8>, write: &Write) {
    match write.expect {
        Expect::Any | Expect::Own => out.push(0),
        Expect::Absent { constraint } => tagged(out, 1, constraint),
        Expect::Never { constraint } => tagged(out, 2, constraint),
    }
    if let Some(list) = &write.key_changes {
        out.push(2);
        push_bytes(out, list);
    }
    out.push(write.row.is_some().into());
    write.row.iter().for_each(|row| push_bytes(out, row));
}

fn tagged(out: &mut Vec<u8>, tag: u8, number: u32) {
    out.push(tag);
    out.extend(number.to_le_bytes());
}

fn push_require(out: &mut Vec<u8>, require: Require) {
    match require {
        Require::Alive => out.push(0),
        Require::Unchanged(since) => {
            out.push(1);
            out.extend(since.0.to_le_bytes());
        }
    }
}

struct StateReader<'a> {
    rest: &'a [u8],
}

impl StateReader<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (head, rest) = self.rest.split_first_chunk::<N>().ok_or_else(damaged)?;
        self.rest = rest;
        Ok(*head)
    }

    /// A count, then so many.
    fn each<T>(&mut self, one: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        (0..self.u32()?).map(|_| one(self)).collect()
    }

    fn u8(&mut self) -> Result<u8> {
        self.take::<1>().map(|[byte]| byte)
    }

    fn u16(&mut self) -> Result<u16> {
        self.take().map(u16::from_le_bytes)
    }

    fn u32(&mut self) -> Result<u32> {
        self.take().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64> {
        self.take().map(u64::from_le_bytes)
    }

    fn bytes(&mut self) -> Result<&[u8]> {
        let length = self.u32()? as usize;
        let (head, rest) = self.rest.split_at_checked(length).ok_or_else(damaged)?;
        self.rest = rest;
        Ok(head)
    }

    fn key(&mut self) -> Result<Key> {
        self.bytes().map(Key::copy_from_slice)
    }

    fn span(&mut self) -> Result<Span> {
        Ok(Span { lo: self.bytes()?.to_vec(), hi: self.bytes()?.to_vec() })
    }

    fn require(&mut self) -> Result<Require> {
        match self.u8()? {
            0 => Ok(Require::Alive),
            1 => Ok(Require::Unchanged(Ts(self.u64()?))),
            _ => Err(damaged()),
        }
    }
}
