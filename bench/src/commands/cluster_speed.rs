//! `bench cluster-speed`: what replication, a follower's address and analytic queries cost. See bench/README.md.

use std::path::{Path, PathBuf};

use bench::speed::{Sizes, analytics, pairs};
use bench::tpch::data::Tools;
use clap::{Args, ValueEnum};
use launcher::cluster::{self, Cluster};
use launcher::phantomdb::Phantomdb;
use launcher::postgres::Postgres;

const NODES: usize = 3;

/// pgbench, prepared, on two sides alternately: medians and their ratios.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// The binary of an earlier build, for the part `alone`.
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// Some parts; without it all, `alone` only if there is a baseline.
    #[arg(long, value_enum, value_delimiter = ',')]
    parts: Vec<Part>,
    /// Seconds of each run.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// Runs of each cell on each side; the median counts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Seconds of reading that each side gets first.
    #[arg(long, default_value_t = 10)]
    warm_up: u32,
    /// pgbench's scale: 100,000 accounts each.
    #[arg(long, default_value_t = 20)]
    scale: u32,
    /// Numbers of connections; `analytics` takes the first.
    #[arg(long, value_delimiter = ',', default_value = "8,32")]
    clients: Vec<u32>,
    /// TPC-H's scale factor: 1 is 6 million rows of lineitem.
    #[arg(long, default_value_t = 0.1)]
    tpch_scale: f64,
    /// shared_buffers of each PostgreSQL.
    #[arg(long, default_value = "2GB")]
    shared_buffers: String,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where data directories are made, on a real disk; they stay there if the run fails.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    /// Where TPC-H's generator and its files stay for the next time.
    #[arg(long, default_value = "/var/tmp/phantomdb-tpch")]
    cache_dir: PathBuf,
}

/// In the order in which they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// One node against one of `--baseline`.
    Alone,
    /// select-only through a follower's address against the leader's.
    Relayed,
    /// TPC-B on three nodes against PostgreSQL 15 with two synchronous standbys (ANY 1).
    Replicated,
    /// TPC-B on the leader with and without TPC-H on the followers.
    Analytics,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let dir = launcher::temp_dir("cluster-speed", &options.work_dir)?;
    measure_all(options, dir.path())
        .map_err(|error| format!("{error}\ndata and logs are in {}", dir.keep().display()))
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn measure_all(options: &Options, dir: &Path) -> Result<(), String> {
    let sizes = Sizes {
        programs: Postgres::find().ok_or("PostgreSQL 15 is not installed (Debian: postgresql-15)")?,
        scale: options.scale,
        clients: options.clients.clone(),
        seconds: options.seconds,
        runs: options.runs,
        warm_up: options.warm_up,
    };
    let mut shared = None;
    for part in Part::value_variants().iter().filter(|part| is_chosen(options, **part)) {
        let report = measure(options, &sizes, *part, dir, &mut shared);
        println!("{part:?}\n{}\n", report.map_err(|error| format!("{part:?}: {error}"))?);
    }
    Ok(())
}

fn is_chosen(options: &Options, part: Part) -> bool {
    match options.parts[..] {
        [] => part != Part::Alone || options.baseline.is_some(),
        _ => options.parts.contains(&part),
    }
}

/// `shared` is the cluster, which the first part that needs it bootstraps and loads.
fn measure(
    options: &Options,
    sizes: &Sizes,
    part: Part,
    dir: &Path,
    shared: &mut Option<Cluster>,
) -> Result<String, String> {
    let node = |binary: &Path, name: &str| -> Result<Phantomdb, String> {
        Ok(cluster::model(binary, &dir.join(name), &options.start_args)?)
    };
    let found = || -> Result<Cluster, String> {
        let mut cluster = Cluster::on_loopback(&node(&options.binary, "cluster")?, NODES)?;
        let leader = cluster.wait_healthy()?;
        sizes.load(&cluster.target(leader))?;
        Ok(cluster)
    };
    let mut on_cluster = |work: &dyn Fn(&mut Cluster) -> Result<String, String>| {
        let cluster = shared.take().map_or_else(found, Ok)?;
        work(shared.insert(cluster))
    };
    match part {
        Part::Alone => {
            let baseline = options.baseline.as_deref().ok_or("give --baseline")?;
            pairs::alone(sizes, &node(&options.binary, "binary")?, &node(baseline, "baseline")?)
        }
        Part::Relayed => on_cluster(&|cluster| pairs::relayed(sizes, cluster)),
        Part::Replicated => {
            on_cluster(&|cluster| pairs::replicated(sizes, cluster, dir, &options.shared_buffers))
        }
        Part::Analytics => {
            let tools = Tools::install_generator(&options.cache_dir.join("tools"))?;
            let csv = tools.generate("csv", options.tpch_scale, &options.cache_dir)?;
            on_cluster(&|cluster| analytics::run(sizes, cluster, &csv))
        }
    }
}
