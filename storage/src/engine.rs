//! Row engines: ordered byte maps that apply replicated batches.
//!
//! The contract, met by every implementation and tested by one conformance suite:
//! 1. A batch is atomic and visible when `apply` returns; it is not durable, and `apply` never syncs.
//! 2. After a crash an engine's state equals some prefix of the applied batches.
//! 3. `ApplyState` is written in the same atom as the data it belongs to; `persisted` reads it from
//!    what a crash right now would leave, and gates the truncation of the raft log.
//! 4. Readers never block the writer; a snapshot is consistent over both spaces and the apply state.
//!
//! Bulk data is ingested as files (`stage`, then a batch that names them), bypassing memory and log. Such a file is durable
//! once its batch is applied, which is an exception to rule 2: after a crash its entries may be present before the batch is
//! replayed, and the replay adds them again. The engine therefore retains a staged file until the apply state after it is
//! durable. As an exception to rule 4, an older snapshot may show the entries too: the caller hides them by their contents,
//! such as a version's timestamp or the transaction that a key belongs to.

pub mod any;
pub mod batch;
pub mod btree;
pub mod hybrid;
pub mod lsm;
pub mod mem;
mod read_mode;
mod safe_point;

pub use any::{AnyEngine, AnyIter, AnySnapshot, DynSnapshot};
pub use batch::{BatchReader, Op, WriteBatch};
pub use hybrid::{btree_span, is_in_btree, reaches_btree};
pub use read_mode::ReadMode;
pub use safe_point::SafePoint;

use crate::{Result, Ts};

/// A range, and the raft group that replicates it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RangeId(pub u64);

/// The two key spaces of a range. `Data` holds committed versions (`user key ‖ !ts`), `Intent`
/// holds provisional values and locks under the plain user key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Space {
    Data = 0,
    Intent = 1,
}

/// How far a range's log has been applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ApplyState {
    /// Index of the last applied raft entry.
    pub applied: u64,
    /// Term of that entry.
    pub term: u64,
}

impl ApplyState {
    /// Given to `Engine::apply`: the range has no state afterwards.
    pub const ABSENT: ApplyState = ApplyState { applied: 0, term: u64::MAX };
}

/// Old versions that garbage collection has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    pub versions: u64,
    /// Bytes of their keys and values, before compression.
    pub bytes: u64,
    /// Bytes of all keys and values that were looked at for it: what compactions have rewritten.
    pub compacted: u64,
}

/// Half-open span of keys `[lo, hi)`; an empty `hi` has no upper bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub lo: Vec<u8>,
    pub hi: Vec<u8>,
}

impl Span {
    #[inline]
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.lo[..] && (self.hi.is_empty() || key < &self.hi[..])
    }

    /// Whether each begins before the other ends.
    pub fn meets(&self, other: &Span) -> bool {
        (other.hi.is_empty() || self.lo < other.hi) && (self.hi.is_empty() || other.lo < self.hi)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Reverse,
}

/// A value read from an engine.
pub type Value = bytes::Bytes;

/// Takes the entries of a staged file, keys ascending.
pub trait Sorted {
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()>;
}

/// Fills a staged file.
pub type Fill<'f> = &'f mut dyn FnMut(&mut dyn Sorted) -> Result<()>;

