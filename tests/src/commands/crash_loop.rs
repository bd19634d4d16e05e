//! `system-tests crash-loop`: kill -9 under load, restart, compare with every acknowledged commit and every prepared
//! transaction; repeatedly. Then the same for commits that are cancelled at random times.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use clap::Args;
use launcher::Server;
use launcher::node::Node;
use rand::RngExt;
use system_tests::cancels::{self, Stats};
use system_tests::load::{self, Memory, Verdict};

/// The ledger is emptied (and that is verified too) beyond this many lines.
const LEDGER_LIMIT: usize = 20_000;

/// kill -9 rounds under a bank and a counter load.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL 15 is put through the same (to validate the harness itself).
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Rounds.
    #[arg(long, default_value_t = 200)]
    rounds: u32,
    /// Connections.
    #[arg(long, default_value_t = 8)]
    workers: usize,
    /// Shortest and longest time under load in a round, in milliseconds.
    #[arg(long, default_value_t = 200)]
    min_ms: u64,
    /// See `--min-ms`.
    #[arg(long, default_value_t = 2000)]
    max_ms: u64,
    /// The maximum duration of a restart, from the start of the process to the first response.
    #[arg(long, default_value_t = 10_000)]
    restart_limit_ms: u64,
    /// Commits that are cancelled at random times; 0: none.
    #[arg(long, default_value_t = 2000)]
    cancels: usize,
    /// Seed of those times, and of what a power cut loses behind them.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the data directory is made; it stays there if a round fails.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn main(options: Options) -> ExitCode {
    let dir = match tempfile::Builder::new().prefix("phantomdb-crash-").tempdir_in(&options.work_dir) {
        Ok(dir) => dir,
        Err(error) => {
            eprintln!("crash-loop: {}: {error}", options.work_dir.display());
            return ExitCode::FAILURE;
        }
    };
    match run(&options, dir.path()).and_then(|()| run_cancels(&options, dir.path())) {
        Ok(()) => {
            println!("crash-loop: passed");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("crash-loop: FAILED: {error}\nthe data is in {}", dir.keep().display());
            ExitCode::FAILURE
        }
    }
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn run(options: &Options, dir: &Path) -> Result<(), String> {
    if options.rounds == 0 {
        return Ok(());
    }
    let node = Node::new(options.binary.as_deref(), dir).map_err(|error| error.to_string())?;
    let mut memory = Memory::new(options.workers);
    let mut sum = load::Stats::default();
    let (mut survived, mut prepared, mut slowest) = (0, 0, Duration::ZERO);
    let began = Instant::now();
    for round in 1..=options.rounds {
        let starting = Instant::now();
        let mut server = node.start().map_err(|error| format!("round {round}: {error}"))?;
        let restart = starting.elapsed();
        slowest = slowest.max(restart);
        if restart > Duration::from_millis(options.restart_limit_ms) {
            return Err(format!("round {round}: the restart took {restart:?}"));
        }
        if round == 1 {
            load::setup(&server.target, options.workers)
                .map_err(|error| format!("making the tables: {error}"))?;
            if options.binary.is_some() {
                load::use_both_stores(&server.target, &mut memory)
                    .map_err(|error| format!("moving the ledger: {error}"))?;
            }
        }
        let verdict = check(&server, &mut memory, round)?;
        (survived, prepared) = (survived + verdict.open_survived, prepared + verdict.prepared);
        let stats = loaded_until_killed(options, &mut server, &mut memory)?;
        sum.acknowledged += stats.acknowledged;
        sum.retried += stats.retried;
        sum.open += stats.open;
        if round % 10 == 0 || round == options.rounds {
            println!("round {round}: {} commits acknowledged, slowest restart {slowest:?}", sum.acknowledged);
        }
    }
    let server = node.start().map_err(|error| error.to_string())?;
    let verdict = check(&server, &mut memory, options.rounds)?;
    (survived, prepared) = (survived + verdict.open_survived, prepared + verdict.prepared);
    load::end_prepared(&server.target, &mut memory.slots)
        .map_err(|error| format!("ending the prepared transactions: {error}"))?;
    if sum.acknowledged < u64::from(options.rounds) {
        return Err(format!("only {} commits were acknowledged: this run proves nothing", sum.acknowledged));
    }
    println!(
        "{} rounds, {} commits acknowledged, {} retried, {} open at a kill of which {survived} survived, {prepared} prepared \
         transactions found again, slowest restart {} ms, {:.0} s",
        options.rounds,
        sum.acknowledged,
        sum.retried,
        sum.open,
        slowest.as_millis(),
        began.elapsed().as_secs_f64(),
    );
    Ok(())
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn run_cancels(options: &Options, dir: &Path) -> Result<(), String> {
    if options.cancels == 0 {
        return Ok(());
    }
    let seed = options.seed.unwrap_or_else(|| rand::rng().random());
    let dir = dir.join("cancels");
    std::fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let began = Instant::now();
    let run = cancels::run(options.binary.as_deref(), &dir, options.cancels, seed);
    let Stats { commits, cancelled, happened } = run.map_err(|error| format!("seed {seed}: {error}"))?;
    println!(
        "{commits} commits to be cancelled (seed {seed}): {cancelled} were, of which {happened} had happened, {:.0} s",
        began.elapsed().as_secs_f64()
    );
    Ok(())
}

fn check(server: &Server, memory: &mut Memory, round: u32) -> Result<Verdict, String> {
    let verdict =
        load::verify(&server.target, memory).map_err(|error| format!("round {round}: checking: {error}"))?;
    if !verdict.faults.is_empty() {
        return Err(format!("round {round}:\n  {}", verdict.faults.join("\n  ")));
    }
    if verdict.lines > LEDGER_LIMIT {
        load::forget_ledger(&server.target, memory)
            .map_err(|error| format!("emptying the ledger: {error}"))?;
    }
    Ok(verdict)
}

fn loaded_until_killed(
    options: &Options,
    server: &mut Server,
    memory: &mut Memory,
) -> Result<load::Stats, String> {
    let stop = AtomicBool::new(false);
    let target = server.target.clone();
    let time = Duration::from_millis(rand::rng().random_range(options.min_ms..=options.max_ms));
    std::thread::scope(|scope| {
        let running = load::start(scope, &stop, &target, memory);
        std::thread::sleep(time);
        server.kill();
        running.finish()
    })
}
