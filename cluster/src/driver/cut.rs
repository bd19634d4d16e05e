//! Letting old entries go. The engine must hold them durably. Beyond that they are kept for replicas that lack them, so
//! that a node that was away for a while needs no snapshot: by followers too, who may come to lead.
//!
//! Two nodes may each lack the newest entries of another range. If both have let go of what the other lacks, neither takes
//! the other's snapshot, and no leader serves without a third. So what a replica lacks goes only while some node serves,
//! which holds everything, and unless the disk is full one checkpoint later.

use storage::engine::RangeId;

use super::{Driver, PlantedBug};
use crate::Result;
use crate::group::Group;
use crate::limits::{MAX_KEPT_BYTES, TELL_FULL_EVERY};

impl<W> Driver<W> {
    /// Whether old log segments keep the log above its size.
    pub fn log_pressure(&self) -> bool {
        !self.log.lock().pressure().is_empty()
    }

    /// Files go with the next sync, which therefore is due: a full device may let no other record in. Without room for
    /// the record that says so they stay until the next checkpoint.
    pub(super) fn cut_log(&mut self) -> Result<()> {
        let (pressed, bytes) = {
            let log = self.log.lock();
            (log.pressure(), log.stats().bytes)
        };
        let was_full = std::mem::take(&mut self.timers.lacks_room);
        let is_served = match self.lease() {
            Some(lease) => lease.is_valid(),
            None => self.promised().is_some_and(|promise| promise.serves.is_some()),
        };
        for (range, durable) in std::mem::take(&mut self.work.durable) {
            let Some(group) = self.groups.get_mut(&range) else { continue };
            let before = std::mem::replace(&mut group.checkpointed, durable);
            let group = &self.groups[&range];
            let to = match self.planted {
                Some(PlantedBug::CutToApplied) => group.applied_index(),
                _ if group.is_alone() => durable,
                _ if !is_served && !group.is_only_voter() => durable.min(self.needed_from(group, false)),
                _ if was_full || bytes > MAX_KEPT_BYTES => durable,
                _ if pressed.contains(&range) => {
                    durable.min(self.needed_from(group, false).max(self.needed_from(group, true).min(before)))
                }
                _ => durable.min(self.needed_from(group, false)),
            };
            self.cut(range, to)?;
        }
        self.work.unsynced.get_or_insert_default();
        Ok(())
    }

    /// Others may need the entries behind this one. When the log is too long only those count who can be heard.
    fn needed_from(&self, group: &Group<W>, is_pressed: bool) -> u64 {
        if !group.leads() {
            return if is_pressed { u64::MAX } else { group.kept };
        }
        let needs = group.matched().filter_map(|(node, matched)| match self.transfers.get(&node) {
            Some(transfer) => Some(matched.max(transfer.index_of(group.range))),
            None => (!is_pressed || self.is_live(node)).then_some(matched),
        });
        needs.min().unwrap_or(u64::MAX)
    }

    fn cut(&mut self, range: RangeId, to: u64) -> Result<()> {
        let mut log = self.log.lock();
        match log.compact(range, to) {
            Err(storage::Error::DiskFull { .. }) => return Ok(()),
            other => other?,
        }
        if let Some((group, state)) = self.groups.get_mut(&range).zip(log.state(range)) {
            group.compacted(state.truncated);
        }
        Ok(())
    }

    pub(super) fn note_full_disk(&mut self) {
        let now = self.env.mono();
        self.timers.lacks_room = true;
        if self.timers.full_told_at.is_none_or(|at| at + TELL_FULL_EVERY <= now) {
            self.timers.full_told_at = Some(now);
            tracing::error!("no space left on device: the raft log takes no entries until there is room");
        }
    }
}
