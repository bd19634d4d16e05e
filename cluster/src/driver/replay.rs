//! Brings the engine up to the log after a start.
//!
//! This module only reads entries. `apply` decides what they do and in which order, exactly as on a running follower, so a
//! restart cannot give them another meaning.

use std::sync::Arc;

use storage::engine::RangeId;

use super::{Driver, Work};
use crate::group::{Group, to_raft};
use crate::limits::REPLAY_CHUNK_BYTES;
use crate::{Error, NoHandler, Result};

impl<W> Driver<W> {
    /// Opens all groups, and applies the committed entries that have their prerequisites. The handler is not notified.
    /// No event may have been stepped yet.
    pub(super) fn replay(&mut self) -> Result<()> {
        self.reopen_all()?;
        if !self.groups.values().any(Group::has_unapplied_commits) {
            return Ok(());
        }
        let handler = std::mem::replace(&mut self.handler, Arc::new(NoHandler));
        let entries = self.replay_logs()?;
        self.handler = handler;
        tracing::info!(entries, "the log is replayed");
        // Raft has not handed these entries out itself, and would do so again.
        self.reopen_all()
    }

    fn reopen_all(&mut self) -> Result<()> {
        self.groups.clear();
        self.work = Work::default();
        self.open_all()
    }

    /// Returns how many entries it has read. One range's entries may create another range, or unblock it.
    fn replay_logs(&mut self) -> Result<usize> {
        let mut entries = 0;
        loop {
            let before = entries;
            for range in self.ranges_where(Group::has_unapplied_commits) {
                entries += self.replay_chunk(range)?;
            }
            if entries == before {
                return Ok(entries);
            }
        }
    }

    /// Returns how many entries it has read: none if the range is blocked, up to date or merged.
    fn replay_chunk(&mut self, range: RangeId) -> Result<usize> {
        let unapplied = self.groups.get(&range).map(Group::unapplied_commits).unwrap_or_default();
        if unapplied.is_empty() || self.work.blocked.contains_key(&range) {
            return Ok(0);
        }
        let entries = self.log.lock().entries(range, unapplied.start, unapplied.end, REPLAY_CHUNK_BYTES)?;
        if entries.first().is_none_or(|entry| entry.index != unapplied.start) {
            let what = format!("entry {} is missing from the raft log", unapplied.start);
            return Err(Error::Mismatch { range, what });
        }
        let count = entries.len();
        self.work.commits.extend(entries.into_iter().map(|entry| (range, to_raft(entry))));
        while !self.work.commits.is_empty() {
            self.apply()?;
        }
        Ok(count)
    }
}
