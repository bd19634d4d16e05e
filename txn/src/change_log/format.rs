//! Keys and values of the change log. Numbers in keys are u64 BE; a shard's prefix is that of `cluster::keys::log_shard`.
//!
//! | entry | key | value |
//! |---|---|---|
//! | chunk | `shard · 0 · list id · number` | a piece of the list |
//! | head | `shard · 1 · end LSN` | the varints 0, commit timestamp and width; then the pending head |
//! | pending head, never committed | `shard · 2 · list id · width` | see below |
//! | trimmed LSN | `table prefix (sid 15, index 0) · 1` | u64 BE |
//! | start of the registry | `table prefix (sid 15, index 0) · 2` | the LSN of the start, u64 BE |
//! | registration | `table prefix (sid 15, index 0) · 3 · database · number of the shard` | empty |
//!
//! A list is a sequence of changes, each a varint length and so many bytes. Its id is a timestamp below the commit's, and a
//! transaction tag. A pending head has these varints, and then the last piece of the list:
//!
//! | field | present |
//! |---|---|
//! | number of changes, database, tag, number of chunks | always |
//! | the two parts of the list id, number of shards with chunks, each of those shards | if there are chunks |
//!
//! A head whose LSNs are timestamps has only the value of its pending head. The previous release puts no width into a pending key.

use bytes::Bytes;
use cluster::keys::{GLOBAL_LOG_SID, SLOTS_SID, log_shard};
use storage::Ts;
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{RangeId, Span};
use storage::key::{TABLE_BYTE, prefix_span, table_prefix};

use super::position::{LoggedCommit, Lsn, STEP};
use crate::{Error, Key, Result};

/// A system table, which takes writes on a low disk too.
const STATE_SID: u64 = 15;
/// A table prefix of three bytes, and a range id.
const SHARD_BYTES: usize = 11;
/// The size of a chunk. A larger change takes several.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

const CHUNK: u8 = 0;
const HEAD: u8 = 1;
const PENDING: u8 = 2;

/// Identifies the chunks of one transaction.
pub(super) type ListId = [u64; 2];

/// A part of the log, named after the range that it is meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shard(pub(super) Option<RangeId>);

impl Shard {
    /// It lies in a global range.
    pub(super) const GLOBAL: Shard = Shard(None);

    fn numbered(number: u64) -> Shard {
        Shard((number != 0).then_some(RangeId(number)))
    }

    pub(super) fn of(key: &[u8]) -> Result<Shard> {
        number_at(key, SHARD_BYTES - 8).map(Shard::numbered)
    }

    pub(super) fn span(self) -> Span {
        log_shard(self.0)
    }

    fn key(self, kind: u8, numbers: &[u64]) -> Vec<u8> {
        let mut key = self.span().lo;
        key.push(kind);
        key.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
        key
    }

    pub(super) fn head(self, end: Lsn) -> Key {
        self.key(HEAD, &[end.0]).into()
    }

    pub(super) fn pending(self, list: ListId, width: u64) -> Key {
        self.key(PENDING, &[list[0], list[1], width]).into()
    }

    pub(super) fn chunk(self, list: ListId, number: u64) -> Key {
        self.key(CHUNK, &[list[0], list[1], number]).into()
    }

    pub(super) fn registration(self, database: u32) -> Key {
        [&registrations(database).lo[..], &self.0.map_or(0, |range| range.0).to_be_bytes()].concat().into()
    }

    pub(super) fn heads_after(self, lsn: Lsn) -> Span {
        Span { lo: self.key(HEAD, &[lsn.0.saturating_add(1)]), hi: self.key(PENDING, &[]) }
    }

    pub(super) fn heads_upto(self, lsn: Lsn) -> Span {
        Span { lo: self.key(HEAD, &[]), hi: self.heads_after(lsn).lo }
    }

    /// The chunks of one list from a number on.
    pub(super) fn chunks(self, list: ListId, from: u64) -> Span {
        Span { lo: self.chunk(list, from).to_vec(), ..prefix_span(&self.key(CHUNK, &list)) }
    }

