//! The policy of a placed range. No key may get fewer replicas than its owner has asked for because of its neighbours.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::keys::{data_outside_tables, future_tables};
use cluster::placement::{DEFAULT_REPLICAS, Policy, Replicas, Survive};
use cluster::{Descriptor, SpanSet};

use super::{RangeStatus, Round};

/// Whether a range has keys that any table's owner may depend on.
fn is_shared(range: &Descriptor) -> bool {
    future_tables().iter().chain([&data_outside_tables()]).any(|span| range.spans.meets(span))
}

impl Round<'_> {
    /// `None`: it holds only dropped rows, if any.
    pub(super) fn policy_of(&self, range: &Descriptor, known: Option<&RangeStatus>) -> Option<Arc<Policy>> {
        let meets = |spans: &SpanSet| range.spans.iter().any(|span| spans.meets(span));
        match self.placements.policies.iter().find(|(spans, _)| meets(spans)) {
            _ if is_shared(range) => Some(Arc::default()),
            Some((spans, policy)) if range.spans_without_slots().difference(spans).is_empty() => {
                Some(policy.clone())
            }
            // It is about to be divided. Until then the policy of one part must not apply to the others.
            Some(_) => {
                Some(known.map_or_else(|| Arc::new(self.present_policy(range)), |it| it.policy.clone()))
            }
            None => meets(&self.placements.live).then(Arc::default),
        }
    }

    /// What the planner goes by. A table without regions that is created, truncated or rewritten commits before it has a range of its
    /// own. So the range where it begins has as many voters as any table has asked for, and as the nodes allow.
    pub(super) fn planned_policy(&self, range: &Descriptor, status: &RangeStatus) -> Arc<Policy> {
        if !is_shared(range) {
            return status.policy.clone();
        }
        let asked = self.placements.policies.iter().map(|(_, policy)| policy.voters()).max().unwrap_or(0);
        let possible = (DEFAULT_REPLICAS..=asked)
            .rfind(|count| count % 2 == 1 && usize::from(*count) <= self.nodes.len());
        Arc::new(Policy { replicas: possible.map(Replicas::Count).unwrap_or_default(), ..Policy::default() })
    }

    /// For rows whose policy has gone with an earlier lease: they keep their number of voters, and stay in their regions.
    pub(super) fn present_policy(&self, range: &Descriptor) -> Policy {
        let voters = range.voters();
        let regions = BTreeSet::from_iter(
            voters.iter().filter_map(|node| Some(self.node(*node)?.locality.region.clone())),
        );
        let count = u8::try_from(voters.len() | 1).unwrap_or(DEFAULT_REPLICAS);
        if regions.contains("") {
            return Policy { replicas: Replicas::Count(count.max(DEFAULT_REPLICAS)), ..Policy::default() };
        }
        let survive = if regions.len() > 1 { Survive::Region } else { Survive::Zone };
        Policy {
            replicas: Replicas::Count(count),
            regions: regions.into_iter().collect(),
            survive,
            is_strict: false,
        }
    }
}
