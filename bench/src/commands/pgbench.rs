//! `bench pgbench`: pgbench on PhantomDB and PostgreSQL 15, alternately, on this machine. See bench/README.md.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bench::paired::{Side, alternate, balance_check, statement};
use bench::pgbench::{self, Cell, Protocol, Script};
use bench::report::{self, Row};
use clap::Args;
use launcher::phantomdb::{self, Phantomdb};
use launcher::postgres::{self, Postgres};
use launcher::{LaunchError, Server};
use serde::Serialize;

/// pgbench on PhantomDB and PostgreSQL 15 alternately: medians, ratios, server CPU per transaction.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL runs against PostgreSQL (shows the noise of this machine).
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Directory of PostgreSQL 15's server programs.
    #[arg(long)]
    pg_bin: Option<PathBuf>,
    /// Seconds of each run.
    #[arg(long, default_value_t = 10)]
    seconds: u32,
    /// Seconds of reading that each server gets first, to fill its caches and to end what loading left.
    #[arg(long, default_value_t = 15)]
    warm_up: u32,
    /// Runs of each cell on each server; the median counts.
    #[arg(long, default_value_t = 5)]
    runs: u32,
    /// pgbench's scale: 100,000 accounts each.
    #[arg(long, default_value_t = 20)]
    scale: u32,
    /// Numbers of connections.
    #[arg(long, value_delimiter = ',', default_value = "1,8,32")]
    clients: Vec<u32>,
    /// Built-in scripts.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "select-only,tpcb-like,simple-update")]
    scripts: Vec<Script>,
    /// Protocols.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "simple,extended,prepared")]
    protocols: Vec<Protocol>,
    /// PostgreSQL's shared_buffers.
    #[arg(long, default_value = "2GB")]
    shared_buffers: String,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where data directories are made; a real disk, not tmpfs, if commits are to be compared.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    /// Where the JSON goes.
    #[arg(long, default_value = "bench-result.json")]
    json: PathBuf,
}

#[derive(Serialize)]
struct Document<'a> {
    subject: &'a str,
    peer: &'a str,
    scale: u32,
    seconds: u32,
    runs: u32,
    cores: usize,
    rows: &'a [Row],
    balances: Vec<String>,
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn run(options: &Options) -> Result<(), String> {
    let programs =
        options.pg_bin.clone().or_else(Postgres::find).ok_or(
            "PostgreSQL 15's server programs are not installed (Debian: apt-get install postgresql-15)",
        )?;
    let dir = tempfile::Builder::new().prefix("phantomdb-bench-").tempdir_in(&options.work_dir);
    let dir = dir.map_err(|error| format!("{}: {error}", options.work_dir.display()))?;
    postgres::open_to_others(dir.path()).map_err(|error| error.to_string())?;
    let (subject, http) = start_subject(options, &programs, dir.path()).map_err(|error| error.to_string())?;
    let peer = postgres::start_peer(&programs, &dir.path().join("peer"), &options.shared_buffers)
        .map_err(|error| error.to_string())?;
    let subject_name = if options.binary.is_some() { "phantomdb" } else { "postgres-2" };
    let program = programs.join("pgbench");
    for server in [&subject, &peer] {
        pgbench::initialize(&program, &server.target, options.scale, "dtgpf")?;
    }
    statement(&peer.target, "VACUUM")?;
    statement(&peer.target, "ANALYZE")?;
    let reading = Cell { script: Script::SelectOnly, protocol: Protocol::Prepared, clients: 8 };
    for server in [&subject, &peer] {
        pgbench::run(&program, &server.target, reading, options.warm_up)?;
    }

    let mut rows = Vec::new();
    println!("{}", report::table(subject_name, "postgres", &[]).trim_end());
    for cell in cells(options) {
        let run = |server| Side::of(server).run(&program, cell, options.seconds);
        let row = alternate(cell, options.runs, || run(&subject), || run(&peer))?;
        let table = report::table(subject_name, "postgres", std::slice::from_ref(&row));
        println!("{}", table.lines().last().unwrap_or_default());
        rows.push(row);
    }
    let balances = vec![balance_check(&subject.target)?, balance_check(&peer.target)?];
    println!("balances: {subject_name} {}, postgres {}", balances[0], balances[1]);
    if let Some(http) = http {
        println!("{}", phantomdb::range_spanning_commits(http).map_err(|error| error.to_string())?);
    }
    let document = Document {
        subject: subject_name,
        peer: "postgres",
        scale: options.scale,
        seconds: options.seconds,
        runs: options.runs,
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        rows: &rows,
        balances,
    };
    let json = serde_json::to_string_pretty(&document).map_err(|error| error.to_string())?;
    std::fs::write(&options.json, json).map_err(|error| format!("{}: {error}", options.json.display()))?;
    println!("written: {}", options.json.display());
    Ok(())
}

fn cells(options: &Options) -> Vec<Cell> {
    let mut cells = Vec::new();
    for script in &options.scripts {
        for protocol in &options.protocols {
            for clients in &options.clients {
                cells.push(Cell { script: *script, protocol: *protocol, clients: *clients });
            }
        }
    }
    cells
}

/// The server that is measured, and PhantomDB's port for its metrics.
fn start_subject(
    options: &Options,
    programs: &Path,
    dir: &Path,
) -> Result<(Server, Option<u16>), LaunchError> {
    let Some(binary) = &options.binary else {
        let server = postgres::start_peer(programs, &dir.join("subject"), &options.shared_buffers)?;
        return Ok((server, None));
    };
    let mut node = Phantomdb::new(binary, &dir.join("phantomdb"));
    node.arguments.clone_from(&options.start_args);
    let (mut server, http) = node.start_with_http()?;
    server.wait_ready(Duration::from_secs(60))?;
    Ok((server, Some(http)))
}
