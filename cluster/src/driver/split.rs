//! Splits a range in two. No data moves: the new range's keys stay in place.
//!
//! 1. While the split is on its way through the log, proposals that name keys are rejected: a later entry of
//!    the old range could touch a key that is no longer its own (`Driver::is_current`).
//! 2. Before it is applied the new range gets its group in the log, durably (`make_group`): an engine that
//!    holds a range must find its group there. A crash leaves a group whose range is not in the engine yet;
//!    it waits for the split to be applied again (`open`).
//! 3. Both descriptors and the new range's apply state reach the engine in one batch with the entry itself.
//! 4. The node that leads campaigns in the new range, and takes it into its lease (`lease_state`).
//!
//! A new group's log begins behind an entry that nobody has: a replica without the keys needs a snapshot, the
//! log alone would not bring them.

use storage::engine::{ApplyState, RangeId, WriteBatch};
use storage::log::{HardState, LogBatch};

use super::{Driver, Fence, LeaseState};
use crate::command::Split;
use crate::{Descriptor, Result};

/// Where a new range's log begins.
const BIRTH: ApplyState = ApplyState { applied: 10, term: 5 };

/// What a split makes of a range.
pub(super) struct Halves {
    parent: Descriptor,
    child: Descriptor,
    /// Writes the child's descriptor.
    birth: WriteBatch,
}

impl Halves {
    /// The child's part of the engine's batch.
    pub(super) fn birth(&self) -> (RangeId, &WriteBatch, ApplyState) {
        (self.child.range, &self.birth, BIRTH)
    }

    /// The parent's part of the engine's batch.
    pub(super) fn shrink(&self) -> WriteBatch {
        self.parent.stored()
    }
}

impl<W> Driver<W> {
    pub(super) fn halves(&self, range: RangeId, split: &Split) -> Result<Halves> {
        let malformed = storage::Error::Malformed { what: "split outside of a range's spans" };
        let whole = self.descriptor(range)?;
        let (parent, child) = whole.split(&split.at, split.child).ok_or(malformed)?;
        assert_eq!(whole.spans.difference(&child.spans), parent.spans, "each key stays in exactly one half");
        let mut birth = child.stored();
        split.term.inspect(|term| Fence::of_term(*term).put(&mut birth, child.range));
        Ok(Halves { birth, parent, child })
    }

    /// Gives the new range its group in the log. Idempotent.
    pub(super) fn make_group(&self, halves: &Halves) -> Result<()> {
        let child = halves.child.range;
        let mut log = self.log.lock();
        if log.state(child).is_some() {
            return Ok(());
        }
        let mut batch = LogBatch::new();
        batch.install_snapshot(child, BIRTH.applied, BIRTH.term);
        batch.hard_state(child, HardState { term: BIRTH.term, vote: 0, commit: BIRTH.applied });
        log.append(&batch)?;
        log.sync()?;
        Ok(())
    }

    /// The engine holds both ranges.
    pub(super) fn has_split(&mut self, halves: Halves) -> Result<()> {
        let Halves { parent, child, .. } = halves;
        let range = child.range;
        tracing::info!(parent = parent.range.0, child = range.0, "a range has split");
        self.with_group(parent.range, |group| {
            group.has_split();
            // Followers can vote in the new range only when they have applied the split.
            group.ping();
        });
        self.put_replicas([parent, child]);
        self.open_range(range)?;
        if !matches!(self.lease_state, LeaseState::Following) {
            // Splits in a row may leave some range without a leader all the time.
            self.timers.gathers_since = None;
            self.gather();
        }
        Ok(())
    }
}
