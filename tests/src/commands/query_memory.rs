//! `system-tests query-memory`: large statements keep the server within its memory limit. `kinds` runs many kinds of them over few
//! wide rows, and `tpch` sorts, joins and groups many narrow ones.

mod kinds;
mod tpch;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use launcher::phantomdb::Phantomdb;

/// One statement may take this long.
const TIMEOUT: Duration = Duration::from_secs(1800);

/// Large statements, alone and many at once, within the server's memory.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// What `phantomdb start --memory` gets, in MiB.
    #[arg(long, default_value_t = 512)]
    memory_mib: u64,
    /// What the server may use beyond it, in MiB: code, stacks, the allocator's rest.
    #[arg(long, default_value_t = 256)]
    beyond_mib: u64,
    /// Where the data directory is made.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    #[command(subcommand)]
    part: Part,
}

#[derive(Subcommand)]
enum Part {
    Kinds(kinds::Options),
    Tpch(tpch::Options),
    /// Spills to a disk without room. It needs `--memory-mib 128` or less.
    FullDisk,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let dir = tempfile::Builder::new().prefix("phantomdb-memory-").tempdir_in(&options.work_dir);
    let dir = dir.map_err(|error| format!("{}: {error}", options.work_dir.display()))?;
    let mut node = Phantomdb::new(&options.binary, &dir.path().join("data"));
    node.arguments = vec!["--memory".into(), format!("{}MiB", options.memory_mib)];
    let limit_mib = options.memory_mib + options.beyond_mib;
    match &options.part {
        Part::Kinds(options) => kinds::run(options, &node, limit_mib),
        Part::FullDisk => kinds::run_on_full_disk(node, dir.path()),
        Part::Tpch(options) => tpch::run(options, &node, limit_mib),
    }
}

/// Returns the highest resident size of a process since the last call.
fn take_peak_mib(pid: u32) -> Result<u64, String> {
    let failed = |error: std::io::Error| format!("the memory of process {pid}: {error}");
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).map_err(failed)?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    std::fs::write(format!("/proc/{pid}/clear_refs"), "5").map_err(failed)?;
    kib.map(|kib| kib / 1024).ok_or_else(|| "the server has ended".to_owned())
}
