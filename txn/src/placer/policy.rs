//! The policy of a placed range. No key may get fewer replicas than its owner has asked for because of its neighbours.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::keys::{data_outside_tables, future_tables};
use cluster::placement::{MAX_DEFAULT_VOTERS, MAX_VOTERS, Policy, Replicas, Survive};
use cluster::{Descriptor, SpanSet};

use super::{RangeStatus, Round};

/// Whether a range has keys that any table's owner may depend on.
fn is_shared(range: &Descriptor) -> bool {
    future_tables().iter().chain([&data_outside_tables()]).any(|span| range.spans.meets(span))
}

/// A policy without regions that has at least this many voters, and no fewer than the default one.
fn at_least_default(voters: u8) -> Policy {
    let is_more = usize::from(voters) > MAX_DEFAULT_VOTERS;
    Policy {
        replicas: if is_more { Replicas::Count(voters) } else { Replicas::Default },
        ..Policy::default()
    }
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
        let asked = self.placements.policies.iter().map(|(_, policy)| match policy.replicas {
            Replicas::Count(count) => count,
            Replicas::Default | Replicas::All => 0,
        });
        let possible = (1..=asked.max().unwrap_or(0))
            .rfind(|count| count % 2 == 1 && usize::from(*count) <= self.nodes.len());
        Arc::new(at_least_default(possible.unwrap_or(0)))
    }

    /// Whether merging would leave the rows of `source` with fewer voters than they have and need, as while a cluster grows.
    pub(super) fn is_weakened_by_merge(
        &self,
        source: &Descriptor,
        policy: &Policy,
        target: &Descriptor,
    ) -> bool {
        let voters = source.voters();
        // A slot holds nothing yet, and belongs with its range under any policy.
        source.slot_for().is_none()
            && target.voters().len() < voters.len().min(policy.voters(&self.nodes, &voters))
    }

    /// For rows whose policy has gone with an earlier lease: they keep their number of voters, and stay in their regions.
    pub(super) fn present_policy(&self, range: &Descriptor) -> Policy {
        let voters = range.voters();
        let regions = BTreeSet::from_iter(
            voters.iter().filter_map(|node| Some(self.node(*node)?.locality.region.clone())),
        );
        let count = u8::try_from(voters.len() | 1).unwrap_or(MAX_VOTERS);
        if regions.contains("") {
            return at_least_default(count);
        }
        let survive = if regions.len() > 1 { Survive::Region } else { Survive::Zone };
        Policy {
            replicas: Replicas::Count(count),
            regions: regions.into_iter().collect(),
            survive,
            is_strict: true,
        }
    }
}
