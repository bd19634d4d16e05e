//! The server or the cluster under test: where it listens now, and how it is struck.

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

/// What is done to a site while transactions run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// kill -9, and a new start on the same data. In a cluster it hits the leader twice, then a follower.
    Kill,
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
    cuts: Vec<Observation>,
    /// What nodes had counted when they were killed.
    earlier_follower_reads: u64,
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
        Ok(Site::new(
            targets,
            Own::Cluster(Struck { cluster, kills: 0, cuts: vec![], earlier_follower_reads: 0 }),
        ))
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
        match (&mut *held(&self.own), fault) {
            (Own::Server(node, server), Fault::Kill) => {
                server.kill();
                *server = node.start()?;
                *held(&self.targets) = vec![server.target.clone()];
            }
            (Own::Cluster(struck), Fault::Kill) => struck.kill()?,
            (Own::Cluster(Struck { cluster, cuts, .. }), Fault::Partition(shape)) => {
                let iteration = cuts.iter().filter(|observation| observation.shape == shape).count();
                cuts.push(partition::strike(cluster, shape, iteration)?);
            }
            (Own::Nothing, _) => return Err("only a server of our own can be struck".into()),
            (Own::Server(..), Fault::Partition(_)) => return Err("only a cluster can be cut apart".into()),
        }
        Ok(())
    }

    /// What the clients met during each cut so far.
    pub fn cuts(&self) -> Vec<Observation> {
        match &*held(&self.own) {
            Own::Cluster(struck) => struck.cuts.clone(),
            Own::Nothing | Own::Server(..) => Vec::new(),
        }
    }

    /// Statements that followers have run for a leader so far.
    pub fn follower_reads(&self) -> Result<u64, LaunchError> {
        match &*held(&self.own) {
            Own::Cluster(struck) => Ok(struck.earlier_follower_reads + struck.cluster.total(FOLLOWER_READS)?),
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

impl Struck {
    fn kill(&mut self) -> Result<(), LaunchError> {
        let leader = self.cluster.wait_healthy()?;
        let victim = if self.kills % 3 == 2 { self.cluster.next(leader) } else { leader };
        self.kills += 1;
        self.earlier_follower_reads += self.cluster.metrics(victim)?.count(FOLLOWER_READS)?;
        self.cluster.kill(victim)?;
        std::thread::sleep(AWAY);
        self.cluster.start(victim)?;
        self.cluster.wait_healthy().map(drop)
    }
}

/// A thread that panicked ends the run by itself; what it held is whole.
fn held<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
