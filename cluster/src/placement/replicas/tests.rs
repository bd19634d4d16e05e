use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::descriptor::{Placed, Replica, Role};
use crate::keys;

const MIB: u64 = 1 << 20;

/// Nodes that carry out each plan at once.
#[derive(Default)]
struct World {
    nodes: Vec<NodeView>,
    ranges: Vec<RangeView>,
}

fn descriptor(range: RangeId, target: &Target) -> Arc<Descriptor> {
    let replica = |node: NodeId| Replica {
        node,
        replica: node.0,
        role: if target.voters.contains(&node) { Role::Voter } else { Role::Learner },
    };
    let first = Descriptor::first(range, keys::tables(), NodeId(1));
    Arc::new(Descriptor {
        replicas: target.nodes().map(replica).collect(),
        placed: Some(Placed::default()),
        ..first
    })
}

fn policy(regions: &str, survive: Survive) -> Policy {
    Policy { regions: regions.split_whitespace().map(str::to_owned).collect(), survive, ..Policy::default() }
}

fn three() -> Policy {
    Policy { replicas: Replicas::Count(3), ..Policy::default() }
}

impl World {
    /// A word a node, from id 1 on: a letter for its region, and one for its zone.
    fn new(nodes: &str) -> World {
        let mut world = World::default();
        nodes.split(' ').for_each(|locality| world.join(locality));
        world
    }

    fn join(&mut self, locality: &str) {
        let (region, zone) = locality.split_at(1);
        let locality = Locality { region: region.to_owned(), zone: zone.to_owned() };
        self.nodes.push(NodeView {
            id: NodeId(self.nodes.len() as u64 + 1),
            locality,
            condition: Condition::Live,
        });
    }

    fn add(&mut self, bytes: u64, policy: Policy, voters: &[u64]) {
        let target = Target { voters: voters.iter().copied().map(NodeId).collect(), ..Target::default() };
        let descriptor = descriptor(RangeId(self.ranges.len() as u64 + 3), &target);
        self.ranges.push(RangeView {
            gateway: None,
            descriptor,
            bytes,
            commits_per_second: 0.0,
            policy: Arc::new(policy),
            target: None,
        });
    }

    fn set(&mut self, node: usize, condition: Condition) {
        self.nodes[node - 1].condition = condition;
    }

    /// Returns the last plan, and how many replicas were copied. No replica may return to a node that it has left.
    fn settle(&mut self) -> (Plan, usize) {
        let (mut left, mut copies) = (BTreeSet::new(), 0);
        for _ in 0..100 {
            let plan = plan(&self.nodes, &self.ranges);
            if plan.moves.is_empty() {
                return (plan, copies);
            }
            for Move { range, target, .. } in plan.moves {
                let view = &mut self.ranges[range.0 as usize - 3];
                let before = Target::of(&view.descriptor);
                for new in target.nodes().filter(|node| !before.contains(*node)) {
                    assert!(!left.contains(&(range, new)), "{range:?} returns to {new:?}");
                    copies += 1;
                }
                left.extend(before.nodes().filter(|node| !target.contains(*node)).map(|node| (range, node)));
                view.descriptor = descriptor(range, &target);
            }
        }
        panic!("the plans do not end");
    }

    fn replicas(&self, range: usize) -> (Vec<u64>, Vec<u64>) {
        let Target { voters, learners } = Target::of(&self.ranges[range].descriptor);
        (voters.iter().map(|node| node.0).collect(), learners.iter().map(|node| node.0).collect())
    }

    /// The largest distance of a live node's bytes from their mean, in percent.
    fn skew(&self) -> u64 {
        let bytes = |node: &NodeView| -> u64 {
            self.ranges
                .iter()
                .filter(|range| range.descriptor.has_replica(node.id))
                .map(|range| range.bytes)
                .sum()
        };
        let all =
            Vec::from_iter(self.nodes.iter().filter(|node| node.condition == Condition::Live).map(bytes));
        let mean = all.iter().sum::<u64>() / all.len() as u64;
        all.iter().map(|bytes| bytes.abs_diff(mean) * 100 / mean).max().unwrap_or(0)
    }
}

