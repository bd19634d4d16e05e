//! `system-tests histories`: runs transactions at each isolation level, kills the server or cuts a cluster apart meanwhile, and looks
//! for what the level forbids.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use clap::{Args, ValueEnum};
use launcher::LaunchError;
use launcher::cluster::{self, Cluster};
use launcher::network::Network;
use launcher::node::Node;
use launcher::wire::Target;
use system_tests::failover::times::summary;
use system_tests::histories::check::{add_finals, check};
use system_tests::histories::partition::{Observation, Shape};
use system_tests::histories::site::{Fault, Site};
use system_tests::histories::{Level, Plan, Round, Workload, inject, lists};

/// The minimum share of transactions that must commit: with fewer a history proves little.
const MIN_COMMITTED: f64 = 0.3;
/// Transactions that are kept in memory and checked at once.
const ROUND: u64 = 25_000;
/// Anomalies that are shown of one run.
const SHOWN: usize = 5;

/// Checks histories of transactions against their isolation level.
#[derive(Args)]
pub(crate) struct Options {
    /// A server that runs already, as postgres://user@host:port/database. It cannot be killed.
    #[arg(long)]
    url: Option<Target>,
    /// Otherwise PhantomDB's binary; without it PostgreSQL 15 is put through the same (to validate the harness itself).
    #[arg(long, conflicts_with = "url")]
    binary: Option<PathBuf>,
    /// A cluster of so many nodes, whose sessions go through all of them.
    #[arg(long, requires = "binary", value_parser = clap::value_parser!(u8).range(3..=9))]
    nodes: Option<u8>,
    /// Cuts of the cluster's network in each workload at each level, e.g. `whole,one-way,ring`, which is also what
    /// the option means alone. It needs root and iproute2.
    #[arg(long, requires = "nodes", value_delimiter = ',', num_args = 0.., default_missing_values = ["whole", "one-way", "ring"])]
    partitions: Vec<Shape>,
    /// The share of a cluster's transactions that only read, with `phantom.read_from = follower`.
    #[arg(long, requires = "nodes", default_value_t = 20, value_parser = clap::value_parser!(u8).range(0..100))]
    follower_percent: u8,
    /// Sessions and range leaders on all nodes: `--spread=always`, and small ranges.
    #[arg(long, requires = "nodes")]
    spread: bool,
    /// More arguments for `phantomdb start` on a cluster's nodes, e.g. `--memory=4GiB`.
    #[arg(long, requires = "nodes", value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Some levels, e.g. `serializable`; without it all three.
    #[arg(long, value_delimiter = ',')]
    levels: Vec<Level>,
    /// Some workloads, e.g. `lists,bank`; without it all.
    #[arg(long, value_delimiter = ',')]
    workloads: Vec<Workload>,
    /// Transactions of each workload at each level (those with DDL run a tenth).
    #[arg(long, default_value_t = 1000)]
    transactions: u64,
    /// How often the server is killed in each workload at each level.
    #[arg(long, default_value_t = 0)]
    kills: u64,
    /// How often a node is paused for 3 s.
    #[arg(long, requires = "nodes", default_value_t = 0)]
    pauses: u64,
    /// How often the leaders of all ranges move on.
    #[arg(long, requires = "spread", default_value_t = 0)]
    transfers: u64,
    /// Connections.
    #[arg(long, default_value_t = 12)]
    sessions: usize,
    /// Also puts known anomalies into a recorded history, and checks weaker levels for what stronger ones guarantee: both have
    /// to be found. The second is up to the timing of the server, so a short run may fail by chance.
    #[arg(long)]
    negative_control: bool,
    /// Makes the same choices again; the server's timing stays its own.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the data directory is made; it stays there if something is found.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn main(options: Options) -> ExitCode {
    let dir = match tempfile::Builder::new().prefix("phantomdb-histories-").tempdir_in(&options.work_dir) {
        Ok(dir) => dir,
        Err(error) => {
            eprintln!("histories: {}: {error}", options.work_dir.display());
            return ExitCode::FAILURE;
        }
    };
    match run(&options, dir.path()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            println!("the data is in {}", dir.keep().display());
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("histories: {error}\nthe data is in {}", dir.keep().display());
            ExitCode::FAILURE
        }
    }
}

