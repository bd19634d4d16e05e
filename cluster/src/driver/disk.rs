//! Handles low disk space, so that there is always a leader to read from and to drop tables through.
//!
//! | The disk | Then |
//! |---|---|
//! | is *tight*: the log takes more than is left | the node checkpoints after each segment, and keeps no log for nodes that are down |
//! | is *low*: the `reserve` is released | it keeps log only for followers that were in sync lately, and transfers its leadership if it can |
//! | is low on the leader, or on a voter that it needs | the leader rejects batches that add rows |
//! | has rejected a write on a voter that the leader needs | the leader rejects all batches: they could only wait |
//!
//! The log is truncated to what the engine holds durably already. A checkpoint would need room first.

use std::time::Duration;

use storage::engine::{AnyEngine, Engine as _, Op, RangeId, Space, WriteBatch};
use storage::key::split_table_prefix;
use storage::mvcc::read_version;

use super::{Driver, InjectedBug};
use crate::Result;
use crate::command::Command;
use crate::keys::{MAX_SYSTEM_SID, is_for_replication};
use crate::limits::{
    DISK_CHECK_INTERVAL, HEARTBEAT_INTERVAL, LOW_DISK_CHECKPOINT_INTERVAL, LOW_DISK_TRANSFER_DELAY,
};
use crate::reserve::{Reserve, ReserveOptions};
use crate::transport::Trouble;

/// Intents of more bytes are the rows of a large transaction, not the locks of a commit across ranges.
const MAX_LOCK_BYTES: usize = 64 << 10;
/// The part of the reserve that is written between two measurements, and that one batch may take of it.
const RESERVE_PART: u64 = 8;
/// The checkpoint at the end of a segment misses its last entries, which are not applied yet and keep the whole segment on the
/// disk. After this time a follower has learned that they are committed.
const SECOND_CHECKPOINT_DELAY: Duration = HEARTBEAT_INTERVAL.saturating_mul(2);

/// Replicas that are removed within this time share a flush and a compaction.
const RECLAIM_DELAY: Duration = Duration::from_secs(3);

/// What the loop knows of its disk and its voters'.
#[derive(Default)]
pub(super) struct DiskState {
    /// `None`: the node learns of a full disk only when a write fails.
    reserve: Option<Reserve>,
    /// Bytes that could be written before the disk is low, at the last measurement; and bytes logged since.
    headroom: u64,
    pub(super) logged_bytes: u64,
    measure_at: Duration,
    pub(super) is_tight: bool,
    low_since: Option<Duration>,
    /// The least trouble with disks that any quorum of this leader has.
    quorum_trouble: Option<Trouble>,
    /// The newest segment of the log and the time, when a checkpoint was last requested.
    checkpoint_request: (u64, Duration),
    /// When to request a second one for that segment, if older segments remain.
    repeat_at: Option<Duration>,
    reclaim_at: Option<Duration>,
    wants_checkpoint: bool,
}

impl DiskState {
    pub(super) fn new(reserve: Option<ReserveOptions>) -> DiskState {
        DiskState { reserve: reserve.map(Reserve::new), ..DiskState::default() }
    }

    pub(super) fn is_low(&self) -> bool {
        self.low_since.is_some()
    }

    /// Whether this leader's disk is low, or that of a voter which it needs.
    fn is_low_in_quorum(&self) -> bool {
        self.is_low() || self.quorum_trouble.is_some()
    }

    /// After the removal of a replica, whose space the checkpoint gives back.
    pub(super) fn request_checkpoint(&mut self, now: Duration) {
        self.wants_checkpoint |= self.is_low();
        self.reclaim_at.get_or_insert(now + RECLAIM_DELAY);
    }

    /// Only the meta leader hears of the disks of the others.
    pub(super) fn forget_quorum(&mut self) {
        self.quorum_trouble = None;
    }

    /// Of log that replicas lack. They would need a snapshot, for which disks as full as this one have no room.
    pub(super) fn is_worth_releasing(&self, bytes: u64) -> bool {
        self.reserve.as_ref().is_some_and(|reserve| bytes > reserve.bytes() / 4)
    }

    pub(super) fn admits(&self, command: &Command) -> bool {
        let is_low = self.is_low_in_quorum();
        match (command, &self.reserve) {
            _ if self.quorum_trouble == Some(Trouble::DiskFull) => false,
            (Command::Write(batch), Some(reserve)) => {
                let (bytes, part) = (batch.as_bytes().len() as u64, reserve.bytes() / RESERVE_PART);
                // A batch is written twice: to the log, and by the engine.
                if is_low { bytes <= part && !adds_rows(batch) } else { bytes <= part + self.headroom / 2 }
            }
            _ => !is_low,
        }
    }
}

