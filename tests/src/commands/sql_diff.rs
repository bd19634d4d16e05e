//! `system-tests sql-diff`: generated statements must have PostgreSQL 15's results and side effects. See tests/README.md.

use std::path::PathBuf;
use std::process::ExitCode;

use bench::report::say;
use clap::Args;
use system_tests::differential::run;

/// Compares the results of generated statements with PostgreSQL 15's.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    sizes: run::Sizes,
    /// Repeats the cases of a run.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the servers keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

pub(crate) fn main(options: Options) -> ExitCode {
    let Options { sizes, seed, work_dir } = options;
    let seed = seed.unwrap_or_else(rand::random);
    say(&format!("sql-diff --seed {seed}"));
    match launcher::temp_dir("sql-diff", &work_dir)
        .map_err(|error| String::from(error).into())
        .and_then(|dir| run::run(&sizes, seed, dir.path()))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("sql-diff: {error}");
            ExitCode::FAILURE
        }
    }
}