#[test]
fn new_nodes_get_their_share_and_give_it_back() {
    let mut world = World::new("aa aa aa aa aa aa");
    (0..60).for_each(|_| world.add(100 * MIB, three(), &[1, 2, 3]));
    let (_, copies) = world.settle();
    assert!(world.skew() <= 10 && copies <= 90, "{} % with {copies} copies", world.skew());
    (4..=6).for_each(|node| world.set(node, Condition::Decommissioning));
    assert!(plan(&world.nodes, &world.ranges).moves.iter().all(|it| it.reason == Reason::Decommission));
    world.settle();
    assert!((0..60).all(|range| world.replicas(range) == (vec![1, 2, 3], vec![])));
}

#[test]
fn ranges_that_were_on_all_nodes_spread_without_a_copy() {
    let mut world = World::new("aa aa aa aa aa");
    (0..50).for_each(|_| world.add(MIB, three(), &[1, 2, 3, 4, 5]));
    assert_eq!((world.settle().1, world.skew()), (0, 0));
}

#[test]
fn a_dead_voter_is_replaced_and_never_just_dropped() {
    let mut world = World::new("aa aa aa");
    world.add(MIB, Policy::default(), &[1, 2, 3]);
    world.set(3, Condition::Dead);
    assert_eq!((world.settle().1, world.replicas(0).0), (0, vec![1, 2, 3]));
    world.join("aa");
    world.set(3, Condition::Away);
    assert_eq!(world.settle().1, 0, "a short silence moves nothing");
    world.set(3, Condition::Dead);
    assert_eq!(plan(&world.nodes, &world.ranges).moves[0].reason, Reason::DeadNode);
    assert_eq!((world.settle().1, world.replicas(0).0), (1, vec![1, 2, 4]));
}

#[test]
fn default_voters_grow_with_the_cluster_and_shrink_only_when_nodes_are_removed() {
    let mut world = World::new("aa aa aa aa");
    world.add(MIB, Policy::default(), &[1, 2, 3]);
    world.add(MIB, Policy { replicas: Replicas::All, ..Policy::default() }, &[1, 2, 3]);
    world.add(MIB, three(), &[1, 2, 3]);
    let voters = |world: &mut World| {
        assert!(world.settle().0.unmet.is_empty());
        [0, 1, 2].map(|range| world.replicas(range).0.len())
    };
    assert_eq!(voters(&mut world), [3, 3, 3]);
    world.join("aa");
    world.set(5, Condition::Away);
    assert_eq!(voters(&mut world), [3, 3, 3], "the fifth node has not caught up");
    world.set(5, Condition::Live);
    assert_eq!(voters(&mut world), [5, 5, 3]);
    for condition in [Condition::Away, Condition::DiskFull, Condition::Dead] {
        [4, 5].into_iter().for_each(|node| world.set(node, condition));
        assert_eq!(voters(&mut world), [5, 5, 3], "{condition:?}");
    }
    (0..4).for_each(|_| world.join("aa"));
    [4, 5].into_iter().for_each(|node| world.set(node, Condition::Decommissioning));
    assert_eq!(voters(&mut world), [5, 5, 3]);
    (7..=9).for_each(|node| world.set(node, Condition::Decommissioning));
    assert_eq!(voters(&mut world), [3, 3, 3]);
}

#[test]
fn default_voters_follow_the_nodes_of_their_regions() {
    let mut world = World::new("aa aa aa aa aa ba ba ba ca da");
    for (regions, survive) in
        [("a b", Survive::Zone), ("b", Survive::Zone), ("a b c", Survive::Region), ("a c d", Survive::Region)]
    {
        world.add(MIB, Policy { is_strict: true, ..policy(regions, survive) }, &[1, 2, 6, 9, 10]);
    }
    assert!(world.settle().0.unmet.is_empty());
    assert_eq!([0, 1, 2, 3].map(|range| world.replicas(range).0.len()), [5, 3, 5, 3]);
    world.set(5, Condition::Dead);
    world.settle();
    let voters = world.replicas(0).0;
    assert!(voters[..4] == [1, 2, 3, 4] && matches!(voters[4..], [6..=8]), "{voters:?}");
}

#[test]
fn a_cluster_shrinks_to_one_node() {
    let mut world = World::new("aa aa aa");
    world.add(MIB, Policy::default(), &[1, 2, 3]);
    world.set(1, Condition::Decommissioning);
    world.settle();
    assert_eq!(world.replicas(0), (vec![2], vec![3]));
    world.set(2, Condition::Decommissioning);
    world.settle();
    assert_eq!(world.replicas(0), (vec![3], vec![]));
}

