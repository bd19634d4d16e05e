//! The faults. Each one undoes its damage before it returns, so that the cluster must recover by itself.

use std::thread::sleep;
use std::time::Duration;

use clap::ValueEnum;
use launcher::network::Link;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::operator::Operator;
use super::session::Failure;
use super::workloads::{ROWS, TRUNCATING_CLIENT};
use crate::disk::DiskFault;

/// The ranges of a truncated table split and merge within about this time.
const MERGE_TIME: Duration = Duration::from_secs(3);
/// A range rejects a split or a new leader while it changes, and a merge may have removed it.
const RANGE_HAS_CHANGED: [&str; 2] = ["55000", "42704"];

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
    /// A node is cut off from all others or from half of them. It needs root and iproute2.
    Partition,
    /// The disk of one node or of all nodes is full, with or without the reserve.
    FullDisk,
    /// Two nodes in turn restart with empty volumes, each as soon as the health signals allow it.
    Wipe,
    /// kill -9 of the only node of a table with `replicas = 1`. All other data must stay usable.
    LoseRange,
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
                sleep(hold);
                Ok(self.cluster.start(node)?)
            }
            Fault::Terminate => self.terminate(node, hold),
            Fault::Pause => {
                self.cluster.server(node)?.signal(libc::SIGSTOP);
                sleep(hold);
                self.cluster.server(node)?.signal(libc::SIGCONT);
                Ok(())
            }
            Fault::Crash => self.crash(strike),
            Fault::Partition => self.partition(strike),
            Fault::FullDisk => self.fill_disks(strike),
            Fault::Wipe => [node, self.cluster.next(node)].into_iter().try_for_each(|at| self.wipe(at)),
            Fault::LoseRange => self.lose_range(strike),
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
        sleep(hold);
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

    fn partition(&mut self, mut strike: Strike) -> Result<(), String> {
        let node = strike.node;
        let others = self.cluster.nodes().filter(|at| *at != node).step_by(strike.rng.random_range(1..=2));
        let links: Vec<_> =
            others.flat_map(|at| [Link { from: at, to: node }, Link { from: node, to: at }]).collect();
        let network = self.cluster.network().ok_or("only nodes in namespaces can be cut apart")?;
        network.cut(&links)?;
        sleep(strike.hold);
        Ok(network.heal(&links)?)
    }

    fn fill_disks(&mut self, mut strike: Strike) -> Result<(), String> {
        let fault = if strike.rng.random() { DiskFault::Low } else { DiskFault::Full };
        let nodes: Vec<usize> =
            if strike.rng.random() { self.cluster.nodes().collect() } else { vec![strike.node] };
        nodes.iter().try_for_each(|at| self.disks.inject(*at, fault))?;
        self.wait(|operator| {
            let unaware = nodes.iter().find(|at| !operator.disks.has_struck(**at, fault));
            unaware.map(|at| format!("node {} has not noticed its full disk", at + 1))
        })?;
        sleep(strike.hold);
        nodes.iter().try_for_each(|at| self.disks.release(*at, fault))
    }

    fn wipe(&mut self, at: usize) -> Result<(), String> {
        self.wait_can_stop(at)?;
        self.cluster.wipe(at)?;
        Ok(self.cluster.start(at)?)
    }

    fn lose_range(&mut self, mut strike: Strike) -> Result<(), String> {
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
        sleep(strike.hold);
        self.wait_steps(|client| !client.needs_scratch)
            .map_err(|why| format!("without node {}: {why}", at + 1))?;
        self.cluster.start(at)?;

        self.session.apply("ALTER TABLE scratch RESET (replicas)", &[])?;
        self.session.wait_until("SELECT min(cardinality(voters)) >= 3 FROM pg_ranges")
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
