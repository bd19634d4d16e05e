//! One run, from the start of the cluster to the search of its logs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bench::report::say;
use clap::{Args, ValueEnum};
use launcher::cluster::{self, Cluster};
use launcher::network::Network;
use launcher::running::files_below;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::clients::{Client, Clients};
use super::faults::{Fault, Strike};
use super::operator::Operator;
use super::progress;
use super::restores::Restores;
use super::session::{Failure, Session, WAIT_TIMEOUT};
use super::workloads::{Checksums, WorkloadKind, Workloads};
use crate::backups::Harness;
use crate::clock::Clocks;
use crate::disk::Disks;
use crate::shim;

/// With so little memory, the COPY of the workload `bulk` is a large transaction.
const MEMORY: &str = "--memory=128MiB";
/// Garbage collection, splits by size and the replacement of dead nodes all happen within a run.
const CLUSTER_ARGUMENTS: [&str; 5] =
    [MEMORY, cluster::SPREAD_ALWAYS, "--gc-ttl=20s", "--range-size=8MiB", "--replace-after=8s"];
/// This share of the faults aims at the meta leader, and the rest at any node.
const LEADER_SHARE: f64 = 0.3;

#[derive(Args)]
pub struct Plan {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// With more than three nodes, some nodes lack a replica of each table.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=9))]
    nodes: u8,
    /// The default is all of them. `scratch` always runs.
    #[arg(long, value_enum, value_delimiter = ',')]
    workloads: Vec<WorkloadKind>,
    /// The default is all of them.
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// A round injects each of the faults once, in random order.
    #[arg(long, default_value_t = 1)]
    rounds: u32,
    /// More rounds follow until this time has passed.
    #[arg(long, default_value_t = 0)]
    minutes: u64,
    /// The mean pause of a client between two steps. Clients with expensive steps pause for a multiple of it.
    #[arg(long, default_value_t = 500)]
    pace_ms: u64,
    /// A fault lasts for a random time up to this. A node that is silent for 8 s loses its replicas.
    #[arg(long, default_value_t = 12)]
    hold_seconds: u64,
    /// During a fault, each healthy node must complete a write, a read and a DDL statement within this time, again and again.
    #[arg(long, default_value_t = WAIT_TIMEOUT.as_secs())]
    progress_seconds: u64,
    /// How many past times are restored, beside the newest state.
    #[arg(long, default_value_t = 1)]
    restores: usize,
    /// More arguments for `phantomdb start`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
}

/// Runs the plan on a new cluster in `dir`.
pub fn run(plan: &Plan, seed: u64, dir: &Path) -> Result<(), String> {
    let dir = dir.canonicalize().map_err(|error| format!("{}: {error}", dir.display()))?;
    let results = [run_cluster(plan, seed, &dir), check_logs(&dir)];
    let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
}

fn run_cluster(plan: &Plan, seed: u64, dir: &Path) -> Result<(), String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let (disks, clocks) = (Disks::new(dir)?, Clocks::new(dir)?);
    let cluster = start_cluster(plan, dir, &disks, &clocks)?;
    let mut session = Session::new(cluster.targets(), rng.random());
    let workloads = Workloads::new(or_all(&plan.workloads));
    workloads.set_up(&mut session)?;
    progress::set_up(&mut session)?;
    let harness = Harness { model: cluster::model(&plan.binary, dir, &[MEMORY.to_owned()])?, seed };
    let restores = Restores::start(harness, &workloads, &mut session)?;

    let mut all: Vec<Client<'_>> = workloads.clients().into_iter().chain([restores.client()]).collect();
    all.extend(cluster.nodes().map(progress::probe));
    let clients = &Clients::new(&all, Duration::from_millis(plan.pace_ms));
    let newest = std::thread::scope(|scope| {
        for (at, client) in all.into_iter().enumerate() {
            let session = Session::new(cluster.targets(), rng.random());
            scope.spawn(move || clients.work(at, client, session));
        }
        // The cluster is moved in: a failure kills it, and so frees the clients that wait for a response.
        let (progress_bound, longest_pause) = (Duration::from_secs(plan.progress_seconds), Duration::ZERO);
        let mut operator =
            Operator { cluster, disks, clocks, session, clients, progress_bound, longest_pause };
        let injected = inject_faults(plan, &mut operator, &workloads, &mut rng);
        clients.stop();
        say(&clients.summary());
        injected?;
        let newest = verify_cluster(&mut operator, &workloads)?;
        restores.finish(&mut operator.session).map(|()| newest)
    })?;
    restores.verify(&newest, plan.restores)
}

