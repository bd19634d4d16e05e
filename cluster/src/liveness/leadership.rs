//! The leader's side of the lease: it sends heartbeats, counts the acknowledgements, and steps down when a majority stays silent.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use super::{LeaseAck, Liveness, LivenessState};
use crate::clock::mono_millis;
use crate::driver::InjectedBug;
use crate::lease::nanos;
use crate::limits::{HEARTBEAT_INTERVAL, ITERATION_STALL, LAPSE, MAX_ELECTION_TIMEOUT};
use crate::transport::HeartbeatMessage;
use crate::{Lease, Moment, NodeId};

/// The voters of the meta group: two sets while they change, each of which needs its majority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Quorum(pub(crate) [Vec<NodeId>; 2]);

impl Quorum {
    /// Whether the nodes that satisfy the predicate are a majority of each set.
    pub(crate) fn is_met(&self, like: impl Fn(NodeId) -> bool) -> bool {
        let mut sets = self.0.iter().filter(|voters| !voters.is_empty());
        sets.all(|voters| voters.iter().filter(|node| like(**node)).count() > voters.len() / 2)
    }
}

/// This node leads the meta group.
pub(super) struct Leadership {
    term: u64,
    quorum: Quorum,
    /// By node: until when its acknowledgements count.
    acknowledged: BTreeMap<NodeId, Moment>,
    /// When the heartbeats were sent whose acknowledgements may still count. Those repeat only the monotonic time.
    sent: VecDeque<Moment>,
    /// `None` before the node serves, and while it hands over.
    lease: Option<Arc<Lease>>,
    heartbeat_at: Duration,
    /// From when on silence counts against it: its election, or the end of a stall of its own.
    listens_since: Duration,
    elected_at: Duration,
}

impl Leadership {
    pub(super) fn term(&self) -> u64 {
        self.term
    }

    pub(super) fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    pub(super) fn lease(&self) -> Option<&Arc<Lease>> {
        self.lease.as_ref()
    }

    /// A node has acknowledged the heartbeat that was `sent` at that monotonic time. That counts for `time` from then on.
    pub(super) fn supported(&mut self, by: NodeId, term: u64, sent: Duration, time: Duration) {
        let heartbeat = self.sent.get(self.sent.partition_point(|it| it.mono < sent));
        if let Some(heartbeat) = heartbeat.filter(|_| term == self.term) {
            let until = Moment { mono: sent, ..*heartbeat }.after(time);
            let newest = self.acknowledged.entry(by).or_default();
            if newest.mono <= until.mono {
                *newest = until;
            }
        }
    }

    fn note_heartbeat(&mut self, now: Moment) {
        self.heartbeat_at = now.mono + HEARTBEAT_INTERVAL;
        while self.sent.front().is_some_and(|oldest| oldest.mono + MAX_ELECTION_TIMEOUT < now.mono) {
            self.sent.pop_front();
        }
        self.sent.push_back(now);
    }

    /// Until when a majority will vote for nobody else.
    fn supported_until(&self, own: NodeId) -> Moment {
        let mono = self.supported_by_clock(own, |until| until.mono);
        Moment { mono, wall_millis: self.supported_by_clock(own, |until| until.wall_millis) }
    }

    fn supported_by_clock<T: Copy + Default + Ord>(&self, own: NodeId, clock: fn(Moment) -> T) -> T {
        let of = |node: &NodeId| match self.acknowledged.get(node) {
            _ if *node == own => clock(Moment::NEVER),
            Some(until) => clock(*until),
            None => T::default(),
        };
        let majority = |voters: &Vec<NodeId>| {
            let mut ends: Vec<T> = voters.iter().map(of).collect();
            ends.sort_unstable_by(|a, b| b.cmp(a));
            ends.get(voters.len() / 2).copied()
        };
        self.quorum.0.iter().filter_map(majority).min().unwrap_or_default()
    }
}

impl Liveness {
    /// This node has won the meta group in `term`. A lone node that wins it again keeps its lease.
    pub(crate) fn start_leading(&self, term: u64, quorum: Quorum) {
        let (mut state, now) = (self.state.lock(), self.env.mono());
        let lease = state.leadership.take().and_then(|leadership| leadership.lease);
        let acknowledged = BTreeMap::new();
        state.count_election(term, now);
        state.min_term = state.min_term.max(term);
        state.leadership = Some(Leadership {
            term,
            quorum,
            acknowledged,
            sent: VecDeque::new(),
            lease,
            heartbeat_at: now,
            listens_since: now,
            elected_at: now,
        });
        self.compare_clocks(&state);
        self.send_heartbeats(&mut state, now);
    }

    pub(crate) fn leads(&self) -> bool {
        self.state.lock().leadership.is_some()
    }

    pub(crate) fn set_quorum(&self, quorum: Quorum) {
        let mut state = self.state.lock();
        if let Some(leadership) = &mut state.leadership {
            leadership.quorum = quorum;
        }
        self.compare_clocks(&state);
        self.renew(&state);
    }

