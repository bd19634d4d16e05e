//! Storms: faults begin at random, overlap, and end by themselves or with the storm.

use cluster::NodeId;
use cluster::driver::Event;
use storage::vfs::Faults;

use crate::host::{Ending, Process};
use crate::net::NetworkFaults;
use crate::operator::{MAX_NODES, MIN_NODES};
use crate::report::Counter;
use crate::world::{Due, MS, SECOND, Verdict, World};

/// Thousandths by which a clock may run fast or slow.
pub const MAX_DRIFT: u64 = 50;
/// A wall clock jumps by up to one of these times: 10 s, 10 minutes, a day or 60 days.
const JUMP_MILLIS: [u64; 4] = [10_000, 600_000, 86_400_000, 60 * 86_400_000];

#[derive(Clone, Copy, Debug)]
pub enum FaultKind {
    NetworkFaults,
    Partition,
    OneWay,
    Ring,
    Link,
    Muffle,
    Skew,
    Pause,
    Drift,
    Jump,
    Stall,
    Full,
    CutSoon,
    End(Ending),
    CutAll,
    RestartAround,
    HandOver,
    Split,
    MoveSpans,
    Member,
    Resize,
    LoseVoter,
    Audit,
}

/// With their weights.
const KINDS: [(FaultKind, usize); 25] = [
    (FaultKind::NetworkFaults, 10),
    (FaultKind::Partition, 6),
    (FaultKind::OneWay, 5),
    (FaultKind::Ring, 4),
    (FaultKind::Link, 5),
    (FaultKind::Muffle, 4),
    (FaultKind::Skew, 4),
    (FaultKind::Pause, 5),
    (FaultKind::Drift, 6),
    (FaultKind::Jump, 3),
    (FaultKind::Stall, 5),
    (FaultKind::Full, 7),
    (FaultKind::CutSoon, 5),
    (FaultKind::End(Ending::Kill), 4),
    (FaultKind::End(Ending::Clean), 3),
    (FaultKind::End(Ending::PowerCut), 4),
    (FaultKind::CutAll, 2),
    (FaultKind::RestartAround, 2),
    (FaultKind::HandOver, 5),
    (FaultKind::Split, 5),
    (FaultKind::MoveSpans, 10),
    (FaultKind::Member, 12),
    (FaultKind::Resize, 3),
    (FaultKind::LoseVoter, 7),
    (FaultKind::Audit, 3),
];

pub enum Fault {
    /// One of the storm that ends then.
    Next {
        storm_until: u64,
        kinds: Vec<FaultKind>,
    },
    Reconnect(Vec<(NodeId, NodeId)>),
    Unmuffle(Vec<(NodeId, NodeId)>),
    Unskew,
    Calm,
    DiskSpace(NodeId),
}

impl World {
    /// Most storms know a few kinds of fault only, which then pile up.
    pub fn storm(&mut self, micros: u64) -> Verdict {
        self.storm_until = self.now + micros;
        let share = self.pick(&[20, 40, 100]).expect("there are some");
        let chosen =
            KINDS.into_iter().filter(|(kind, _)| matches!(kind, FaultKind::Audit) || self.chance(share));
        let kinds = chosen.flat_map(|(kind, weight)| vec![kind; weight]).collect();
        self.after(0, Due::Fault(Fault::Next { storm_until: self.storm_until, kinds }));
        self.run_for(micros)
    }

    /// Ends every fault. Wall clocks are corrected but go on drifting, and nodes that are gone permanently stay so.
    pub fn heal(&mut self) {
        self.log_event(format_args!("all heals"));
        self.net.cut.clear();
        self.net.muffled.clear();
        self.net.skewed.clear();
        self.net.slow.clear();
        self.net.network_faults = NetworkFaults::default();
        for node in self.nodes() {
            let (true_millis, host) = (self.wall_millis(), self.host(node));
            host.correct_clock(true_millis);
            (host.stalled_until, host.down_until) = (0, 0);
            host.set_faults(|faults| *faults = Faults::default());
            host.process.iter_mut().for_each(|process| process.paused_until = 0);
            self.after(0, Due::Start(node));
        }
    }

    pub fn strike(&mut self, fault: Fault) -> Verdict {
        match fault {
            Fault::Next { storm_until, kinds } if self.now < storm_until => {
                let max = if self.chance(40) { 60 * MS } else { 1100 * MS };
                self.any_fault(&kinds)?;
                self.within(100..max, Due::Fault(Fault::Next { storm_until, kinds }));
            }
            Fault::Next { .. } => {}
            Fault::Reconnect(links) => self.net.cut.retain(|link| !links.contains(link)),
            Fault::Unmuffle(links) => self.net.muffled.retain(|link| !links.contains(link)),
            Fault::Unskew => self.net.skewed.clear(),
            Fault::Calm => self.net.network_faults = NetworkFaults::default(),
            Fault::DiskSpace(node) => self.host(node).set_faults(|faults| faults.space = None),
        }
        Ok(())
    }

