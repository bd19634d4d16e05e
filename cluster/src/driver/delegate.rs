//! Delegation at the meta leader: it transfers the leadership of a range to a gateway (`gateway`), and reclaims it.
//!
//! Under a lease, another node raises the raft term of a range only on a `MsgTimeoutNow` of the leaseholder, and then by one.
//! The leaseholder reclaims the range in a term above that of every such message. So whatever is still in flight then cannot
//! take the range away again.
//!
//! The gateway's heartbeats report the progress of the other replicas. From them the meta leader knows who is in sync, whom
//! to keep log for, and who needs a snapshot.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use storage::engine::RangeId;

use super::stall_check::Stall;
use super::{Driver, InjectedBug};
use crate::group::{Group, Leadership, Transfer};
use crate::keys::FIRST_DATA;
use crate::limits::{ACCEPT_TIMEOUT, DELEGATE_TIMEOUT, ELECTION, RECALL_TIMEOUT, REPLICATION_STALL_TIMEOUT};
use crate::{Applied, NodeId, ProposeError, Term};

/// Of the lease that this node has.
pub(super) struct Delegations<W> {
    /// The ranges that take no proposals here until they are reclaimed.
    ranges: BTreeMap<RangeId, Delegation<W>>,
    /// A hand-over waits for the ranges until then.
    hand_over_at: Option<Duration>,
}

impl<W> Default for Delegations<W> {
    fn default() -> Delegations<W> {
        Delegations { ranges: BTreeMap::new(), hand_over_at: None }
    }
}

struct Delegation<W> {
    to: NodeId,
    /// When the phase began.
    since: Duration,
    phase: Phase<W>,
}

enum Phase<W> {
    /// This node leads until its proposals are applied and the gateway holds them.
    Draining(W),
    /// The gateway has been told to campaign. With the live replicas that lack entries.
    Transferred(BTreeMap<NodeId, Stall>),
    Reclaiming(Vec<W>),
}

impl<W> Delegations<W> {
    pub(super) fn contains(&self, range: RangeId) -> bool {
        self.ranges.contains_key(&range)
    }

    /// Whether this node must not campaign in the range.
    pub(super) fn is_transferred(&self, range: RangeId) -> bool {
        self.ranges.get(&range).is_some_and(|it| matches!(it.phase, Phase::Transferred(_)))
    }

    /// Whether a reclaim began before that time ago, and is not done.
    pub(super) fn reclaims_for(&self, time: Duration, now: Duration) -> bool {
        self.ranges.values().any(|it| matches!(it.phase, Phase::Reclaiming(_)) && it.since + time < now)
    }

    /// A follower rejects a snapshot that is behind it in a range which a gateway keeps writing. But a reclaim that takes long
    /// may be waiting for that very follower.
    pub(super) fn allow_snapshots(&self, now: Duration) -> bool {
        self.ranges.is_empty() || self.reclaims_for(ELECTION, now)
    }

    /// A snapshot has been installed, which earns the reclaims more time.
    pub(super) fn extend_reclaims(&mut self, now: Duration) {
        let reclaims = self.ranges.values_mut().filter(|it| matches!(it.phase, Phase::Reclaiming(_)));
        reclaims.for_each(|it| it.since = now);
    }
}

impl<W> Driver<W> {
    pub(super) fn delegate(&mut self, term: Term, range: RangeId, to: NodeId, waiter: W) {
        if self.lease().is_some_and(|lease| lease.term() == term) && self.shared.ranges.is_placed(range) {
            return self.assign_to(range, to, true, waiter);
        }
        let served = self.groups.get(&range).filter(|group| group.leadership == Leadership::Served);
        let refusal = match served {
            _ if self.lease().is_none_or(|lease| lease.term() != term) => ProposeError::LeadershipLost,
            _ if range <= FIRST_DATA || !self.shared.can_lead(to) || self.shared.needs_all_ranges() => {
                ProposeError::CannotDelegate
            }
            None => ProposeError::NotLeader,
            Some(group) if group.is_splitting() || group.is_placing() || self.is_moving_spans(range) => {
                ProposeError::RangeChanged
            }
            Some(_) => {
                let delegation = Delegation { to, since: self.env.mono(), phase: Phase::Draining(waiter) };
                self.delegations.ranges.insert(range, delegation);
                return self.with_group(range, |group| group.drain(to));
            }
        };
        self.replies.push((waiter, Err(refusal)));
    }

