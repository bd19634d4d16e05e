//! The steps of a parallel commit, recognized by what is proposed: tests end the process at each of them.

use storage::engine::{AnyEngine, Engine as _, Op, ReadMode, Snapshot as _, Space, WriteBatch};
use storage::mvcc;
use txn_keys::LOCAL_BYTE;

use super::record::{self, Record};
use super::recover;
use crate::TxnDb;

/// One batch in flight. Of what a batch does the last in this list says which step it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    /// The lock of a part goes.
    Unlock,
    /// The commit will not happen: what a part has written is undone.
    TakePartBack,
    /// Its record goes.
    TakeRecordBack,
    /// The primary's part, with the record: "staged".
    Stage,
    /// The part of another range, with its lock.
    Prewrite,
    /// The commit has happened: its record says so.
    Decide,
    /// The record goes.
    Forget,
}

impl Step {
    /// The step that a batch takes, given where it will be applied; `None`: it is none of these.
    pub(crate) fn of(batch: &WriteBatch, engine: &AnyEngine) -> Option<Step> {
        batch.iter().filter_map(|op| Step::of_op(op, engine)).max()
    }

    fn of_op(op: Op<'_>, engine: &AnyEngine) -> Option<Step> {
        let is_row = |key: &[u8]| key.first() > Some(&LOCAL_BYTE);
        match op {
            Op::Put { space: Space::Intent, key, .. } if is_row(key) => Some(Step::Prewrite),
            Op::Delete { space: Space::Intent, key } if is_row(key) => Some(Step::Unlock),
            Op::Put { space: Space::Data, key, value } if !is_row(key) => match record_at(key, value)? {
                Record::Staged { .. } => Some(Step::Stage),
                Record::Committed => Some(Step::Decide),
            },
            // Nobody else writes a version again.
            Op::Put { space: Space::Data, key, .. } => {
                let known = engine.snapshot().get(Space::Data, key, ReadMode::Block);
                known.expect("memory does not fail").map(|_| Step::TakePartBack)
            }
            Op::Delete { space: Space::Data, key } if is_row(key) => Some(Step::TakePartBack),
            Op::Delete { space: Space::Data, key } => {
                record::owner(mvcc::split(key).ok()?.0)?;
                let found = engine.snapshot().get(Space::Data, key, ReadMode::Block);
                let found = found.expect("memory does not fail");
                match found.and_then(|value| record_at(key, &value)) {
                    Some(Record::Committed) => Some(Step::Forget),
                    _ => Some(Step::TakeRecordBack),
                }
            }
            _ => None,
        }
    }
}

/// The record of a parallel commit, if the engine's key names one.
fn record_at(key: &[u8], value: &[u8]) -> Option<Record> {
    record::owner(mvcc::split(key).ok()?.0)?;
    record::read(mvcc::read_version(value).ok()?.row?).ok().map(|(record, _)| record)
}

/// Commits that have left a record or a lock.
pub(crate) fn left_behind(db: &TxnDb) -> usize {
    recover::count(db).unwrap_or(usize::MAX / 2)
}