    /// Those that are not gone permanently.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.hosts.iter().filter(|(_, host)| host.down_until != u64::MAX).map(|(node, _)| *node).collect()
    }

    /// Begins one fault of these kinds, which ends by itself.
    pub fn any_fault(&mut self, kinds: &[FaultKind]) -> Verdict {
        let anybody = self.pick(&self.nodes()).expect("a majority stays");
        let leads = |process: &&Process| !process.driver.leads().is_empty();
        let leaders: Vec<NodeId> = self.processes().filter(leads).map(|process| process.pid.node).collect();
        let node = self.pick(&leaders).filter(|_| self.chance(40)).unwrap_or(anybody);
        let max = self.pick(&[50 * MS, 700 * MS, 2 * SECOND, 5 * SECOND]).expect("there are some");
        let (lasts, kind) = (self.random(MS..max), self.pick(kinds).expect("a storm has some"));
        self.log_event(format_args!("{kind:?} at node {} for {} ms", node.0, lasts / MS));
        match kind {
            FaultKind::NetworkFaults => self.change_network_faults(lasts),
            FaultKind::Partition => self.partition(node, lasts),
            FaultKind::OneWay => self.partition_one_way(node, lasts),
            FaultKind::Ring => self.ring(lasts),
            FaultKind::Link => self.cut_link(node, lasts),
            FaultKind::Muffle => {
                let is_mute = self.chance(50);
                self.muffle(2 * lasts, |from, to| node == if is_mute { from } else { to });
            }
            FaultKind::Skew => self.skew(lasts),
            FaultKind::Pause => self.pause(node, lasts),
            FaultKind::Drift => self.drift(node),
            FaultKind::Jump => self.jump_clock(node),
            FaultKind::Stall => self.stall_disk(node, lasts),
            FaultKind::Full => self.fill_disk(node, lasts),
            FaultKind::CutSoon => self.cut_power_soon(node),
            FaultKind::End(ending) => return self.end(node, ending, lasts),
            FaultKind::CutAll => return self.cut_all(),
            FaultKind::RestartAround => return self.restart_around(node, lasts),
            FaultKind::HandOver => return self.hand_over(),
            FaultKind::Split => return self.split(),
            FaultKind::MoveSpans => return self.move_spans(),
            FaultKind::Member => return self.change_member(),
            FaultKind::Resize => {
                self.operator.nodes = self.random(MIN_NODES as u64..MAX_NODES as u64 + 1) as usize
            }
            FaultKind::LoseVoter => return self.lose_voter(),
            FaultKind::Audit => return self.audit_all(),
        }
        Ok(())
    }

    fn change_network_faults(&mut self, lasts: u64) {
        let [dropped, delayed, reordered, repeated] =
            [40, 10, 30, 30].map(|max| if self.chance(60) { self.random(1..max) } else { 0 });
        self.net.network_faults = NetworkFaults { dropped, delayed, reordered, repeated };
        self.after(lasts + SECOND, Due::Fault(Fault::Calm));
    }

    /// Cuts the links for which `is_cut` holds.
    pub fn cut(&mut self, lasts: u64, is_cut: impl Fn(NodeId, NodeId) -> bool) {
        let links = self.links(is_cut);
        self.net.cut.extend(&links);
        self.after(lasts, Due::Fault(Fault::Reconnect(links)));
    }

    /// As `cut`, for frames alone.
    pub fn muffle(&mut self, lasts: u64, is_muffled: impl Fn(NodeId, NodeId) -> bool) {
        let links = self.links(is_muffled);
        self.net.muffled.extend(&links);
        self.count(Counter::Muffled);
        self.after(lasts, Due::Fault(Fault::Unmuffle(links)));
    }

    fn links(&self, like: impl Fn(NodeId, NodeId) -> bool) -> Vec<(NodeId, NodeId)> {
        let nodes = self.nodes();
        let links = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
        links.filter(|(from, to)| from != to && like(*from, *to)).collect()
    }

    /// The followers take turns in falling behind in one range each.
    pub fn skew(&mut self, lasts: u64) {
        let Some(leader) = self.leader() else { return };
        let (node, mut ranges) =
            (leader.pid.node, Vec::from_iter(leader.driver.shared().ranges.all().into_keys()));
        rand::seq::SliceRandom::shuffle(&mut ranges[..], &mut self.rng);
        let followers = self.nodes().into_iter().filter(|other| *other != node);
        self.net.skewed.extend(followers.zip(ranges.into_iter().cycle()));
        self.count(Counter::Skewed);
        self.after(lasts, Due::Fault(Fault::Unskew));
    }

    fn side_of(&mut self, node: NodeId) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|other| *other == node || self.chance(20)).collect()
    }

    fn partition(&mut self, node: NodeId, lasts: u64) {
        let side = self.side_of(node);
        self.count(Counter::WholePartition);
        self.cut(lasts, |from, to| side.contains(&from) != side.contains(&to));
    }

    fn partition_one_way(&mut self, node: NodeId, lasts: u64) {
        let (side, is_mute) = (self.side_of(node), self.chance(50));
        self.count(Counter::OneWayPartition);
        self.cut(lasts, |from, to| side.contains(&from) == is_mute && side.contains(&to) != is_mute);
    }

    /// Each node hears its two neighbours only; of three, one is the bridge between the others.
    fn ring(&mut self, lasts: u64) {
        let mut order = self.nodes();
        rand::seq::SliceRandom::shuffle(&mut order[..], &mut self.rng);
        let place = |node| order.iter().position(|other| *other == node).unwrap_or(0);
        let closes = |apart| order.len() > 3 && apart == order.len() - 1;
        self.count(Counter::RingPartition);
        self.cut(lasts, |from, to| {
            place(from).abs_diff(place(to)) > 1 && !closes(place(from).abs_diff(place(to)))
        });
    }

    /// Cuts one link of a node, in both directions.
    fn cut_link(&mut self, node: NodeId, lasts: u64) {
        let others = Vec::from_iter(self.nodes().into_iter().filter(|other| *other != node));
        let Some(other) = self.pick(&others) else { return };
        self.count(Counter::LinkCut);
        self.cut(lasts, |from, to| [(from, to), (to, from)].contains(&(node, other)));
    }

    pub fn pause(&mut self, node: NodeId, lasts: u64) {
        let until = self.now + lasts;
        let Some(process) = &mut self.host(node).process else { return };
        process.paused_until = until;
        self.count(Counter::Pause);
    }

    /// Mostly to the very edge of what is allowed.
    fn drift(&mut self, node: NodeId) {
        let (slow, fast) = (1000 - MAX_DRIFT, 1000 + MAX_DRIFT);
        let any = self.random(slow..fast);
        self.host(node).rate = self.pick(&[slow, fast, any]).expect("there are some");
        self.count(Counter::Drift);
    }

    /// The clock stays wrong until `heal`.
    pub fn jump_clock(&mut self, node: NodeId) {
        let max = self.pick(&JUMP_MILLIS).expect("there are some");
        let millis = self.random(0..2 * max).cast_signed() - max.cast_signed();
        self.log_event(format_args!("the clock of node {} jumps by {millis} ms", node.0));
        self.host(node).jump(millis);
        self.count(Counter::WallClockJump);
    }

    pub fn stall_disk(&mut self, node: NodeId, lasts: u64) {
        self.host(node).stalled_until = self.now + lasts;
        self.count(Counter::DiskStall);
    }

    /// What the log has reserved is still its own; what it frees, somebody else takes.
    pub fn fill_disk(&mut self, node: NodeId, lasts: u64) {
        let space = if self.chance(50) { self.host(node).vfs.used() } else { 0 };
        self.host(node).set_faults(|faults| faults.space = Some(space));
        self.count(Counter::DiskFull);
        self.after(lasts + SECOND, Due::Fault(Fault::DiskSpace(node)));
    }

    /// Also in the start of a node that is down.
    fn cut_power_soon(&mut self, node: NodeId) {
        let at = self.host(node).vfs.ops() + self.random(0..12);
        self.host(node).set_faults(|faults| faults.crash_at = Some(at));
    }

    fn cut_all(&mut self) -> Verdict {
        self.count(Counter::PowerCutOfAll);
        self.nodes().into_iter().try_for_each(|node| {
            let down_for = self.random(MS..400 * MS);
            self.end(node, Ending::PowerCut, down_for)
        })
    }

    /// A node is cut off, and all that have acknowledged its lease are back at once from a crash.
    fn restart_around(&mut self, node: NodeId, lasts: u64) -> Verdict {
        self.cut(lasts, |from, to| from == node || to == node);
        let mut others = self.nodes().into_iter().filter(|other| *other != node);
        others.try_for_each(|other| self.end(other, Ending::Kill, MS))
    }

    fn hand_over(&mut self) -> Verdict {
        let Some(leader) = self.leader().map(|leader| leader.pid) else { return Ok(()) };
        self.count(Counter::HandOver);
        self.post(leader, Event::HandOver)
    }
}
