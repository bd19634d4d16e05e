//! `bench sysbench`: `oltp_read_write` on PhantomDB and PostgreSQL 15, alternately. See bench/README.md.

use std::process::Command;

use bench::analytics::stage::{Stage, start_postgres, statement};
use bench::report::{median, say};
use bench::tpch::data::run as run_program;
use clap::{Args, ValueEnum};
use launcher::wire::Target;

/// sysbench's mix of reads and writes on two servers: throughput and p99 latency.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    stage: Stage,
    /// Rows of the table.
    #[arg(long, default_value_t = 1_000_000)]
    rows: u32,
    /// Connections.
    #[arg(long, default_value_t = 8)]
    clients: u32,
    /// Seconds of each run.
    #[arg(long, default_value_t = 10)]
    seconds: u32,
    /// Runs on each server; the median counts.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// Measures one server alone, so that it has no rest between its runs.
    #[arg(long)]
    only: Option<Side>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Side {
    Phantomdb,
    Postgres,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let dir = launcher::temp_dir("sysbench", &options.stage.work_dir)?;
    let (ours, theirs) = (options.stage.phantomdb(dir.path())?, start_postgres(dir.path())?);
    let (sides, mut runs) = ([ours.target(), &theirs.target], [vec![], vec![]]);
    let is_measured = |side: &usize| options.only.is_none_or(|only| only as usize == *side);
    for side in (0..2).filter(is_measured) {
        sysbench(options, sides[side], "prepare")?;
        statement(sides[side], "VACUUM ANALYZE")?;
    }
    for side in (0..options.runs).flat_map(|run| [run % 2, 1 - run % 2]).filter(is_measured) {
        let report = sysbench(options, sides[side], "run")?;
        let (tps, p99) = (
            figure(&report, "transactions:")? / figure(&report, "total time:")?,
            figure(&report, "99th percentile:")?,
        );
        say(&format!("{:<10} {tps:.0} tps, p99 {p99} ms", ["phantomdb", "postgres"][side]));
        runs[side].push([tps, p99]);
    }
    if options.only.is_some() {
        return Ok(());
    }
    for (at, name) in ["tps", "p99 ms"].into_iter().enumerate() {
        let [ours, theirs] = runs.each_ref().map(|runs| median(runs, |run| run[at]));
        say(&format!("{name}: {ours:.0} / {theirs:.0} = {:.2}", ours / theirs));
    }
    Ok(())
}

fn sysbench(options: &Options, target: &Target, step: &str) -> Result<String, String> {
    let mut command = Command::new("sysbench");
    command.args(["oltp_read_write", "--db-driver=pgsql", "--percentile=99"]).args([
        format!("--pgsql-host={}", target.host),
        format!("--pgsql-port={}", target.port),
        format!("--pgsql-user={}", target.user),
        format!("--pgsql-db={}", target.database),
        format!("--table-size={}", options.rows),
        format!("--threads={}", options.clients),
        format!("--time={}", options.seconds),
    ]);
    run_program(command.arg(step))
}

/// The number after a label.
fn figure(report: &str, label: &str) -> Result<f64, String> {
    let word = report.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
    word.and_then(|word| word.trim_end_matches('s').parse().ok())
        .ok_or_else(|| format!("no \"{label}\" in {report}"))
}
