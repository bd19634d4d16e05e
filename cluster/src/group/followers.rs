//! The leader's view of the other replicas of a group, and membership changes.

use raft::eraftpb::{ConfChangeV2, EntryType, Message, MessageType};
use raft::{GetEntriesContext, Progress, ProgressState};

use super::Group;
use crate::{Error, NodeId, Result};

impl<W> Group<W> {
    /// Whether there is no other replica, not even a learner.
    pub(crate) fn is_alone(&self) -> bool {
        self.others().next().is_none() && self.is_voter()
    }

    /// Whether entries that are not applied change the replicas. After a crash they may have been applied before.
    pub(crate) fn may_have_more_replicas(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let tail = log.entries(log.applied + 1, None, GetEntriesContext::empty(false));
        tail.ok().is_none_or(|tail| tail.iter().any(|entry| entry.entry_type != EntryType::EntryNormal))
    }

    /// The other replicas, each with the index up to which it holds this leader's log.
    pub(crate) fn matched(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.others().map(|(node, progress)| (node, progress.matched))
    }

    /// The same of one replica. `None`: it is none, or has not responded to this node as leader.
    pub(crate) fn matched_by(&self, node: NodeId) -> Option<u64> {
        self.progress(node).map(|progress| progress.matched).filter(|matched| *matched > 0)
    }

    /// Entries that a replica lacks.
    pub(crate) fn lag(&self, node: NodeId) -> Option<u64> {
        Some(self.last_index().saturating_sub(self.matched_by(node)?))
    }

    /// Of the entries that this leader has proposed.
    pub(crate) fn uncommitted_bytes(&self) -> usize {
        self.raw.raft.uncommitted_size()
    }

    /// Whether a replica lacks entries, or the news that they are committed.
    pub(crate) fn owes(&self, node: NodeId) -> bool {
        let log = &self.raw.raft.raft_log;
        self.follower(node)
            .is_some_and(|it| it.matched < log.last_index() || it.committed_index < log.committed)
    }

    /// Whether the entry that a replica needs next is gone.
    pub(crate) fn has_left_behind(&self, node: NodeId) -> bool {
        self.follower(node).is_some_and(|it| it.next_idx < self.raw.raft.raft_log.first_index())
    }

    /// Raft says nothing to a replica that it has left behind, but heartbeats. Their `index`, which it does not use, says how
    /// far the log is truncated, and in a placed range their `log_term` has the term of that entry.
    pub(super) fn announce_truncation(&self, messages: &mut [Message]) {
        for heartbeat in messages.iter_mut().filter(|m| m.msg_type == MessageType::MsgHeartbeat) {
            let log = &self.raw.raft.raft_log;
            heartbeat.index = log.first_index() - 1;
            heartbeat.log_term = if self.is_placed() { log.term(heartbeat.index).unwrap_or(0) } else { 0 };
        }
    }

    /// After a heartbeat in a placed range; `false`: the replica needs a snapshot. A leader that knows less of it than it has,
    /// as after a snapshot, is told: every leader holds what is committed.
    pub(crate) fn can_follow(&mut self, heartbeat: &Message) -> bool {
        if heartbeat.term != self.term() || self.leads() {
            return true;
        }
        self.commit_to(heartbeat.index, heartbeat.log_term);
        let committed = self.raw.raft.raft_log.committed;
        let index = committed.min(self.raw.raft.raft_log.persisted);
        if heartbeat.commit < index {
            let response = Message {
                msg_type: MessageType::MsgAppendResponse,
                index,
                commit: index,
                ..Message::default()
            };
            self.send(NodeId(heartbeat.from), response);
        }
        heartbeat.index <= committed || heartbeat.log_term == 0
    }

    /// A heartbeat's context, which its response repeats, says how many appends have gone before it.
    pub(super) fn number_heartbeats(&mut self, messages: &mut [Message]) {
        for message in messages {
            let sent = self.appends_sent.entry(NodeId(message.to)).or_default();
            *sent += u64::from(!message.entries.is_empty());
            if message.msg_type == MessageType::MsgHeartbeat {
                message.context = sent.to_le_bytes().to_vec().into();
            }
        }
    }

