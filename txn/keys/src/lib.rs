//! User keys as transactions see them: ordered bytes, a hash, and the index they belong to. A `cursor` walks
//! those that a snapshot sees.
//!
//! A key of an index begins with the first byte of its engine (0x03, 0x04), the table's storage id and
//! the index number, both as order-preserving varints. Nothing else of a key is looked at here. No key
//! is a proper prefix of another one.

mod block;
pub mod cursor;

use std::borrow::Borrow;
use std::fmt;
use std::hash::Hasher;
use std::ops::Deref;

use rustc_hash::FxHasher;
use smallvec::SmallVec;
use storage::engine::Span;

pub use block::KvBlock;

/// A user key without version suffix. A short one lies in the value itself: to copy it allocates nothing
/// and touches no counter that other threads use.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(SmallVec<u8, INLINE>);

/// As long as a key may be without memory of its own: a table's prefix and two or three columns.
const INLINE: usize = 24;

impl Key {
    #[inline]
    pub fn copy_from_slice(bytes: &[u8]) -> Key {
        Key(SmallVec::from(bytes))
    }
}

impl From<Vec<u8>> for Key {
    fn from(bytes: Vec<u8>) -> Key {
        if bytes.len() <= INLINE { Key::copy_from_slice(&bytes) } else { Key(SmallVec::from_vec(bytes)) }
    }
}

impl Clone for Key {
    #[inline]
    fn clone(&self) -> Key {
        Key::copy_from_slice(self)
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Borrow<[u8]> for Key {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl AsRef<[u8]> for Key {
    #[inline]
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.escape_ascii())
    }
}

/// The first key byte of range-local state; users' keys lie above.
pub const LOCAL_BYTE: u8 = 0x02;

#[inline]
pub fn hash(key: &[u8]) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(key);
    hasher.finish()
}

/// The part of a hash that chooses a shard: bits that a hash map inside of the shard does not use.
#[inline]
pub fn shard_of(hash: u64, shards: usize) -> usize {
    (hash >> 44) as usize & (shards - 1)
}

/// The prefix that all keys of one index share; the first byte alone for keys of another shape.
#[inline]
pub fn index_prefix(key: &[u8]) -> &[u8] {
    let varint = |at: usize| {
        let first = *key.get(at)?;
        let end = at + 1 + usize::from(first.saturating_sub(0xEF));
        (end <= key.len()).then_some(end)
    };
    match key.first() {
        Some(0x03 | 0x04) => &key[..varint(1).and_then(varint).unwrap_or(1)],
        Some(_) => &key[..1],
        None => key,
    }
}

/// All keys that begin with `prefix`.
pub fn span_of_prefix(prefix: &[u8]) -> Span {
    Span { lo: prefix.to_vec(), hi: prefix_end(prefix) }
}

/// The smallest key above every key that begins with `prefix`; empty when there is none.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let keep = prefix.iter().rposition(|&b| b != 0xFF).map_or(0, |at| at + 1);
    let mut end = prefix[..keep].to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end
}

/// Fails if one of these ascending keys is a proper prefix of another: their versions would sort in the opposite order.
pub fn check_prefix_free<'k>(keys: impl IntoIterator<Item = &'k [u8]>) -> storage::Result<()> {
    match keys.into_iter().is_sorted_by(|key, next| next.len() <= key.len() || !next.starts_with(key)) {
        true => Ok(()),
        false => Err(storage::Error::Malformed { what: "write: one key is a prefix of another" }),
    }
}

/// What is left of a span from a key on; an empty key lies behind all others.
pub fn rest(span: Span, from: Vec<u8>) -> Option<Span> {
    let some = !from.is_empty() && (span.hi.is_empty() || from < span.hi);
    some.then_some(Span { lo: from, hi: span.hi })
}

/// What part of the key space a span touches, as coarse as the read checks need it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// Keys of one index only: the hash of its prefix.
    Index(u64),
    /// Anything.
    All,
}

/// An empty span (`lo >= hi`) may return either.
pub fn coverage(span: &Span) -> Coverage {
    let prefix = index_prefix(&span.lo);
    if prefix.len() < 3
        || span.hi.is_empty()
        || (!span.hi.starts_with(prefix) && span.hi > prefix_end(prefix))
    {
        return Coverage::All;
    }
    Coverage::Index(hash(prefix))
}

/// Keeps neighbours in an array out of each other's cache line.
#[repr(align(128))]
#[derive(Default)]
pub struct Padded<T>(pub T);

/// An array of padded shards; `n` is a power of two.
pub fn shards<T: Default>(n: usize) -> Box<[Padded<T>]> {
    assert!(n.is_power_of_two(), "a shard is chosen by masking");
    (0..n).map(|_| Padded::default()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_a_prefix_of_another_is_rejected() {
        let check = |keys: &str| check_prefix_free(keys.split(' ').map(str::as_bytes));
        assert!(check("aa ab ab b cde").is_ok());
        assert!(check("aa b bc").is_err());
    }

    #[test]
    fn a_span_inside_one_index_is_distinguished_from_a_wider_one() {
        let key = |sid: u64, rest: &[u8]| {
            let mut k = storage::key::table_prefix(sid, 0);
            k.extend_from_slice(rest);
            k
        };
        for sid in [1, 0xEF, 0xF0, 70_000] {
            let prefix = storage::key::table_prefix(sid, 0);
            assert_eq!(index_prefix(&key(sid, b"abc")), prefix);
            let whole = Span { lo: prefix.clone(), hi: prefix_end(&prefix) };
            let part = Span { lo: key(sid, b"a"), hi: key(sid, b"b") };
            assert_eq!(coverage(&whole), Coverage::Index(hash(&prefix)));
            assert_eq!(coverage(&part), coverage(&whole));
            let wide = Span { lo: key(sid, b"a"), hi: key(sid + 1, b"b") };
            assert_eq!(coverage(&wide), Coverage::All);
            assert_eq!(coverage(&Span { lo: prefix, hi: vec![] }), Coverage::All);
        }
        assert_eq!(coverage(&Span { lo: vec![3], hi: vec![4] }), Coverage::All);
    }
}
