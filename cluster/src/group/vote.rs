//! A group's part in elections, and the messages that come to it.

use std::time::Duration;

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, StateRole};

use super::Group;
use crate::NodeId;
use crate::limits::{ELECTION, PRE_VOTE_RETRY_INTERVAL};

/// How often the election timeout doubles at most.
const MAX_DOUBLINGS: u32 = 3;

/// When this replica may campaign next.
#[derive(Default)]
pub(super) struct Candidacy {
    not_before: Duration,
    /// Votes that it has cast since it last knew a leader.
    votes: u32,
    /// The replicas that have rejected the last vote request because their log is longer.
    ahead: Vec<NodeId>,
    /// How often it has asked one of those to campaign.
    appeals: usize,
    /// The last leader that it has heard of holds no entries up to here.
    cut: u64,
}

impl<W> Group<W> {
    /// Steps a message of another replica. `stagger` keeps the candidacies of the nodes apart.
    pub(crate) fn receive(&mut self, message: Message, now: Duration, stagger: Duration) {
        self.take_commit_report(&message);
        if self.is_stale_heartbeat_response(&message) {
            return;
        }
        let (from, raft) = (NodeId(message.from), &self.raw.raft);
        let before = (raft.term, raft.vote);
        let is_rejection = message.msg_type == MessageType::MsgRequestPreVoteResponse && message.reject;
        if is_rejection && message.term <= raft.term && !self.candidacy.ahead.contains(&from) {
            self.candidacy.ahead.push(from);
        }
        if message.msg_type == MessageType::MsgHeartbeat && message.term >= raft.term {
            self.candidacy.cut = message.index;
        }
        // Raft rejects responses from nodes that are no replicas any more.
        let _ = self.raw.step(message);
        // raft 0.7.0 lets a late rejection take it behind what the replica is known to hold, even behind the log's beginning.
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(from.0) {
            progress.next_idx = progress.next_idx.max(progress.matched + 1);
        }
        let (raft, candidacy) = (&self.raw.raft, &mut self.candidacy);
        let keeps_vote = raft.term == before.0 && [INVALID_ID, raft.vote].contains(&before.1);
        assert!(raft.term > before.0 || keeps_vote, "terms only rise, and a replica votes once in each");
        if raft.leader_id != INVALID_ID {
            // The election that it was leaving alone is over.
            if std::mem::take(&mut candidacy.votes) > 0 {
                candidacy.not_before = now;
            }
            candidacy.ahead.clear();
        } else if raft.vote != INVALID_ID && (raft.term, raft.vote) != before {
            // The election may take long, on slow disks: another one would only restart it.
            candidacy.not_before = now + ELECTION * (1 << candidacy.votes.min(MAX_DOUBLINGS)) + stagger;
            candidacy.votes += 1;
        }
    }

    /// Whether a leader has other entries than those that were committed here. That takes a voter which has forgotten them.
    pub(crate) fn is_contradicted_by(&self, message: &Message) -> bool {
        let log = &self.raw.raft.raft_log;
        let known = |index| log.term(index).ok().filter(|term| *term > 0);
        let differs = |(index, term): (u64, u64)| match known(index) {
            Some(own) => own != term,
            // Terms only rise along a log.
            None => known(log.committed).is_some_and(|last| last < term),
        };
        let entries = message.entries.iter().map(|entry| (entry.index, entry.term));
        let reported = [(message.index, message.log_term)].into_iter().chain(entries);
        message.msg_type == MessageType::MsgAppend
            && message.term >= self.term()
            && reported
                .take_while(|(index, _)| *index <= log.committed)
                .filter(|(_, term)| *term > 0)
                .any(differs)
    }

    /// Whether it lacks entries that its leader has truncated: it cannot win before it has had a snapshot.
    pub(crate) fn is_left_behind(&self) -> bool {
        self.last_index() < self.candidacy.cut
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.raw.raft.leader_id != INVALID_ID
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.raw.raft.promotable()
    }

    /// Whether this replica is a majority by itself.
    pub(crate) fn is_only_voter(&self) -> bool {
        self.is_voter() && self.raw.raft.prs().is_singleton()
    }

    pub(crate) fn is_candidate(&self) -> bool {
        self.raw.raft.state == StateRole::Candidate
    }

    pub(crate) fn may_campaign(&self, now: Duration) -> bool {
        let is_durable = self.raw.raft.raft_log.persisted == self.last_index();
        let is_due = self.candidacy.not_before <= now || self.is_only_voter();
        self.is_voter() && !self.leads() && is_durable && is_due
    }

    /// Starts a pre-vote, and campaigns if it succeeds. Raft does nothing while a change of the replicas is not applied.
    pub(crate) fn campaign(&mut self, now: Duration) {
        self.candidacy.not_before = now + PRE_VOTE_RETRY_INTERVAL;
        self.candidacy.ahead.clear();
        if let Err(error) = self.raw.campaign() {
            tracing::warn!(range = self.range.0, %error, "raft failed to campaign");
        }
    }

    /// Suppresses campaigns until that time.
    pub(crate) fn hold_back(&mut self, until: Duration) {
        self.candidacy.not_before = until;
    }

    /// One of the replicas that have rejected this one, which is given time to win; another one each time.
    pub(crate) fn appeal(&mut self, now: Duration) -> Option<NodeId> {
        let candidacy = &mut self.candidacy;
        let mut ahead = std::mem::take(&mut candidacy.ahead);
        ahead.sort_unstable();
        let node = *ahead.get(candidacy.appeals.checked_rem(ahead.len())?)?;
        candidacy.appeals += 1;
        candidacy.not_before = now + ELECTION;
        Some(node)
    }

    /// One of the replicas that have rejected the last vote request because their log is longer.
    pub(crate) fn ahead(&self) -> Option<NodeId> {
        self.candidacy.ahead.first().copied()
    }

    /// A new assignment begins without delay.
    pub(crate) fn forget_rejections(&mut self) {
        self.candidacy = Candidacy { cut: self.candidacy.cut, ..Candidacy::default() };
    }

    /// Steps down as leader or candidate.
    pub(crate) fn step_down(&mut self) {
        let raft = &mut self.raw.raft;
        if raft.state != StateRole::Follower {
            raft.become_follower(raft.term, INVALID_ID);
        }
    }

    /// Tells `node` to campaign as soon as it holds the whole log. May be repeated.
    pub(crate) fn transfer_to(&mut self, node: NodeId) {
        self.raw.raft.abort_leader_transfer();
        self.raw.transfer_leader(node.0);
    }
}
