//! What the loss of a node costs the clients of a cluster, and that it costs them no commit.
//!
//! 1. [`run`] bootstraps three nodes and sends transfers through all of them ([`crate::load::paced`]), at the rate that
//!    [`pace`] finds for a share of the machine's CPUs.
//! 2. [`rounds`] strikes a node, brings it back and waits until the cluster is healthy; [`crate::disk`] makes syncs hang.
//!    `manual` trusts `/ready` instead, as an operator does. `transfers` strikes no node, and moves the leaders of ranges.
//! 3. [`times`] reads from the acknowledged commits when writes resumed and how long they paused.
//! 4. At the end [`crate::load::verify`] demands every acknowledged transfer, and balances that fit the ledger.
//!
//! `src/commands/failover.rs` is the command.

mod manual;
pub mod pace;
pub mod rounds;
pub mod times;
mod transfers;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use launcher::cluster::Cluster;
use launcher::phantomdb::Phantomdb;

use crate::disk::Disks;
use crate::load::paced::{Paced, Reconnect, Seen};
use crate::load::{self, Memory};
use pace::Pace;
use rounds::{Outage, Stage};

const NODES: usize = 3;

/// What happens in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    /// kill -9 of the leader, and its restart when writes have resumed.
    Kill,
    /// SIGSTOP of the leader, later SIGCONT.
    Stop,
    /// The leader's fsync and fdatasync hang for a while.
    Hang,
    /// SIGTERM and restart of each node in turn.
    Roll,
    /// kill -9 of a follower, and its restart.
    Follower,
    /// As `roll`, but waiting only for /ready, with a node behind a slow link and an idle transaction.
    Manual,
    /// As `roll`, from the previous release to this binary. Until the last round, two of the nodes go back and forth.
    Upgrade,
    /// The leader of one range moves to another node.
    Transfer,
}

impl Fault {
    /// Whether nodes end by SIGTERM.
    pub fn is_planned(self) -> bool {
        matches!(self, Fault::Roll | Fault::Manual | Fault::Upgrade)
    }
}

/// The rounds of one kind of fault.
#[derive(Clone, Debug)]
pub struct Plan {
    pub fault: Fault,
    /// For `upgrade`: the binary that the nodes change to. They begin with the model's.
    pub newer: PathBuf,
    pub rounds: u32,
    pub clients: usize,
    pub pace: Pace,
    /// How long a stopped node stays so and a disk hangs, at least.
    pub hold: Duration,
}

/// What they showed.
#[derive(Debug)]
pub struct Report {
    /// One for each node that was struck.
    pub outages: Vec<Outage>,
    pub seen: Seen,
    /// Transfers a second that were requested.
    pub rate: f64,
    /// The share of all CPUs that nodes and clients used before the first fault.
    pub cpu_share: f64,
    pub taken: Duration,
}

/// Runs the rounds on a fresh cluster. Fails if data is wrong or the cluster does not come back, never for a time.
pub fn run(model: &Phantomdb, plan: &Plan) -> Result<Report, String> {
    let began = Instant::now();
    let disks = Disks::new(&model.data_dir)?;
    let mut cluster = Cluster::new(model, NODES, None)?;
    if plan.fault == Fault::Hang {
        cluster.nodes().for_each(|at| cluster.node(at).environment.extend(disks.environment(at)));
    }
    if plan.fault == Fault::Manual {
        cluster.throttle(manual::SLOW_NODE, manual::LINK_BYTES_PER_SECOND)?;
    }
    cluster.bootstrap()?;
    load::setup(&cluster.target(0), plan.clients).map_err(|error| format!("making the tables: {error}"))?;
    let reconnect = if plan.fault.is_planned() { Reconnect::Next } else { Reconnect::Same };
    let load = Paced::new(cluster.targets(), reconnect, plan.pace.first_interval(plan.clients));
    let mut memory = Memory::new(plan.clients);
    let (cluster, rate, cpu_share, outages) = std::thread::scope(|scope| {
        let load = &load;
        for (id, state) in memory.workers.iter_mut().enumerate() {
            scope.spawn(move || load.work(id, state));
        }
        // The cluster is moved in: a failure kills it, and so frees the clients that wait for a stopped node.
        let mut stage = Stage { cluster, disks, load, plan };
        let (rate, cpu_share) = plan.pace.settle(load, plan.clients);
        let outages = match plan.fault {
            Fault::Manual => stage.restart_by_the_manual(),
            Fault::Transfer => stage.transfer_leaders(),
            _ => stage.play(),
        };
        load.stop();
        outages.map(|outages| (stage.cluster, rate, cpu_share, outages))
    })?;
    let verdict = load::verify(&cluster.target(0), &mut memory);
    let faults = verdict.map_err(|error| format!("reading the bank: {error}"))?.faults;
    if !faults.is_empty() {
        return Err(format!("wrong data:\n  {}", faults.join("\n  ")));
    }
    let seen = std::mem::take(&mut *load.seen());
    Ok(Report { outages, seen, rate, cpu_share, taken: began.elapsed() })
}
