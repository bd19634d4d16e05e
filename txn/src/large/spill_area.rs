//! The spill area of a large transaction: its spilled writes, in key order, newest first, and its locks.
//!
//! Value of a write:
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | bit 0: puts a row, else deletes; bit 1: see below; bits 4 to 7: the modes of the row lock, weakest first |
//! | 1 | expectation: 0 any, 1 absent, 2 never |
//! | 4 | constraint tag, little-endian |
//! | 8 | required read, little-endian: timestamp of `Unchanged`, all ones none, all ones but the last bit `Alive` |
//! | 4 + m | only with bit 1: where the row before went (`storage::mvcc`), its length little-endian, then the key |
//! | n | the row |

use std::cmp::Ordering;

use bytes::Bytes;
use storage::engine::{AnyIter, AnySnapshot, Direction, Iter, RangeId, ReadMode, Snapshot, Space, Span};
use storage::{Error, Result, Ts};

use crate::Key;
use crate::buffer::{Expect, Position, Write};
use crate::key::prefix_end;
use crate::lock::{LockMode, Modes};
use crate::transaction::{Hold, Require};

/// In a spill area, the prefix of the keys of required reads: users' keys begin above it.
pub(crate) const READS: u8 = 0x01;
/// The same before the keys of rows that are locked and not written.
pub(crate) const LOCKS: u8 = 0x02;

const SPILL_AREAS: u8 = cluster::keys::UPPER_TAGS + 1;
const HEADER: usize = 14;
const NO_REQUIRE: u64 = u64::MAX;
const ALIVE: u64 = u64::MAX - 1;
const POSITION: usize = 8;
const PUTS: u8 = 1;
const MOVED: u8 = 2;
const MODES_AT: u32 = 4;

/// The span of all spill areas of a range.
pub(crate) fn all(range: RangeId) -> Span {
    let lo = cluster::keys::range_local(range, SPILL_AREAS);
    Span { hi: prefix_end(&lo), lo }
}

/// The span of one spill area.
pub(crate) fn span(range: RangeId, id: u64) -> Span {
    let lo = prefix(range, id);
    Span { hi: prefix_end(&lo), lo }
}

fn prefix(range: RangeId, id: u64) -> Vec<u8> {
    let mut key = cluster::keys::range_local(range, SPILL_AREAS);
    key.extend_from_slice(&id.to_be_bytes());
    key
}

/// The transaction that a key of some spill area belongs to.
pub(crate) fn owner(range: RangeId, key: &[u8]) -> Option<u64> {
    let rest = key.strip_prefix(&all(range).lo[..])?;
    Some(u64::from_be_bytes(rest.get(..8)?.try_into().ok()?))
}

pub(crate) fn key(range: RangeId, id: u64, user_key: &[u8], at: Position) -> Vec<u8> {
    let mut key = prefix(range, id);
    push_rest(&mut key, user_key, at);
    key
}

/// What follows the spill area's prefix.
fn push_rest(key: &mut Vec<u8>, user_key: &[u8], at: Position) {
    key.extend_from_slice(user_key);
    key.extend_from_slice(&(!at.0).to_be_bytes());
}

/// Makes the keys of many writes, one after the other in the same memory.
pub(crate) struct SpillAreaKeys {
    key: Vec<u8>,
    prefix: usize,
}

impl SpillAreaKeys {
    pub(crate) fn new(range: RangeId, id: u64) -> SpillAreaKeys {
        let key = prefix(range, id);
        SpillAreaKeys { prefix: key.len(), key }
    }

    pub(crate) fn key(&mut self, user_key: &[u8], at: Position) -> &[u8] {
        self.key.truncate(self.prefix);
        push_rest(&mut self.key, user_key, at);
        &self.key
    }
}

/// A write with what its transaction holds of the key. A key that was not locked is locked by being written, unless
/// nobody else writes it.
pub(crate) fn push_value(out: &mut Vec<u8>, write: &Write, hold: Option<Hold>) {
    let by_writing = Hold { require: None, modes: modes_of(write.expect) };
    let hold = hold.map_or(by_writing, |hold| match hold.modes.is_none() {
        true => Hold { require: hold.require, ..by_writing },
        false => hold,
    });
    let start = out.len();
    push_header(out, write.row.is_some(), write.expect, hold);
    if let Some(to) = &write.key_changes {
        out[start] |= MOVED;
        out.extend_from_slice(&(to.len() as u32).to_le_bytes());
        out.extend_from_slice(to);
    }
    out.extend_from_slice(write.row.as_deref().unwrap_or_default());
}

/// As `push_value`, for a row that nothing is known of.
pub(crate) fn push_row(out: &mut Vec<u8>, expect: Expect, row: &[u8]) {
    push_header(out, true, expect, Hold { require: None, modes: modes_of(expect) });
    out.extend_from_slice(row);
}

