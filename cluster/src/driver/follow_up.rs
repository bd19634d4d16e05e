//! Followers that are behind: the leader probes them and sends snapshots; readers on them wait for what they lack.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use storage::engine::{ApplyState, RangeId};

use super::{Driver, LeaseState};
use crate::group::Group;
use crate::keys::META;
use crate::limits::{REACH_TIMEOUT, REPLICA_WAIT, SNAPSHOT_PAUSE};
use crate::metrics::Counters;
use crate::snapshot::{AppliedIndexes, Export};
use crate::transport::Trouble;
use crate::{Applied, NodeId, ProposeError};

/// The other members, as their leader sees them.
pub type Followers = BTreeMap<NodeId, Follower>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    /// The follower acknowledges heartbeats.
    pub is_live: bool,
    /// It has been silent for so long that it is replaced.
    pub is_dead: bool,
    pub has_full_disk: bool,
    /// Entries that it lacks, of all global ranges; `None`: it has not responded for all of them.
    pub lag: Option<u64>,
    /// Bytes of those of them that the log still has.
    pub lag_bytes: Option<u64>,
    /// See `catch_up`.
    keeps_up: bool,
}

impl Follower {
    /// Whether it can hold a commit, and so lead.
    pub fn is_sound(self) -> bool {
        self.is_live && !self.has_full_disk
    }

    /// Whether commits that needed it would not wait for it.
    pub fn is_caught_up(self) -> bool {
        self.is_sound() && self.keeps_up
    }
}

/// A snapshot for a follower. The log behind it is retained.
pub(super) struct Transfer {
    applied_indexes: AppliedIndexes,
    /// `None` while it is in flight.
    ended_at: Option<Duration>,
    has_failed: bool,
}

impl Transfer {
    pub(super) fn index_of(&self, range: RangeId) -> u64 {
        self.applied_indexes.iter().find(|(of, _)| *of == range).map_or(0, |(_, state)| state.applied)
    }
}

/// Somebody waits until this node has applied so far.
pub(super) struct Reach<W> {
    applied_indexes: AppliedIndexes,
    since: Duration,
    /// The entry of a forwarded proposal.
    proposal: Option<Applied>,
    waiter: W,
}

impl<W> Driver<W> {
    pub(super) fn is_live(&self, node: NodeId) -> bool {
        self.shared.has_heard(node, self.env.mono())
    }

    pub(super) fn has_full_disk(&self, node: NodeId) -> bool {
        self.shared.liveness.trouble(node).is_some_and(Trouble::is_disk_space)
    }

    /// Whether a snapshot is in transit to a node. It gets nothing else meanwhile, or it would get ahead of the snapshot.
    pub(super) fn is_receiving(&self, node: NodeId) -> bool {
        // A follower responds to any leader, however long its last transfer hangs.
        !matches!(self.lease_state, LeaseState::Following)
            && self.transfers.get(&node).is_some_and(|transfer| transfer.ended_at.is_none())
    }

    /// Nor does it get anything between two attempts. In the ranges where it can follow it would get ahead of the next
    /// snapshot too, and of nodes that hold what it lacks: without the leader neither could bring the other up to date.
    pub(super) fn awaits_snapshot(&self, node: NodeId) -> bool {
        let has_failed = self.transfers.get(&node).is_some_and(|transfer| transfer.has_failed);
        self.is_receiving(node) || has_failed && self.lease().is_some()
    }

    /// Groups whose live replicas have everything stay silent.
    pub(super) fn follow_up(&mut self) {
        let now = self.env.mono();
        self.transfers.retain(|_, transfer| transfer.ended_at.is_none_or(|at| now < at + SNAPSHOT_PAUSE));
        if matches!(self.lease_state, LeaseState::Following) {
            self.follow_up_gateway(now);
            // It leads these briefly, and does not know which nodes are live.
            let won = self.global_where(Group::leads);
            return won.into_iter().for_each(|range| self.with_group(range, Group::ping));
        }
        let others = self.shared.members.present().into_iter().map(|member| member.id);
        let others: Vec<NodeId> = others.filter(|id| *id != self.node).collect();
        let live: Vec<NodeId> = others.iter().copied().filter(|id| self.is_live(*id)).collect();
        self.track_catch_up(&live);
        self.watch_disks_of_voters();
        let followers: Followers = others.into_iter().map(|id| (id, self.follower(id))).collect();
        for range in self.global_where(|group| group.leads() && live.iter().any(|node| group.owes(*node))) {
            self.with_group(range, Group::ping);
        }
        let may_send = !self.is_overdue(now);
        for node in live {
            if may_send && !self.transfers.contains_key(&node) && self.needs_snapshot(node) {
                self.send_snapshot(node);
            }
        }
        self.shared.followers.store(Arc::new(followers));
    }

