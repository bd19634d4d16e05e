//! The effects of one replicated command, as bytes: what a raft entry carries and an engine applies.
//!
//! Format, ops in order until the end of the buffer; integers are LEB128 varints:
//!
//! | field | bytes | meaning |
//! |---|---|---|
//! | op | 1 | 0 put, 1 delete, 2 delete range, 3 load, 4 purge; bit 7 set: space `Intent`, clear: `Data` |
//! | key length, key | varint, n | full engine key, the lower bound of a delete range, or the name of a staged file |
//! | value length, value | varint, n | put: the value; delete range: the upper bound; else absent |
//!
//! A batch that loads files does nothing else: an engine adds files apart from its memory.

use super::Space;
use crate::mvcc::SUFFIX;
use crate::{Error, Result};

const PUT: u8 = 0;
const DELETE: u8 = 1;
const DELETE_RANGE: u8 = 2;
const LOAD: u8 = 3;
const PURGE: u8 = 4;
const INTENT_BIT: u8 = 0x80;

/// One effect, borrowed from its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op<'a> {
    Put {
        space: Space,
        key: &'a [u8],
        value: &'a [u8],
    },
    Delete {
        space: Space,
        key: &'a [u8],
    },
    /// Removes `[lo, hi)` physically.
    DeleteRange {
        space: Space,
        lo: &'a [u8],
        hi: &'a [u8],
    },
    /// Adds all entries of a staged file.
    Load {
        space: Space,
        file: &'a str,
    },
    /// Removes a version from the data space, and all older ones of its key. Which those are is not for the writer of a batch
    /// to say: each replica's engine drops covered versions in its own time.
    Purge {
        key: &'a [u8],
    },
}

/// A growing batch. `as_bytes` is the wire format; `from_bytes` checks it once, so that reading a batch never fails afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    bytes: Vec<u8>,
    len: usize,
}

impl WriteBatch {
    pub fn new() -> WriteBatch {
        WriteBatch::default()
    }

    pub fn with_capacity(bytes: usize) -> WriteBatch {
        WriteBatch { bytes: Vec::with_capacity(bytes), len: 0 }
    }

    /// Checks the wire format.
    pub fn from_bytes(bytes: Vec<u8>) -> Result<WriteBatch> {
        let (mut len, mut loads) = (0, 0);
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let op = read_op(&mut rest).ok_or(Error::Malformed { what: "write batch" })?;
            len += 1;
            loads += usize::from(matches!(op, Op::Load { .. }));
        }
        if loads != 0 && loads != len {
            return Err(Error::Malformed { what: "write batch: files beside other effects" });
        }
        Ok(WriteBatch { bytes, len })
    }

    pub fn put(&mut self, space: Space, key: &[u8], value: &[u8]) {
        self.op(PUT, space, key);
        self.slice(value);
    }

    pub fn delete(&mut self, space: Space, key: &[u8]) {
        self.op(DELETE, space, key);
    }

    pub fn delete_range(&mut self, space: Space, lo: &[u8], hi: &[u8]) {
        self.op(DELETE_RANGE, space, lo);
        self.slice(hi);
    }

    /// See [`Op::Purge`]. The engine reads for it: a few hundred of them make a batch.
    pub fn purge(&mut self, key: &[u8]) {
        assert!(key.len() >= SUFFIX, "a purge names a version");
        self.op(PURGE, Space::Data, key);
    }

    /// Adds the entries of a file that `Engine::stage` has written. The batch must hold nothing else.
    pub fn load(&mut self, space: Space, file: &str) {
        assert!(self.is_empty() || self.is_load(), "files are loaded by a batch of their own");
        self.op(LOAD, space, file.as_bytes());
    }

    /// Whether the batch loads files.
    pub fn is_load(&self) -> bool {
        self.bytes.first().is_some_and(|op| op & !INTENT_BIT == LOAD)
    }

    pub fn iter(&self) -> BatchReader<'_> {
        BatchReader { rest: &self.bytes }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Number of effects.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn op(&mut self, op: u8, space: Space, key: &[u8]) {
        let bit = match space {
            Space::Data => 0,
            Space::Intent => INTENT_BIT,
        };
        self.bytes.push(op | bit);
        self.slice(key);
        self.len += 1;
    }

    fn slice(&mut self, bytes: &[u8]) {
        put_varint(&mut self.bytes, bytes.len() as u64);
        self.bytes.extend_from_slice(bytes);
    }
}

