//! `nested-diff`: generated queries inside of queries must give PostgreSQL 15's rows. See bench/README.md.

use std::path::PathBuf;
use std::process::ExitCode;

use bench::launch;
use bench::nested::run;
use bench::report::say;
use clap::Parser;

/// Compares the answers to nested queries with PostgreSQL 15's.
#[derive(Parser)]
struct Options {
    #[command(flatten)]
    sizes: run::Sizes,
    /// Repeats the queries of a run.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the servers keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

fn main() -> ExitCode {
    let Options { sizes, seed, work_dir } = Options::parse();
    let seed = seed.unwrap_or_else(rand::random);
    say(&format!("nested-diff --seed {seed}"));
    match launch::place("nested", &work_dir)
        .map_err(String::from)
        .and_then(|place| run::run(&sizes, seed, place.path()))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("nested-diff: {error}");
            ExitCode::FAILURE
        }
    }
}
