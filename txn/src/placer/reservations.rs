//! Gives new storage a range in its regions before the first row is written, although the catalog does not have it yet.
//!
//! A transaction reserves spans for a policy, and holds a lock at the meta leader as long as it needs them. So a reservation ends
//! with its transaction, savepoint or epoch. It counts for one round more, after which the caller has read the new catalog.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use cluster::placement::{Condition, NodeView, Policy};
use cluster::{Leader, NodeId, SpanSet};
use parking_lot::Mutex;

use super::Placements;
use crate::lock::TxnId;
use crate::{Error, Key, LockObject, Result, TableMode, Transaction, TxnDb, WaitPolicy, distributed};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub(crate) struct Reservation {
    pub(crate) owner: TxnId,
    pub(crate) lock: Key,
    pub(crate) spans: SpanSet,
    pub(crate) policy: Arc<Policy>,
}

impl Reservation {
    pub(crate) fn is_held(&self, db: &TxnDb) -> bool {
        !db.participant.locks.held(self.owner, &self.lock).is_none()
    }
}

#[derive(Default)]
pub(super) struct Reservations {
    /// A later one overrides an earlier one.
    all: Mutex<Vec<Reservation>>,
    made: AtomicU64,
}

impl Transaction {
    /// Waits until only nodes of the policy's regions store some spans, which have no rows yet. They stay there until the
    /// transaction ends. It locks `object`, which is new. `Some`: why they are stored elsewhere too.
    pub async fn place_new_storage(
        &mut self,
        object: LockObject,
        spans: SpanSet,
        policy: Policy,
    ) -> Result<Option<String>> {
        let is_at_home = |leader: &Leader| is_all_within(&leader.node_views(), &policy);
        if !self.db.peers.is_gateway() && self.db.backend.leader().is_none_or(is_at_home) {
            return Ok(None);
        }
        self.lock_table(object, TableMode::ShareUpdateExclusive, WaitPolicy::Wait { timeout: None }).await?;
        let reservation = Reservation { owner: self.id, lock: object.key(), spans, policy: Arc::new(policy) };
        match self.db.peers.is_gateway() {
            true => distributed::placement::reserve(&self.db, &reservation).await,
            false => self.db.reserve_storage(reservation).await,
        }
    }
}

impl TxnDb {
    /// At the meta leader: how many reservations there have been. Each needs a round of `place_ranges`.
    pub fn storage_reservations(&self) -> u64 {
        self.placer.reservations.made.load(Relaxed)
    }

    pub(crate) fn add_reservation(&self, reservation: Reservation) {
        self.placer.reservations.all.lock().push(reservation);
        self.placer.reservations.made.fetch_add(1, Relaxed);
    }

    /// The meta leader's half of `place_new_storage`.
    pub(crate) async fn reserve_storage(&self, reservation: Reservation) -> Result<Option<String>> {
        let leader = self.backend.leader().ok_or(Error::NotLeader)?;
        let nodes = leader.node_views();
        if is_all_within(&nodes, &reservation.policy) {
            return Ok(None);
        }
        if let Some(why) = lack_of_nodes(&nodes, &reservation.policy) {
            return Ok(Some(why));
        }
        self.add_reservation(reservation.clone());
        let deadline = leader.env().mono() + TIMEOUT;
        loop {
            let nodes = leader.node_views();
            if self.is_in_place(&reservation, &nodes) {
                return Ok(None);
            }
            if let Some(why) = lack_of_nodes(&nodes, &reservation.policy) {
                return Ok(Some(why));
            }
            if leader.env().mono() >= deadline {
                return Ok(Some(format!("its range has not moved there within {} s", TIMEOUT.as_secs())));
            }
            if self.backend.is_over() {
                return Err(Error::LeadershipLost);
            }
            self.backend.pause(POLL_INTERVAL).await;
        }
    }

    /// Whether its ranges have its policy, and neither have nor get a replica outside the regions.
    fn is_in_place(&self, Reservation { spans, policy, .. }: &Reservation, nodes: &[NodeView]) -> bool {
        let is_within = |id: NodeId| nodes.iter().any(|node| node.id == id && policy.covers(&node.locality));
        let statuses = self.placer.ranges.lock();
        spans.iter().flat_map(|span| self.ranges().overlapping(span)).all(|range| {
            statuses.get(&range.range).is_some_and(|status| {
                status.policy == *policy
                    && range.replicas.iter().all(|replica| is_within(replica.node))
                    && status.moving.as_ref().is_none_or(|it| it.target.nodes().all(is_within))
            })
        })
    }

    /// What the catalog says, overridden by the reservations.
    pub(super) fn with_reservations<'p>(&self, placements: &'p Placements) -> Cow<'p, Placements> {
        let (mut placements, mut all) = (Cow::Borrowed(placements), self.placer.reservations.all.lock());
        for run in all.chunk_by(|a, b| a.policy == b.policy) {
            let spans = run.iter().flat_map(|it| it.spans.iter().cloned()).collect();
            override_policy(&mut placements.to_mut().policies, spans, &run[0].policy);
        }
        all.retain(|it| it.is_held(self));
        placements
    }
}

fn override_policy(policies: &mut Vec<(SpanSet, Arc<Policy>)>, spans: SpanSet, policy: &Arc<Policy>) {
    policies.iter_mut().for_each(|(others, _)| *others = others.difference(&spans));
    match policies.iter_mut().find(|(_, other)| other == policy) {
        Some((same, _)) => *same = same.iter().chain(spans.iter()).cloned().collect(),
        None => policies.push((spans, policy.clone())),
    }
}

/// A single node stores everything, wherever it is.
fn is_all_within(nodes: &[NodeView], policy: &Policy) -> bool {
    nodes.len() == 1 || nodes.iter().all(|node| policy.covers(&node.locality))
}

fn lack_of_nodes(nodes: &[NodeView], policy: &Policy) -> Option<String> {
    let is_usable = |node: &&NodeView| node.condition == Condition::Live && policy.covers(&node.locality);
    // The storage begins in a shared range. Unless the policy is strict, it would rather keep voters elsewhere than have fewer.
    let present = Vec::from_iter(nodes.iter().map(|node| node.id).filter(|_| !policy.is_strict));
    let (usable, wanted) = (nodes.iter().filter(is_usable).count(), policy.voters(nodes, &present));
    (usable < wanted && !policy.has_own_majority(nodes, wanted))
        .then(|| format!("they have {usable} live nodes with room, and it needs {wanted}"))
}

#[cfg(test)]
mod tests {
    use storage::engine::Span;

    use super::*;

    fn spans(bounds: &[(&str, &str)]) -> SpanSet {
        bounds
            .iter()
            .map(|(lo, hi)| Span { lo: lo.as_bytes().to_vec(), hi: hi.as_bytes().to_vec() })
            .collect()
    }

    #[test]
    fn a_reservation_takes_its_spans_from_other_policies_and_joins_its_own() {
        let [eu, us] =
            ["eu", "us"].map(|name| Arc::new(Policy { regions: vec![name.into()], ..Policy::default() }));
        let mut policies = vec![(spans(&[("a", "f")]), eu.clone())];
        override_policy(&mut policies, spans(&[("b", "c")]), &us);
        override_policy(&mut policies, spans(&[("x", "y")]), &eu);
        assert_eq!(
            policies,
            [(spans(&[("a", "b"), ("c", "f"), ("x", "y")]), eu), (spans(&[("b", "c")]), us)]
        );
    }
}
