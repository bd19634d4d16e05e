//! Compact storage of deferred foreign key checks, of which a transaction may have millions.
//!
//! A savepoint must preserve the keys that were pending when it was opened. The keys therefore form a linked list of chunks,
//! newest first, and a shared chunk is never appended to: a savepoint costs one pointer.
//!
//! An entry of a chunk is a number u16 and the key's values (`packed`); the number's lowest bit is set when the key's
//! own row went away, the others are the position of its foreign key.

use super::packed::{push_values, take_value};
use sql_plan::plan::ForeignKeyPlan;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::sync::Arc;

/// Bytes of a full chunk.
const CHUNK: usize = 256 << 10;
/// A shared chunk is copied if it is no longer than this: short ones would cost more as a chain.
const SHORT: usize = 4 << 10;
/// Foreign keys of a chunk, and how many of them are looked at before one comes in again.
const MAX_REFERENCES: usize = 1 << 15;
const LOOKED_AT: usize = 8;
const FEW_LOOKUPS: usize = 32;

#[derive(Clone, Debug, Default)]
pub struct WaitingKeys {
    newest: Option<Arc<Chunk>>,
    len: usize,
    /// Some check is more than the lookup of a referenced row.
    has_searches: bool,
}

#[derive(Debug, Default)]
struct Chunk {
    before: Option<Arc<Chunk>>,
    /// Of all chunks before this one.
    bytes_before: usize,
    references: Vec<Arc<ForeignKeyPlan>>,
    entries: Vec<u8>,
}

impl WaitingKeys {
    pub fn push(&mut self, missing: &Missing) {
        let mut values = vec![];
        push_values(&missing.key.iter().collect::<Vec<_>>(), &mut values);
        self.push_packed(&missing.reference, missing.cause, &values);
    }

    /// As `push`, with the values as `packed` has them.
    pub(super) fn push_packed(&mut self, reference: &Arc<ForeignKeyPlan>, cause: Cause, values: &[u8]) {
        self.len += 1;
        self.has_searches |= cause == Cause::Referenced || reference.needs_search();
        let chunk = self.open_chunk();
        let known = chunk.references.iter().rev().take(LOOKED_AT).position(|r| Arc::ptr_eq(r, reference));
        let at = match known {
            Some(from_end) => chunk.references.len() - 1 - from_end,
            None => {
                chunk.references.push(reference.clone());
                chunk.references.len() - 1
            }
        };
        let number = (at as u16) << 1 | u16::from(cause == Cause::Referenced);
        chunk.entries.extend(number.to_le_bytes());
        chunk.entries.extend_from_slice(values);
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Whether their checks take no longer than a statement that finds its rows by keys.
    pub(super) fn are_few_lookups(&self) -> bool {
        self.len <= FEW_LOOKUPS && !self.has_searches
    }

    pub(super) fn bytes(&self) -> usize {
        self.newest.as_ref().map_or(0, |newest| newest.bytes_before + newest.bytes())
    }

    /// Whether a foreign key that somebody waits for is one of these.
    pub(super) fn any_reference(&self, is_one: impl Fn(&ForeignKeyPlan) -> bool) -> bool {
        self.newest_first().any(|chunk| chunk.references.iter().any(|reference| is_one(reference)))
    }

    /// Shows every key, in insertion order.
    pub fn iter(&self) -> impl Iterator<Item = Result<Missing>> {
        let mut chunks: Vec<&Chunk> = self.newest_first().collect();
        chunks.reverse();
        chunks.into_iter().flat_map(|chunk| {
            let mut rest = &chunk.entries[..];
            std::iter::from_fn(move || (!rest.is_empty()).then(|| chunk.take(&mut rest)))
        })
    }

    fn newest_first(&self) -> impl Iterator<Item = &Chunk> {
        std::iter::successors(self.newest.as_deref(), |chunk| chunk.before.as_deref())
    }

    /// The chunk that the next key goes to, which is not shared.
    fn open_chunk(&mut self) -> &mut Chunk {
        let next = match self.newest.take() {
            None => Arc::default(),
            Some(full) if full.is_full() => Arc::new(Chunk::behind(full)),
            Some(newest) if Arc::strong_count(&newest) == 1 => newest,
            Some(shared) if shared.entries.len() <= SHORT => Arc::new(Chunk {
                before: shared.before.clone(),
                bytes_before: shared.bytes_before,
                references: shared.references.clone(),
                entries: shared.entries.clone(),
            }),
            Some(shared) => Arc::new(Chunk::behind(shared)),
        };
        Arc::get_mut(self.newest.insert(next)).expect("nobody else has it")
    }
}

impl Chunk {
    fn behind(before: Arc<Chunk>) -> Chunk {
        let bytes_before = before.bytes_before + before.bytes();
        Chunk { before: Some(before), bytes_before, references: vec![], entries: vec![] }
    }

    fn is_full(&self) -> bool {
        self.entries.len() >= CHUNK || self.references.len() >= MAX_REFERENCES
    }

    fn bytes(&self) -> usize {
        size_of::<Chunk>() + self.entries.capacity() + self.references.capacity() * size_of::<usize>()
    }

    fn take(&self, rest: &mut &[u8]) -> Result<Missing> {
        let cut_short = || SqlError::internal("a key that waits is cut short");
        let (number, values) = rest.split_first_chunk::<2>().ok_or_else(cut_short)?;
        *rest = values;
        let number = u16::from_le_bytes(*number);
        let reference = self.references.get(usize::from(number >> 1)).ok_or_else(cut_short)?.clone();
        let key: Result<Vec<Datum>> = reference.child_columns.iter().map(|_| take_value(rest)).collect();
        let cause = if number & 1 == 1 { Cause::Referenced } else { Cause::Referencing };
        Ok(Missing { key: key?, reference, cause })
    }
}

impl Drop for Chunk {
    /// Drop iteratively: recursion over a long chain would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.before.take();
        while let Some(mut chunk) = next.and_then(Arc::into_inner) {
            next = chunk.before.take();
        }
    }
}

/// A key that rows refer to, or may refer to, while its own row is not there.
#[derive(Clone, Debug)]
pub struct Missing {
    pub reference: Arc<ForeignKeyPlan>,
    /// Values in the order of the constraint's columns; none is null.
    pub key: Vec<Datum>,
    pub cause: Cause,
}

/// Which table's change the error reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A row came that refers to the key.
    Referencing,
    /// The row with the key went away.
    Referenced,
}
