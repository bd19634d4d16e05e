//! The spill area of a large transaction: its writes, required reads and locks, each in key order and newest first.
//!
//! | layout | key in the intent space |
//! |---|---|
//! | global | `0x02 · 2 u64 BE · 0x81 · id u64 BE`, then nothing for a write, `0x01` for a read, `0x02` for a lock · user key · `!position` u64 BE |
//! | in ranges | the prefix of `cluster::spill` with the kind 0, 1 or 2 · user key · `!position` u64 BE |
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
use storage::engine::{
    AnyIter, AnySnapshot, Direction, Iter, Op, ReadMode, Snapshot, Space, Span, WriteBatch,
};
use storage::{Error, Result, Ts};
use txn_buffer::{Expect, Position, Write};
use txn_keys::{prefix_end, span_of_prefix};

use crate::Key;
use crate::lock::{LockMode, Modes};
use crate::participant::RANGE;
use crate::transaction::{Hold, Require};

const SPILL_AREAS: u8 = cluster::keys::UPPER_TAGS + 1;
const HEADER: usize = 14;
const NO_REQUIRE: u64 = u64::MAX;
const ALIVE: u64 = u64::MAX - 1;
const POSITION: usize = 8;
const PUTS: u8 = 1;
const MOVED: u8 = 2;
const MODES_AT: u32 = 4;

/// Which logs and nodes have the entries of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// Those of the first range, and so all nodes. A node that is alone stages it as files. Only the
    /// meta leader knows of such a transaction, and so it keeps all ranges meanwhile.
    Global,
    /// Those of each entry's row.
    InRanges,
}

/// What an entry is of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Writes = 0,
    Reads = 1,
    /// Of rows that are not written.
    Locks = 2,
}

impl Kind {
    pub(crate) const ALL: [Kind; 3] = [Kind::Writes, Kind::Reads, Kind::Locks];
}

/// The entries of one kind of one transaction.
pub(crate) struct SpillArea {
    prefix: Vec<u8>,
}

pub(super) fn all_global() -> Span {
    span_of_prefix(&cluster::keys::range_local(RANGE, SPILL_AREAS))
}

/// The transaction that a key of a global spill area belongs to.
pub(super) fn global_id(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*key.strip_prefix(&all_global().lo[..])?.first_chunk()?))
}

/// The entries of all kinds of one transaction.
pub(super) fn whole(layout: Layout, id: u64) -> Span {
    let all = if layout == Layout::Global { all_global() } else { cluster::spill::all() };
    span_of_prefix(&[&all.lo[..], &id.to_be_bytes()].concat())
}

/// The transaction whose spill area in the ranges a batch adds to.
pub(crate) fn written_by(batch: &WriteBatch) -> Option<u64> {
    let Op::Put { space: Space::Intent, key, .. } = batch.iter().next()? else { return None };
    cluster::spill::id_of(key)
}

