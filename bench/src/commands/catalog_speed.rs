//! `bench catalog-speed`: the latency of clients' queries on the system catalogs, on PhantomDB and on a PostgreSQL 15,
//! alternately (`catalog/queries.sql`).

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::postgres::Postgres;
use launcher::wire::{Target, Wire, WireError};
use launcher::{LaunchError, Server};

/// Timeout of one statement.
const TIMEOUT: Duration = Duration::from_secs(120);
const SCHEMA: &str = include_str!("../../catalog/schema.sql");
const QUERIES: &str = include_str!("../../catalog/queries.sql");
/// What stands for the OIDs of objects in the queries.
const OBJECTS: [(&str, &str); 3] =
    [(":rel", "'item_1'::regclass"), (":owner", "'owner_1'::regclass"), (":type", "'state_1'::regtype")];

/// Queries on the system catalogs on two servers.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL is compared with itself.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// How often each side runs a query.
    #[arg(long, default_value_t = 15)]
    runs: usize,
    /// Sets of two tables, a view and a type that the database has.
    #[arg(long, default_value_t = 50)]
    tables: u32,
    /// Only queries whose name contains this.
    #[arg(long, default_value = "")]
    only: String,
    /// Where the data directories are made.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

/// A query with its name.
struct Question {
    name: &'static str,
    sql: &'static str,
}

fn questions(only: &str) -> Vec<Question> {
    let parts = QUERIES.split("-- @ ").skip(1).filter_map(|part| part.split_once('\n'));
    parts
        .filter(|(name, _)| name.contains(only))
        .map(|(name, sql)| Question { name, sql: sql.trim() })
        .collect()
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn run(options: &Options) -> Result<(), String> {
    let dir = tempfile::Builder::new().prefix("phantomdb-catalog-").tempdir_in(&options.work_dir);
    let dir = dir.map_err(|error| format!("{}: {error}", options.work_dir.display()))?;
    let ours = match &options.binary {
        Some(binary) => ready(Phantomdb::new(binary, &dir.path().join("phantomdb")).start())?,
        None => postgres(dir.path(), "other")?,
    };
    let theirs = postgres(dir.path(), "postgres")?;
    let sides = [&ours, &theirs];
    for server in sides {
        fill(&server.target, options.tables).map_err(|error| error.to_string())?;
    }
    let mut ratios = vec![];
    println!("{:<42} {:>9} {:>9} {:>7}  first", "median, ms", "PhantomDB", "PostgreSQL", "ratio");
    for question in questions(&options.only) {
        let mut times = [vec![], vec![]];
        let mut rows = [0; 2];
        for _ in 0..options.runs {
            for (side, server) in sides.into_iter().enumerate() {
                let (time, count) = run_query(&server.target, question.sql)
                    .map_err(|error| format!("{}: {error}", question.name))?;
                times[side].push(time);
                rows[side] = count;
            }
        }
        let first = times[0][0].as_secs_f64() * 1e3;
        let [ours, theirs] = times.map(median);
        ratios.push(ours / theirs);
        let differs = if rows[0] == rows[1] { "" } else { "  other rows" };
        println!(
            "{:<42} {ours:>9.2} {theirs:>10.2} {:>7.2}  {first:.1}{differs}",
            question.name,
            ours / theirs
        );
    }
    ratios.sort_by(f64::total_cmp);
    let (middle, worst) = (ratios.get(ratios.len() / 2), ratios.last());
    println!("ratios: median {:.2}, greatest {:.2}", middle.unwrap_or(&0.0), worst.unwrap_or(&0.0));
    Ok(())
}

/// In milliseconds.
fn median(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times.get(times.len() / 2).map_or(0.0, |time| time.as_secs_f64() * 1e3)
}

/// Runs the query on a new connection, as a client does that has just come: the time, and how many rows there were.
fn run_query(target: &Target, sql: &str) -> Result<(Duration, usize), WireError> {
    let mut wire = Wire::connect(target, TIMEOUT)?;
    let mut sql = sql.to_owned();
    for (name, value) in OBJECTS {
        if sql.contains(name) {
            let oid = wire.simple(&format!("SELECT {value}::oid"))?;
            let oid = oid.first().and_then(|result| result.single()).unwrap_or("0").to_owned();
            sql = sql.replace(name, &oid);
        }
    }
    // PostgreSQL's compiler takes longer than such queries: drivers switch it off.
    wire.simple("SET jit = off")?;
    let began = Instant::now();
    let results = wire.simple(&sql)?;
    Ok((began.elapsed(), results.first().map_or(0, |result| result.rows.len())))
}

fn ready(started: Result<Server, LaunchError>) -> Result<Server, String> {
    let mut server = started.map_err(|error| error.to_string())?;
    server.wait_ready(Duration::from_secs(60)).map_err(|error| error.to_string())?;
    Ok(server)
}

fn postgres(dir: &Path, name: &str) -> Result<Server, String> {
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o755))
        .map_err(|error| error.to_string())?;
    let programs = Postgres::find().ok_or("PostgreSQL 15 is not installed")?;
    let postgres = Postgres::new(&programs, &dir.join(name));
    postgres.init().map_err(|error| error.to_string())?;
    ready(postgres.start())
}

fn fill(target: &Target, tables: u32) -> Result<(), WireError> {
    let mut wire = Wire::connect(target, TIMEOUT)?;
    let schema = SCHEMA.lines().filter(|line| !line.starts_with("--")).collect::<Vec<_>>().join("\n");
    (1..=tables).try_for_each(|n| wire.simple(&schema.replace("_N", &format!("_{n}"))).map(drop))?;
    wire.simple("ANALYZE").map(drop)
}
