//! Runs the placer (`TxnDb::place_ranges`) at the meta leader, and reports on the placed ranges.

use super::Balancer;
use cluster::health::{Availability, RangeHealth};
use cluster::keys::{FIRST_DATA, user_tables};
use cluster::net::RangeNote;
use cluster::placement::{MIN_DEFAULT_VOTERS, Policy};
use cluster::proto::server::status::Placed;
use cluster::{Leader, SpanSet};
use parking_lot::Mutex;
use sql::node::{SqlNode, live_storage};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::engine::RangeId;
use txn::{Placements, RangeStatus, TxnDb};

/// Between two rounds, while something is under way and otherwise. A change of the catalog, of a node or of the number of ranges
/// is noticed after the first, and so is a reservation of new storage.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

const HEALTHY: &str = "ok";

type Policies = Vec<(SpanSet, Arc<Policy>)>;

/// Keeps `sql::node::placements`, which reads every descriptor, until the catalog changes.
#[derive(Default)]
pub(super) struct PolicyCache(Mutex<Option<(u64, Policies)>>);

impl PolicyCache {
    fn of(&self, sql: &SqlNode) -> Policies {
        let (mut cached, published) = (self.0.lock(), sql.catalog.last_published());
        cached.take_if(|(at, _)| *at != published);
        cached.get_or_insert_with(|| (published, sql::node::placements(&sql.catalog.all()))).1.clone()
    }
}

/// Whether the cluster is large enough to place its ranges. With five nodes each still has all of them, until a sixth joins.
pub(super) fn has_spare_nodes(leader: &Leader) -> bool {
    leader.members().present().iter().filter(|member| member.state.stays()).count() > MIN_DEFAULT_VOTERS
}

impl Balancer {
    /// `max_bytes`: at which ranges split.
    pub(super) async fn place(self: Arc<Self>, sql: Arc<SqlNode>, max_bytes: u64) {
        let (mut placements, mut catalog, mut next_round) = (Placements::default(), None, Instant::now());
        let mut seen = (vec![], 0, 0, false);
        loop {
            let now = Vec::from_iter(self.leader().node_views().into_iter().map(|node| node.condition));
            let now =
                (now, sql.db.ranges().count(), sql.db.storage_reservations(), self.wants_other_leaders());
            if seen != now {
                seen = now;
                next_round = Instant::now();
            }
            let published = sql.catalog.last_published();
            if catalog.replace(published) != Some(published) {
                let (policies, live) = (self.policies.of(&sql), live_storage(&sql.catalog.all()));
                placements = Placements { policies, live, max_bytes, ..Placements::default() };
                next_round = Instant::now();
            }
            if next_round <= Instant::now() {
                let is_busy = self.is_placing(&sql, &placements) && self.round(&sql.db, &placements).await;
                next_round =
                    Instant::now() + if is_busy { Duration::ZERO } else { self.scaled(IDLE_INTERVAL) };
            }
            tokio::time::sleep(BUSY_INTERVAL).await;
        }
    }

    /// A database that has one range and no policy stays on all nodes.
    fn is_placing(&self, sql: &SqlNode, placements: &Placements) -> bool {
        let (leader, ranges) = (self.leader(), sql.db.ranges());
        let is_split = || ranges.overlapping(&user_tables()).iter().any(|range| range.range != FIRST_DATA);
        ranges.has_placed()
            || leader.members().present().len() > 1 && !placements.policies.is_empty()
            || sql.db.storage_reservations() > 0
            || (has_spare_nodes(leader) || self.wants_other_leaders()) && is_split()
    }

    /// Whether the nodes are to store different rows, once the tables have split.
    pub(crate) fn wants_placement(&self, placements: &Placements) -> bool {
        has_spare_nodes(self.leader()) || !placements.policies.is_empty()
    }

    async fn round(&self, db: &Arc<TxnDb>, placements: &Placements) -> bool {
        db.place_ranges(placements).await.unwrap_or_else(|error| {
            if !self.leader().lease().is_over() {
                tracing::warn!(%error, "the placement of ranges has failed; it will be retried");
            }
            false
        })
    }

    /// What the views show of the placed ranges.
    pub(super) fn placed(&self) -> BTreeMap<RangeId, Placed> {
        let (statuses, health) = (self.db().placed_ranges(), self.leader().health());
        let placed = health.iter().flat_map(|health| &health.ranges).filter(|(_, range)| range.is_placed);
        let sql = self.sql.lock().upgrade().filter(|_| !statuses.is_empty());
        let policies = sql.map(|sql| self.policies.of(&sql)).unwrap_or_default();
        let status_of = |id: RangeId| {
            let mut status = statuses.get(&id).cloned().unwrap_or_default();
            // A table may have asked for another policy since the placer's last round, or be waiting for a range of its own.
            let is_pending = |(spans, policy): &(SpanSet, Arc<Policy>)| {
                *policy != status.policy
                    && self
                        .db()
                        .ranges()
                        .get(id)
                        .is_some_and(|range| range.spans.iter().any(|span| spans.meets(span)))
            };
            if policies.iter().any(is_pending) {
                status.is_settled = false;
            }
            status
        };
        placed.map(|(id, range)| (*id, describe(status_of(*id), range))).collect()
    }

    /// For `phantomdb cluster status`: the placed ranges that are not as they should be.
    pub(crate) fn range_notes(&self) -> Vec<RangeNote> {
        let notable = self.placed().into_iter().filter(|(_, placed)| placed.state != HEALTHY);
        notable
            .map(|(range, Placed { state, reason, .. })| RangeNote { range: range.0, state, reason })
            .collect()
    }
}

fn describe(status: RangeStatus, health: &RangeHealth) -> Placed {
    let lacks_voters = health.availability == Availability::UnderReplicated;
    let (state, reason) = match (&status.moving, &status.unmet) {
        _ if health.availability == Availability::Unavailable => ("unavailable", health.to_string()),
        (Some(moving), _) if lacks_voters => ("under-replicated", moving.reason.name().to_owned()),
        (None, _) if lacks_voters => ("under-replicated", health.to_string()),
        (Some(moving), _) => ("moving", moving.reason.name().to_owned()),
        (None, _) if !status.is_settled => ("moving", "it waits for its turn".to_owned()),
        (None, Some(why)) => ("unmet", why.clone()),
        (None, None) => (HEALTHY, String::new()),
    };
    let target_voters = status.moving.iter().flat_map(|it| &it.target.voters).map(|node| node.0).collect();
    Placed {
        policy: status.policy.to_string(),
        state: state.to_owned(),
        reason,
        target_voters,
        bytes: status.bytes,
    }
}
