//! Writes the entries of all groups with one log record and one sync, and sends their messages: one frame per node before the
//! sync and one after it.

use std::collections::{BTreeMap, BTreeSet};

use raft::eraftpb::{HardState, Message, MessageType};
use storage::engine::RangeId;
use storage::log::{HardState as LogHardState, LogBatch, LogEntry};

use super::{Driver, InjectedBug, Step};
use crate::group::{Collected, Leadership, from_raft};
use crate::limits::{APPEND_MESSAGE_BYTES, LOG_FULL_PAUSE};
use crate::metrics::Counters;
use crate::transport::Frame;
use crate::{Applied, NodeId, ProposeError, Result};

/// What is to be written and sent for the groups. A moved commit index alone waits here for the next record: losing it costs
/// nothing, since the next leader commits those entries again.
#[derive(Default)]
pub(super) struct Task {
    entries: Vec<(RangeId, Vec<LogEntry>)>,
    hard_states: BTreeMap<RangeId, HardState>,
    must_sync: bool,
    /// Groups that wait to hear that all of it is durable.
    collected: Vec<RangeId>,
    /// Sent once the log has accepted the entries: rejected entries must not reach another node.
    early: Outbox,
    /// Leave after the sync.
    late: Outbox,
}

/// Frames by the node that they go to, and the bytes of the entries in the last one.
#[derive(Default)]
struct Outbox(BTreeMap<NodeId, (Vec<Frame>, usize)>);

impl Outbox {
    /// Raft makes a message of each proposal; those in a row become one, which is acknowledged once.
    fn add(&mut self, range: RangeId, retained: u64, mut message: Message) {
        let (frames, last_bytes) = self.0.entry(NodeId(message.to)).or_default();
        let bytes: usize = message.entries.iter().map(|entry| entry.data.len()).sum();
        if let Some(Frame::Raft { range: of, message: last, .. }) = frames.last_mut()
            && *of == range
            && *last_bytes < APPEND_MESSAGE_BYTES
            && [last.msg_type, message.msg_type] == [MessageType::MsgAppend; 2]
            && (last.term, last.index + last.entries.len() as u64) == (message.term, message.index)
        {
            *last_bytes += bytes;
            last.commit = message.commit;
            message.take_entries().into_iter().for_each(|entry| last.entries.push(entry));
        } else {
            *last_bytes = bytes;
            frames.push(Frame::Raft { range, retained, message });
        }
    }
}

impl Task {
    pub(super) fn must_sync(&self) -> bool {
        self.must_sync
    }

    /// A frame that depends on nothing in the log.
    pub(super) fn post(&mut self, to: NodeId, frame: Frame) {
        self.early.0.entry(to).or_default().0.push(frame);
    }

    pub(super) fn has_frames(&self) -> bool {
        !self.early.0.is_empty()
    }

    /// Of a group that is closed. It would overwrite the hard state of the next one.
    pub(super) fn forget_commit_index(&mut self, range: RangeId) {
        if !self.must_sync {
            self.hard_states.remove(&range);
        }
    }

    fn add(&mut self, range: RangeId, retained: u64, collected: Collected) {
        debug_assert!(
            collected.entries.is_sorted_by(|a, b| a.index + 1 == b.index && a.term <= b.term),
            "a Raft log has no gaps, and its terms never fall"
        );
        if !collected.entries.is_empty() {
            self.entries.push((range, collected.entries.into_iter().map(from_raft).collect()));
        }
        if let Some(hard_state) = collected.hard_state {
            self.hard_states.insert(range, hard_state);
        }
        self.must_sync |= collected.must_sync;
        self.collected.push(range);
        collected.early.into_iter().for_each(|message| self.early.add(range, retained, message));
        collected.late.into_iter().for_each(|message| self.late.add(range, 0, message));
    }

    fn to_batch(&self) -> LogBatch {
        let mut batch = LogBatch::new();
        for (range, entries) in &self.entries {
            batch.append(*range, entries);
        }
        for (range, hs) in &self.hard_states {
            batch.hard_state(*range, LogHardState { term: hs.term, vote: hs.vote, commit: hs.commit });
        }
        batch
    }
}

impl<W> Driver<W> {
    /// Moves what the dirty groups want done into the task and the commits; a group with more than one batch of commits stays
    /// dirty.
    pub(super) fn collect(&mut self) {
        for range in std::mem::take(&mut self.work.dirty) {
            let Some(group) = self.groups.get_mut(&range) else { continue };
            group.queued = false;
            if let Some(mut collected) = group.collect() {
                self.work.commits.extend(collected.committed.drain(..).map(|entry| (range, entry)));
                let retained = group.matched().map(|(_, matched)| matched).min().unwrap_or(0);
                self.work.task.add(range, retained, collected);
            }
            if group.has_more() {
                self.touch(range);
            }
            self.check_leadership(range);
        }
    }

