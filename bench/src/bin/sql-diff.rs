//! `sql-diff`: generated statements must have PostgreSQL 15's results and side effects. See bench/README.md.

use std::path::PathBuf;
use std::process::ExitCode;

use bench::differential::run;
use bench::launch;
use bench::report::say;
use clap::Parser;

/// Compares the answers to generated statements with PostgreSQL 15's.
#[derive(Parser)]
struct Options {
    #[command(flatten)]
    sizes: run::Sizes,
    /// Repeats the cases of a run.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the servers keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

fn main() -> ExitCode {
    let Options { sizes, seed, work_dir } = Options::parse();
    let seed = seed.unwrap_or_else(rand::random);
    say(&format!("sql-diff --seed {seed}"));
    match launch::place("sql-diff", &work_dir)
        .map_err(|error| String::from(error).into())
        .and_then(|place| run::run(&sizes, seed, place.path()))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("sql-diff: {error}");
            ExitCode::FAILURE
        }
    }
}