    /// The chunks of the lists that were begun below a timestamp.
    pub(super) fn chunks_before(self, ts: Ts) -> Span {
        Span { lo: self.key(CHUNK, &[]), hi: self.key(CHUNK, &[ts.0]) }
    }
}

#[inline]
pub(crate) fn is_log_key(key: &[u8]) -> bool {
    matches!(key, [TABLE_BYTE, GLOBAL_LOG_SID | SLOTS_SID, 1, ..])
}

/// Whether a bound between two ranges would lie within a shard.
pub(crate) fn divides_shard(bound: &[u8]) -> bool {
    is_log_key(bound) && bound.len() > SHARD_BYTES
}

/// The position of the pending head among ascending keys. The keys of tables lie behind it, and are not looked at.
#[inline]
pub(super) fn find_pending<'k>(keys: impl Iterator<Item = &'k Key>) -> Option<usize> {
    keys.take_while(|key| key.get(1) <= Some(&SLOTS_SID))
        .position(|key| is_log_key(key) && key.get(SHARD_BYTES) == Some(&PENDING))
}

/// The LSNs that the transaction of a pending head takes. If its key does not say, that is an upper bound.
pub(super) fn width_of(key: &[u8], value: &[u8]) -> Result<u64> {
    if key.len() > SHARD_BYTES + 1 + size_of::<ListId>() {
        return last_number(key);
    }
    let (head, tail) = Head::decode(value)?;
    let bytes = head.chunks * (CHUNK_BYTES as u64 + STEP) + tail.len() as u64;
    Ok((2 * bytes).next_multiple_of(STEP) + 2 * STEP * (head.changes + 1))
}

/// The value of a head with counted LSNs.
pub(super) fn counted_head(ts: Ts, width: u64, pending: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(pending.len() + 16);
    [0, ts.0, width].into_iter().for_each(|number| put_varint(&mut out, number));
    out.extend_from_slice(pending);
    out.into()
}

/// Reads the value of a head. Also returns the last piece of the list.
pub(super) fn read_head(end: Lsn, mut value: &[u8]) -> Result<(LoggedCommit, Head, &[u8])> {
    let (mut ts, mut width) = (Ts(end.0), None);
    if let Some(rest) = value.strip_prefix(&[0]) {
        value = rest;
        let mut next = || get_varint(&mut value).ok_or_else(malformed);
        (ts, width) = (Ts(next()?), Some(next()?));
    }
    let (head, tail) = Head::decode(value)?;
    Ok((LoggedCommit { ts, tag: head.tag, changes: head.changes, end, width }, head, tail))
}

/// The LSN in the key of a head, or the number in that of a chunk.
pub(super) fn last_number(key: &[u8]) -> Result<u64> {
    number_at(key, key.len().saturating_sub(8))
}

/// The list id and the number in the key of a chunk.
pub(super) fn split_chunk_key(key: &[u8]) -> Result<(ListId, u64)> {
    Ok(([number_at(key, SHARD_BYTES + 1)?, number_at(key, SHARD_BYTES + 9)?], last_number(key)?))
}

pub(super) fn number_at(bytes: &[u8], at: usize) -> Result<u64> {
    let number = bytes.get(at..).and_then(<[u8]>::first_chunk).ok_or_else(malformed)?;
    Ok(u64::from_be_bytes(*number))
}

pub(super) fn trimmed_key() -> Key {
    [&table_prefix(STATE_SID, 0)[..], &[1]].concat().into()
}

pub(super) fn registry_start_key() -> Key {
    [&table_prefix(STATE_SID, 0)[..], &[2]].concat().into()
}

pub(super) fn registrations(database: u32) -> Span {
    prefix_span(&[&table_prefix(STATE_SID, 0)[..], &[3], &u64::from(database).to_be_bytes()].concat())
}

/// The shard that the key of a registration names.
pub(super) fn registered_shard(key: &[u8]) -> Result<Shard> {
    last_number(key).map(Shard::numbered)
}