fn modes_of(expect: Expect) -> Modes {
    if expect == Expect::Own { Modes::NONE } else { LockMode::Update.into() }
}

fn push_header(out: &mut Vec<u8>, puts: bool, expect: Expect, Hold { require, modes }: Hold) {
    out.push(u8::from(puts) | modes.of_row() << MODES_AT);
    let (expect, constraint) = match expect {
        Expect::Any | Expect::Own => (0, 0),
        Expect::Absent { constraint } => (1, constraint),
        Expect::Never { constraint } => (2, constraint),
    };
    out.push(expect);
    out.extend_from_slice(&constraint.to_le_bytes());
    let require = match require {
        None => NO_REQUIRE,
        Some(Require::Alive) => ALIVE,
        Some(Require::Unchanged(ts)) => ts.0.min(ALIVE - 1),
    };
    out.extend_from_slice(&require.to_le_bytes());
}

/// A spilled write, read back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spilled {
    pub(crate) write: Write,
    pub(crate) require: Option<Require>,
    modes: Modes,
}

fn read(at: Position, value: &[u8]) -> Result<Spilled> {
    let malformed = || Error::Malformed { what: "spilled write" };
    if value.len() < HEADER {
        return Err(malformed());
    }
    let constraint = u32::from_le_bytes(value[2..6].try_into().expect("four bytes"));
    let expect = match value[1] {
        0 => Expect::Any,
        1 => Expect::Absent { constraint },
        2 => Expect::Never { constraint },
        _ => return Err(malformed()),
    };
    let require = match u64::from_le_bytes(value[6..HEADER].try_into().expect("eight bytes")) {
        NO_REQUIRE => None,
        ALIVE => Some(Require::Alive),
        ts => Some(Require::Unchanged(Ts(ts))),
    };
    let mut rest = &value[HEADER..];
    let mut key_changes = None;
    if value[0] & MOVED != 0 {
        let (len, behind) = rest.split_first_chunk::<4>().ok_or_else(malformed)?;
        let (to, behind) =
            behind.split_at_checked(u32::from_le_bytes(*len) as usize).ok_or_else(malformed)?;
        (key_changes, rest) = (Some(Box::new(Key::copy_from_slice(to))), behind);
    }
    let row = (value[0] & PUTS != 0).then(|| Bytes::copy_from_slice(rest));
    let modes = Modes::from_bits(u16::from(value[0] >> MODES_AT));
    Ok(Spilled { write: Write { at, row, expect, key_changes }, require, modes })
}

/// The newest write of a key below `limit` that `keeps` accepts.
pub(crate) fn get(
    snapshot: &AnySnapshot,
    range: RangeId,
    id: u64,
    user_key: &[u8],
    limit: Position,
    keeps: impl Fn(Position) -> bool,
) -> Result<Option<Write>> {
    let mut found = None;
    each(snapshot, range, id, user_key, limit, keeps, |spilled| {
        found = Some(spilled.write);
        false
    })?;
    Ok(found)
}

/// The locks that the entries of a key represent together, if `keeps` accepts them.
pub(crate) fn held(
    snapshot: &AnySnapshot,
    range: RangeId,
    id: u64,
    user_key: &[u8],
    keeps: impl Fn(Position) -> bool,
) -> Result<Modes> {
    let mut modes = Modes::NONE;
    each(snapshot, range, id, user_key, Position(u64::MAX), keeps, |spilled| {
        modes = modes.and(spilled.modes);
        true
    })?;
    Ok(modes)
}

/// Shows the entries of a key below `limit` that `keeps` accepts, newest first, for as long as `look` requests more.
fn each(
    snapshot: &AnySnapshot,
    range: RangeId,
    id: u64,
    user_key: &[u8],
    limit: Position,
    keeps: impl Fn(Position) -> bool,
    mut look: impl FnMut(Spilled) -> bool,
) -> Result<()> {
    let lo = key(range, id, user_key, Position(limit.0.saturating_sub(1)));
    let mut hi = prefix(range, id);
    hi.extend_from_slice(user_key);
    hi.extend_from_slice(&[0xFF; POSITION + 1]);
    let mut iter = snapshot.iter(Space::Intent, &Span { lo: lo.clone(), hi }, ReadMode::Block)?;
    let mut valid = iter.seek_ge(&lo)?;
    let skip = prefix(range, id).len();
    while valid {
        let (found, at) = split(iter.key(), skip)?;
        if found != user_key || keeps(at) && !look(read(at, iter.value())?) {
            break;
        }
        valid = iter.next()?;
    }
    Ok(())
}

/// Whether the spill area has any write of a key.
pub(crate) fn holds(snapshot: &AnySnapshot, range: RangeId, id: u64, user_key: &[u8]) -> Result<bool> {
    Ok(get(snapshot, range, id, user_key, Position(u64::MAX), |_| true)?.is_some())
}

