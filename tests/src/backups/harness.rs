//! What every part begins with: a binary, a directory of its own, and the rows to load.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bench::pgbench;
use bench::tpch::data::{self, Keys, Tools};
use launcher::Server;
use launcher::phantomdb::Phantomdb;
use launcher::postgres::Postgres;
use launcher::wire::Target;

/// How long a start may take, from the process to the first response.
const READY_TIMEOUT: Duration = Duration::from_secs(120);

/// The configuration of one part.
#[derive(Debug, Clone)]
pub struct Harness {
    /// How nodes are started. Its data directory is the part's directory, in which theirs lie.
    pub model: Phantomdb,
    /// Of all random times.
    pub seed: u64,
}

impl Harness {
    /// A path in the part's directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.model.data_dir.join(name)
    }

    /// Starts a node on a directory and waits until it responds.
    pub(crate) fn start(&self, data_dir: &Path) -> Result<(Server, u16), String> {
        let node = Phantomdb { data_dir: data_dir.to_owned(), ..self.model.clone() };
        let (mut server, http) = node.start_with_http()?;
        match server.wait_ready(READY_TIMEOUT) {
            Ok(_) => Ok((server, http)),
            Err(error) => Err(format!("{error}\n{}", launcher::last_output(data_dir))),
        }
    }
}

/// TPC-H's and pgbench's tables.
#[derive(Debug, Clone)]
pub struct Data {
    pub tpch_scale: f64,
    pub pgbench_scale: u32,
    /// Where TPC-H's generator and its files stay for the next time.
    pub cache_dir: PathBuf,
}

impl Data {
    /// PostgreSQL 15's programs.
    pub(super) fn programs() -> Result<PathBuf, String> {
        Postgres::find().ok_or_else(|| "this part needs PostgreSQL 15 (scripts/setup.sh backups)".into())
    }

    pub(super) fn pgbench() -> Result<PathBuf, String> {
        Ok(Data::programs()?.join("pgbench"))
    }

    pub(super) fn load_pgbench(&self, target: &Target) -> Result<(), String> {
        pgbench::initialize(&Data::pgbench()?, target, self.pgbench_scale, "dtgp")
    }

    pub(super) fn load_all(&self, target: &Target) -> Result<(), String> {
        let tools = Tools::install_generator(&self.cache_dir.join("tools"))?;
        let csv = tools.generate("csv", self.tpch_scale, &self.cache_dir)?;
        self.load_pgbench(target)?;
        data::load(target, &csv, Keys::Last).map(drop)
    }
}

/// A line below the heading of a part.
pub(super) fn say(line: &str) {
    bench::report::say(&format!("  {line}"));
}

/// What a step gives, and its seconds.
pub(super) fn timed<T>(step: impl FnOnce() -> Result<T, String>) -> Result<(T, f64), String> {
    let began = Instant::now();
    let done = step()?;
    Ok((done, began.elapsed().as_secs_f64()))
}

pub(super) fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

pub(super) fn remove(directory: &Path) -> Result<(), String> {
    fs::remove_dir_all(directory).map_err(|error| format!("removing {}: {error}", directory.display()))
}
