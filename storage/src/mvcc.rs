//! Versioned keys: `user key ‖ !ts` (8 bytes, big-endian), so that the newest version sorts first.
//!
//! The value of a version: `kind u8 · transaction tag u64 (little-endian) · row bytes`; kind 1 is a put, kind 2 a tombstone (no
//! row bytes). The tag lets a re-sent commit recognise itself.
//!
//! Kinds 3 (tombstone) and 4 (put) tell where rows have gone that were under the key: behind the tag comes `length u32
//! (little-endian) · bytes`, a list that `txn/buffer/src/key_changes.rs` defines.

use crate::engine::Span;
use crate::{Error, Result, Ts};

/// Bytes of the version suffix of a key.
pub const SUFFIX: usize = 8;
/// Bytes in front of a version's row: kind and transaction tag.
pub const HEADER: usize = 9;

const PUT: u8 = 1;
const DELETE: u8 = 2;
const MOVED_DELETE: u8 = 3;
const MOVED_PUT: u8 = 4;

/// Identifies the transaction that wrote a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TxnTag(pub u64);

/// What a version says about its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version<'a> {
    pub tag: TxnTag,
    /// `None` for a tombstone.
    pub row: Option<&'a [u8]>,
}

/// Appends the version suffix to a user key.
#[inline]
pub fn push_suffix(key: &mut Vec<u8>, ts: Ts) {
    key.extend_from_slice(&(!ts.0).to_be_bytes());
}

/// Splits an engine key of the data space into user key and timestamp.
#[inline]
pub fn split(key: &[u8]) -> Result<(&[u8], Ts)> {
    match key.split_last_chunk::<SUFFIX>() {
        Some((user, suffix)) => Ok((user, Ts(!u64::from_be_bytes(*suffix)))),
        None => Err(Error::Malformed { what: "versioned key" }),
    }
}

/// The engine keys of a version and of all older ones of its user key.
pub fn this_and_older(key: &[u8]) -> Result<Span> {
    let mut hi = split(key)?.0.to_vec();
    push_suffix(&mut hi, Ts::ZERO);
    hi.push(0);
    Ok(Span { lo: key.to_vec(), hi })
}

/// Appends the value of a version.
#[inline]
pub fn push_version(out: &mut Vec<u8>, version: Version<'_>) {
    out.push(if version.row.is_some() { PUT } else { DELETE });
    out.extend_from_slice(&version.tag.0.to_le_bytes());
    out.extend_from_slice(version.row.unwrap_or_default());
}

/// As `push_version`, when the row before went to another key; an empty one: nowhere.
pub fn push_moved(out: &mut Vec<u8>, version: Version<'_>, key_changes: &[u8]) {
    out.push(if version.row.is_some() { MOVED_PUT } else { MOVED_DELETE });
    out.extend_from_slice(&version.tag.0.to_le_bytes());
    out.extend_from_slice(&(key_changes.len() as u32).to_le_bytes());
    out.extend_from_slice(key_changes);
    out.extend_from_slice(version.row.unwrap_or_default());
}

/// Whether a version goes on with the row before it, or begins one where none was.
pub fn continues(value: &[u8]) -> bool {
    value.first() == Some(&PUT)
}

/// Where the row before a version went, if it says so.
pub fn key_changes(value: &[u8]) -> Result<Option<&[u8]>> {
    match value.first() {
        Some(&(MOVED_DELETE | MOVED_PUT)) => Ok(Some(split_moved(value)?.0)),
        _ => Ok(None),
    }
}

/// The key that the row before went to, and what follows it.
fn split_moved(value: &[u8]) -> Result<(&[u8], &[u8])> {
    let split = |value: &[u8]| -> Option<(usize, usize)> {
        let (len, rest) = value.get(HEADER..)?.split_first_chunk::<4>()?;
        let len = u32::from_le_bytes(*len) as usize;
        (len <= rest.len()).then_some((HEADER + 4, HEADER + 4 + len))
    };
    let (from, to) = split(value).ok_or(Error::Malformed { what: "version" })?;
    Ok((&value[from..to], &value[to..]))
}

/// Reads the value of a version.
#[inline]
pub fn read_version(value: &[u8]) -> Result<Version<'_>> {
    const MALFORMED: Error = Error::Malformed { what: "version" };
    if value.len() < HEADER {
        return Err(MALFORMED);
    }
    let tag = TxnTag(u64::from_le_bytes(value[1..HEADER].try_into().expect("eight bytes")));
    match value[0] {
        PUT => Ok(Version { tag, row: Some(&value[HEADER..]) }),
        DELETE if value.len() == HEADER => Ok(Version { tag, row: None }),
        MOVED_PUT => Ok(Version { tag, row: Some(split_moved(value)?.1) }),
        MOVED_DELETE if split_moved(value)?.1.is_empty() => Ok(Version { tag, row: None }),
        _ => Err(MALFORMED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_versions_sort_first_and_read_back() {
        let key = |ts| {
            let mut k = b"k".to_vec();
            push_suffix(&mut k, Ts(ts));
            k
        };
        assert!(key(2) < key(1));
        assert_eq!(split(&key(7)).unwrap(), (&b"k"[..], Ts(7)));
        assert!(split(b"short").is_err());
        for row in [None, Some(&b""[..]), Some(&b"row"[..])] {
            let mut out = vec![];
            push_version(&mut out, Version { tag: TxnTag(9), row });
            assert_eq!(read_version(&out).unwrap(), Version { tag: TxnTag(9), row });
        }
        assert!(read_version(b"\x05aaaaaaaa").is_err());
    }

    #[test]
    fn a_version_records_where_the_previous_row_went() {
        for (row, to) in
            [(None, &b"there"[..]), (Some(&b"row"[..]), &b"there"[..]), (Some(&b""[..]), &b""[..])]
        {
            let (mut out, version) = (vec![], Version { tag: TxnTag(9), row });
            push_moved(&mut out, version, to);
            assert_eq!((read_version(&out).unwrap(), key_changes(&out).unwrap()), (version, Some(to)));
            assert!(!continues(&out) && read_version(&out[..HEADER + 3]).is_err());
        }
    }
}