/// Entries that are stepped over before searching: a search costs as much as these.
const STEPS: usize = 16;

/// Checks whether a spill area has keys, which must be probed in ascending order.
pub(crate) struct Search {
    iter: AnyIter,
    valid: bool,
    prefix: Vec<u8>,
}

impl Search {
    pub(crate) fn open(snapshot: &AnySnapshot, range: RangeId, id: u64) -> Result<Search> {
        let mut iter = snapshot.iter(Space::Intent, &span(range, id), ReadMode::Block)?;
        let prefix = prefix(range, id);
        Ok(Search { valid: iter.seek_ge(&prefix)?, iter, prefix })
    }

    pub(crate) fn has(&mut self, user_key: &[u8]) -> Result<bool> {
        for _ in 0..STEPS {
            match self.compare(user_key)? {
                Ordering::Less => self.valid = self.iter.next()?,
                order => return Ok(order.is_eq()),
            }
        }
        self.valid = self.iter.seek_ge(&[&self.prefix[..], user_key].concat())?;
        Ok(self.compare(user_key)?.is_eq())
    }

    /// The position of the iterator.
    fn compare(&self, user_key: &[u8]) -> Result<Ordering> {
        match self.valid {
            true => Ok(split(self.iter.key(), self.prefix.len())?.0.cmp(user_key)),
            false => Ok(Ordering::Greater),
        }
    }
}

fn split(key: &[u8], skip: usize) -> Result<(&[u8], Position)> {
    let Some(end) = key.len().checked_sub(POSITION).filter(|end| *end >= skip) else {
        return Err(Error::Malformed { what: "key of a spilled write" });
    };
    let at = u64::from_be_bytes(key[end..].try_into().expect("eight bytes"));
    Ok((&key[skip..end], Position(!at)))
}

/// Walks the keys of a spill area, each with all of its writes.
pub(crate) struct SpillAreaCursor {
    iter: AnyIter,
    span: Span,
    direction: Direction,
    valid: bool,
    skip: usize,
    /// The current key and its writes; none behind the last key.
    key: Vec<u8>,
    writes: Vec<Spilled>,
}

impl SpillAreaCursor {
    /// Positions at the first key of `span` (of user keys) in `direction`, or behind `after`.
    pub(crate) fn open(
        snapshot: &AnySnapshot,
        range: RangeId,
        id: u64,
        span: &Span,
        direction: Direction,
        after: Option<&[u8]>,
    ) -> Result<SpillAreaCursor> {
        let prefix = prefix(range, id);
        let under = |bound: &[u8]| [&prefix[..], bound].concat();
        // A key that is the bound less its zero byte has its writes above the bound: see `cursor`.
        let inside = |bound: &[u8]| match bound.split_last() {
            Some((0, key)) => [&prefix[..], key, &[0xFF; POSITION + 1]].concat(),
            _ => under(bound),
        };
        let lo = match (after, direction) {
            (Some(after), Direction::Forward) => [&prefix[..], after, &[0xFF; POSITION + 1]].concat(),
            _ => under(&span.lo),
        };
        let hi = match (after, direction) {
            (Some(after), Direction::Reverse) => under(after),
            _ if span.hi.is_empty() => prefix_end(&prefix),
            _ => inside(&span.hi),
        };
        let mut iter =
            snapshot.iter(Space::Intent, &Span { lo: lo.clone(), hi: hi.clone() }, ReadMode::Block)?;
        let valid = match direction {
            _ if lo >= hi => false,
            Direction::Forward => iter.seek_ge(&lo)?,
            Direction::Reverse => iter.seek_lt(&hi)?,
        };
        let skip = prefix.len();
        let (key, writes) = (vec![], vec![]);
        let mut cursor = SpillAreaCursor { iter, span: span.clone(), direction, valid, skip, key, writes };
        cursor.advance()?;
        Ok(cursor)
    }

    /// The current key and its writes, newest first.
    pub(crate) fn current(&self) -> Option<(&[u8], &[Spilled])> {
        (!self.writes.is_empty()).then_some((&self.key[..], &self.writes[..]))
    }

    pub(crate) fn advance(&mut self) -> Result<()> {
        self.writes.clear();
        while self.valid {
            let (found, at) = split(self.iter.key(), self.skip)?;
            if self.writes.is_empty() {
                // The engine's bounds are a little wider than the span.
                if self.span.contains(found) {
                    self.key.clear();
                    self.key.extend_from_slice(found);
                    self.writes.push(read(at, self.iter.value())?);
                }
            } else if self.key == found {
                self.writes.push(read(at, self.iter.value())?);
            } else {
                break;
            }
            self.valid = match self.direction {
                Direction::Forward => self.iter.next()?,
                Direction::Reverse => self.iter.prev()?,
            };
        }
        if self.direction == Direction::Reverse {
            self.writes.reverse();
        }
        Ok(())
    }
}
