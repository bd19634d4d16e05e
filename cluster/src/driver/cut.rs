//! Log truncation. The engine must hold the entries durably. Beyond that they are retained for replicas that lack them, so that
//! a node that was away for a while needs no snapshot: followers retain them too, since they may become leader.
//!
//! Two nodes may each lack the newest entries of another range. If both had truncated what the other lacks, neither would take
//! the other's snapshot, and no leader could serve without a third. So what a replica lacks goes only up to a *truncation
//! point*: how far a leader had applied all ranges at one instant of a valid lease. Of any two such points one is nowhere
//! behind the other, and a node truncates only at one that it has reached in all ranges. The node with the later point
//! therefore lacks nothing that the other has truncated: it can be brought up to date from the log, and then lead. Points come
//! from the meta leader alone. A placed range needs none: it has snapshots of its own.

use std::collections::BTreeMap;

use storage::engine::RangeId;

use super::{Driver, InjectedBug};
use crate::group::Group;
use crate::limits::{DISK_FULL_LOG_INTERVAL, LOW_DISK_KEEP_LOG_FOR, MAX_RETAINED_BYTES};
use crate::transport::{Frame, TruncationPoint};
use crate::{NodeId, Result};

/// A restart forgets them: the next one comes with the leader's next look at its followers.
#[derive(Default)]
pub(super) struct TruncationPoints {
    /// The latest that this node has reached, by range.
    reached: BTreeMap<RangeId, u64>,
    /// The next truncation point for this node to reach. Later ones are passed over, or a node that lags would never reach any.
    next: Option<TruncationPoint>,
}

/// The replicas for which entries are retained: the less room, the fewer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeepFor {
    All,
    Live,
    RecentlyInSync,
    Nobody,
}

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
        let retained = |group: &Group<W>| {
            self.log
                .lock()
                .bytes_after(group.range, self.needed_from(group, KeepFor::All).min(group.last_index()))
        };
        let frees_space = self.disk.is_worth_releasing(self.groups.values().map(retained).sum());
        self.release_logs(&pressed)?;
        self.take_truncation_point();
        self.advance_truncation_point();
        for (range, durable) in std::mem::take(&mut self.work.durable) {
            let Some(group) = self.groups.get(&range) else { continue };
            // A full disk may have stopped an iteration of which the engine holds a part.
            let durable = durable.min(group.applied_index());
            let point = match self.injected {
                Some(InjectedBug::CutPastTruncationPoint) => u64::MAX,
                _ if group.is_only_voter() || group.is_placed() => u64::MAX,
                _ => self.truncation_points.reached.get(&range).copied().unwrap_or(0),
            };
            let keep_for = match pressed.contains(&range) || self.disk.is_tight && frees_space {
                _ if was_full || bytes > MAX_RETAINED_BYTES => KeepFor::Nobody,
                _ if self.disk.is_low() && frees_space => KeepFor::RecentlyInSync,
                true => KeepFor::Live,
                false => KeepFor::All,
            };
            let unneeded = self.needed_from(group, KeepFor::All);
            let to = match self.injected {
                Some(InjectedBug::CutToApplied) => group.applied_index(),
                _ if group.is_alone() => durable,
                _ => durable.min(unneeded.max(point.min(self.needed_from(group, keep_for)))),
            };
            self.cut(range, to)?;
        }
        self.work.unsynced.get_or_insert_default();
        Ok(())
    }

    /// A leader sends its truncation point to its followers.
    pub(super) fn send_truncation_point(&mut self) {
        let Some((point, network)) = self.take_truncation_point().zip(self.network.as_ref()) else { return };
        for (node, _) in self.shared.followers.load().iter().filter(|(_, follower)| follower.is_live) {
            // The next truncation point supersedes a lost one.
            let _ = network.transport.send(*node, vec![Frame::TruncationPoint(point.clone())]);
        }
    }

    pub(super) fn on_truncation_point(&mut self, point: TruncationPoint) {
        self.advance_truncation_point();
        self.truncation_points.next.get_or_insert(point);
        self.advance_truncation_point();
    }

    fn take_truncation_point(&mut self) -> Option<TruncationPoint> {
        self.lease().filter(|lease| lease.is_valid())?;
        let point = self.applied_global();
        self.truncation_points = TruncationPoints { reached: point.iter().copied().collect(), next: None };
        Some(point)
    }

    /// Notes the next truncation point as reached, if it is.
    fn advance_truncation_point(&mut self) {
        let has = |(range, index): &(RangeId, u64)| {
            self.groups.get(range).is_some_and(|group| *index <= group.applied_index())
                || self.has_left_global(*range)
        };
        let is_reached = self.truncation_points.next.iter().flatten().all(has);
        for (range, index) in self.truncation_points.next.take_if(|_| is_reached).unwrap_or_default() {
            let reached = self.truncation_points.reached.entry(range).or_default();
            *reached = index.max(*reached);
        }
    }

    /// These replicas may need the entries behind this one. A follower knows only what all of them hold.
    fn needed_from(&self, group: &Group<W>, keep_for: KeepFor) -> u64 {
        if !group.leads() && keep_for == KeepFor::All {
            return group.retained;
        }
        if !group.leads() {
            return u64::MAX;
        }
        let counts = |(node, _): &(NodeId, u64)| match keep_for {
            KeepFor::All => true,
            KeepFor::Live if group.is_placed() => self.is_live_replica(*node),
            KeepFor::Live => self.is_live(*node) || self.transfers.contains_key(node),
            KeepFor::RecentlyInSync => self.catch_up.was_in_sync_within(*node, LOW_DISK_KEEP_LOG_FOR),
            KeepFor::Nobody => false,
        };
        let in_snapshot =
            |node| self.transfers.get(&node).map_or(0, |transfer| transfer.index_of(group.range));
        let needs = group.matched().filter(counts).map(|(node, matched)| matched.max(in_snapshot(node)));
        needs.min().unwrap_or(u64::MAX)
    }

    pub(super) fn cut(&mut self, range: RangeId, to: u64) -> Result<()> {
        debug_assert!(
            self.groups.get(&range).is_none_or(|group| to <= group.applied_index()),
            "a replica's log keeps what it has not applied"
        );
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
        if self.timers.full_logged_at.is_none_or(|at| at + DISK_FULL_LOG_INTERVAL <= now) {
            self.timers.full_logged_at = Some(now);
            tracing::error!("no space left on device: the raft log takes no entries until there is room");
        }
    }
}
