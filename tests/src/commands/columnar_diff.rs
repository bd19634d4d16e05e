//! `system-tests columnar-diff`: generated queries must give the same rows from a table's columnar copy as from its rows. See
//! tests/README.md.

use std::path::PathBuf;

use bench::report::say;
use clap::Args;
use system_tests::columnar::run;

/// Compares the columnar path with the row path while rows and schemas change and the server is killed.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    sizes: run::Sizes,
    /// Repeats the statements of a run.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the server keeps its data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let seed = options.seed.unwrap_or_else(rand::random);
    say(&format!("columnar-diff --seed {seed}"));
    let dir = launcher::temp_dir("columnar", &options.work_dir)?;
    run::run(&options.sizes, seed, dir.path())
        .map_err(|error| format!("{error}\nthe data and script.sql are kept in {}", dir.keep().display()))
}
