//! `system-tests failover`: strikes the nodes of a cluster under a bank's load, reports how long writes paused, and checks that
//! no acknowledged commit is lost. See tests/README.md.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use launcher::cluster;
use system_tests::failover::pace::Pace;
use system_tests::failover::rounds::Outage;
use system_tests::failover::times::summary;
use system_tests::failover::{self, Fault, Plan, Report};

/// Different errors that are shown of one kind of fault.
const SHOWN: usize = 5;

/// Faults of the nodes of a cluster of three under load. Times are reported; only wrong data or a cluster that does
/// not come back fails the run.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// The previous release's binary, for `upgrade`.
    #[arg(long)]
    older: Option<PathBuf>,
    /// The faults, each on a fresh cluster.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "kill,stop,hang,roll,follower")]
    faults: Vec<Fault>,
    /// Rounds of each fault.
    #[arg(long, default_value = "50")]
    rounds: NonZeroU32,
    /// How long a stopped leader stays so.
    #[arg(long, default_value_t = 10)]
    stop_seconds: u64,
    /// How long the leader's disk hangs.
    #[arg(long, default_value_t = 3)]
    hang_seconds: u64,
    /// Connections, spread over the nodes.
    #[arg(long, default_value = "12")]
    clients: NonZeroUsize,
    /// The share of all CPUs that nodes and clients are to use together.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u8).range(1..=100))]
    cpu_percent: u8,
    /// Transfers a second instead.
    #[arg(long, conflicts_with = "cpu_percent")]
    rate: Option<NonZeroU32>,
    /// Sessions and range leaders on all nodes: `--spread=always`, and small ranges.
    #[arg(long)]
    spread: bool,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where the data directories are made; they stay there if the run fails or has something to warn of.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

pub(crate) fn main(options: Options) -> ExitCode {
    let mut code = ExitCode::SUCCESS;
    for fault in &options.faults {
        if let Err(error) = in_temp_dir(&options, *fault) {
            eprintln!("failover: {fault:?}: FAILED: {error}");
            code = ExitCode::FAILURE;
        }
    }
    code
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn in_temp_dir(options: &Options, fault: Fault) -> Result<(), String> {
    let dir = launcher::temp_dir("failover", &options.work_dir)?;
    let report = match run(options, fault, dir.path()) {
        Ok(report) => report,
        Err(error) => return Err(format!("{error}\ndata and logs are in {}", dir.keep().display())),
    };
    println!("{}", describe(fault, &report));
    let warnings = warnings(fault, &report);
    for (warning, times) in warnings.iter().take(SHOWN) {
        println!("  WARNING, {times} times: {warning}");
    }
    if !warnings.is_empty() {
        println!("  data and logs are in {}", dir.keep().display());
    }
    Ok(())
}

fn run(options: &Options, fault: Fault, dir: &Path) -> Result<Report, String> {
    let share = Pace::CpuShare(f64::from(options.cpu_percent) / 100.0);
    let plan = Plan {
        fault,
        newer: options.binary.clone(),
        rounds: options.rounds.get(),
        clients: options.clients.get(),
        pace: options.rate.map_or(share, |rate| Pace::Rate(rate.get().into())),
        hold: Duration::from_secs(if fault == Fault::Stop {
            options.stop_seconds
        } else {
            options.hang_seconds
        }),
    };
    let arguments = cluster::arguments(&options.start_args, options.spread || fault == Fault::Transfer);
    let first = match fault {
        Fault::Upgrade => options.older.as_ref().ok_or("`upgrade` needs --older")?,
        _ => &options.binary,
    };
    failover::run(&cluster::model(first, dir, &arguments)?, &plan)
}

fn describe(fault: Fault, report: &Report) -> String {
    let Report { outages, seen, rate, cpu_share, taken } = report;
    let times = |of: fn(&Outage) -> Duration| summary(outages.iter().map(of));
    let terms = outages.iter().filter(|outage| outage.new_term).count();
    let (count, percent, seconds) = (outages.len(), cpu_share * 100.0, taken.as_secs());
    let mut lines = vec![format!(
        "{fault:?}: {count} faults, {terms} with a new lease term; {rate:.0} transfers/s, {percent:.0} % of the CPU; \
         {seconds} s"
    )];
    if matches!(fault, Fault::Kill | Fault::Stop | Fault::Hang) {
        lines.push(format!("first commit begun after the fault   {}", times(|outage| outage.resumed)));
    }
    if fault != Fault::Transfer {
        lines.push(format!("longest gap while the node is away   {}", times(|outage| outage.gap_away)));
        lines.push(format!("longest gap while it comes back      {}", times(|outage| outage.gap_back)));
    }
    lines.push(format!(
        "longest gap between commits          {}",
        times(|outage| outage.gap_away.max(outage.gap_back))
    ));
    let until = if fault == Fault::Transfer { "until the range has moved" } else { "until it has caught up" };
    lines.push(format!("{until:37}{}", times(|outage| outage.caught_up)));
    lines.push(format!(
        "{} connections ended, {} inside of a transaction, {} at its COMMIT",
        seen.lost, seen.interrupted, seen.in_doubt
    ));
    if fault.is_planned() {
        lines
            .push(format!("{} statements failed after one reconnect to the next address", seen.failed.len()));
    }
    lines.push(format!("{} commits acknowledged, none lost, totals right", seen.commits.len()));
    lines.join("\n  ")
}

/// What should not have happened, and how often.
fn warnings(fault: Fault, report: &Report) -> BTreeMap<String, usize> {
    let exits = report.outages.iter().filter_map(|outage| outage.exit).filter(|exit| !exit.success());
    let exits = exits.map(|exit| format!("after SIGTERM a node ended with {exit}"));
    let failed = report.seen.failed.iter().filter(|_| fault.is_planned());
    let mut counts = BTreeMap::new();
    for warning in exits.chain(failed.chain(&report.seen.unexpected).cloned()) {
        *counts.entry(warning).or_default() += 1;
    }
    counts
}