pub(super) fn malformed() -> Error {
    storage::Error::Malformed { what: "change log" }.into()
}

/// What a head says about its transaction's list.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) changes: u64,
    pub(super) database: u32,
    pub(super) tag: u64,
    pub(super) chunks: u64,
    pub(super) list: ListId,
    pub(super) shards: Vec<Shard>,
}

impl Head {
    pub(super) fn encode(&self, tail: &[u8]) -> Bytes {
        let mut out = Vec::with_capacity(tail.len() + 32);
        let mut put = |number: u64| put_varint(&mut out, number);
        [self.changes, self.database.into(), self.tag, self.chunks].into_iter().for_each(&mut put);
        if self.chunks > 0 {
            [self.list[0], self.list[1], self.shards.len() as u64].into_iter().for_each(&mut put);
            self.shards.iter().for_each(|shard| put(shard.0.map_or(0, |range| range.0)));
        }
        out.extend_from_slice(tail);
        out.into()
    }

    /// Also returns the last piece of the list.
    pub(super) fn decode(mut rest: &[u8]) -> Result<(Head, &[u8])> {
        let mut next = || get_varint(&mut rest).ok_or_else(malformed);
        let (changes, database) = (next()?, u32::try_from(next()?).map_err(|_| malformed())?);
        let mut head = Head { changes, database, tag: next()?, chunks: next()?, ..Head::default() };
        if head.chunks > 0 {
            head.list = [next()?, next()?];
            head.shards = (0..next()?).map(|_| next().map(Shard::numbered)).collect::<Result<_>>()?;
        }
        Ok((head, rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_as_documented() {
        let shard = Shard(Some(RangeId(9)));
        assert_eq!(&shard.head(Lsn(7))[..], b"\x03\x40\x01\0\0\0\0\0\0\0\x09\x01\0\0\0\0\0\0\0\x07");
        assert_eq!(&Shard::GLOBAL.head(Lsn(7))[..12], b"\x03\x3f\x01\0\0\0\0\0\0\0\0\x01");
        assert_eq!(split_chunk_key(&shard.chunk([5, 6], 2)).unwrap(), ([5, 6], 2));
        assert_eq!(&shard.registration(5)[..], b"\x03\x0f\0\x03\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x09");
        assert!(divides_shard(&shard.head(Lsn(7))) && !divides_shard(&shard.span().hi));

        let shards = vec![Shard::GLOBAL, shard];
        let head = Head { changes: 1, database: 2, tag: 3, chunks: 4, list: [5, 6], shards };
        let bytes = head.encode(b"x");
        assert_eq!(bytes[..], [1, 2, 3, 4, 5, 6, 2, 0, 9, b'x']);
        assert_eq!(Head::decode(&bytes).unwrap(), (head, &b"x"[..]));
        assert!((0..9).all(|cut| Head::decode(&bytes[..cut]).is_err()));

        let lsns = |value: &[u8]| {
            let commit = read_head(Lsn(1024), value).unwrap().0;
            [commit.ts.0, commit.first_lsn().0, commit.commit_lsn().0, commit.end_lsn().0]
        };
        let counted = counted_head(Ts(7), 512, &bytes);
        assert_eq!(counted[..5], [0, 7, 0x80, 4, 1]);
        assert_eq!(lsns(&counted), [7, 640, 896, 1024]);
        assert_eq!(lsns(&bytes), [1024, 1022, 1023, 1024]);
    }

    #[test]
    fn a_pending_key_without_a_width_gets_enough() {
        let (key, head) = (Shard::GLOBAL.pending([5, 6], 640), Head { changes: 3, ..Head::default() });
        let value = head.encode(&[1, 0, 1, 0, 1, 0]);
        assert_eq!(width_of(&key, &value).unwrap(), 640);
        let bound = width_of(&key[..key.len() - 8], &value).unwrap();
        assert!(
            bound >= 3 * super::super::position::change_width(1) + 2 * STEP && bound.is_multiple_of(STEP)
        );
    }
}