/// Whether all is well.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn run(options: &Options, dir: &Path) -> Result<bool, String> {
    let site = site(options, dir)?;
    let seed = options.seed.unwrap_or_else(rand::random);
    println!("histories: seed {seed}");
    let mut passed = true;
    let mut report = |result: Result<String, String>| match result {
        Ok(line) => println!("ok    {line}"),
        Err(line) => {
            passed = false;
            println!("FAIL  {line}");
        }
    };
    for level in chosen(&options.levels) {
        for workload in chosen(&options.workloads) {
            report(measure(options, &site, level, workload, seed));
        }
    }
    describe_cuts(&site.cuts()).into_iter().for_each(|line| report(Ok(line)));
    if follower_share(options) > 0.0 {
        report(match site.follower_reads()? {
            0 => Err("no statement ran on a follower: this run proves nothing of their reads".into()),
            reads => Ok(format!("{reads} statements ran on followers")),
        });
    }
    if options.negative_control {
        for (level, guarantee) in
            [(Level::ReadCommitted, Level::RepeatableRead), (Level::RepeatableRead, Level::Serializable)]
        {
            report(weaker(options, &site, level, guarantee, seed));
        }
        report(injected(options, &site, seed));
    }
    Ok(passed)
}

fn site(options: &Options, dir: &Path) -> Result<Site, LaunchError> {
    match (&options.url, &options.binary, options.nodes.map(usize::from)) {
        (Some(url), ..) => Ok(Site::at(url.clone())),
        (None, Some(binary), Some(nodes)) => {
            let network = (!options.partitions.is_empty()).then(|| Network::enter(nodes)).transpose()?;
            let model =
                cluster::model(binary, dir, &cluster::arguments(&options.start_args, options.spread))?;
            Site::bootstrap(Cluster::new(&model, nodes, network)?)
        }
        (None, binary, _) => Site::start(Node::new(binary.as_deref(), dir)?),
    }
}

fn follower_share(options: &Options) -> f64 {
    options.nodes.map_or(0.0, |_| f64::from(options.follower_percent) / 100.0)
}

fn shards(options: &Options) -> u64 {
    options.nodes.filter(|_| options.spread).map_or(1, u64::from)
}

/// Those of one workload at one level, the kinds in turn.
fn faults(options: &Options) -> Vec<Fault> {
    let repeated =
        [(Fault::Kill, options.kills), (Fault::Pause, options.pauses), (Fault::Transfer, options.transfers)];
    let mut kinds = repeated.map(|(fault, count)| vec![fault; count as usize]).to_vec();
    kinds.insert(0, options.partitions.iter().map(|shape| Fault::Partition(*shape)).collect());
    let turns = kinds.iter().map(Vec::len).max().unwrap_or(0);
    (0..turns).flat_map(|turn| kinds.iter().filter_map(move |kind| kind.get(turn).copied())).collect()
}

/// A line for each shape of cut that was made.
fn describe_cuts(cuts: &[Observation]) -> Vec<String> {
    let describe = |shape: &Shape| {
        let cuts: Vec<&Observation> = cuts.iter().filter(|observation| observation.shape == *shape).collect();
        let served = summary(cuts.iter().map(|observation| observation.served));
        let mut line = format!("{} {shape:?} cuts: the majority served after {served}", cuts.len());
        let (open, new): (Vec<_>, Vec<_>) =
            cuts.iter().filter_map(|observation| observation.rejected).unzip();
        if !open.is_empty() {
            let (open, new) = (summary(open), summary(new));
            line += &format!(
                "\n      the minority rejected an open session after {open}; a new client after {new}"
            );
        }
        (!cuts.is_empty()).then_some(line)
    };
    Shape::value_variants().iter().filter_map(describe).collect()
}

