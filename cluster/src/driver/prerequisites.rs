//! Order between the logs of two ranges: an entry that needs another range to have come far enough waits, with all behind it.
//!
//! The leaseholder had applied an entry's prerequisites when it proposed the entry. So they are committed, and no waits form a
//! cycle.

use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::Entry;
use storage::engine::{Engine as _, RangeId, Snapshot as _};

use super::{Driver, InjectedBug};
use crate::command::prerequisites;
use crate::group::Group;
use crate::keys::META;
use crate::{Descriptor, Result};

/// Committed entries by range. The first of each is not ready.
pub(super) type Blocked = BTreeMap<RangeId, VecDeque<Entry>>;

impl<W> Driver<W> {
    /// Whether the engine holds what an entry needs.
    pub(super) fn is_ready(&self, range: RangeId, entry: &Entry) -> Result<bool> {
        for needed in prerequisites(range, entry)? {
            let engine = self.engine.snapshot();
            let has_version = Descriptor::load(&engine, needed.range)?
                .is_some_and(|own| own.version >= needed.version && !own.is_placed());
            let has_index = engine.state(needed.range)?.is_some_and(|state| state.applied >= needed.index)
                || self.injected == Some(InjectedBug::MoveOvertakesSource);
            if !has_version || !has_index {
                return Ok(false);
            }
        }
        self.fits_replicas(range, entry)
    }

    /// The next committed entry that may be applied.
    pub(super) fn next_commit(&mut self) -> Result<Option<(RangeId, Entry)>> {
        while let Some((range, entry)) = self.work.commits.pop_front() {
            if !self.work.blocked.contains_key(&range) && self.is_ready(range, &entry)? {
                return Ok(Some((range, entry)));
            }
            self.commit_merge_source(&entry);
            self.work.blocked.entry(range).or_default().push_back(entry);
        }
        Ok(None)
    }

    /// With every heartbeat. The prerequisite of a blocked entry may be in an idle range, whose commit index a restart has lost.
    pub(super) fn ask_for_commits(&mut self) {
        if !self.work.blocked.is_empty() {
            for range in
                self.ranges_where(|group| group.range != META && !group.leads() && group.has_uncommitted())
            {
                self.with_group(range, Group::report_commit);
            }
            self.quiesce.wake();
        }
    }

    /// After entries were applied.
    pub(super) fn unblock(&mut self) -> Result<()> {
        for (range, entries) in std::mem::take(&mut self.work.blocked) {
            match entries.front() {
                Some(first) if !self.is_ready(range, first)? => {
                    drop(self.work.blocked.insert(range, entries))
                }
                _ => entries.into_iter().rev().for_each(|entry| self.work.commits.push_front((range, entry))),
            }
        }
        Ok(())
    }
}