/// Of an entry in the ranges.
pub(crate) fn user_key(key: &[u8]) -> Result<&[u8]> {
    let (prefix, _) =
        cluster::spill::split(key).ok_or(Error::Malformed { what: "key of a spilled write" })?;
    Ok(split(key, prefix.len())?.0)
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

impl SpillArea {
    pub(super) fn new(layout: Layout, id: u64, kind: Kind) -> SpillArea {
        let prefix = match (layout, kind) {
            (Layout::InRanges, _) => cluster::spill::prefix(id, kind as u8),
            // The other kinds begin with a byte that no user key has.
            (Layout::Global, Kind::Writes) => whole(layout, id).lo,
            (Layout::Global, _) => [whole(layout, id).lo, vec![kind as u8]].concat(),
        };
        SpillArea { prefix }
    }

    pub(crate) fn keys(&self) -> SpillAreaKeys {
        SpillAreaKeys { key: self.prefix.clone(), prefix: self.prefix.len() }
    }

    fn before(&self, user_key: &[u8]) -> Vec<u8> {
        [&self.prefix[..], user_key].concat()
    }

    fn behind(&self, user_key: &[u8]) -> Vec<u8> {
        [&self.prefix[..], user_key, &[0xFF; POSITION + 1]].concat()
    }

    /// The entries of the keys of a span, and perhaps of some behind it.
    pub(crate) fn entries_of(&self, span: &Span) -> Span {
        let hi = match span.hi.split_last() {
            None => prefix_end(&self.prefix),
            // A key that is the bound less its zero byte has its entries above the bound: see `key::cursor`.
            Some((0, key)) => self.behind(key),
            Some(_) => self.before(&span.hi),
        };
        Span { lo: self.before(&span.lo), hi }
    }

    /// The newest write of a key below `limit` that `keeps` accepts.
    pub(crate) fn get(
        &self,
        snapshot: &AnySnapshot,
        user_key: &[u8],
        limit: Position,
        mode: ReadMode,
        keeps: impl Fn(Position) -> bool,
    ) -> Result<Option<Write>> {
        let mut found = None;
        self.each(snapshot, (user_key, limit), mode, keeps, |spilled| {
            found = Some(spilled.write);
            false
        })?;
        Ok(found)
    }

    /// The locks that the entries of a key represent together, if `keeps` accepts them.
    pub(super) fn held(
        &self,
        snapshot: &AnySnapshot,
        user_key: &[u8],
        keeps: impl Fn(Position) -> bool,
    ) -> Result<Modes> {
        let mut modes = Modes::NONE;
        self.each(snapshot, (user_key, Position(u64::MAX)), ReadMode::Block, keeps, |spilled| {
            modes = modes.and(spilled.modes);
            true
        })?;
        Ok(modes)
    }

    /// Whether it has any entry of a key.
    pub(super) fn has(&self, snapshot: &AnySnapshot, user_key: &[u8]) -> Result<bool> {
        Ok(self.get(snapshot, user_key, Position(u64::MAX), ReadMode::Block, |_| true)?.is_some())
    }

    /// Shows the entries of a key below a limit that `keeps` accepts, newest first, for as long as `look` requests more.
    fn each(
        &self,
        snapshot: &AnySnapshot,
        (user_key, limit): (&[u8], Position),
        mode: ReadMode,
        keeps: impl Fn(Position) -> bool,
        mut look: impl FnMut(Spilled) -> bool,
    ) -> Result<()> {
        let mut span = Span { lo: self.prefix.clone(), hi: self.behind(user_key) };
        push_rest(&mut span.lo, user_key, Position(limit.0.saturating_sub(1)));
        let mut iter = snapshot.iter(Space::Intent, &span, mode)?;
        let mut valid = iter.seek_ge(&span.lo)?;
        while valid {
            let (found, at) = split(iter.key(), self.prefix.len())?;
            if found != user_key || keeps(at) && !look(read(at, iter.value())?) {
                break;
            }
            valid = iter.next()?;
        }
        Ok(())
    }

    pub(super) fn search(&self, snapshot: &AnySnapshot, span: &Span) -> Result<Search> {
        let iter = snapshot.iter(Space::Intent, &self.entries_of(span), ReadMode::Block)?;
        Ok(Search { iter, valid: None, prefix: self.prefix.clone() })
    }

    /// Positions at the first key of `span` (of user keys) in `direction`, or behind `after`.
    pub(crate) fn cursor(
        &self,
        snapshot: &AnySnapshot,
        span: &Span,
        direction: Direction,
        after: Option<&[u8]>,
    ) -> Result<SpillAreaCursor> {
        let mut entries = self.entries_of(span);
        match (after, direction) {
            (Some(after), Direction::Forward) => entries.lo = self.behind(after),
            (Some(after), Direction::Reverse) => entries.hi = self.before(after),
            (None, _) => {}
        }
        let mut iter = snapshot.iter(Space::Intent, &entries, ReadMode::Block)?;
        let valid = match direction {
            _ if entries.lo >= entries.hi => false,
            Direction::Forward => iter.seek_ge(&entries.lo)?,
            Direction::Reverse => iter.seek_lt(&entries.hi)?,
        };
        let (skip, key, writes) = (self.prefix.len(), vec![], vec![]);
        let mut cursor = SpillAreaCursor { iter, span: span.clone(), direction, valid, skip, key, writes };
        cursor.advance()?;
        Ok(cursor)
    }
}

/// Entries that are stepped over before searching: a search costs as much as these.
const STEPS: usize = 16;

/// Checks whether a spill area has keys, which must be probed in ascending order.
pub(crate) struct Search {
    iter: AnyIter,
    /// `None` before the first key, so that no other range is read.
    valid: Option<bool>,
    prefix: Vec<u8>,
}

impl Search {
    pub(crate) fn has(&mut self, user_key: &[u8]) -> Result<bool> {
        for _ in 0..self.valid.map_or(0, |_| STEPS) {
            match self.compare(user_key)? {
                Ordering::Less => self.valid = Some(self.iter.next()?),
                order => return Ok(order.is_eq()),
            }
        }
        self.valid = Some(self.iter.seek_ge(&[&self.prefix[..], user_key].concat())?);
        Ok(self.compare(user_key)?.is_eq())
    }

    /// The position of the iterator.
    fn compare(&self, user_key: &[u8]) -> Result<Ordering> {
        match self.valid == Some(true) {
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