    /// Raft takes every response to a heartbeat for a sign that the appends which it waits for are lost, and sends more. On a
    /// slow link these pile up faster than they travel. Only a heartbeat that was sent after them says anything about them.
    pub(super) fn is_stale_heartbeat_response(&self, message: &Message) -> bool {
        let raft = &self.raw.raft;
        let is_overtaken = |sent: &u64| message.context[..] != sent.to_le_bytes();
        let is_append = |queued: &Message| queued.to == message.from && !queued.entries.is_empty();
        message.msg_type == MessageType::MsgHeartbeatResponse
            && raft.prs().get(message.from).is_some_and(Progress::is_paused)
            && (self.appends_sent.get(&NodeId(message.from)).is_some_and(is_overtaken)
                || raft.msgs.iter().any(is_append))
    }

    /// Sends the commit index to the replicas; their replies cause lost entries to be sent again.
    pub(crate) fn ping(&mut self) {
        self.raw.ping();
    }

    /// Whether it holds entries without knowing that they are committed.
    pub(crate) fn has_uncommitted(&self) -> bool {
        self.raw.raft.raft_log.committed < self.last_index()
    }

    /// Tells the leader, whoever that is, how far this follower knows the log to be committed. A restart may have set that back,
    /// and a leader says nothing to a follower that once knew all.
    pub(crate) fn report_commit(&mut self) {
        let commit = self.raw.raft.raft_log.committed;
        for node in Vec::from_iter(self.others().map(|(node, _)| node)) {
            self.send(
                node,
                Message { msg_type: MessageType::MsgHeartbeatResponse, commit, ..Message::default() },
            );
        }
    }

    /// The other end of `report_commit`. Raft itself only raises what it knows of a follower.
    pub(super) fn take_commit_report(&mut self, message: &Message) {
        let is_report = message.msg_type == MessageType::MsgHeartbeatResponse && message.context.is_empty();
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(message.from).filter(|_| is_report) {
            progress.committed_index = progress.committed_index.min(message.commit);
        }
    }

    /// Queues a message that raft has no call for.
    pub(super) fn send(&mut self, to: NodeId, message: Message) {
        let raft = &mut self.raw.raft;
        let message = Message { to: to.0, from: raft.id, term: raft.term, ..message };
        raft.msgs.push(message);
    }

    /// Messages for a replica were dropped.
    pub(crate) fn unreachable(&mut self, node: NodeId) {
        self.raw.report_unreachable(node.0);
    }

    /// A replica has installed a snapshot that holds everything up to `index`.
    pub(crate) fn has_installed(&mut self, node: NodeId, index: u64) {
        let last = self.last_index();
        let Some(progress) = self.raw.raft.mut_prs().get_mut(node.0) else { return };
        if progress.matched < index && index <= last {
            progress.become_snapshot(index);
            progress.become_probe();
        } else if progress.state == ProgressState::Replicate {
            progress.become_probe();
        }
    }

    /// Whether a change of the replicas may be in the log and not applied.
    pub(crate) fn is_changing(&self) -> bool {
        self.raw.raft.has_pending_conf()
    }

    /// The change has no waiter: the leader rechecks the configuration later.
    pub(crate) fn propose_change(&mut self, change: ConfChangeV2) {
        if let Err(error) = self.raw.propose_conf_change(vec![], change) {
            tracing::debug!(range = self.range.0, %error, "a change of the replicas was not taken");
        }
    }

    pub(crate) fn apply_change(&mut self, change: &ConfChangeV2) -> Result<()> {
        let applied = self.raw.apply_conf_change(change);
        applied.map(drop).map_err(|e| Error::Raft { range: self.range, what: e.to_string() })
    }

    /// A replica as this node sees it while it leads.
    fn progress(&self, node: NodeId) -> Option<&Progress> {
        self.raw.raft.prs().get(node.0).filter(|_| self.leads())
    }

    fn follower(&self, node: NodeId) -> Option<&Progress> {
        self.progress(node).filter(|_| node.0 != self.raw.raft.id)
    }

    fn others(&self) -> impl Iterator<Item = (NodeId, &Progress)> {
        let raft = &self.raw.raft;
        raft.prs().iter().filter(|(id, _)| **id != raft.id).map(|(id, progress)| (NodeId(*id), progress))
    }
}