fn chosen<T: ValueEnum>(some: &[T]) -> Vec<T> {
    if some.is_empty() { T::value_variants().to_vec() } else { some.to_vec() }
}

/// Runs a workload in rounds, each with its share of the faults.
fn measure(
    options: &Options,
    site: &Site,
    level: Level,
    workload: Workload,
    seed: u64,
) -> Result<String, String> {
    let began = Instant::now();
    let transactions = (options.transactions / workload.share()).max(1);
    let rounds = transactions.div_ceil(ROUND);
    let mut sum = Round::default();
    let part = |of: u64, round: u64| of * (round + 1) / rounds - of * round / rounds;
    let mut faults = faults(options).into_iter();
    let all_faults = faults.len() as u64;
    for round in 0..rounds {
        let plan = Plan {
            level,
            sessions: options.sessions,
            transactions: part(transactions, round),
            faults: faults.by_ref().take(part(all_faults, round) as usize).collect(),
            follower_share: follower_share(options),
            shards: shards(options),
            seed: seed.wrapping_add(round << 32),
        };
        let one = workload.round(site, &plan);
        sum.add(one.map_err(|error| format!("{} {workload:?}: {error}", level.sql()))?);
    }
    let mut line = format!(
        "{:<15} {:<9} {:>7} committed, {:>6} aborted, {:>3} open, {all_faults} faults, {} anomalies, {:.1} s",
        level.sql(),
        format!("{workload:?}"),
        sum.committed,
        sum.aborted,
        sum.open,
        sum.anomalies.len(),
        began.elapsed().as_secs_f64(),
    );
    let share = |count: usize| count as f64 / (sum.committed + sum.aborted + sum.open).max(1) as f64;
    if options.spread && matches!(workload, Workload::Lists | Workload::Bank) {
        line += &format!("\n      {:.0} % used the rows of several leaders", 100.0 * share(sum.across_nodes));
    }
    if share(sum.committed) < MIN_COMMITTED {
        return Err(format!("{line}\n  too few transactions committed: this run proves nothing"));
    }
    if sum.anomalies.is_empty() {
        return Ok(line);
    }
    Err(format!("{line}\n  {}", sum.anomalies[..sum.anomalies.len().min(SHOWN)].join("\n  ")))
}

/// A history of one level, checked by what a stronger one guarantees: the load must be able to show the difference.
fn weaker(
    options: &Options,
    site: &Site,
    level: Level,
    guarantee: Level,
    seed: u64,
) -> Result<String, String> {
    let history = recorded(options, site, level, seed)?;
    let found = check(&history, adya::Workload::ListAppend, guarantee);
    let line = format!("{} checked for {}: {} kinds of anomalies", level.sql(), guarantee.sql(), found.len());
    if found.is_empty() { Err(format!("{line}, where some have to be found")) } else { Ok(line) }
}

/// Known anomalies in the middle of a clean history.
fn injected(options: &Options, site: &Site, seed: u64) -> Result<String, String> {
    let history = recorded(options, site, Level::Serializable, seed)?;
    let mut found = 0;
    for level in chosen::<Level>(&[]) {
        found += inject::prove(&history, adya::Workload::ListAppend, level)?;
    }
    Ok(format!(
        "{found} anomalies injected among {} transactions: each found where it is forbidden",
        history.len()
    ))
}

fn recorded(
    options: &Options,
    site: &Site,
    level: Level,
    seed: u64,
) -> Result<system_tests::histories::check::Transactions, String> {
    let transactions = options.transactions.min(ROUND);
    let plan = Plan {
        level,
        sessions: options.sessions,
        transactions,
        faults: Vec::new(),
        follower_share: follower_share(options),
        shards: shards(options),
        seed,
    };
    let lists::Recording { mut transactions, finals, .. } = lists::record(site, &plan)?;
    add_finals(&mut transactions, finals);
    Ok(transactions)
}