#[test]
fn zones_come_before_bytes() {
    let mut world = World::new("aa aa aa aa ab ac");
    (0..20).for_each(|_| world.add(MIB, three(), &[1, 2, 3]));
    world.settle();
    assert!((0..20).all(|range| world.replicas(range).0[1..] == [5, 6]));
    assert_eq!((0..20).filter(|range| world.replicas(*range).0[0] == 4).count(), 5);
}

#[test]
fn regions_hold_what_their_policy_says() {
    let mut world = World::new("aa ab ac ba bb bc ca cb cc");
    world.add(MIB, policy("b", Survive::Zone), &[1, 2, 3]);
    world.add(MIB, policy("c a", Survive::Zone), &[1, 2, 3]);
    world.add(MIB, policy("a b c", Survive::Region), &[1, 2, 3]);
    world.add(MIB, Policy { replicas: Replicas::All, ..policy("a b", Survive::Zone) }, &[7, 8, 9]);
    assert!(world.settle().0.unmet.is_empty());
    let regions = |nodes: Vec<u64>| Vec::from_iter(nodes.into_iter().map(|node| (node - 1) / 3));
    assert_eq!(world.replicas(0), (vec![4, 5, 6], vec![]));
    assert_eq!((world.replicas(1).0, regions(world.replicas(1).1)), (vec![7, 8, 9], vec![0]));
    let spread = regions(world.replicas(2).0);
    assert!(spread.len() == 5 && spread.chunk_by(u64::eq).all(|same| same.len() <= 2), "{spread:?}");
    assert_eq!(world.replicas(3), (vec![1, 2, 3], vec![4, 5, 6]));
}

#[test]
fn a_policy_that_cannot_be_met_says_why_and_keeps_its_copies() {
    let mut world = World::new("aa ab ba");
    world.add(MIB, policy("x", Survive::Zone), &[1, 2, 3]);
    world.add(MIB, policy("a", Survive::Zone), &[1, 2, 3]);
    world.add(MIB, policy("", Survive::Region), &[1, 2, 3]);
    world.add(MIB, Policy { replicas: Replicas::Count(5), ..Policy::default() }, &[1, 2, 3]);
    let (plan, copies) = world.settle();
    let expected = [
        "region x has no live node",
        "3 voters need as many nodes in a; the others are elsewhere",
        "one region has a majority of the voters; surviving its loss takes three regions",
        "5 voters need as many nodes",
    ];
    assert_eq!((Vec::from_iter(plan.unmet.values().map(String::as_str)), copies), (expected.to_vec(), 0));
}

#[test]
fn a_strict_policy_waits_for_a_node_in_its_regions() {
    for condition in [Condition::DiskFull, Condition::Dead, Condition::Decommissioning] {
        let mut world = World::new("aa ab ac ba bb");
        world.add(MIB, Policy { is_strict: true, ..policy("a", Survive::Zone) }, &[1, 2, 3]);
        world.add(MIB, policy("a", Survive::Zone), &[1, 2, 3]);
        world.set(3, condition);
        let (plan, _) = world.settle();
        assert_eq!((world.replicas(0).0, world.replicas(1).0), (vec![1, 2, 3], vec![1, 2, 4]));
        assert_eq!(plan.unmet[&RangeId(3)], "no node in a can replace node 3");
        world.join("ac");
        assert!(world.settle().0.unmet.is_empty());
        assert_eq!(world.replicas(0), (vec![1, 2, 6], vec![]));
    }
}

#[test]
fn a_range_enters_strict_regions_while_one_of_their_three_nodes_is_down() {
    for condition in [Condition::Away, Condition::DiskFull, Condition::Dead] {
        let mut world = World::new("aa ab ac ba bb bc");
        for voters in [[1, 3, 4], [1, 4, 5], [3, 4, 5], [4, 5, 6]] {
            world.add(0, Policy { is_strict: true, ..policy("a", Survive::Zone) }, &voters);
        }
        let voters = |world: &World| [0, 1, 2, 3].map(|range| world.replicas(range).0);
        world.set(3, condition);
        world.settle();
        assert_eq!(voters(&world), [vec![1, 2, 3], vec![1, 2], vec![1, 2], vec![1, 2]], "{condition:?}");
        world.set(2, Condition::Away);
        assert!(plan(&world.nodes, &world.ranges).moves.is_empty(), "no range goes on with one voter");
        world.set(2, Condition::Live);
        world.set(3, Condition::Live);
        assert!(plan(&world.nodes, &world.ranges).unmet.is_empty());
        world.settle();
        assert_eq!(voters(&world), [[1, 2, 3]; 4].map(Vec::from));
    }
}

