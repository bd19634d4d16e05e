//! What the catalog asks of the nodes that store each key span.

use super::SqlNode;
use std::collections::BTreeMap;
use storage::engine::Span;
use txn::SpanSet;
use txn::placement::Policy;

impl SqlNode {
    /// The storage of all databases under each policy but the default, in the order of the policies. No two sets overlap.
    /// Reads every descriptor of the newest committed catalog.
    pub fn placements(&self) -> Vec<(SpanSet, Policy)> {
        let mut by_policy: BTreeMap<Policy, Vec<Span>> = BTreeMap::new();
        for placed in self.catalog.all().iter().flat_map(|catalog| catalog.placed_storage()) {
            if placed.policy != Policy::default() {
                by_policy.entry(placed.policy).or_default().extend_from_slice(&placed.spans);
            }
        }
        by_policy.into_iter().map(|(policy, spans)| (spans.into_iter().collect(), policy)).collect()
    }
}
