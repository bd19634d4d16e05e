use super::*;

const M: NodeId = NodeId(1);

/// Three nodes that do what the planner says, once a second.
struct World {
    planner: Planner,
    picture: Picture,
    commits: Vec<Commit>,
    splits: usize,
}

impl World {
    /// Ranges are numbered from 2.
    fn new(mode: SpreadMode, ranges: u64) -> World {
        let (spread_delay, gather_delay) = (Duration::from_secs(30), Duration::from_secs(600));
        let idle = NodeLoad { cpu: 0.1, is_open: true, can_lead: true };
        let picture = Picture {
            now: Duration::ZERO,
            settings: SpreadSettings { mode, busy_cpu: 0.7, idle_cpu: 0.4, spread_delay, gather_delay },
            commit_rate: 1000.0,
            meta_leader: M,
            candidates: BTreeMap::new(),
            nodes: (1..=3).map(|id| (NodeId(id), idle)).collect(),
            leaders: (2..2 + ranges).map(|id| (RangeId(id), M)).collect(),
        };
        World { planner: Planner::default(), picture, commits: vec![], splits: 0 }
    }

    /// Spread by `auto`, with one busy range a node.
    fn spread() -> World {
        let mut world = World::new(SpreadMode::Auto, 3);
        world.load([0.9, 0.2, 0.2], &[(100, &[2]), (100, &[3]), (100, &[4])]);
        world.run(32);
        world.load([0.5; 3], &[(100, &[2]), (100, &[3]), (100, &[4])]);
        assert_eq!(world.leaders(), [1, 3, 2]);
        world
    }

    fn load(&mut self, cpu: [f64; 3], commits: &[(usize, &[u64])]) {
        self.picture.nodes.values_mut().zip(cpu).for_each(|(node, cpu)| node.cpu = cpu);
        let repeat =
            |(count, ranges): &(usize, &[u64])| vec![ranges.iter().copied().map(RangeId).collect(); *count];
        self.commits = commits.iter().flat_map(repeat).collect();
    }

    /// Returns the decisions.
    fn run(&mut self, seconds: u64) -> Vec<Action> {
        let mut actions = vec![];
        for _ in 0..seconds {
            let plan = self.plan();
            self.picture.leaders.extend(plan.moves);
            self.picture.now += Duration::from_secs(1);
            self.splits += usize::from(plan.split_into.is_some());
            actions.extend(plan.decisions.iter().map(|decision| decision.action));
        }
        actions
    }

    fn plan(&mut self) -> Plan {
        self.planner.plan(&self.picture, || self.commits.clone())
    }

    fn leaders(&self) -> Vec<u64> {
        self.picture.leaders.values().map(|node| node.0).collect()
    }

    fn counts(&self) -> [usize; 3] {
        [1, 2, 3].map(|node| self.leaders().into_iter().filter(|leader| *leader == node).count())
    }
}

#[test]
fn always_evens_out_the_count_over_the_nodes_that_are_there() {
    let mut world = World::new(SpreadMode::Always, 9);
    world.run(1);
    assert_eq!((world.counts(), world.leaders()[0], world.run(100)), ([3, 3, 3], 1, vec![]));
    let gone = world.picture.nodes.remove(&NodeId(3)).unwrap();
    world.run(1);
    assert_eq!(world.counts(), [5, 4, 0]);
    world.picture.nodes.insert(NodeId(3), NodeLoad { can_lead: false, ..gone });
    assert_eq!(world.run(5), []);
    world.picture.nodes.insert(NodeId(3), gone);
    assert_eq!((world.run(1).len(), world.counts()), (3, [3, 3, 3]));
    world.picture.settings.mode = SpreadMode::Off;
    assert_eq!((world.run(5), world.counts()), (vec![Action::Gather], [9, 0, 0]));
    assert!(!world.plan().wants_gateways);
}

#[test]
fn leaders_return_after_something_else_has_gathered_them() {
    let mut world = World::spread();
    world.picture.leaders.values_mut().for_each(|leader| *leader = M);
    assert_eq!((world.run(1), world.leaders()), (vec![], vec![1, 3, 2]));
}

#[test]
fn auto_needs_a_busy_leader_and_an_idle_node_without_a_break() {
    let tenants: &[(usize, &[u64])] = &[(100, &[2]), (100, &[3]), (100, &[4]), (20, &[3, 4])];
    let mut world = World::new(SpreadMode::Auto, 3);
    for (cpu, seconds) in [([0.6, 0.1, 0.1], 99), ([0.9, 0.5, 0.5], 99), ([0.9, 0.5, 0.3], 29), ([0.1; 3], 1)]
    {
        world.load(cpu, tenants);
        assert_eq!((world.run(seconds), world.splits), (vec![], 0));
    }
    world.load([0.9, 0.5, 0.3], tenants);
    assert_eq!(world.run(30), []);
    assert_eq!(world.run(2), [Action::Spread, Action::Move, Action::Move]);
    assert_eq!((world.counts(), world.splits), ([1, 1, 1], 1));
}