#[test]
fn replicas_outside_strict_regions_are_not_balanced() {
    let mut world = World::new("aa ba ba ba");
    (0..20)
        .for_each(|_| world.add(MIB, Policy { is_strict: true, ..policy("a", Survive::Zone) }, &[1, 2, 3]));
    assert_eq!(world.settle().1, 0);
}

#[test]
fn sizes_that_drift_move_nothing_back() {
    for seed in 0..20 {
        let (mut rng, mut world) = (StdRng::seed_from_u64(seed), World::new("aa ab ac"));
        (0..200).for_each(|_| world.add(rng.random_range(MIB..500 * MIB), three(), &[1, 2, 3]));
        "aa ab ac aa ab ac".split(' ').for_each(|locality| world.join(locality));
        world.settle();
        assert!(world.skew() <= 10, "seed {seed}: {} %", world.skew());
        world.ranges.iter_mut().for_each(|range| range.bytes += range.bytes / 100 * rng.random_range(0..3));
        assert!(world.settle().1 <= 3, "seed {seed}");
    }
}

#[test]
fn a_hundred_nodes_share_twenty_thousand_ranges() {
    let (mut rng, mut world) = (StdRng::seed_from_u64(1), World::new("aa aa aa"));
    (3..100).for_each(|_| world.join("aa"));
    for _ in 0..20_000 {
        let first = rng.random_range(1..=88);
        world.add(rng.random_range(MIB..500 * MIB), three(), &[first, first + 1, first + 2]);
    }
    world.settle();
    assert!(world.skew() <= 10, "{} %", world.skew());
}

#[test]
fn busy_ranges_spread_by_swaps_that_keep_the_bytes_even() {
    let mut world = World::new("aa aa aa aa aa aa");
    for range in 0..60 {
        world.add(100 * MIB, three(), if range < 30 { &[1, 2, 3] } else { &[4, 5, 6] });
    }
    let busiest = |world: &World| {
        let held = |node: &NodeView| {
            world
                .ranges
                .iter()
                .filter(|it| it.commits_per_second > 0.0 && it.descriptor.has_replica(node.id))
                .count()
        };
        world.nodes.iter().map(held).max()
    };
    for (load, expected) in [(2.0, (8, 0)), (100.0, (5, 18))] {
        world.ranges[..8].iter_mut().for_each(|range| range.commits_per_second = load);
        let (_, copies) = world.settle();
        assert_eq!((busiest(&world), copies, world.skew()), (Some(expected.0), expected.1, 0), "{load}");
    }
}

#[test]
fn a_single_busy_range_stays() {
    let mut world = World::new("aa aa aa aa aa aa");
    world.add(MIB, three(), &[1, 2, 3]);
    world.add(MIB, three(), &[4, 5, 6]);
    world.ranges[0].commits_per_second = 5000.0;
    assert_eq!(world.settle().1, 0);
}

#[test]
fn balancing_leaves_a_gateway_its_replica_unless_that_is_the_only_one() {
    let mut world = World::new("aa aa aa aa aa aa");
    let one = Policy { replicas: Replicas::Count(1), ..Policy::default() };
    (0..12).for_each(|_| world.add(MIB, three(), &[1, 2, 3]));
    (0..6).for_each(|_| world.add(MIB, one.clone(), &[1]));
    for (range, node) in world.ranges.iter_mut().zip([1, 2, 3].repeat(4).into_iter().chain([1; 6])) {
        range.gateway = Some(NodeId(node));
    }
    world.settle();
    let has_stayed = |range: &RangeView| range.gateway.is_some_and(|node| range.descriptor.has_replica(node));
    assert!(world.ranges[..12].iter().all(has_stayed) && !world.ranges[12..].iter().all(has_stayed));
    assert!(world.skew() <= 15, "{}", world.skew());
}