pub trait Engine: Send + Sync + 'static {
    type Snap: Snapshot;

    /// Ranges that survived the restart.
    fn ranges(&self) -> Result<Vec<(RangeId, ApplyState)>>;
    /// Applies the batches of one iteration of the apply loop atomically: every range's effects and its new apply state.
    fn apply(&self, iteration: &[(RangeId, &WriteBatch, ApplyState)]) -> Result<()>;
    /// Applies a batch that no log holds: after a crash it may be there or not, whatever came after it. For data that a crash
    /// invalidates. Nothing has happened when `ReadMode::CacheOnly` made it return `Error::WouldBlock`.
    fn apply_unlogged(&self, batch: &WriteBatch, mode: ReadMode) -> Result<()>;
    /// A view of everything applied so far. Cheap; hold it for seconds at most.
    fn snapshot(&self) -> Self::Snap;
    /// The apply state a crash right now would leave.
    fn persisted(&self, range: RangeId) -> Result<Option<ApplyState>>;
    /// Makes everything applied so far durable, all ranges and spaces together. Blocks.
    fn checkpoint(&self) -> Result<()>;
    /// Writes what `fill` adds to a file that a batch can name (`WriteBatch::load`); it is durable on
    /// return, and nobody sees it. `None`: nothing was added. May run beside everything else.
    fn stage(&self, space: Space, fill: Fill<'_>) -> Result<Option<String>>;
    /// Removes the staged files that no applied batch has named: what a process left behind, or one that
    /// was given up (`only`). Nobody may name them afterwards.
    fn unstage(&self, only: Option<&str>) -> Result<()>;
    /// Estimated bytes in a span of the data space.
    fn approx_bytes(&self, span: &Span) -> Result<u64>;
    /// The same in the intent space.
    fn approx_intent_bytes(&self, span: &Span) -> Result<u64> {
        count_bytes(self.snapshot().iter(Space::Intent, span, ReadMode::Block)?, span, usize::MAX)
    }
    /// From now on versions that no reader at or above `safe_point` can see may go, when the engine rewrites its files. A
    /// tombstone goes only together with all older versions of its key: by the log (`Op::Purge`), or in an engine that has them
    /// side by side.
    fn set_gc_safe_point(&self, safe_point: impl Into<SafePoint>);
    /// The same for the keys of `is_in_btree`, in an engine that keeps them apart. Their tombstones go too, so no version at or
    /// below `safe_point` may be still to come, except where it is exempt.
    fn set_btree_safe_point(&self, _safe_point: SafePoint) {}
    /// Gives back the disk space of a span that a batch has removed: at once where files hold nothing else, otherwise
    /// when it is worth rewriting what lies beside it. Snapshots from before that batch keep their rows, and delay this.
    fn reclaim(&self, space: Space, span: &Span) -> Result<()>;
    /// Rewrites the data of a span now: old versions go, and so does the space of removed keys.
    /// Blocks for as long as it takes to read and write the span.
    fn compact(&self, span: &Span) -> Result<()>;
    /// Bytes that `compact` would read and write for a span: neighbours lie in the same files.
    fn compacted_with(&self, span: &Span) -> Result<u64>;
    /// What has been collected since the engine was opened.
    fn collected(&self) -> Collected;
    /// Bytes applied and not yet durable.
    fn dirty_bytes(&self) -> u64;
    /// Cancels the engine's background work. Only reads may follow: for the end of the process.
    fn end_background_work(&self);
    /// The columnar copies of its tables, if it keeps any.
    fn copies(&self) -> Option<lsm::Copies<'_>> {
        None
    }
}

pub trait Snapshot: Clone + Send + Sync + 'static {
    type Iter: Iter;

    fn get(&self, space: Space, key: &[u8], mode: ReadMode) -> Result<Option<Value>>;
    /// The newest version of `user_key` with a timestamp at or below `ts`: the hot call.
    fn get_le_ts(&self, user_key: &[u8], ts: Ts, mode: ReadMode) -> Result<Option<(Ts, Value)>>;
    /// An iterator bounded by `span` of full engine keys (with version suffix in `Space::Data`). With `ReadMode::CacheOnly` any
    /// of its steps may return `Error::WouldBlock`; it is of no use then.
    fn iter(&self, space: Space, span: &Span, mode: ReadMode) -> Result<Self::Iter>;
    /// The apply state of a range in this view.
    fn state(&self, range: RangeId) -> Result<Option<ApplyState>>;
}

/// A cursor; unpositioned until the first seek. `key` and `value` are valid after a call that
/// returned `true`, until the next call.
pub trait Iter: Send {
    /// Positions at the first entry at or after `key`.
    fn seek_ge(&mut self, key: &[u8]) -> Result<bool>;
    /// Positions at the last entry before `key`.
    fn seek_lt(&mut self, key: &[u8]) -> Result<bool>;
    fn next(&mut self) -> Result<bool>;
    fn prev(&mut self) -> Result<bool>;
    fn key(&self) -> &[u8];
    fn value(&self) -> &[u8];
}

/// The bytes of at most so many entries of a span.
fn count_bytes(mut iter: impl Iter, span: &Span, max_entries: usize) -> Result<u64> {
    let (mut bytes, mut more) = (0, iter.seek_ge(&span.lo)?);
    for _ in 0..max_entries {
        if !more {
            break;
        }
        bytes += (iter.key().len() + iter.value().len()) as u64;
        more = iter.next()?;
    }
    Ok(bytes)
}

/// Splits an engine key that carries a version: a key of a table. Store-local and range-local keys
/// (first byte below 0x03) lie in the data space too but have no versions.
pub(crate) fn versioned(key: &[u8]) -> Option<(&[u8], Ts)> {
    let table = key.first().is_some_and(|&b| b >= crate::key::TABLE_BYTE);
    crate::mvcc::split(key).ok().filter(|_| table)
}