    /// Begins a lease, or with `None` ends the one there is; the other nodes hear of it at once.
    pub(crate) fn serve(&self, lease: Option<Arc<Lease>>) {
        let (mut state, now) = (self.state.lock(), self.env.mono());
        if lease.is_some() {
            state.last_lease.clone_from(&lease);
        }
        let ended = match &mut state.leadership {
            Some(leadership) => {
                leadership.heartbeat_at = now;
                std::mem::replace(&mut leadership.lease, lease)
            }
            None => lease,
        };
        ended.inspect(|lease| lease.end());
        self.renew(&state);
        self.send_heartbeats(&mut state, now);
        self.publish(&state, now);
    }

    /// Ends leadership, and releases the followers from their lease acknowledgements.
    pub(crate) fn release(&self, successor: Option<NodeId>) {
        let (mut state, now) = (self.state.lock(), self.env.mono());
        self.end_leadership(&mut state, successor, now);
        self.publish(&state, now);
    }

    /// In this order: nobody is free to vote before the lease is over, and its grants.
    pub(super) fn end_leadership(&self, state: &mut LivenessState, successor: Option<NodeId>, now: Duration) {
        let Some(Leadership { term, lease, .. }) = state.leadership.take() else { return };
        lease.inspect(|lease| lease.end());
        self.compare_clocks(state);
        let until = state.lease_ack.until.max(now);
        state.lease_ack = LeaseAck { to: Some(self.node), until, term, serves: None, successor };
        state.pending_release = Some((term, successor));
        self.release_if_due(state, now);
    }

    pub(super) fn release_if_due(&self, state: &mut LivenessState, now: Duration) {
        let Some((term, successor)) = state.pending_release.filter(|_| !self.is_bound_by_grants(state))
        else {
            return;
        };
        state.pending_release = None;
        // The delays of all candidates count from the release.
        state.lease_ack.until = state.lease_ack.until.max(now);
        state.peers.iter().for_each(|peer| self.send(*peer, HeartbeatMessage::Release { term, successor }));
    }

    pub(super) fn renew(&self, state: &LivenessState) {
        if let Some(leadership @ Leadership { lease: Some(lease), .. }) = &state.leadership {
            let endless = self.injected == Some(InjectedBug::LeaseNeverLapses);
            lease.hold_until(if endless { Moment::NEVER } else { leadership.supported_until(self.node) });
        }
    }

    pub(super) fn send_heartbeats(&self, state: &mut LivenessState, now: Duration) {
        let Some(leadership) = &mut state.leadership else { return };
        let supported = leadership.supported_by_clock(self.node, |until| until.mono);
        let stalls_at = self.disk_stalls_at.load(SeqCst).min(self.iteration_stalls_at.load(SeqCst));
        let is_stalled = supported != Duration::MAX && stalls_at <= nanos(now);
        if is_stalled {
            // The disks of all may hang together. Then nobody takes over, and the sessions may as well stay.
            leadership.listens_since = now.min(supported.max(leadership.elected_at) + ITERATION_STALL);
        }
        let lapse = self.timeouts.scale(LAPSE) * state.backoff.factor(now);
        if supported.max(leadership.listens_since).saturating_add(lapse) < now {
            let why = if is_stalled { "its disk does not respond" } else { "a majority does not respond" };
            tracing::warn!(term = leadership.term, "this node gives up leadership: {why}");
            return self.end_leadership(state, None, now);
        }
        if is_stalled || now < leadership.heartbeat_at {
            return;
        }
        leadership.note_heartbeat(Moment { mono: now, wall_millis: self.env.wall_millis() });
        let serves = leadership.lease.as_ref().map(|lease| lease.term());
        let (term, (_, origin)) = (leadership.term, self.clock.origins());
        let wall_millis = (origin + mono_millis(now)).max(0).cast_unsigned();
        for peer in &state.peers {
            let (is_spare, is_in_sync) = (state.spares.contains(peer), state.in_sync.contains(peer));
            let clock_offset_millis = self.offset_to_report(state, *peer, origin);
            self.send(
                *peer,
                HeartbeatMessage::Heartbeat {
                    term,
                    sent: now,
                    serves,
                    is_spare,
                    is_in_sync,
                    wall_millis,
                    clock_offset_millis,
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_needs_the_majority_of_both_sets_of_voters() {
        let at = Duration::from_secs;
        let nodes = |ids: &[u64]| ids.iter().map(|id| NodeId(*id)).collect::<Vec<_>>();
        let until = |new: &[u64], old: &[u64]| {
            let leadership = Leadership {
                term: 3,
                quorum: Quorum([nodes(new), nodes(old)]),
                acknowledged: [(2, 9), (3, 5)]
                    .map(|(id, until)| (NodeId(id), Moment::default().after(at(until))))
                    .into(),
                sent: VecDeque::new(),
                lease: None,
                heartbeat_at: at(0),
                listens_since: at(0),
                elected_at: at(0),
            };
            leadership.supported_until(NodeId(1)).mono
        };
        assert_eq!(until(&[1], &[]), Duration::MAX);
        assert_eq!(until(&[1, 2, 3], &[]), at(9));
        assert_eq!(until(&[1, 2, 3, 4, 5], &[]), at(5));
        assert_eq!(until(&[1, 2, 3], &[1, 3, 4]), at(5));
        assert_eq!(until(&[1, 4, 5], &[1]), Duration::ZERO);
    }
}
