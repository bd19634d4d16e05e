//! Evens out the numbers of leaders, where each range has its own candidates.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use storage::engine::RangeId;

use crate::NodeId;

#[derive(Clone, Debug)]
pub struct Led {
    pub range: RangeId,
    pub leader: NodeId,
    /// The nodes that may lead it.
    pub candidates: Vec<NodeId>,
}

/// At most about `limit` transfers. Ranges whose leader is no candidate go first.
pub fn leader_transfers(ranges: &[Led], limit: usize) -> BTreeMap<RangeId, NodeId> {
    let nodes = BTreeSet::from_iter(ranges.iter().flat_map(|range| &range.candidates));
    let mut led = BTreeMap::from_iter(nodes.into_iter().map(|node| (*node, Vec::<&Led>::new())));
    let (placed, misplaced): (Vec<_>, Vec<_>) =
        ranges.iter().partition(|it| it.candidates.contains(&it.leader));
    placed.into_iter().for_each(|range| led.entry(range.leader).or_default().push(range));
    let mut transfers = BTreeMap::new();
    for range in misplaced.into_iter().filter(|range| !range.candidates.is_empty()).take(limit) {
        if let Some(to) = range.candidates.iter().min_by_key(|node| led[node].len()) {
            led.entry(*to).or_default().push(range);
            transfers.insert(range.range, *to);
        }
    }
    while transfers.len() < limit {
        let mut busiest = Vec::from_iter(led.keys().copied());
        busiest.sort_by_key(|node| std::cmp::Reverse(led[node].len()));
        let mut seen = BTreeSet::new();
        let Some(chain) = busiest.into_iter().find_map(|node| chain(&led, node, &mut seen)) else { break };
        for (range, from, to) in chain {
            led.entry(from).or_default().retain(|it| it.range != range.range);
            led.entry(to).or_default().push(range);
            transfers.insert(range.range, to);
        }
    }
    let has_changed = |range: &Led| {
        Some((range.range, *transfers.get(&range.range)?)).filter(|(_, to)| *to != range.leader)
    };
    ranges.iter().filter_map(has_changed).collect()
}

/// A range, from a node to a node.
type Step<'r> = (&'r Led, NodeId, NodeId);

/// The shortest chain of transfers from `start` to a node that leads at least two ranges fewer. `seen`: the nodes from which
/// a busier one has found none.
fn chain<'r>(
    led: &BTreeMap<NodeId, Vec<&'r Led>>,
    start: NodeId,
    seen: &mut BTreeSet<NodeId>,
) -> Option<Vec<Step<'r>>> {
    let mut queue = VecDeque::from_iter(seen.insert(start).then(|| (start, vec![])));
    while let Some((from, steps)) = queue.pop_front() {
        for range in &led[&from] {
            let mut targets = Vec::from_iter(range.candidates.iter().filter(|to| seen.insert(**to)));
            targets.sort_by_key(|to| led[to].len());
            for to in targets {
                let steps = [&steps[..], &[(*range, from, *to)]].concat();
                if led[to].len() + 2 <= led[&start].len() {
                    return Some(steps);
                }
                queue.push_back((*to, steps));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A word a range: its leader, a colon, and its candidates. Returns the leaders afterwards, which must be stable.
    fn leaders(picture: &str) -> Vec<u64> {
        let node = |digit: u8| NodeId((digit - b'0').into());
        let range = |(word, id): (&str, u64)| Led {
            range: RangeId(id),
            leader: node(word.as_bytes()[0]),
            candidates: word[2..].bytes().map(node).collect(),
        };
        let mut ranges = Vec::from_iter(picture.split(' ').zip(0..).map(range));
        for (range, to) in leader_transfers(&ranges, 100) {
            ranges[range.0 as usize].leader = to;
        }
        assert!(leader_transfers(&ranges, 100).is_empty());
        ranges.iter().map(|range| range.leader.0).collect()
    }

    #[test]
    fn leaders_even_out_also_over_a_third_node() {
        assert_eq!(leaders("1:123 1:123 1:123"), [2, 3, 1]);
        assert_eq!(leaders("1:12 1:12 2:23"), [2, 1, 3]);
        assert_eq!(leaders("1:12 1:12 2:12"), [1, 1, 2]);
    }

    #[test]
    fn no_more_leaders_move_than_have_to() {
        assert_eq!(leaders("1:123 1:123 1:123 1:1"), [2, 3, 1, 1]);
    }

    #[test]
    fn a_leader_that_is_no_candidate_gives_way_if_there_is_one() {
        assert_eq!(leaders("1:23 2:2 1:"), [3, 2, 1]);
    }
}
