//! `bench pooling`: the memory of idle connections, and TPC-B with many clients beside PgBouncer. See bench/README.md.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bench::paired::{Side, alternate, balance_check, statement};
use bench::pgbench::{self, Cell, Protocol, Script};
use bench::report::{self, Row};
use bench::{idle, pgbouncer};
use clap::{Args, ValueEnum};
use launcher::phantomdb::Phantomdb;
use launcher::postgres::{self, Postgres};
use launcher::{Server, temp_dir};

const MIB: f64 = (1 << 20) as f64;
/// Connections beyond the measured ones: those of the checks, and the reserved ones.
const SPARE_CONNECTIONS: u32 = 10;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Idle,
    Tpcb,
}

/// Resident memory with many idle connections, and TPC-B with many clients beside PostgreSQL 15 behind PgBouncer.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// What is measured.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "idle,tpcb")]
    parts: Vec<Part>,
    /// Idle connections.
    #[arg(long, default_value_t = 10_000)]
    connections: u32,
    /// Statements that each of them has prepared and run.
    #[arg(long, default_value_t = 50)]
    statements: u32,
    /// Bytes of the large row that each of them has read.
    #[arg(long, default_value_t = 200_000)]
    row_bytes: u32,
    /// Numbers of TPC-B clients.
    #[arg(long, value_delimiter = ',', default_value = "16,64,500,2000")]
    clients: Vec<u32>,
    /// Seconds of each run.
    #[arg(long, default_value_t = 20)]
    seconds: u32,
    /// Runs with each number of clients on each server; the median counts.
    #[arg(long, default_value_t = 1)]
    runs: u32,
    /// pgbench's scale: 100,000 accounts each.
    #[arg(long, default_value_t = 20)]
    scale: u32,
    /// `prepared` needs PgBouncer 1.24 or newer.
    #[arg(long, value_enum, default_value = "simple")]
    protocol: Protocol,
    /// PgBouncer's program.
    #[arg(long, default_value = "/usr/sbin/pgbouncer")]
    pgbouncer: PathBuf,
    /// PgBouncer's connections to PostgreSQL.
    #[arg(long, default_value_t = 20)]
    pool_size: u32,
    /// More arguments for `phantomdb start`, e.g. `--set=max_active_transactions=0`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where data directories are made; a real disk, not tmpfs.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<(), Box<dyn Error>> {
    if options.parts.contains(&Part::Tpcb) && !options.pgbouncer.is_file() {
        let path = options.pgbouncer.display();
        return Err(format!(
            "{path} is missing (Debian: apt-get install pgbouncer), or name it with --pgbouncer"
        )
        .into());
    }
    idle::raise_file_limit()?;
    let dir = temp_dir("pooling", &options.work_dir)?;
    postgres::open_to_others(dir.path())?;
    if options.parts.contains(&Part::Idle) {
        idle_memory(options, dir.path())?;
    }
    if options.parts.contains(&Part::Tpcb) {
        tpcb(options, dir.path())?;
    }
    Ok(())
}

fn start(options: &Options, data_dir: &Path, clients: u32) -> Result<Server, Box<dyn Error>> {
    let mut node = Phantomdb::new(&options.binary, data_dir);
    node.arguments = vec![format!("--max-connections={}", clients + SPARE_CONNECTIONS)];
    node.arguments.extend_from_slice(&options.start_args);
    let mut server = node.start()?;
    server.wait_ready(Duration::from_secs(60))?;
    Ok(server)
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn idle_memory(options: &Options, dir: &Path) -> Result<(), Box<dyn Error>> {
    let Options { connections, statements, row_bytes, .. } = *options;
    let server = start(options, &dir.join("idle"), connections)?;
    let idle::Resident { before, after } = idle::measure(&server, connections, statements, row_bytes)?;
    println!(
        "{connections} idle connections, each after {statements} prepared statements and a row of {row_bytes} bytes:"
    );
    let each = after.saturating_sub(before) as f64 / f64::from(connections) / 1024.0;
    let (before, after) = (before as f64 / MIB, after as f64 / MIB);
    println!("resident {after:.0} MiB ({before:.0} MiB without them, {each:.1} KiB each)\n");
    Ok(())
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn tpcb(options: &Options, dir: &Path) -> Result<(), Box<dyn Error>> {
    let programs = Postgres::find().ok_or("PostgreSQL 15's server programs are not installed")?;
    let (program, max_clients) =
        (programs.join("pgbench"), options.clients.iter().copied().max().unwrap_or(0));
    let subject = start(options, &dir.join("tpcb"), max_clients)?;
    let peer = postgres::start_peer(&programs, &dir.join("peer"), "2GB")?;
    let pool = pgbouncer::Pool { size: options.pool_size, max_clients: max_clients + SPARE_CONNECTIONS };
    let pooler = pgbouncer::start(&options.pgbouncer, dir, &peer.target, pool)?;
    for server in [&subject, &peer] {
        pgbench::initialize(&program, &server.target, options.scale, "dtgp")?;
        statement(&server.target, "VACUUM")?;
        statement(&server.target, "ANALYZE")?;
    }
    let sides =
        [Side::of(&subject), Side { target: pooler.target.clone(), pids: vec![pooler.pid(), peer.pid()] }];
    let cell = |script, clients| Cell { script, protocol: options.protocol, clients };
    for side in &sides {
        side.run(&program, cell(Script::SelectOnly, 8), options.seconds.div_ceil(2))?;
    }
    let mut rows: Vec<Row> = vec![];
    for clients in &options.clients {
        let cell = cell(Script::TpcbLike, *clients);
        let run = |side: &Side| side.run(&program, cell, options.seconds);
        rows.push(alternate(cell, options.runs, || run(&sides[0]), || run(&sides[1]))?);
    }
    print!("{}", report::table("phantomdb", "pgbouncer", &rows));
    let tps = |row: &Row| report::median(&row.subject, |run| run.tps);
    if let Some(row) = rows.iter().max_by_key(|row| row.cell.clients) {
        let share = 100.0 * tps(row) / rows.iter().map(tps).fold(0.0, f64::max);
        println!(
            "{max_clients} clients: {share:.0} % of PhantomDB's best throughput, {:.2} times PgBouncer's",
            row.tps_ratio
        );
    }
    println!(
        "balances: phantomdb {}, postgres {}",
        balance_check(&subject.target)?,
        balance_check(&peer.target)?
    );
    Ok(())
}