#[test]
fn auto_stays_together_when_spreading_would_not_pay() {
    let loads: [&[(usize, &[u64])]; 4] = [
        &[(300, &[3])],
        &[(300, &[2, 3, 4])],
        &[(70, &[2]), (70, &[3]), (70, &[4]), (28, &[2, 3]), (28, &[3, 4]), (28, &[2, 4])],
        &[(10, &[3]), (10, &[4])],
    ];
    for commits in loads {
        let mut world = World::new(SpreadMode::Auto, 3);
        world.load([0.9, 0.1, 0.1], commits);
        assert_eq!((world.run(300), world.counts()), (vec![Action::Stay], [3, 0, 0]), "{commits:?}");
    }
}

#[test]
fn ranges_that_commit_together_move_together() {
    let mut world = World::new(SpreadMode::Auto, 6);
    world.load([0.9, 0.1, 0.1], &[(100, &[2, 5]), (100, &[3, 6]), (100, &[4, 7])]);
    world.run(32);
    assert_eq!(world.leaders(), [1, 3, 2, 1, 3, 2]);
}

#[test]
fn auto_gathers_when_it_is_quiet_or_commits_cross_nodes() {
    let mut world = World::spread();
    assert_eq!(world.run(2000), []);
    world.load([0.1; 3], &[]);
    assert_eq!((world.run(600), world.run(1), world.counts()), (vec![], vec![Action::Gather], [3, 0, 0]));

    let mut world = World::spread();
    world.load([0.9, 0.3, 0.3], &[(100, &[2, 3]), (100, &[3, 4])]);
    assert_eq!((world.run(40), world.counts()), (vec![Action::Gather], [3, 0, 0]));
    world.load([0.9, 0.1, 0.1], &[(100, &[2]), (100, &[3]), (100, &[4])]);
    assert_eq!(world.run(590), [], "no new attempt at once");
    assert!(world.run(60).contains(&Action::Spread));
}

#[test]
fn commits_across_two_ranges_spread_over_six_nodes_but_not_over_three() {
    for (nodes, leaders) in [(3, 1), (6, 6)] {
        let mut world = World::new(SpreadMode::Auto, nodes);
        let idle = world.picture.nodes[&M];
        world.picture.nodes.extend((4..=nodes).map(|id| (NodeId(id), idle)));
        world.load([0.9, 0.1, 0.1], &[]);
        world.commits = (0..360).map(|n| [n, n / nodes].map(|n| RangeId(2 + n % nodes)).into()).collect();
        world.run(100);
        assert_eq!(BTreeSet::from_iter(world.leaders()).len(), leaders);
    }
}

#[test]
fn auto_gathers_when_spreading_has_lowered_the_throughput() {
    for (cpu, commit_rate, counts) in [(0.9, 600.0, [3, 0, 0]), (0.9, 1000.0, [1; 3]), (0.5, 300.0, [1; 3])] {
        let mut world = World::spread();
        world.picture.nodes.values_mut().for_each(|node| node.cpu = cpu);
        world.picture.commit_rate = commit_rate;
        world.run(120);
        assert_eq!(world.counts(), counts);
    }
}

#[test]
fn a_load_that_swings_moves_no_leader_twice_in_two_minutes() {
    let mut world = World::new(SpreadMode::Auto, 7);
    let (mut last_moved, mut moves) = (BTreeMap::new(), 0);
    for second in 0..2000 {
        let hot = [3 + second / 45 % 6, 3 + (second / 45 * 5 + 2) % 6].map(|range| [range]);
        world.load([0.9, 0.3, 0.3], &[(100, &[2]), (150, &hot[0]), (150, &hot[1])]);
        let before = world.picture.leaders.clone();
        world.run(1);
        for (range, _) in before.iter().filter(|(range, node)| world.picture.leaders[range] != **node) {
            assert!(last_moved.insert(*range, second).is_none_or(|last| second - last >= 120));
            moves += 1;
        }
    }
    assert!(moves > 2, "the load was evened out after the first time");
}

#[test]
fn a_pin_holds_until_it_expires() {
    for mode in [SpreadMode::Auto, SpreadMode::Always] {
        let mut world = World::new(mode, 3);
        for range in [3, 4] {
            world.planner.pin(RangeId(range), NodeId(2), Duration::ZERO);
        }
        world.run(600);
        assert_eq!(world.leaders(), [1, 2, 2]);
        world.run(1);
        assert_eq!(world.counts(), if mode == SpreadMode::Auto { [3, 0, 0] } else { [1, 1, 1] });
        assert_eq!(world.plan().wants_gateways, mode == SpreadMode::Always);
    }
}
