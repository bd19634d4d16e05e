//! The proposal interface of a node under one lease. A batch validated under this lease is accepted under no other.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use storage::Ts;
use storage::engine::{ApplyState, Engine as _, RangeId, Span, WriteBatch};

use super::mailbox::Ticket;
use super::{Node, Proposal};
use crate::driver::{Change, Event};
use crate::keys::{self, META};
use crate::members::MemberState;
use crate::placement::{Condition, NodeView};
use crate::remote::Gate;
use crate::{Descriptor, Lease, NodeId, ProposeError, Result, Route, SpanSet, SplitAt};

/// See the module documentation. When the lease is over everything is rejected with `LeadershipLost`.
#[derive(Clone)]
pub struct Leader {
    pub(super) node: Arc<Node>,
    pub(super) lease: Arc<Lease>,
}

impl Deref for Leader {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Leader {
    pub fn lease(&self) -> &Arc<Lease> {
        &self.lease
    }

    /// A timestamp above every one that any node has issued before.
    pub fn next_ts(&self) -> Result<Ts> {
        self.next_ts_reserving(0)
    }

    /// As `next_ts`. So many timestamps right below the result are issued to nobody else.
    pub fn next_ts_reserving(&self, reserved: u64) -> Result<Ts> {
        let next = self.tso.next_reserving(reserved);
        if self.lease.is_over() { Err(ProposeError::LeadershipLost.into()) } else { next }
    }

    /// The newest timestamp that has been issued. `None`: the lease has ended.
    pub fn last_ts(&self) -> Option<Ts> {
        // The lease is checked after the read.
        let ts = self.tso.current();
        (!self.lease.is_over()).then_some(ts)
    }

    /// The time that timestamps follow.
    pub fn clock(&self) -> Ts {
        self.tso.clock()
    }

    /// Replicates `batch` in a range: when the proposal returns `Ok`, the batch is durable in the logs of a majority, applied
    /// to the engine, and the handler has been notified of it. Never blocks; dropping the proposal does not take the batch
    /// back.
    pub fn propose(&self, route: impl Into<Route>, batch: WriteBatch) -> Proposal {
        let (event, proposal) = self.event(route.into(), batch);
        event.into_iter().for_each(|event| self.mailbox.post(event));
        proposal
    }

    /// As `propose` for each of several batches, which share the loop's iteration and its sync.
    pub fn propose_together(&self, batches: impl IntoIterator<Item = (Route, WriteBatch)>) -> Vec<Proposal> {
        let (events, proposals): (Vec<_>, Vec<_>) =
            batches.into_iter().map(|(route, batch)| self.event(route, batch)).unzip();
        self.mailbox.post_all(events.into_iter().flatten());
        proposals
    }

    fn event(&self, route: Route, batch: WriteBatch) -> (Option<Event<Ticket>>, Proposal) {
        let (waiter, proposal) = self.admit(&self.lease, &batch);
        (waiter.map(|waiter| Event::Propose { term: self.lease.term(), route, batch, waiter }), proposal)
    }

    /// Assigns a placed range to the gateway of `to`, which has to [accept](super::Gateway::accept) it. The range takes no more
    /// proposals here (`NotLeader`). Completes when that node has fenced it. After `CannotDelegate` it is served as before.
    pub fn delegate(&self, range: RangeId, to: NodeId) -> Proposal {
        self.submit(|waiter| Event::Delegate { term: self.lease.term(), range, to, waiter })
    }

    /// Takes a placed range back, whether or not its gateway helps or lives; also needed after it has been given back. Completes
    /// when it is served for this node, with the index of a new fence. Idempotent. It waits a second at most; reads of the range
    /// then wait instead, and the index is `u64::MAX`.
    pub fn reclaim(&self, range: RangeId) -> Proposal {
        self.submit(|waiter| Event::Reclaim { term: self.lease.term(), range, waiter })
    }

    /// Whether the node could lead a range now: this one, or a live, active voter that has caught up and has room on its disk.
    pub fn can_lead(&self, node: NodeId) -> bool {
        !self.lease.is_over() && (node == self.id || self.shared.can_lead(node))
    }

    /// The same of one placed range.
    pub fn can_lead_range(&self, node: NodeId, range: &Descriptor) -> bool {
        let is_fit = |view: &NodeView| view.id == node && view.condition == Condition::Live;
        node == self.id || range.voters().contains(&node) && self.node_views().iter().any(is_fit)
    }

    /// The members, for the placement planner.
    pub fn node_views(&self) -> Vec<NodeView> {
        let followers = self.followers();
        let view = |member: crate::members::Member| {
            let condition = match followers.get(&member.id) {
                _ if !member.state.stays() => Condition::Decommissioning,
                _ if member.id == self.id && self.has_full_disk() => Condition::DiskFull,
                Some(follower) if follower.is_dead => Condition::Dead,
                Some(follower) if follower.is_live && follower.has_full_disk => Condition::DiskFull,
                _ if member.state != MemberState::Active => Condition::Away,
                follower if member.id == self.id || follower.is_some_and(|it| it.is_caught_up()) => {
                    Condition::Live
                }
                _ => Condition::Away,
            };
            NodeView { id: member.id, locality: member.profile.locality, condition }
        };
        self.members().present().into_iter().map(view).collect()
    }

    /// Whether all nodes should fetch new replicas slowly. They do not while a node is down.
    pub fn yield_to_clients(&self, yields: bool) {
        self.shared.should_yield.store(yields, Relaxed);
    }

    /// Who leads the placed ranges that are served now.
    pub fn placed_leaders(&self) -> BTreeMap<RangeId, NodeId> {
        self.shared.leaders.lock().clone()
    }

