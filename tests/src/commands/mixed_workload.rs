//! `system-tests mixed-workload`: see tests/README.md.

use std::path::PathBuf;

use bench::report::say;
use clap::Args;
use system_tests::mixed;

/// Checks the invariants of many kinds of client while nodes crash, disks fail, clocks jump and ranges move.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    plan: mixed::Plan,
    /// Repeats the faults of a run, and the random numbers of its clients.
    #[arg(long)]
    seed: Option<u64>,
    /// Where the nodes keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let seed = options.seed.unwrap_or_else(rand::random);
    say(&format!("mixed-workload --seed {seed}"));
    let dir = launcher::temp_dir("mixed", &options.work_dir)?;
    mixed::run(&options.plan, seed, dir.path())
        .map_err(|error| format!("{error}\nthe nodes' data and logs are in {}", dir.keep().display()))
}