    /// Appends the task. A full device rejects all of it and leaves the log as it was.
    pub(super) fn append(&mut self) -> Result<Step> {
        let mut task = std::mem::take(&mut self.work.task);
        if self.injected == Some(InjectedBug::SentBeforeRejected) {
            self.send(&mut task.early);
        }
        let batch = task.to_batch();
        let mut appended = self.log.lock().append(&batch);
        if matches!(appended, Err(storage::Error::DiskFull { .. })) && self.make_room()? {
            appended = self.log.lock().append(&batch);
        }
        match appended {
            Ok(()) => {}
            Err(storage::Error::DiskFull { .. }) => {
                self.reject(task)?;
                return Ok(Step::Rejected);
            }
            Err(e) => return Err(e.into()),
        }
        let entries = task.entries.iter().flat_map(|(_, entries)| entries);
        Counters::add(&self.shared.counters.entries, entries.clone().count() as u64);
        self.disk.logged_bytes += entries.map(|entry| entry.data.len() as u64).sum::<u64>();
        self.send(&mut task.early);
        match self.injected {
            Some(InjectedBug::ReplyBeforeSync) => self.reply_early(),
            Some(InjectedBug::AckBeforeSync) => self.send(&mut task.late),
            _ => {}
        }
        self.work.unsynced = Some(task);
        Ok(Step::Appended)
    }

    pub(super) fn sync(&mut self) -> Result<()> {
        let begin = self.env.mono();
        self.on_disk(|log| log.sync())?;
        self.shared.counters.syncs.record(self.env.mono().saturating_sub(begin));
        let Some(mut task) = self.work.unsynced.take() else { return Ok(()) };
        self.send(&mut task.late);
        task.collected.into_iter().for_each(|range| self.with_group(range, |group| group.persisted()));
        Ok(())
    }

    /// Syncs the log while the liveness watches for a stalled disk.
    pub(super) fn on_disk<T>(&self, wait: impl FnOnce(&mut storage::log::RaftLog) -> T) -> T {
        self.shared.liveness.waits_for_disk(Some(self.env.mono()));
        let outcome = wait(&mut self.log.lock());
        self.shared.liveness.waits_for_disk(None);
        outcome
    }

    /// The task has nothing that must be durable, and all before it is: its messages leave.
    pub(super) fn pass_task(&mut self) {
        for range in self.work.task.collected.drain(..) {
            self.groups.entry(range).and_modify(|group| group.persisted());
        }
        for mut outbox in
            [std::mem::take(&mut self.work.task.early), std::mem::take(&mut self.work.task.late)]
        {
            self.send(&mut outbox);
        }
    }

    fn send(&mut self, outbox: &mut Outbox) {
        if outbox.0.is_empty() {
            return;
        }
        for (to, (frames, _)) in std::mem::take(&mut outbox.0) {
            let Some(network) = &self.network else { return };
            if !self.awaits_snapshot(to) && network.transport.send(to, frames).is_err() {
                self.groups
                    .values_mut()
                    .filter(|group| group.leads())
                    .for_each(|group| group.unreachable(to));
            }
        }
    }

    /// Writes the commit indexes that were waiting for the next record; used at shutdown.
    pub fn flush(&mut self) -> Result<()> {
        if !self.work.task.hard_states.is_empty() {
            self.append()?;
            self.sync()?;
        }
        Ok(())
    }

    /// Whether the last record could still pass for a torn tail: see [`Driver::seal`].
    pub fn wants_seal(&self) -> bool {
        self.log.lock().wants_seal()
    }

    /// Marks the end of the log, so that damage to its last record is distinguished from a torn write. Must be called when the
    /// node has been idle for a short time, and at a clean end.
    pub fn seal(&mut self) -> Result<()> {
        Ok(self.on_disk(|log| log.seal())?)
    }

    /// Nothing of the task is in the log, and nothing of it has left the node: its groups go back to what the log holds. A node
    /// that is alone keeps its lease and leads them again after a pause; any other steps down for a node with free space.
    fn reject(&mut self, task: Task) -> Result<()> {
        self.full_until = Some(self.env.mono() + LOG_FULL_PAUSE);
        self.note_full_disk();
        let (is_alone, mut rejected) = (self.is_alone(), vec![]);
        let ranges: BTreeSet<_> = task.collected.into_iter().chain(task.hard_states.into_keys()).collect();
        for range in ranges {
            let Some(mut old) = self.groups.remove(&range) else { continue };
            self.work.commits.retain(|(of, _)| *of != range);
            self.work.blocked.remove(&range);
            let mut group = self.open_group(range, old.applied_index())?;
            let logged = group.last_index();
            let fate = |index| if index > logged { ProposeError::DiskFull } else { ProposeError::Unknown };
            rejected.extend(old.abandon().into_iter().map(|(index, origin)| (origin, fate(index))));
            if old.is_placed() {
                group.place();
                self.end_lead(range, None);
            }
            group.leadership = if is_alone && !old.is_placed() && old.leadership == Leadership::Served {
                Leadership::Served
            } else {
                Leadership::None
            };
            group.queued = old.queued;
            // Raft takes this commit index for written. A change of the replicas must not be in the log without the news that
            // the one before is committed: after a crash the node would campaign with voters of two changes ago.
            self.work.task.hard_states.insert(range, group.hard_state());
            self.groups.insert(range, group);
        }
        if !is_alone {
            self.end_epoch();
            self.yield_leadership();
        }
        rejected.into_iter().for_each(|(origin, error)| self.reply(origin, Err(error)));
        self.advance_span_move();
        Ok(())
    }

    /// The injected bug: replies before the sync.
    fn reply_early(&mut self) {
        let Driver { groups, replies, .. } = self;
        for (range, group) in groups {
            replies.extend(
                group.take_clients().into_iter().map(|(index, w)| (w, Ok(Applied { range: *range, index }))),
            );
        }
    }
}