    /// Changes a range as it is in `range`; `RangeChanged` if its spans are others by now.
    pub fn change(&self, range: &Descriptor, change: Change) -> Proposal {
        self.submit(|waiter| Event::Change { term: self.lease.term(), route: range.route(), change, waiter })
    }

    /// The placed ranges that cannot be read since the lease began. `true`: nothing of earlier leases can commit there any more,
    /// and it has [intents](Node::intents). It opens when it is `recovered`. One without intents opens by itself.
    pub fn unrecovered(&self) -> BTreeMap<RangeId, bool> {
        let gates = self.shared.progress.gates().into_iter().filter(|(_, gate)| *gate != Gate::Reclaiming);
        gates.map(|(range, gate)| (range, gate == Gate::Unrecovered)).collect()
    }

    /// Outside the `undecided` keys, the range shows no part of a commit that has not happened, and this node may read it there. It
    /// stays `unrecovered` while there are any.
    pub fn recovered(&self, range: RangeId, undecided: SpanSet) {
        self.mailbox.post(Event::Recovered { term: self.lease.term(), range, undecided });
    }

    /// The keys that `recovered` has left closed, in all ranges.
    pub fn undecided_keys(&self) -> SpanSet {
        self.shared.progress.undecided()
    }

    /// As [`Node::known_state`], for a span without undecided keys in a range that has some.
    pub fn decided_state(&self, range: RangeId, span: &Span) -> Option<ApplyState> {
        self.shared.progress.is_decided(range, span).then(|| self.shared.known_state(range))
    }

    /// The placed ranges that have been unable to commit for longer than a failover takes. A write that was sent to one has no
    /// outcome until the range returns.
    pub fn unserved_ranges(&self) -> BTreeSet<RangeId> {
        self.shared.progress.unserved()
    }

    /// Waits until `find` chooses one of the `unserved_ranges`. It is called now if there are any, and whenever there are more.
    pub async fn await_unserved(&self, find: impl Fn(&BTreeSet<RangeId>) -> Option<RangeId>) -> RangeId {
        loop {
            let begun = self.shared.progress.outage_begun.notified();
            let unserved = self.unserved_ranges();
            if !unserved.is_empty()
                && let Some(range) = find(&unserved)
            {
                return range;
            }
            begun.await;
        }
    }

    /// Waits while all of these ranges are unserved. The end of the lease ends the wait.
    pub async fn await_any_served(&self, ranges: &BTreeSet<RangeId>) {
        loop {
            let ended = self.shared.progress.outage_ended.notified();
            if ranges.is_empty() || !ranges.is_subset(&self.unserved_ranges()) {
                return;
            }
            ended.await;
        }
    }

    /// Splits the range that holds `key`, a key of a table without version: from it on the range's keys belong to a new one.
    /// `RangeChanged` when `key` begins a range already, `NotLeader` when the range is at a gateway.
    pub async fn split(&self, key: &[u8]) -> Result<RangeId> {
        let parent = self.ranges().find(key).ok_or(ProposeError::NotLeader)?;
        self.split_range(&parent, SplitAt::Key(key.to_vec())).await
    }

    /// Gives some keys of a range to a new one, which is served shortly after this returns. `RangeChanged` when the range has
    /// split since `parent` was read, or when either would be left without keys.
    pub async fn split_range(&self, parent: &Descriptor, at: SplitAt) -> Result<RangeId> {
        if !parent.can_split(&at) {
            return Err(ProposeError::RangeChanged.into());
        }
        let child = self.ids.range_id(self).await?;
        let (term, route) = (self.lease.term(), parent.route());
        self.submit(|waiter| Event::Split { term, route, at, child, waiter }).await?;
        Ok(child)
    }

    /// Gives the keys of `source` that lie in `spans` to `target`. `RangeChanged` when
    /// either range has changed since it was read, or the source would be left without keys.
    pub fn move_spans(&self, source: Route, target: Route, spans: SpanSet) -> Proposal {
        self.submit(|waiter| Event::MoveSpans { term: self.lease.term(), source, target, spans, waiter })
    }

    /// Must complete before a range is [reset](Change::Reset). The lease has to end afterwards.
    pub async fn record_data_loss(&self) -> Result<()> {
        let mut batch = WriteBatch::new();
        keys::put(&mut batch, keys::data_loss(), &self.next_ts()?.0.to_be_bytes());
        self.propose(META, batch).await?;
        Ok(())
    }

    /// A recovery may have removed versions up to this timestamp without a trace. It is `Ts::MAX` under the lease of that recovery,
    /// where ranges may still be reset.
    pub fn last_data_loss(&self) -> storage::Result<Option<Ts>> {
        let recorded = keys::get_u64(&self.engine().snapshot(), &keys::data_loss())?.map(Ts);
        Ok(recorded.map(|ts| if ts > self.lease.floor() { Ts::MAX } else { ts }))
    }

    /// As `last_data_loss`, but a return to a consistent earlier state counts too: others may have seen later commits.
    pub fn last_recovery(&self) -> storage::Result<Option<Ts>> {
        let alone = keys::get_u64(&self.engine().snapshot(), &keys::recovered_alone())?.map(Ts);
        Ok(alone.max(self.last_data_loss()?))
    }

    /// The last recovery from one node that has left each of several ranges as far as its own log went. Any two keys may disagree
    /// since then.
    pub fn last_torn_recovery(&self) -> storage::Result<Option<Ts>> {
        Ok(keys::get_u64(&self.engine().snapshot(), &keys::torn_recovery())?.map(Ts))
    }

    /// Takes `count` ids that nobody has taken before from the replicated allocator `name`, which
    /// begins at `first`. Ids taken and not used are lost. One raft round.
    pub async fn allocate_ids(&self, name: &str, first: u64, count: u64) -> Result<Range<u64>> {
        self.ids.allocate(self, name, first, count).await
    }
}
