//! Predicts how many transactions a cluster can run with its leaders on several nodes.
//!
//! All costs are processor time, in units of what a transaction takes at a node that leads everything. They are estimates, chosen
//! on the high side: a split is not undone, and a cluster that spreads in vain gets slower.

use std::collections::{BTreeMap, BTreeSet};

/// Leaders spread, and ranges split for that, only if the predicted capacity is at least this.
pub const MIN_GAIN: f64 = 1.2;

/// The session's node also fetches a timestamp, and has smaller batches than a sole leader.
const SESSION: f64 = 1.3;
/// Two followers append and apply the writes.
const REPLICATION: f64 = 0.25;
/// Each range after the first takes a log entry of its own, and its cleanup.
const FURTHER_RANGE: f64 = 0.4;
/// The reads, locks and commit steps of one participant, at the session's node and at the participant.
const CALLER: f64 = 0.9;
const CALLEE: f64 = 0.6;

/// The throughput of `nodes` nodes over that of one leader. Each commit lists the leader of each range that it writes.
///
/// A session runs on the node that leads all of its commit. Other sessions, and replicas, are taken to be spread evenly.
pub fn capacity<N: Ord>(commits: impl Iterator<Item = Vec<N>>, nodes: usize) -> f64 {
    let (mut own, mut shared, mut count) = (BTreeMap::<N, f64>::new(), 0.0, 0.0);
    for leaders in commits.filter(|leaders| !leaders.is_empty()) {
        let entries = FURTHER_RANGE * (leaders.len() - 1) as f64;
        let participants = BTreeSet::from_iter(leaders);
        let (at_each, anywhere) = match participants.len() {
            1 => (SESSION + entries, 0.0),
            several => (CALLEE + entries / several as f64, SESSION + CALLER * several as f64),
        };
        participants.into_iter().for_each(|node| *own.entry(node).or_default() += at_each);
        shared += anywhere + REPLICATION;
        count += 1.0;
    }
    own.into_values().reduce(f64::max).map_or(1.0, |busiest| count / (busiest + shared / nodes as f64))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether spreading pays on 3, 6 and 12 nodes. `leaders` gets all pairs of nodes.
    fn pays(leaders: fn(usize, usize) -> Vec<usize>) -> [bool; 3] {
        [3, 6, 12].map(|nodes| {
            capacity((0..nodes * nodes).map(|n| leaders(n / nodes, n % nodes)), nodes) >= MIN_GAIN
        })
    }

    #[test]
    fn commits_across_nodes_pay_only_with_more_nodes_and_without_a_common_range() {
        assert_eq!(pays(|a, _| vec![a]), [true; 3]);
        assert_eq!(pays(|a, b| vec![a, b]), [false, true, true]);
        assert_eq!(pays(|a, b| vec![0, a, b]), [false; 3]);
        assert_eq!(pays(|_, _| vec![0]), [false; 3]);
    }
}
