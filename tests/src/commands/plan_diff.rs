//! `system-tests plan-diff`: the statements of an application must read about as few rows as in PostgreSQL 15. See tests/README.md.

use std::error::Error;
use std::path::PathBuf;

use bench::report::say;
use clap::Args;
use system_tests::plans::run;

/// Compares the results of generated application queries, and the rows that they read, with PostgreSQL 15's.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    setup: run::Setup,
    /// Repeats the cases of a run.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the servers keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<(), Box<dyn Error>> {
    let seed = options.seed.unwrap_or_else(rand::random);
    say(&format!("plan-diff --seed {seed}"));
    let dir = launcher::temp_dir("plan-diff", &options.work_dir).map_err(String::from)?;
    run::run(&options.setup, seed, dir.path())
}