    pub(super) fn reclaim(&mut self, term: Term, range: RangeId, waiter: W) {
        if self.lease().is_none_or(|lease| lease.term() != term) {
            return self.replies.push((waiter, Err(ProposeError::LeadershipLost)));
        }
        if self.shared.ranges.is_placed(range) {
            return self.reclaim_placed(range, waiter);
        }
        let now = self.env.mono();
        let Some(group) = self.groups.get_mut(&range) else {
            return self.replies.push((waiter, Err(ProposeError::NotLeader)));
        };
        if group.leadership == Leadership::Served {
            return self.replies.push((waiter, Ok(Applied { range, index: group.applied_index() })));
        }
        // A range that has just been split off is not served yet, and is waited for in the same way.
        let unserved = Delegation { to: self.node, since: now, phase: Phase::Reclaiming(vec![]) };
        let delegation = self.delegations.ranges.entry(range).or_insert(unserved);
        if let Phase::Reclaiming(waiters) = &mut delegation.phase {
            waiters.push(waiter);
            return self.touch(range);
        }
        delegation.since = now;
        match std::mem::replace(&mut delegation.phase, Phase::Reclaiming(vec![waiter])) {
            Phase::Draining(waiter) => self.replies.push((waiter, Err(ProposeError::CannotDelegate))),
            // The range has been given back.
            _ if group.is_candidate() || group.leads() && !group.is_transferring() => {}
            _ => {
                group.step_down();
                group.leadership = Leadership::None;
                group.campaign(now);
            }
        }
        self.touch(range);
    }

    /// Follows what raft has made of a delegated range. `false`: the lease requires this node to lead it.
    pub(super) fn check_delegation(&mut self, range: RangeId) -> bool {
        let Some(delegation) = self.delegations.ranges.get(&range) else { return false };
        let is_valid = self.lease().is_some_and(|lease| lease.is_valid());
        let Some(group) = self.groups.get_mut(&range) else { return false };
        let is_applied = group.leadership == Leadership::Begun && group.is_applied()
            || self.injected == Some(InjectedBug::ReclaimBeforeApplied);
        match delegation.phase {
            Phase::Draining(_) if !group.leads() => return false,
            _ if !group.leads() => group.leadership = Leadership::None,
            // A node that has slept may have won a range in which a later lease has written.
            _ if !is_valid => {}
            Phase::Draining(_) if group.is_drained(delegation.to) => self.transfer_range(range),
            Phase::Reclaiming(_) if is_applied => self.serve_again(range),
            _ => {}
        }
        true
    }

    fn transfer_range(&mut self, range: RangeId) {
        let Some(delegation) = self.delegations.ranges.get_mut(&range) else { return };
        let Some(group) = self.groups.get_mut(&range) else { return };
        group.remember_progress();
        group.transfer_to(delegation.to);
        delegation.since = self.env.mono();
        if let Phase::Draining(waiter) =
            std::mem::replace(&mut delegation.phase, Phase::Transferred(BTreeMap::new()))
        {
            self.replies.push((waiter, Ok(Applied { range, index: group.applied_index() })));
        }
        self.touch(range);
    }

    /// Ends a reclaim, or a delegation that has not got as far as the transfer.
    fn serve_again(&mut self, range: RangeId) {
        let Some(group) = self.groups.get_mut(&range) else { return };
        group.leadership = Leadership::Served;
        let applied = Applied { range, index: group.applied_index() };
        match self.delegations.ranges.remove(&range).map(|delegation| delegation.phase) {
            Some(Phase::Draining(waiter)) => self.replies.push((waiter, Err(ProposeError::CannotDelegate))),
            Some(Phase::Reclaiming(waiters)) => {
                self.replies.extend(waiters.into_iter().map(|waiter| (waiter, Ok(applied))))
            }
            Some(Phase::Transferred(_)) | None => {}
        }
    }

    /// A replica has rejected this node's pre-vote. If the range cannot be won without the gateway, which may be dead, that
    /// replica is asked at once to win it and pass it on.
    pub(super) fn appeal_if_outvoted(&mut self, range: RangeId) {
        let Some((delegation, group)) = self.delegations.ranges.get(&range).zip(self.groups.get(&range))
        else {
            return;
        };
        let may_grant = |node| node != delegation.to && self.is_live(node) && !group.is_behind(node);
        if matches!(delegation.phase, Phase::Reclaiming(_))
            && !group.leads()
            && !group.is_candidate()
            && !self.quorum().is_met(|node| node == self.node || may_grant(node))
        {
            let now = self.env.mono();
            if let Some(node) = self.groups.get_mut(&range).and_then(|group| group.appeal(now)) {
                self.tell_to_campaign(range, node, Transfer::Return);
            }
        }
    }

    /// Only under a valid lease: otherwise the group's term may be that of a later leaseholder.
    pub(super) fn tell_to_campaign(&mut self, range: RangeId, node: NodeId, transfer: Transfer) {
        if self.lease().is_some_and(|lease| lease.is_valid()) {
            self.with_group(range, |group| group.send_timeout_now(node, transfer));
        }
    }

