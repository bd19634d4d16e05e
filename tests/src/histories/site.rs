//! The server or the cluster under test: where it listens now, and how it is struck.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use launcher::cluster::{Cluster, FOLLOWER_READS};
use launcher::node::Node;
use launcher::wire::{Target, Wire, WireError};
use launcher::{LaunchError, Server};

use super::partition::{self, Observation, Shape};
use crate::classify::{ErrorClass, classify};

/// How long a client waits for a response before it takes the server for hanging.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a server may take to come back.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a killed node of a cluster stays away: the others have to go on without it.
const AWAY: Duration = Duration::from_millis(1500);
/// How long a node is paused: longer than a lease and an epoch last.
const PAUSE: Duration = Duration::from_secs(3);

/// What is done to a site while transactions run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// kill -9, and a new start on the same data. In a cluster it hits the leader twice, then a follower.
    Kill,
    /// SIGSTOP, then SIGCONT, for the nodes of a cluster in turn.
    Pause,
    /// The leader of every range with rows moves to the next node.
    Transfer,
    Partition(Shape),
}

/// A server whose address changes when it is restarted, or the nodes of a cluster.
pub struct Site {
    targets: Mutex<Vec<Target>>,
    /// Counts the attempts to connect, which go round the targets.
    iteration: AtomicUsize,
    own: Mutex<Own>,
}

enum Own {
    Nothing,
    Server(Node, Server),
    Cluster(Struck),
}

/// A cluster and what was done to it.
struct Struck {
    cluster: Cluster,
    kills: usize,
    pauses: usize,
    cuts: Vec<Observation>,
    /// The last sample of each node's count of follower reads, which restarts with the node.
    samples: BTreeMap<usize, u64>,
    follower_reads: u64,
}

impl Site {
    /// A server that somebody else runs: it cannot be killed.
    pub fn at(target: Target) -> Site {
        Site::new(vec![target], Own::Nothing)
    }

    /// Starts a node of our own.
    pub fn start(node: Node) -> Result<Site, LaunchError> {
        let server = node.start()?;
        Ok(Site::new(vec![server.target.clone()], Own::Server(node, server)))
    }

    /// Bootstraps a cluster of our own.
    pub fn bootstrap(mut cluster: Cluster) -> Result<Site, LaunchError> {
        cluster.bootstrap()?;
        let targets = cluster.targets();
        let samples = BTreeMap::new();
        let struck = Struck { cluster, kills: 0, pauses: 0, cuts: vec![], samples, follower_reads: 0 };
        Ok(Site::new(targets, Own::Cluster(struck)))
    }

    fn new(targets: Vec<Target>, own: Own) -> Site {
        Site { targets: Mutex::new(targets), iteration: AtomicUsize::new(0), own: Mutex::new(own) }
    }

    /// Whether there are several nodes to connect to.
    pub fn is_cluster(&self) -> bool {
        held(&self.targets).len() > 1
    }

    /// Does it, and returns when all is well again.
    pub fn strike(&self, fault: Fault) -> Result<(), String> {
        let mut own = held(&self.own);
        own.sample()?;
        match (&mut *own, fault) {
            (Own::Server(node, server), Fault::Kill) => {
                server.kill();
                *server = node.start()?;
                *held(&self.targets) = vec![server.target.clone()];
            }
            (Own::Cluster(struck), Fault::Kill) => struck.kill()?,
            (Own::Cluster(struck), Fault::Pause) => struck.pause()?,
            (Own::Cluster(_), Fault::Transfer) => self.transfer_leaders()?,
            (Own::Cluster(Struck { cluster, cuts, .. }), Fault::Partition(shape)) => {
                let iteration = cuts.iter().filter(|observation| observation.shape == shape).count();
                cuts.push(partition::strike(cluster, shape, iteration)?);
            }
            (Own::Nothing, _) => return Err("only a server of our own can be struck".into()),
            (Own::Server(..), _) => return Err(format!("{fault:?} needs a cluster")),
        }
        Ok(own.sample()?)
    }