fn start_cluster(plan: &Plan, dir: &Path, disks: &Disks, clocks: &Clocks) -> Result<Cluster, String> {
    let (nodes, faults) = (usize::from(plan.nodes), or_all(&plan.faults));
    let arguments = [CLUSTER_ARGUMENTS.map(String::from).as_slice(), plan.start_args.as_slice()].concat();
    let has_any = |kinds: &[Fault]| kinds.iter().any(|kind| faults.contains(kind));
    let network = has_any(&[Fault::Partition, Fault::CutLinks]).then(|| Network::enter(nodes)).transpose()?;
    let mut cluster = Cluster::new(&cluster::model(&plan.binary, dir, &arguments)?, nodes, network)?;
    for at in cluster.nodes() {
        let environment = &mut cluster.node(at).environment;
        if has_any(&[Fault::FullDisk, Fault::HungDisk]) {
            shim::add(environment, disks.environment(at));
        }
        if has_any(&[Fault::Clock]) {
            shim::add(environment, clocks.environment(at));
        }
    }
    cluster.bootstrap()?;
    cluster.place_ranges()?;
    Ok(cluster)
}

fn inject_faults(
    plan: &Plan,
    operator: &mut Operator<'_>,
    workloads: &Workloads,
    rng: &mut StdRng,
) -> Result<(), String> {
    let (began, duration) = (Instant::now(), Duration::from_secs(60 * plan.minutes));
    let (mut faults, tables) = (or_all(&plan.faults).to_vec(), workloads.split_tables());
    wait_recovered(operator)?;
    for round in (1..).take_while(|round: &u32| *round <= plan.rounds || began.elapsed() < duration) {
        faults.shuffle(rng);
        for fault in &faults {
            let node = match rng.random_bool(LEADER_SHARE) {
                true => operator.cluster.wait_leader()?.0,
                false => rng.random_range(operator.cluster.nodes()),
            };
            let hold = Duration::from_secs(plan.hold_seconds).mul_f64(rng.random::<f64>().powi(2));
            let table = tables[rng.random_range(0..tables.len())];
            let title = format!("round {round}: {fault:?} (node {}, {hold:.1?}, table {table})", node + 1);
            say(&format!("{:5} s  {title}", began.elapsed().as_secs()));
            let strike = Strike { node, hold, table, rng: StdRng::seed_from_u64(rng.random()) };
            let recovered = operator.inject(*fault, strike).and_then(|()| wait_recovered(operator));
            recovered.map_err(|why| format!("{title}: {why}"))?;
            let pause = std::mem::take(&mut operator.longest_pause);
            if !pause.is_zero() {
                say(&format!("         the healthy nodes went on within {pause:.1?}"));
            }
        }
    }
    operator.clients.demand_first_steps();
    operator.wait(|operator| operator.clients.overdue())
}

fn wait_recovered(operator: &mut Operator<'_>) -> Result<(), String> {
    operator.wait_all_ready()?;
    operator.wait_steps(|client| client.paces == 1)
}

/// Waits for the end of the clients, checks the data, and returns the checksums on which all nodes agree.
fn verify_cluster(operator: &mut Operator<'_>, workloads: &Workloads) -> Result<Checksums, String> {
    let Operator { cluster, session, clients, .. } = operator;
    session.retry(|session| {
        let running = clients.running();
        workloads.settle(session)?;
        running.map_or(Ok(()), |running| Err(Failure::Pending(running)))
    })?;
    clients.check()?;
    workloads.verify(session)?;
    workloads.check_invariants(session)?;
    let newest = session.retry(|session| workloads.checksums(session))?;
    for at in cluster.nodes() {
        let mut session = Session::new(vec![cluster.target(at)], 0);
        let compared = session.retry(|session| workloads.checksums(session)?.must_equal(&newest));
        compared.map_err(|why| format!("through node {}: {why}", at + 1))?;
    }
    Ok(newest)
}

/// Fails at the first panic in the output of a node, or of a restored one.
fn check_logs(dir: &Path) -> Result<(), String> {
    for (path, _) in
        files_below(dir).iter().filter(|(path, _)| path.extension().is_some_and(|it| it == "out"))
    {
        let bytes = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let log = String::from_utf8_lossy(&bytes);
        let panic: Vec<&str> = log.lines().skip_while(|line| !line.contains("panicked at")).take(2).collect();
        if !panic.is_empty() {
            return Err(format!("{}: {}", path.display(), panic.join(" ")));
        }
    }
    Ok(())
}

fn or_all<T: ValueEnum>(chosen: &[T]) -> &[T] {
    if chosen.is_empty() { T::value_variants() } else { chosen }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_in_any_log_fails_the_run() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("node1.out"), "ready\n").unwrap();
        assert_eq!(check_logs(dir.path()), Ok(()));
        std::fs::write(dir.path().join("node2.out"), "ready\nthread 'a' panicked at a.rs:1:\nwhy\nmore\n")
            .unwrap();
        assert!(
            check_logs(dir.path()).unwrap_err().ends_with("node2.out: thread 'a' panicked at a.rs:1: why")
        );
    }
}
