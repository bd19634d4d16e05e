//! Keys and values of the change log. Numbers in keys are u64 BE; a shard's prefix is that of `cluster::keys::log_shard`.
//!
//! | entry | key | value |
//! |---|---|---|
//! | chunk | `shard · 0 · list id · number` | a piece of the list |
//! | head | `shard · 1 · commit timestamp` | see below |
//! | pending head, never committed | `shard · 2 · list id` | the same |
//! | trimmed LSN | `table prefix (sid 15, index 0) · 1` | u64 BE |
//! | start of the registry | `table prefix (sid 15, index 0) · 2` | empty; its timestamp is the start |
//! | registration | `table prefix (sid 15, index 0) · 3 · database · number of the shard` | empty |
//!
//! A list is a sequence of changes, each a varint length and so many bytes. Its id is a timestamp below the commit's, and a
//! transaction tag. A head has these varints, and then the last piece of the list:
//!
//! | field | present |
//! |---|---|
//! | number of changes, database, tag, number of chunks | always |
//! | the two parts of the list id, number of shards with chunks, each of those shards | if there are chunks |

use bytes::Bytes;
use cluster::keys::{GLOBAL_LOG_SID, SLOTS_SID, log_shard};
use storage::Ts;
use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{RangeId, Span};
use storage::key::{TABLE_BYTE, prefix_span, table_prefix};

use crate::{Error, Key, Result};

/// A system table, which takes writes on a low disk too.
const STATE_SID: u64 = 15;
/// A table prefix of three bytes, and a range id.
const SHARD_BYTES: usize = 11;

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

    pub(super) fn head(self, ts: Ts) -> Key {
        self.key(HEAD, &[ts.0]).into()
    }

    pub(super) fn pending(self, list: ListId) -> Key {
        self.key(PENDING, &list).into()
    }

    pub(super) fn chunk(self, list: ListId, number: u64) -> Key {
        self.key(CHUNK, &[list[0], list[1], number]).into()
    }

    pub(super) fn registration(self, database: u32) -> Key {
        [&registrations(database).lo[..], &self.0.map_or(0, |range| range.0).to_be_bytes()].concat().into()
    }

    pub(super) fn heads_after(self, ts: Ts) -> Span {
        Span { lo: self.key(HEAD, &[ts.0.saturating_add(1)]), hi: self.key(PENDING, &[]) }
    }

    pub(super) fn heads_upto(self, ts: Ts) -> Span {
        Span { lo: self.key(HEAD, &[]), hi: self.heads_after(ts).lo }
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

/// The timestamp in the key of a head, or the number in that of a chunk.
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
        assert_eq!(&shard.head(Ts(7))[..], b"\x03\x40\x01\0\0\0\0\0\0\0\x09\x01\0\0\0\0\0\0\0\x07");
        assert_eq!(&Shard::GLOBAL.head(Ts(7))[..12], b"\x03\x3f\x01\0\0\0\0\0\0\0\0\x01");
        assert_eq!(split_chunk_key(&shard.chunk([5, 6], 2)).unwrap(), ([5, 6], 2));
        assert_eq!(&shard.registration(5)[..], b"\x03\x0f\0\x03\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x09");
        assert!(divides_shard(&shard.head(Ts(7))) && !divides_shard(&shard.span().hi));

        let shards = vec![Shard::GLOBAL, shard];
        let head = Head { changes: 1, database: 2, tag: 3, chunks: 4, list: [5, 6], shards };
        let bytes = head.encode(b"x");
        assert_eq!(bytes[..], [1, 2, 3, 4, 5, 6, 2, 0, 9, b'x']);
        assert_eq!(Head::decode(&bytes).unwrap(), (head, &b"x"[..]));
        assert!((0..9).all(|cut| Head::decode(&bytes[..cut]).is_err()));
    }
}
