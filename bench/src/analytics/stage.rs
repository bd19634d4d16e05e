//! The options that the analytic harnesses share, and the servers that follow from them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use launcher::Server;
use launcher::phantomdb::Phantomdb;
use launcher::postgres::{self, Postgres};
use launcher::running::Running;
use launcher::wire::{Target, Wire};

use crate::tpch::peer::Rows;

/// How long a statement that is not measured may take: loading and indexing among them.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Where and how servers run.
#[derive(Args)]
pub struct Stage {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// PhantomDB's `--memory`, e.g. `4GiB`.
    #[arg(long)]
    memory: Option<String>,
    /// More arguments for `phantomdb start`, e.g. `--gc-ttl=1min`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where servers keep their data while this runs.
    #[arg(long, default_value = "/var/tmp")]
    pub work_dir: PathBuf,
    /// Where generated files and the peers' programs stay for the next time.
    #[arg(long, default_value = "/var/tmp/phantomdb-tpch")]
    pub cache_dir: PathBuf,
}

impl Stage {
    /// Starts PhantomDB with its data below `dir`.
    pub fn phantomdb(&self, dir: &Path) -> Result<Running, String> {
        let mut node = Phantomdb::new(&self.binary, &dir.join("phantomdb"));
        node.arguments.extend(self.memory.iter().map(|memory| format!("--memory={memory}")));
        node.arguments.extend_from_slice(&self.start_args);
        Ok(Running::start(node)?)
    }
}

/// Starts PostgreSQL 15 with its data below `dir`.
pub fn start_postgres(dir: &Path) -> Result<Server, String> {
    let missing = "PostgreSQL's server programs are not installed (Debian: postgresql-15)";
    let programs = Postgres::find().ok_or(missing)?;
    postgres::open_to_others(dir)?;
    Ok(postgres::start_peer(&programs, &dir.join("postgres"), "4GB")?)
}

/// A connection for statements that may take long.
pub fn connect(target: &Target) -> Result<Wire, String> {
    Wire::connect(target, TIMEOUT).map_err(|error| error.to_string())
}

/// The rows of the last of some statements.
pub fn rows(wire: &mut Wire, sql: &str) -> Result<Rows, String> {
    Ok(wire.simple(sql).map_err(|error| error.to_string())?.pop().unwrap_or_default().rows)
}

/// The one whole number that a query returns.
pub fn number(wire: &mut Wire, sql: &str) -> Result<i64, String> {
    let rows = rows(wire, sql)?;
    let number = rows.iter().flatten().flatten().next().and_then(|text| text.parse().ok());
    number.ok_or_else(|| format!("{sql}: {rows:?} is no number"))
}

/// Runs statements on a connection of their own.
pub fn statement(target: &Target, sql: &str) -> Result<(), String> {
    rows(&mut connect(target)?, sql).map(drop)
}