/// Walks the effects of a checked batch in order.
pub struct BatchReader<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for BatchReader<'a> {
    type Item = Op<'a>;

    fn next(&mut self) -> Option<Op<'a>> {
        if self.rest.is_empty() {
            return None;
        }
        Some(read_op(&mut self.rest).expect("the batch was checked when it was made"))
    }
}

fn read_op<'a>(rest: &mut &'a [u8]) -> Option<Op<'a>> {
    let (&tag, tail) = rest.split_first()?;
    *rest = tail;
    let space = if tag & INTENT_BIT == 0 { Space::Data } else { Space::Intent };
    let key = read_slice(rest)?;
    match tag & !INTENT_BIT {
        PUT => Some(Op::Put { space, key, value: read_slice(rest)? }),
        DELETE => Some(Op::Delete { space, key }),
        DELETE_RANGE => Some(Op::DeleteRange { space, lo: key, hi: read_slice(rest)? }),
        LOAD => Some(Op::Load { space, file: std::str::from_utf8(key).ok()? }),
        PURGE if space == Space::Data && key.len() >= SUFFIX => Some(Op::Purge { key }),
        _ => None,
    }
}

fn read_slice<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::try_from(get_varint(rest)?).ok()?;
    if len > rest.len() {
        return None;
    }
    let (slice, tail) = rest.split_at(len);
    *rest = tail;
    Some(slice)
}

/// Appends an LEB128 varint.
pub fn put_varint(out: &mut Vec<u8>, mut n: u64) {
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}

/// Reads an LEB128 varint and advances `rest`; `None` when it is cut short or too long.
pub fn get_varint(rest: &mut &[u8]) -> Option<u64> {
    let mut n = 0u64;
    for (i, &b) in rest.iter().enumerate().take(10) {
        n |= u64::from(b & 0x7f).checked_shl(7 * i as u32)?;
        if b & 0x80 == 0 {
            *rest = &rest[i + 1..];
            return Some(n);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wire_format_is_as_documented() {
        let mut batch = WriteBatch::new();
        batch.put(Space::Data, b"k", b"val");
        batch.delete(Space::Intent, b"k2");
        batch.delete_range(Space::Data, b"a", b"b");
        batch.purge(b"k87654321");
        assert_eq!(batch.as_bytes(), b"\x00\x01k\x03val\x81\x02k2\x02\x01a\x01b\x04\x09k87654321");
        let decoded = WriteBatch::from_bytes(batch.as_bytes().to_vec()).unwrap();
        assert_eq!(decoded.iter().collect::<Vec<_>>(), batch.iter().collect::<Vec<_>>());
        assert_eq!(decoded.len(), 4);
        let mut load = WriteBatch::new();
        load.load(Space::Intent, "f1");
        assert_eq!(load.as_bytes(), b"\x83\x02f1");
        assert!(load.is_load() && !batch.is_load());
        let decoded = WriteBatch::from_bytes(load.as_bytes().to_vec()).unwrap();
        assert_eq!(decoded.iter().next(), Some(Op::Load { space: Space::Intent, file: "f1" }));
    }

    #[test]
    fn cut_or_unknown_bytes_are_rejected() {
        for bytes in [
            &b"\x00"[..],
            b"\x00\x05k",
            b"\x00\x01k",
            b"\x07\x01k",
            b"\x04\x01k",
            b"\x84\x09k87654321",
            b"\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff",
            b"\x03\x01\xff",
            b"\x03\x01f\x01\x01k",
        ] {
            assert!(WriteBatch::from_bytes(bytes.to_vec()).is_err(), "{bytes:?}");
        }
    }
}
