use super::tolerance_log::Line;
use super::*;
use crate::descriptor::{Placed, Replica, Role};
use crate::keys;

/// Node 1 is the meta leader, and range 1 is the only global range.
struct Picture {
    nodes: ObservedNodes,
    ranges: Vec<ObservedRange>,
}

/// A word is a range, with a letter for each node: `v`oter, voter that is `b`ehind, `l`earner, `i`ncoming, `o`utgoing, or `-`.
fn picture(words: &str) -> Picture {
    let ranges = Vec::from_iter(words.split(' ').zip(1..).map(|(word, id)| range(RangeId(id), word)));
    let node = ObservedNode {
        state: MemberState::Active,
        is_live: true,
        is_silent: false,
        has_full_disk: false,
        keeps_up: true,
        lag: Some(Lag::default()),
        missing: BTreeSet::new(),
        successor: None,
    };
    Picture {
        nodes: ranges[0].descriptor.replicas.iter().map(|it| (it.node, node.clone())).collect(),
        ranges,
    }
}

fn range(id: RangeId, word: &str) -> ObservedRange {
    let (mut replicas, mut lagging) = (vec![], vec![]);
    for (letter, node) in word.chars().zip((1..).map(NodeId)).filter(|(letter, _)| *letter != '-') {
        let role = match letter {
            'l' => Role::Learner,
            'i' => Role::Incoming,
            'o' => Role::Outgoing,
            _ => Role::Voter,
        };
        replicas.push(Replica { node, replica: node.0, role });
        if letter == 'b' {
            lagging.push(ReplicaLag { node, lag: Lag { entries: 2, bytes: 100 }, is_behind: true });
        }
    }
    let placed = (id != keys::META).then(Placed::default);
    ObservedRange {
        leader: placed.map(|_| replicas[0].node),
        descriptor: Arc::new(Descriptor {
            replicas,
            placed,
            ..Descriptor::first(id, keys::tables(), NodeId(1))
        }),
        replication: if placed.is_some() { Replication::Reported(lagging) } else { Replication::Global },
    }
}

impl Picture {
    fn with(mut self, node: u64, change: impl FnOnce(&mut ObservedNode)) -> Picture {
        change(self.nodes.get_mut(&NodeId(node)).unwrap());
        self
    }

    fn down(self, node: u64) -> Picture {
        self.with(node, |it| it.is_live = false)
    }

    fn replaced(self, node: u64, by: u64) -> Picture {
        self.with(node, |it| (it.state, it.successor) = (MemberState::Decommissioning, Some(NodeId(by))))
    }

    fn health(&self) -> Health {
        assess(NodeId(1), &self.nodes, &self.ranges)
    }

    /// The nodes that can stop, those that the placed ranges do not call ready, and how many may fail.
    fn signals(&self) -> (Vec<u64>, Vec<u64>, u64) {
        let health = self.health();
        let stoppable = health.nodes.keys().filter(|id| health.can_stop(**id).is_ok());
        let waiting = health.nodes.iter().filter(|(_, node)| node.readiness != Readiness::Ready);
        (
            stoppable.map(|id| id.0).collect(),
            waiting.map(|(id, _)| id.0).collect(),
            health.failure_tolerance().current,
        )
    }
}

#[test]
fn a_voter_counts_only_while_it_could_hold_a_commit() {
    assert_eq!(picture("vvv vvv").signals(), (vec![1, 2, 3], vec![], 1));
    assert_eq!(picture("vvv vvb").signals(), (vec![3], vec![3], 0));
    assert_eq!(
        picture("vvv vvv").with(3, |it| it.missing = [RangeId(2)].into()).signals(),
        (vec![3], vec![3], 0)
    );
    assert_eq!(picture("vvv vvv").with(3, |it| it.keeps_up = false).signals(), (vec![3], vec![], 0));
    assert_eq!(picture("vvvl -vvv").with(4, |it| it.has_full_disk = true).signals(), (vec![1, 4], vec![], 0));
    assert_eq!(picture("vvv").with(3, |it| it.is_silent = true).signals(), (vec![3], vec![], 0));
    assert_eq!(picture("vvv -v-").signals(), (vec![1, 3], vec![], 0));
}

