//! The faults. Each one undoes its damage before it returns, so that the cluster must recover by itself.
//!
//! A fault that leaves a healthy majority lasts by `Operator::hold`, which demands progress of that majority.

use std::thread::sleep;
use std::time::Duration;

use clap::ValueEnum;
use launcher::network::Link;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::operator::Operator;
use super::session::Failure;
use super::workloads::{ROWS, TRUNCATING_CLIENT};
use crate::clock::true_time;
use crate::disk::DiskFault;

/// The ranges of a truncated table split and merge within about this time.
const MERGE_TIME: Duration = Duration::from_secs(3);
/// A range rejects a split or a new leader while it changes, and a merge may have removed it.
pub(super) const RANGE_HAS_CHANGED: [&str; 2] = ["55000", "42704"];
/// A clock jumps by a number of seconds up to this one, which is 30 days. All orders of magnitude are equally likely.
const MAX_JUMP_SECONDS: f64 = 30.0 * 86_400.0;
/// Garbage collection must pass a time that lies this long after the loss of a range.
const COLLECTION_MARGIN: Duration = Duration::from_secs(3);
const SAFE_POINT: &str = "phantomdb_gc_safe_point_seconds";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    /// kill -9 of a node.
    Kill,
    /// SIGTERM of a node.
    Terminate,
    /// SIGSTOP of a node.
    Pause,
    /// kill -9 of all nodes at once, while ranges split and merge.
    Crash,
    /// A node is cut off from all others. It needs root and iproute2.
    Partition,
    /// Some links between two groups of nodes are cut, in one direction or in both. It needs root and iproute2.
    CutLinks,
    /// The wall clock of a node jumps ahead or back, and is then corrected.
    Clock,
    /// No sync of a node returns, while its process and its network go on.
    HungDisk,
    /// The disk of one node or of all nodes is full, with or without the reserve.
    FullDisk,
    /// Two nodes in turn restart with empty volumes, each as soon as the health signals allow it.
    Wipe,
    /// kill -9 of the only node of a table with `replicas = 1`. All other data must stay usable.
    LoseRange,
    /// The same, until garbage collection has passed the time of the loss.
    LoseRangeForLong,
    /// A table splits at a random key.
    Split,
    /// Each placed range gets a random leader.
    MoveLeaders,
    /// A table gets another number of replicas.
    Replicas,
}

/// The random choices for one fault.
pub(super) struct Strike {
    pub(super) node: usize,
    pub(super) hold: Duration,
    pub(super) table: &'static str,
    pub(super) rng: StdRng,
}

