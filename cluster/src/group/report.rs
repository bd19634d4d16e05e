//! A gateway's report to the meta leader on the replicas of a range.
//!
//! It travels in the context of a raft heartbeat, behind the eight bytes that number it. The response repeats the context, so
//! the gateway knows which report has arrived. For each replica but the receiver:
//!
//! | bytes | |
//! |---|---|
//! | 8, little-endian | node |
//! | 8, little-endian | index up to which it holds the leader's log; 0 if it has not responded |
//! | 1 | 1: it lacks entries or the commit index; 2: the entry that it needs next is gone |

use raft::Progress;
use raft::eraftpb::{Message, MessageType};

use super::Group;
use crate::NodeId;

/// Of a heartbeat's context, before the report.
pub(super) const NUMBER_BYTES: usize = 8;
const REPLICA_BYTES: usize = 17;
const OWED: u8 = 1;
const LEFT_BEHIND: u8 = 2;

/// A leader's view of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplicaProgress {
    pub(super) node: NodeId,
    pub(super) matched: u64,
    pub(super) is_owed: bool,
    pub(super) is_left_behind: bool,
}

impl ReplicaProgress {
    fn put(self, out: &mut Vec<u8>) {
        out.extend(self.node.0.to_le_bytes());
        out.extend(self.matched.to_le_bytes());
        out.push(u8::from(self.is_owed) * OWED + u8::from(self.is_left_behind) * LEFT_BEHIND);
    }

    fn parse(bytes: &[u8]) -> Option<ReplicaProgress> {
        let (node, rest) = bytes.split_first_chunk()?;
        let (matched, rest) = rest.split_first_chunk()?;
        let flags = rest.first()?;
        Some(ReplicaProgress {
            node: NodeId(u64::from_le_bytes(*node)),
            matched: u64::from_le_bytes(*matched),
            is_owed: flags & OWED != 0,
            is_left_behind: flags & LEFT_BEHIND != 0,
        })
    }
}

#[derive(Default)]
pub(super) struct Reports {
    /// At a gateway: the meta leader.
    to: Option<NodeId>,
    /// The last report that the meta leader is known to have.
    last: Vec<ReplicaProgress>,
}

impl<W> Group<W> {
    /// A replica as the leader sees it: this node, or the one that reports to it.
    pub(super) fn progress(&self, node: NodeId) -> Option<ReplicaProgress> {
        match self.leads() {
            true => self.raw.raft.prs().get(node.0).map(|progress| self.view(node, progress)),
            false => self.reports.last.iter().find(|replica| replica.node == node).copied(),
        }
    }

    fn view(&self, node: NodeId, progress: &Progress) -> ReplicaProgress {
        let (log, is_other) = (&self.raw.raft.raft_log, node.0 != self.raw.raft.id);
        let lacks = progress.matched < log.last_index() || progress.committed_index < log.committed;
        ReplicaProgress {
            node,
            matched: progress.matched,
            is_owed: is_other && lacks,
            is_left_behind: is_other && progress.next_idx < log.first_index(),
        }
    }

    fn report(&self) -> Vec<ReplicaProgress> {
        let replicas = self.raw.raft.prs().iter().map(|(id, progress)| self.view(NodeId(*id), progress));
        let mut report = Vec::from_iter(replicas.filter(|replica| Some(replica.node) != self.reports.to));
        report.sort_unstable_by_key(|replica| replica.node);
        report
    }

    pub(crate) fn report_to(&mut self, meta_leader: Option<NodeId>) {
        self.reports = Reports { to: meta_leader, last: vec![] };
    }

    pub(crate) fn reports_to(&self) -> Option<NodeId> {
        self.reports.to
    }

    /// Whether the meta leader lacks the current report.
    pub(crate) fn has_news(&self) -> bool {
        self.reports.last != self.report()
    }

    /// The meta leader's own view stands in until the first report comes.
    pub(crate) fn remember_progress(&mut self) {
        self.reports.to = None;
        self.reports.last = self.report();
    }

    pub(super) fn put_report(&self, to: NodeId, context: &mut Vec<u8>) {
        if self.reports.to == Some(to) {
            self.report().into_iter().for_each(|replica| replica.put(context));
        }
    }

    /// Notes the report in a heartbeat, or in the response to one.
    pub(super) fn take_report(&mut self, message: &Message) {
        let report = message.context.get(NUMBER_BYTES..).unwrap_or_default();
        let is_heartbeat =
            matches!(message.msg_type, MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse);
        if is_heartbeat && !report.is_empty() && message.term >= self.term() {
            self.reports.last = report.chunks(REPLICA_BYTES).filter_map(ReplicaProgress::parse).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_the_documented_picture() {
        let replica = ReplicaProgress { node: NodeId(3), matched: 258, is_owed: false, is_left_behind: true };
        let mut bytes = vec![];
        replica.put(&mut bytes);
        assert_eq!(bytes, b"\x03\0\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0\x02");
        assert_eq!(ReplicaProgress::parse(&bytes), Some(replica));
        assert_eq!(ReplicaProgress::parse(&bytes[..REPLICA_BYTES - 1]), None);
    }
}