/// Those of the system do not count: a `DROP TABLE` writes some. Nor does what a commit stores for replication slots beside
/// its other writes, or a slot would prevent `DELETE` and `DROP`.
fn adds_rows(batch: &WriteBatch) -> bool {
    let has_other_writes = batch.iter().any(|op| match op {
        Op::Put { space, key, .. } => space == Space::Intent || !is_for_replication(key),
        _ => false,
    });
    let mut intent_bytes = 0;
    batch.iter().any(|op| match op {
        Op::Put { space: Space::Data, key, .. } if has_other_writes && is_for_replication(key) => false,
        Op::Put { space: Space::Data, key, value } => {
            split_table_prefix(key).is_ok_and(|(table, _)| table.sid > MAX_SYSTEM_SID)
                && read_version(value).is_ok_and(|version| version.row.is_some())
        }
        Op::Put { space: Space::Intent, key, value } => {
            intent_bytes += key.len() + value.len();
            intent_bytes > MAX_LOCK_BYTES
        }
        Op::Load { .. } => true,
        Op::Delete { .. } | Op::DeleteRange { .. } | Op::Purge { .. } => false,
    })
}

/// How far a crash right now would leave each range applied.
pub(crate) fn durable_indexes(engine: &AnyEngine) -> Result<Vec<(RangeId, u64)>> {
    let mut durable = vec![];
    for (range, _) in engine.ranges()? {
        durable.extend(engine.persisted(range)?.map(|state| (range, state.applied)));
    }
    Ok(durable)
}

impl<W> Driver<W> {
    /// Whether a checkpoint is due for the sake of the disk, since this was last called.
    pub fn take_checkpoint_request(&mut self) -> bool {
        let is_due = self.disk.reclaim_at.take_if(|at| *at <= self.env.mono()).is_some();
        std::mem::take(&mut self.disk.wants_checkpoint) || is_due
    }

    /// Measures the disk if enough time has passed or enough was written.
    pub(super) fn watch_disk(&mut self) {
        let Some(reserve) = &self.disk.reserve else { return };
        let now = self.env.mono();
        if (self.disk.measure_at <= now || self.disk.logged_bytes > reserve.bytes() / RESERVE_PART)
            && let Err(error) = self.measure_disk(now)
        {
            self.work.fault = Some(error);
        }
    }

    fn measure_disk(&mut self, now: Duration) -> Result<()> {
        let Some(reserve) = &mut self.disk.reserve else { return Ok(()) };
        let (headroom, log) = (reserve.measure()?, self.log.lock().stats());
        self.set_low(headroom.is_none());
        let disk = &mut self.disk;
        (disk.headroom, disk.logged_bytes) = (headroom.unwrap_or(0), 0);
        (disk.measure_at, disk.is_tight) = (now + DISK_CHECK_INTERVAL, log.bytes > disk.headroom);
        if disk.is_tight && log.segments > 1 {
            let (segment, at) = disk.checkpoint_request;
            let (is_new, is_repeat) =
                (segment < log.newest_segment, disk.repeat_at.is_some_and(|at| at <= now));
            if is_new || is_repeat || disk.is_low() && at + LOW_DISK_CHECKPOINT_INTERVAL <= now {
                disk.repeat_at = is_new.then_some(now + SECOND_CHECKPOINT_DELAY);
                (disk.checkpoint_request, disk.wants_checkpoint) = ((log.newest_segment, now), true);
            }
            self.work.durable = durable_indexes(&self.engine)?;
        }
        Ok(())
    }

    fn set_low(&mut self, is_low: bool) {
        if is_low == self.disk.is_low() {
            return;
        }
        match is_low {
            true => tracing::error!("the disk is full but for the reserve: free space, or drop tables"),
            false => tracing::info!("the disk has free space again"),
        }
        self.disk.low_since = is_low.then(|| self.env.mono());
        self.shared.liveness.set_low_disk(is_low);
        self.quiesce.wake();
    }

    /// A write has found no room. Returns whether there is more of it now.
    pub(super) fn make_room(&mut self) -> Result<bool> {
        if self.injected == Some(InjectedBug::TruncationNeedsCheckpoint) {
            return Ok(false);
        }
        self.work.durable = durable_indexes(&self.engine)?;
        let Some(reserve) = &mut self.disk.reserve else { return Ok(false) };
        let is_released = reserve.release()?;
        self.set_low(true);
        Ok(is_released)
    }

    /// For a leader, with every heartbeat.
    pub(super) fn watch_disks_of_voters(&mut self) {
        let quorum = self.quorum();
        let is_met_with = |worst: &Option<Trouble>| {
            let trouble = |node| self.shared.liveness.trouble(node).filter(|it| it.is_disk_space());
            quorum.is_met(|node| node == self.node || self.is_live(node) && trouble(node) <= *worst)
        };
        let min = [None, Some(Trouble::DiskLow), Some(Trouble::DiskFull)].into_iter().find(is_met_with);
        self.disk.quorum_trouble = min.flatten();
    }

    pub(super) fn transfer_leadership_if_low(&mut self, now: Duration) {
        let can_commit = |node| self.shared.followers.load().get(&node).is_some_and(|f| f.is_caught_up());
        let is_due = self.disk.low_since.is_some_and(|since| since + LOW_DISK_TRANSFER_DELAY <= now);
        if is_due && self.quorum().is_met(can_commit) {
            self.hand_over();
        }
    }
}
