//! Evens out the commits that nodes apply, without making their bytes less even: a busy replica goes to a quiet node, which gives
//! a quiet one of about the same size in return.

use std::collections::BTreeMap;

use super::{Condition, MARGIN_PART, Move, NodeView, Planner, REPLICA_BYTES, RangeView, Reason};
use crate::NodeId;
use crate::placement::{Replicas, Target};

/// A node is busy above so many times the mean, and so many commits a second. Sampling noise stays below both.
const BUSY_FACTOR: f64 = 1.25;
const MIN_BUSY_LOAD: f64 = 50.0;
/// A swap has to lower the load of the busier of its two nodes by this part of the mean.
const MIN_GAIN: f64 = 0.1;
/// Of the busiest nodes, of their busiest replicas, and of the quietest nodes.
const CANDIDATES: usize = 8;

/// A range that meets its policy, with its replicas.
type Settled<'r> = (&'r RangeView, Target);

/// A node with its load, and its movable replicas from the quietest to the busiest.
struct Loaded<'l> {
    node: &'l NodeView,
    load: f64,
    replicas: Vec<&'l Settled<'l>>,
}

impl Planner<'_> {
    /// One swap at most.
    pub(super) fn even_out_load(&self, ranges: &[Settled<'_>]) -> Vec<Move> {
        let nodes = self.by_load(ranges);
        let mean = nodes.iter().map(|it| it.load).sum::<f64>() / nodes.len().max(1) as f64;
        let busy =
            nodes.iter().rev().take(CANDIDATES).filter(|it| it.load > MIN_BUSY_LOAD.max(mean * BUSY_FACTOR));
        let mut pairs = busy.flat_map(|from| nodes.iter().take(CANDIDATES).map(move |to| (from, to)));
        pairs.find_map(|(from, to)| self.swap(from, to, mean * MIN_GAIN)).unwrap_or_default()
    }

    /// The live nodes, from the quietest to the busiest.
    fn by_load<'l>(&'l self, ranges: &'l [Settled<'l>]) -> Vec<Loaded<'l>> {
        let live = self.nodes.values().filter(|node| node.condition == Condition::Live);
        let mut nodes: BTreeMap<NodeId, Loaded<'_>> =
            live.map(|node| (node.id, Loaded { node, load: 0.0, replicas: vec![] })).collect();
        let mut ranges = Vec::from_iter(ranges);
        ranges.sort_by(|a, b| a.0.commits_per_second.total_cmp(&b.0.commits_per_second));
        for settled @ (range, now) in ranges {
            let is_movable =
                range.policy.replicas != Replicas::All && now.nodes().all(|it| nodes.contains_key(&it));
            for node in now.nodes() {
                nodes.entry(node).and_modify(|it| {
                    it.load += range.commits_per_second;
                    it.replicas.extend(is_movable.then_some(settled));
                });
            }
        }
        let mut nodes = Vec::from_iter(nodes.into_values());
        nodes.sort_by(|a, b| a.load.total_cmp(&b.load));
        nodes
    }

    fn swap(&self, from: &Loaded<'_>, to: &Loaded<'_>, min_gain: f64) -> Option<Vec<Move>> {
        let may_go = |(range, now): &Settled<'_>, from: &NodeView, to: &NodeView| {
            range.may_leave(from.id) && !now.contains(to.id) && self.is_as_good(&range.policy, now, from, to)
        };
        let weight = |range: &RangeView| i128::from(range.bytes + REPLICA_BYTES);
        let [high, low] = [from, to].map(|it| i128::from(self.bytes[&it.node.id]));
        let max_gap = (high - low).abs().max((high + low) / 2 / i128::from(MARGIN_PART));
        let given = from.replicas.iter().rev().filter(|it| may_go(it, from.node, to.node)).take(CANDIDATES);
        for (busy, of_busy) in given.copied() {
            let pays = |returned: Option<&RangeView>| {
                let load = busy.commits_per_second - returned.map_or(0.0, |it| it.commits_per_second);
                let bytes = weight(busy) - returned.map_or(0, weight);
                load.min(from.load - to.load - load) >= min_gain && (high - low - 2 * bytes).abs() <= max_gap
            };
            let forth = load_move(busy, of_busy.replacing(from.node.id, to.node.id));
            if pays(None) {
                return Some(vec![forth]);
            }
            let returned = to.replicas.iter().find(|it| pays(Some(it.0)) && may_go(it, to.node, from.node));
            if let Some((quiet, of_quiet)) = returned {
                return Some(vec![forth, load_move(quiet, of_quiet.replacing(to.node.id, from.node.id))]);
            }
        }
        None
    }
}

fn load_move(range: &RangeView, target: Target) -> Move {
    Move { range: range.descriptor.range, target, reason: Reason::Load }
}