impl Operator<'_> {
    pub(super) fn inject(&mut self, fault: Fault, mut strike: Strike) -> Result<(), String> {
        let Strike { node, hold, table, .. } = strike;
        match fault {
            Fault::Kill => {
                self.cluster.kill(node)?;
                self.hold(&[node], hold)?;
                Ok(self.cluster.start(node)?)
            }
            Fault::Terminate => self.terminate(node, hold),
            Fault::Pause => {
                self.cluster.server(node)?.signal(libc::SIGSTOP);
                self.hold(&[node], hold)?;
                self.cluster.server(node)?.signal(libc::SIGCONT);
                Ok(())
            }
            Fault::Crash => self.crash(strike),
            Fault::Partition => self.partition(strike),
            Fault::CutLinks => self.cut_links(strike),
            Fault::Clock => self.jump_clock(strike),
            Fault::HungDisk => self.damage_disks(&[node], DiskFault::Hang, hold),
            Fault::FullDisk => self.fill_disks(strike),
            Fault::Wipe => [node, self.cluster.next(node)].into_iter().try_for_each(|at| self.wipe(at)),
            Fault::LoseRange | Fault::LoseRangeForLong => self.lose_range(fault, strike),
            Fault::Split => {
                let key = strike.rng.random_range(0..ROWS);
                self.session.apply(&format!("SELECT pg_split_range('{table}', {key})"), &RANGE_HAS_CHANGED)
            }
            Fault::MoveLeaders => self.move_leaders(strike),
            Fault::Replicas => {
                let replicas = ["3", "3", "5", "all"][strike.rng.random_range(0..4_usize)];
                self.session.apply(&format!("ALTER TABLE {table} SET (replicas = {replicas})"), &[])
            }
        }
    }

    fn terminate(&mut self, at: usize, hold: Duration) -> Result<(), String> {
        let status = self.cluster.terminate(at)?;
        if !status.success() {
            return Err(format!("node {} ended with {status}", at + 1));
        }
        self.hold(&[at], hold)?;
        Ok(self.cluster.start(at)?)
    }

    fn crash(&mut self, mut strike: Strike) -> Result<(), String> {
        self.wait_steps(|client| client.name == TRUNCATING_CLIENT)?;
        sleep(MERGE_TIME.mul_f64(strike.rng.random()));
        // All nodes stop first, so that none reacts to the death of another.
        for at in self.cluster.nodes() {
            self.cluster.server(at)?.signal(libc::SIGSTOP);
        }
        self.cluster.nodes().try_for_each(|at| self.cluster.kill(at))?;
        Ok(self.cluster.nodes().try_for_each(|at| self.cluster.start(at))?)
    }

    fn partition(&mut self, strike: Strike) -> Result<(), String> {
        let node = strike.node;
        let others = self.cluster.nodes().filter(|at| *at != node);
        let links: Vec<_> =
            others.flat_map(|at| [Link { from: at, to: node }, Link { from: node, to: at }]).collect();
        self.cut(&links, &[node], strike.hold)
    }

    /// One node keeps all its links, and so can lead. No link within a group is cut, so two of any three voters reach each other.
    fn cut_links(&mut self, strike: Strike) -> Result<(), String> {
        let Strike { node, hold, mut rng, .. } = strike;
        let mut others: Vec<usize> = self.cluster.nodes().filter(|at| *at != node).collect();
        others.shuffle(&mut rng);
        others.pop();
        let (near, far) = others.split_at(rng.random_range(0..others.len()));
        let mut links: Vec<Link> = vec![];
        for (&from, &to) in [&node].into_iter().chain(near).flat_map(|at| far.iter().map(move |to| (at, to)))
        {
            if links.is_empty() || rng.random_bool(0.7) {
                let both = [Link { from, to }, Link { from: to, to: from }];
                let count = rng.random_range(1..=2);
                links.extend(both.sample(&mut rng, count));
            }
        }
        let ends: Vec<usize> = links.iter().flat_map(|link| [link.from, link.to]).collect();
        self.cut(&links, &ends, hold).map_err(|why| format!("without {links:?}, counted from 0: {why}"))
    }

    fn cut(&mut self, links: &[Link], affected: &[usize], hold: Duration) -> Result<(), String> {
        const NO_NETWORK: &str = "only nodes in namespaces can be cut apart";
        self.cluster.network().ok_or(NO_NETWORK)?.cut(links)?;
        self.hold(affected, hold)?;
        Ok(self.cluster.network().ok_or(NO_NETWORK)?.heal(links)?)
    }

    fn jump_clock(&mut self, strike: Strike) -> Result<(), String> {
        let Strike { node, hold, mut rng, .. } = strike;
        let seconds = MAX_JUMP_SECONDS.powf(rng.random()) as i32 * if rng.random() { 1 } else { -1 };
        self.lead_probes(node)?;
        self.clocks.set(node, seconds)?;
        self.wait(|operator| {
            (!operator.clocks.has_struck(node)).then(|| format!("node {} has not read its clock", node + 1))
        })?;
        self.hold(&[node], hold).map_err(|why| format!("with a clock that is {seconds} s ahead: {why}"))?;
        self.clocks.set(node, 0)
    }

    fn fill_disks(&mut self, mut strike: Strike) -> Result<(), String> {
        let fault = if strike.rng.random() { DiskFault::Low } else { DiskFault::Full };
        let nodes: Vec<usize> =
            if strike.rng.random_bool(0.3) { self.cluster.nodes().collect() } else { vec![strike.node] };
        self.damage_disks(&nodes, fault, strike.hold)
    }

    fn damage_disks(&mut self, nodes: &[usize], fault: DiskFault, hold: Duration) -> Result<(), String> {
        if let [node] = nodes {
            self.lead_probes(*node)?;
        }
        nodes.iter().try_for_each(|at| self.disks.inject(*at, fault))?;
        self.wait(|operator| {
            let unaware = nodes.iter().find(|at| !operator.disks.has_struck(**at, fault));
            unaware.map(|at| format!("node {} has not met the disk fault {fault:?}", at + 1))
        })?;
        self.hold(nodes, hold).map_err(|why| format!("with the disk fault {fault:?}: {why}"))?;
        nodes.iter().try_for_each(|at| self.disks.release(*at, fault))
    }

    fn wipe(&mut self, at: usize) -> Result<(), String> {
        self.wait_can_stop(at)?;
        self.cluster.wipe(at)?;
        Ok(self.cluster.start(at)?)
    }

    fn lose_range(&mut self, fault: Fault, mut strike: Strike) -> Result<(), String> {
        let ids = self.cluster.nodes().map(|at| self.node_id(at)).collect::<Result<Vec<_>, _>>()?;
        self.session.apply("ALTER TABLE scratch SET (replicas = 1)", &[])?;
        // Any range with one voter may be lost, because only `scratch` has asked for that.
        let id = self.session.retry(|session| {
            let sql =
                "SELECT voters[1] FROM pg_ranges WHERE cardinality(voters) = 1 AND state = 'ok' ORDER BY id";
            let id = session.column::<u64>(sql)?.choose(&mut strike.rng).copied();
            id.ok_or_else(|| Failure::Pending("a range with one voter".into()))
        })?;
        let at = ids.iter().position(|it| *it == id).ok_or_else(|| format!("no node has the id {id}"))?;

        self.cluster.kill(at)?;
        self.go_on_without(at, fault, strike.hold)
            .map_err(|why| format!("without node {}: {why}", at + 1))?;
        self.cluster.start(at)?;

        self.session.apply("ALTER TABLE scratch RESET (replicas)", &[])?;
        self.session.wait_until("SELECT min(cardinality(voters)) >= 3 FROM pg_ranges")
    }

    fn go_on_without(&mut self, lost: usize, fault: Fault, hold: Duration) -> Result<(), String> {
        let goal = (true_time() + COLLECTION_MARGIN).as_secs();
        self.hold(&[lost], hold)?;
        self.wait_steps(|client| !client.needs_scratch && client.probes != Some(lost))?;
        if fault != Fault::LoseRangeForLong {
            return Ok(());
        }
        self.wait(|Operator { cluster, .. }| {
            let others = cluster.nodes().filter(|at| *at != lost);
            let reached = others.filter_map(|at| cluster.metrics(at).ok()?.count(SAFE_POINT).ok()).max();
            (reached < Some(goal)).then(|| format!("garbage collection is at {reached:?}, and not at {goal}"))
        })
    }

    fn move_leaders(&mut self, mut strike: Strike) -> Result<(), String> {
        let offset: u8 = strike.rng.random();
        let sql = format!(
            "SELECT format('SELECT pg_move_leader(%s, %s)', id, voters[1 + (id::int + {offset}) % cardinality(voters)]) \
             FROM pg_ranges WHERE placement <> 'global'"
        );
        let moves: Vec<String> = self.session.retry(|session| session.column(&sql))?;
        moves.iter().try_for_each(|sql| self.session.apply(sql, &RANGE_HAS_CHANGED))
    }
}
