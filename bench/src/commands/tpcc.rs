//! `bench tpcc`: the transactions of TPC-C on PhantomDB and PostgreSQL 15 alternately. See bench/README.md.

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bench::cpu;
use bench::isolation::Level;
use bench::tpcc::stats::{Latency, Stats};
use bench::tpcc::{Scale, consistency, describe, load, terminal};
use clap::Args;
use launcher::cluster::{self, Cluster};
use launcher::phantomdb::{self, Phantomdb};
use launcher::postgres::{self, Postgres};
use launcher::wire::Target;
use launcher::{LaunchError, Server};
use serde::Serialize;
use tokio::runtime::Runtime;

/// TPC-C's transactions without think time: tpmC, latencies, rejected attempts, consistency.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL alone is measured.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Measures PhantomDB alone.
    #[arg(long, requires = "binary")]
    alone: bool,
    /// Directory of PostgreSQL 15's server programs.
    #[arg(long)]
    pg_bin: Option<PathBuf>,
    /// Warehouses.
    #[arg(long, default_value_t = 64)]
    warehouses: i32,
    /// Customers, orders and items of each warehouse, in percent of the specification's (100 MB a warehouse).
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(i32).range(1..=100))]
    percent: i32,
    /// Connections.
    #[arg(long, default_value_t = 64)]
    terminals: usize,
    /// Transactions a second, of all terminals together; without it, as many as possible.
    #[arg(long)]
    rate: Option<NonZeroU32>,
    /// Isolation levels, one after the other on the same tables.
    #[arg(long, value_delimiter = ',', default_value = "read-committed,serializable")]
    levels: Vec<Level>,
    /// Seconds of each run.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Seconds before them that do not count.
    #[arg(long, default_value_t = 15)]
    warm_up: u64,
    /// Runs of each level on each server; the median counts.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// PostgreSQL's shared_buffers.
    #[arg(long, default_value = "4GB")]
    shared_buffers: String,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// PhantomDB as a cluster of this many nodes, with the terminals dealt over all of them.
    #[arg(long, requires = "binary", value_parser = clap::value_parser!(u8).range(3..=9))]
    nodes: Option<u8>,
    /// Starts the nodes with `--spread=always`. Use it with --ranges; without it, `auto` splits and spreads by itself.
    #[arg(long, requires = "nodes")]
    spread: bool,
    /// Splits PhantomDB's warehouses into this many ranges after loading.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(i32).range(1..=1000))]
    ranges: i32,
    /// Where servers keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    /// Where the JSON goes, if anywhere.
    #[arg(long)]
    json: Option<PathBuf>,
}

/// A server with the tables.
struct Side {
    name: &'static str,
    target: Target,
    servers: Servers,
    /// PhantomDB's port for its metrics.
    http: Option<u16>,
    /// Orders that it has acknowledged.
    orders: u64,
}

enum Servers {
    One(Server),
    Cluster(Cluster),
}

impl Side {
    fn of_server(name: &'static str, server: Server, http: Option<u16>) -> Side {
        Side { name, target: server.target.clone(), servers: Servers::One(server), http, orders: 0 }
    }

    /// Of each node.
    fn cpu_times(&self) -> Result<Vec<Duration>, LaunchError> {
        match &self.servers {
            Servers::One(server) => Ok(vec![cpu::of_tree(server.pid())]),
            Servers::Cluster(nodes) => {
                nodes.nodes().map(|at| Ok(cpu::of_tree(nodes.server(at)?.pid()))).collect()
            }
        }
    }
}