#[test]
fn lag_is_the_sum_over_all_ranges() {
    let health = picture("vvv vvb vvb").with(3, |it| it.lag = Some(Lag { entries: 1, bytes: 1 })).health();
    assert_eq!(health.nodes[&NodeId(3)].lag, Some(Lag { entries: 5, bytes: 201 }));
    assert_eq!(
        health.can_stop(NodeId(1)).unwrap_err(),
        "range 2 needs it: of its 3 voters these are catching up: 3"
    );
}

#[test]
fn a_successor_waits_until_its_predecessor_has_no_vote() {
    for words in ["vvlv vvv-", "vvlv vvvl", "vvlv vvoi"] {
        assert_eq!(picture(words).replaced(3, 4).signals(), (vec![3, 4], vec![4], 0), "{words}");
    }
    assert_eq!(picture("vvlv vvlv").replaced(3, 4).signals(), (vec![1, 2, 3, 4], vec![], 1));
    assert_eq!(
        picture("vvlvvv vvvl--").replaced(3, 6).signals().1,
        [6],
        "node 4 repairs it, and stays ready"
    );
}

#[test]
fn an_unavailable_range_keeps_its_survivors_running_and_ready() {
    let lost = picture("vvvlvv -lbvv-").replaced(4, 6).down(5);
    assert_eq!(lost.health().ranges[&RangeId(2)].availability, Availability::Unavailable);
    assert_eq!(lost.signals(), (vec![1, 6], vec![], 0));
}

#[test]
fn a_range_without_a_report_forbids_a_stop() {
    for (replication, readiness, why) in [
        (Replication::Pending, Readiness::Undecided, "its leader has not reported on its replicas"),
        (Replication::Unreported, Readiness::Ready, "its leader has not reported on its replicas"),
        (Replication::Leaderless, Readiness::Ready, "it has no leader"),
    ] {
        let mut picture = picture("vvv vvv");
        picture.ranges[1].replication = replication;
        assert_eq!(picture.health().can_stop(NodeId(2)), Err(format!("range 2 needs it: {why}")));
        assert_eq!(picture.health().nodes[&NodeId(2)].readiness, readiness);
    }
}

#[test]
fn lag_never_takes_all_nodes_out_of_a_load_balancer() {
    assert_eq!(picture("vvv bvv vbv").signals(), (vec![], vec![1, 2], 0));
    assert_eq!(picture("vvv bvv vbv vvb").signals(), (vec![], vec![2, 3], 0));
}

#[test]
fn a_drain_waits_only_for_leaders_that_can_move() {
    assert_eq!(picture("vvv vvv v-- vbb").health().nodes[&NodeId(1)].movable_leaders, 1);
}

#[test]
fn a_lasting_fall_of_the_tolerance_is_logged_once() {
    let mut log = ToleranceLog::default();
    let mut lines = |words: &str, checks: usize| {
        let tolerance = picture(words).health().failure_tolerance();
        Vec::from_iter((0..checks).flat_map(|_| log.lines(&tolerance)))
    };
    assert!(lines("vvvvv", 5).is_empty());
    let warnings = [
        "placed ranges lower the failures that the cluster survives from 2 to 1; to survive 2, all data needs replicas = 5",
        "the number of nodes that may fail has fallen from 2 to 1 (range 2: it has 3 voters)",
    ];
    assert_eq!(lines("vvvvv vvv--", 5), warnings.map(|text| Line::Warning(text.to_owned())));
    assert!(lines("vvvvv vvb--", 2).is_empty());
    assert_eq!(
        lines("vvvvv vvvvv", 5),
        [Line::Info("the number of nodes that may fail has risen from 1 to 2".to_owned())]
    );
}