    /// With every tick: what waits for the lease to be valid again, or has timed out.
    pub(super) fn look_after_delegations(&mut self, now: Duration) {
        let timeout = self.shared.scale(DELEGATE_TIMEOUT);
        for range in Vec::from_iter(self.delegations.ranges.keys().copied()) {
            let is_late =
                |it: &Delegation<W>| matches!(it.phase, Phase::Draining(_)) && it.since + timeout < now;
            if self.check_delegation(range) && self.delegations.ranges.get(&range).is_some_and(is_late) {
                self.serve_again(range);
            }
        }
        let is_gathered = self.delegations.ranges.is_empty();
        if self.delegations.hand_over_at.take_if(|at| is_gathered || *at <= now).is_some() {
            self.begin_hand_over();
        }
    }

    /// Whether a hand-over has to wait for delegated ranges; it then begins by itself.
    pub(super) fn defers_hand_over(&mut self) -> bool {
        if self.delegations.ranges.is_empty() {
            return false;
        }
        self.delegations.hand_over_at.get_or_insert(self.env.mono() + RECALL_TIMEOUT);
        self.shared.needs_all_ranges.store(true, SeqCst);
        self.quiesce.wake();
        true
    }

    /// With every heartbeat: repeats transfers whose messages were lost, and notes the replicas that make no progress.
    pub(super) fn follow_up_delegations(&mut self, live: &[NodeId], now: Duration) {
        let (liveness, mut repeats) = (&self.shared.liveness, vec![]);
        for (range, Delegation { to, since, phase }) in &mut self.delegations.ranges {
            let (Phase::Transferred(stalls), Some(group)) = (phase, self.groups.get(range)) else { continue };
            let stall = |node: &NodeId| {
                let holds = group.matched_by(*node).unwrap_or(0);
                let lacks = holds < group.applied_index() && liveness.trouble(*node).is_none();
                lacks.then(|| (*node, Stall::after(stalls.get(node), holds)))
            };
            *stalls = live.iter().filter_map(stall).collect();
            let is_leaderless = !group.has_leader() && !group.is_candidate() && group.may_campaign(now);
            if now < *since + self.shared.scale(ACCEPT_TIMEOUT) && (group.is_transferring() || is_leaderless)
            {
                repeats.push((*range, *to));
            }
        }
        for (range, to) in repeats {
            // The response shows whether the gateway is in a later term already.
            self.with_group(range, |group| group.ping_replica(to));
            self.tell_to_campaign(range, to, Transfer::Keep);
        }
    }

    /// With every heartbeat, after the followers have been looked at.
    pub(super) fn publish_need_for_ranges(&self) {
        if self.lease().is_none() {
            return;
        }
        let is_unfit = |it: &Delegation<W>| match &it.phase {
            Phase::Transferred(stalls) => {
                self.has_full_disk(it.to)
                    || self.unwillingness(it.to) > 0
                    || stalls
                        .values()
                        .any(|stall| self.shared.scale(REPLICATION_STALL_TIMEOUT) <= stall.lasts)
            }
            Phase::Draining(_) | Phase::Reclaiming(_) => false,
        };
        let followers = self.shared.followers.load();
        let is_needed = self.delegations.hand_over_at.is_some()
            || self.disk.is_low_in_quorum()
            || !self.transfers.is_empty()
            || followers.iter().any(|(node, follower)| follower.is_live && self.needs_snapshot(*node))
            || self.delegations.ranges.values().any(is_unfit)
            || !self.replica_changes().is_empty();
        self.shared.needs_all_ranges.store(is_needed, SeqCst);
    }

    /// Whether a delegated range needs no timer. While this node is awake, its truncation points make the gateway look after
    /// the replicas that lack something.
    pub(super) fn is_delegation_quiet(&self, group: &Group<W>) -> bool {
        let followers = self.shared.followers.load();
        self.delegations.is_transferred(group.range)
            && self.delegations.hand_over_at.is_none()
            && group.has_leader()
            && !group.leads()
            && !followers.iter().any(|(node, follower)| follower.is_live && group.owes(*node))
    }

    /// The lease is over.
    pub(super) fn end_delegations(&mut self) {
        self.shared.needs_all_ranges.store(false, SeqCst);
        for delegation in std::mem::take(&mut self.delegations).ranges.into_values() {
            let waiters = match delegation.phase {
                Phase::Draining(waiter) => vec![waiter],
                Phase::Transferred(_) => vec![],
                Phase::Reclaiming(waiters) => waiters,
            };
            self.replies
                .extend(waiters.into_iter().map(|waiter| (waiter, Err(ProposeError::LeadershipLost))));
        }
    }
}