/// One run on one server.
#[derive(Serialize)]
struct Run {
    server: &'static str,
    level: &'static str,
    tpmc: f64,
    #[serde(rename = "refused_percent")]
    rejected_percent: f64,
    #[serde(rename = "refused")]
    rejected: std::collections::BTreeMap<String, u64>,
    /// Server CPU time per transaction in microseconds.
    cpu_us: f64,
    /// Each node's part of it.
    node_cpu_us: Vec<f64>,
    latencies: Vec<Latency>,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    measure_all(options, &Runtime::new().map_err(|error| error.to_string())?)
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn measure_all(options: &Options, runtime: &Runtime) -> Result<(), String> {
    let dir = tempfile::Builder::new().prefix("phantomdb-tpcc-").tempdir_in(&options.work_dir);
    let dir = dir.map_err(|error| format!("{}: {error}", options.work_dir.display()))?;
    let scale = Scale::new(options.warehouses, options.percent);
    let mut sides = start(options, dir.path()).map_err(|error| error.to_string())?;
    for side in &sides {
        let loaded = runtime.block_on(load::load(&side.target, scale));
        let time = loaded.map_err(|error| format!("loading {}: {}", side.name, describe(&error)))?;
        println!("{}: {} warehouses loaded in {:.0} s", side.name, scale.warehouses, time.as_secs_f64());
        if side.http.is_some() {
            let split = runtime.block_on(load::split(&side.target, scale, options.ranges));
            split.map_err(|error| format!("splitting {}: {}", side.name, describe(&error)))?;
        }
    }
    let mut runs = Vec::new();
    for level in &options.levels {
        for iteration in 0..options.runs {
            // Who goes first alternates.
            if iteration > 0 {
                sides.reverse();
            }
            for side in &mut sides {
                let run = measure(options, runtime, scale, *level, side)?;
                show(&run);
                runs.push(run);
            }
        }
        compare(&runs, *level);
    }
    if let Some(path) = &options.json {
        let json = serde_json::to_string_pretty(&runs).map_err(|error| error.to_string())?;
        std::fs::write(path, json).map_err(|error| format!("{}: {error}", path.display()))?;
    }
    let mut faults = Vec::new();
    for side in &sides {
        let broken = runtime.block_on(consistency::broken(&side.target, scale, side.orders));
        let broken = broken.map_err(|error| format!("checking {}: {}", side.name, describe(&error)))?;
        faults.extend(broken.into_iter().map(|condition| format!("{}: {condition}", side.name)));
    }
    // The level guarantees it: a conflict is settled by waiting and reading again.
    let rejected = |run: &&Run| run.level == Level::ReadCommitted.sql() && run.rejected.contains_key("40001");
    faults.extend(runs.iter().filter(rejected).map(|run| format!("{}: 40001 at READ COMMITTED", run.server)));
    if !faults.is_empty() {
        return Err(faults.join("\n  "));
    }
    if let Some(http) = sides.iter().find_map(|side| side.http) {
        println!("{}", phantomdb::range_spanning_commits(http).map_err(|error| error.to_string())?);
    }
    println!("consistency: conditions 1 to 4 hold, every acknowledged order is there");
    Ok(())
}

fn start(options: &Options, dir: &Path) -> Result<Vec<Side>, LaunchError> {
    let mut sides = Vec::new();
    if let Some(binary) = &options.binary {
        let mut node = Phantomdb::new(binary, &dir.join("phantomdb"));
        node.arguments.clone_from(&options.start_args);
        sides.push(if let Some(count) = options.nodes {
            node.arguments.extend(options.spread.then(|| cluster::SPREAD_ALWAYS.to_owned()));
            let mut nodes = Cluster::on_loopback(
                &cluster::model(binary, &node.data_dir, &node.arguments)?,
                count.into(),
            )?;
            let leader = nodes.wait_healthy()?;
            let (target, http) = (nodes.dealt_target(leader), Some(nodes.http(leader).port()));
            Side { name: "phantomdb", target, servers: Servers::Cluster(nodes), http, orders: 0 }
        } else {
            let (mut server, http) = node.start_with_http()?;
            server.wait_ready(Duration::from_secs(60))?;
            Side::of_server("phantomdb", server, Some(http))
        });
    }
    if !options.alone {
        let missing = || LaunchError::Failed("PostgreSQL 15's server programs are not installed".into());
        let programs = options.pg_bin.clone().or_else(Postgres::find).ok_or_else(missing)?;
        postgres::open_to_others(dir)?;
        let server = postgres::start_peer(&programs, &dir.join("postgres"), &options.shared_buffers)?;
        sides.push(Side::of_server("postgres", server, None));
    }
    Ok(sides)
}

fn measure(
    options: &Options,
    runtime: &Runtime,
    scale: Scale,
    level: Level,
    side: &mut Side,
) -> Result<Run, String> {
    let (warm_up, time) = (Duration::from_secs(options.warm_up), Duration::from_secs(options.seconds));
    let pace = terminal::Pace { warm_up, time, rate: options.rate };
    let mut before = Ok(vec![]);
    let on_warm = || before = side.cpu_times();
    let stats: Stats = runtime
        .block_on(terminal::run(&side.target, scale, level, options.terminals, pace, on_warm))
        .map_err(|error| format!("{} at {}: {error}", side.name, level.sql()))?;
    let before = before.map_err(|error| error.to_string())?;
    let after = side.cpu_times().map_err(|error| error.to_string())?;
    side.orders += stats.orders;
    let per_transaction = |used: Duration| used.as_secs_f64() * 1e6 / stats.transactions().max(1) as f64;
    let used = after.iter().zip(before).map(|(after, before)| after.saturating_sub(before));
    let node_cpu_us: Vec<f64> = used.map(per_transaction).collect();
    Ok(Run {
        server: side.name,
        level: level.sql(),
        tpmc: stats.new_orders() as f64 * 60.0 / time.as_secs_f64(),
        rejected_percent: stats.rejected_percent(),
        cpu_us: node_cpu_us.iter().sum(),
        node_cpu_us,
        latencies: stats.latencies(),
        rejected: stats.rejected,
    })
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn show(run: &Run) {
    println!(
        "{:<14} {:<10} {:>8.0} tpmC, {:.2} % rejected {:?}, {:.0} us CPU a transaction",
        run.level, run.server, run.tpmc, run.rejected_percent, run.rejected, run.cpu_us
    );
    if run.node_cpu_us.len() > 1 {
        println!("    us CPU a transaction by node: {:.0?}", run.node_cpu_us);
    }
    for Latency { kind, count, p50, p95, p99 } in &run.latencies {
        let kind = format!("{kind:?}");
        println!("    {kind:<12} {count:>8}   p50 {p50:>8.1} ms   p95 {p95:>8.1} ms   p99 {p99:>8.1} ms");
    }
}

/// Medians of both servers, if there are two.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn compare(runs: &[Run], level: Level) {
    let median = |server: &str, value: fn(&Run) -> f64| {
        let chosen = runs.iter().filter(|run| run.server == server && run.level == level.sql());
        let mut values: Vec<f64> = chosen.map(value).collect();
        values.sort_by(f64::total_cmp);
        values.get(values.len() / 2).copied()
    };
    let both = |value: fn(&Run) -> f64| Some((median("phantomdb", value)?, median("postgres", value)?));
    if let (Some((ours, theirs)), Some((rejected, rejected_there)), Some((cpu, cpu_there))) =
        (both(|run| run.tpmc), both(|run| run.rejected_percent), both(|run| run.cpu_us))
    {
        println!(
            "{}: tpmC {:.2} x PostgreSQL's, CPU {:.2} x, rejected {rejected:.2} % ({rejected_there:.2} % there)",
            level.sql(),
            ours / theirs,
            cpu / cpu_there
        );
    }
}