    pub(super) fn follower(&self, node: NodeId) -> Follower {
        // A range that has just been split off says nothing yet.
        let tracked = || self.global_groups().filter(|group| group.leads());
        let lag_bytes = |group: &Group<W>| {
            Some(self.log.lock().bytes_after(group.range, group.matched_by(node)?.min(group.last_index())))
        };
        Follower {
            is_live: self.is_live(node),
            is_dead: self.is_dead(node),
            has_full_disk: self.has_full_disk(node),
            lag: tracked().map(|group| group.lag(node)).sum(),
            lag_bytes: tracked().map(lag_bytes).sum(),
            keeps_up: self.catch_up.has_caught_up(node),
        }
    }

    pub(super) fn needs_snapshot(&self, node: NodeId) -> bool {
        if self.shared.liveness.heard(node).is_some_and(|heard| heard.is_blank) {
            return self.shared.ranges.global().values().all(|range| range.has_replica(node));
        }
        self.global_groups().any(|group| group.has_left_behind(node))
    }

    fn send_snapshot(&mut self, to: NodeId) {
        let Some(network) = &self.network else { return };
        match Export::take(&self.engine, &self.shared.ranges) {
            Ok(export) => {
                tracing::info!(node = to.0, "sending a snapshot");
                self.transfers.insert(
                    to,
                    Transfer {
                        applied_indexes: export.applied_indexes.clone(),
                        ended_at: None,
                        has_failed: false,
                    },
                );
                network.transport.send_snapshot(to, export);
            }
            Err(error) => self.work.fault = Some(error),
        }
    }

    pub(super) fn snapshot_sent(&mut self, to: NodeId, installed: bool) {
        let Some(transfer) = self.transfers.get_mut(&to) else { return };
        (transfer.ended_at, transfer.has_failed) = (Some(self.env.mono()), !installed);
        if installed {
            self.timers.gathers_since = None;
        }
        Counters::add(&self.shared.counters.snapshots_sent, u64::from(installed));
        for (range, state) in transfer.applied_indexes.clone() {
            self.with_group(range, |group| match group.leads() {
                true if installed => group.has_installed(to, state.applied),
                true => group.unreachable(to),
                false => {}
            });
        }
    }

    pub(super) fn reach(&mut self, applied_indexes: AppliedIndexes, waiter: W) {
        self.work.reaches.push(Reach { applied_indexes, since: self.env.mono(), proposal: None, waiter });
    }

    /// Replies to a forwarded proposal when this node's reads show it.
    pub(super) fn reach_proposal(&mut self, range: RangeId, state: ApplyState, waiter: W) {
        let proposal = Some(Applied { range, index: state.applied });
        self.work.reaches.push(Reach {
            applied_indexes: vec![(range, state)],
            since: self.env.mono(),
            proposal,
            waiter,
        });
    }

    /// What another node has applied is committed: this one need not wait for its leader to say so.
    pub(super) fn check_reaches(&mut self) {
        for mut reach in std::mem::take(&mut self.work.reaches) {
            let waited = self.env.mono().saturating_sub(reach.since);
            reach.applied_indexes.retain(|(range, state)| {
                self.groups.get(range).is_none_or(|group| group.applied_index() < state.applied)
                    && self.reach_placed(*range, *state, REPLICA_WAIT <= waited) != Some(true)
            });
            reach.applied_indexes.iter().for_each(|(range, state)| self.commit_to(*range, *state));
            let meta =
                self.groups.get(&META).map(|meta| Applied { range: META, index: meta.applied_index() });
            match reach.proposal.or(meta) {
                Some(applied) if reach.applied_indexes.is_empty() => {
                    self.replies.push((reach.waiter, Ok(applied)))
                }
                _ if self.shared.scale(REACH_TIMEOUT) <= waited => {
                    self.replies.push((reach.waiter, Err(ProposeError::Behind)))
                }
                _ => self.work.reaches.push(reach),
            }
        }
    }
}