    fn transfer_leaders(&self) -> Result<(), String> {
        self.administer(
            "SELECT pg_move_leader(id, voters[array_position(voters, leader) % cardinality(voters) + 1]) \
             FROM pg_ranges WHERE id > 2 AND tables <> '{}'",
        )
    }

    /// Gives a table a range from each of these values on.
    pub fn split(&self, table: &str, values: impl Iterator<Item = u64>) -> Result<(), String> {
        values
            .into_iter()
            .try_for_each(|value| self.administer(&format!("SELECT pg_split_range('{table}', {value})")))
    }

    /// Repeats a statement while the cluster refuses it for now, as it does during a split or after a failover.
    fn administer(&self, statement: &str) -> Result<(), String> {
        let began = Instant::now();
        let passes =
            |error: &WireError| error.sqlstate() == Some("55000") || classify(error) != ErrorClass::Fault;
        loop {
            match self.connect().and_then(|mut wire| wire.simple(statement)) {
                Err(error) if passes(&error) && began.elapsed() < RESTART_TIMEOUT => {
                    std::thread::sleep(Duration::from_millis(50));
                }
                ended => return ended.map(drop).map_err(|error| format!("{statement}: {error}")),
            }
        }
    }

    /// What the clients met during each cut so far.
    pub fn cuts(&self) -> Vec<Observation> {
        match &*held(&self.own) {
            Own::Cluster(struck) => struck.cuts.clone(),
            Own::Nothing | Own::Server(..) => Vec::new(),
        }
    }

    /// Statements that ran on followers, summed over all nodes and their restarts.
    pub fn follower_reads(&self) -> Result<u64, LaunchError> {
        let mut own = held(&self.own);
        own.sample()?;
        match &*own {
            Own::Cluster(struck) => Ok(struck.follower_reads),
            Own::Nothing | Own::Server(..) => Ok(0),
        }
    }

    /// Connects to the next node that takes a client, and waits for a server that is being restarted.
    pub fn connect(&self) -> Result<Wire, WireError> {
        let began = Instant::now();
        let mut iteration = self.iteration.fetch_add(1, Ordering::Relaxed);
        loop {
            let targets = held(&self.targets).clone();
            match Wire::connect(&targets[iteration % targets.len()], RESPONSE_TIMEOUT) {
                Err(error) if classify(&error) == ErrorClass::Gone && began.elapsed() < RESTART_TIMEOUT => {
                    std::thread::sleep(Duration::from_millis(10));
                }
                other => return other,
            }
            iteration += 1;
        }
    }
}

impl Own {
    /// Adds what the nodes have counted since the last sample. What precedes a counter's restart is lost.
    fn sample(&mut self) -> Result<(), LaunchError> {
        let Own::Cluster(struck) = self else { return Ok(()) };
        for at in struck.cluster.nodes() {
            let now = struck.cluster.metrics(at)?.count(FOLLOWER_READS).unwrap_or(0);
            let last = struck.samples.insert(at, now).unwrap_or(0);
            struck.follower_reads += now.checked_sub(last).unwrap_or(now);
        }
        Ok(())
    }
}

impl Struck {
    fn kill(&mut self) -> Result<(), LaunchError> {
        let leader = self.cluster.wait_healthy()?;
        let victim = if self.kills % 3 == 2 { self.cluster.next(leader) } else { leader };
        self.kills += 1;
        self.samples.remove(&victim);
        self.cluster.kill(victim)?;
        std::thread::sleep(AWAY);
        self.cluster.start(victim)?;
        self.cluster.wait_healthy().map(drop)
    }

    fn pause(&mut self) -> Result<(), LaunchError> {
        self.cluster.wait_healthy()?;
        let victim = self.cluster.server(self.pauses % self.cluster.nodes().len())?;
        self.pauses += 1;
        victim.signal(libc::SIGSTOP);
        std::thread::sleep(PAUSE);
        victim.signal(libc::SIGCONT);
        self.cluster.wait_healthy().map(drop)
    }
}

/// A thread that panicked ends the run by itself; what it held is whole.
pub(super) fn held<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
