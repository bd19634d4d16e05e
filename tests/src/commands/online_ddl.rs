//! `system-tests online-ddl`: indexes are built on a table that is being written, a column gets another type, and nobody notices.
//!
//! Writers update, insert and delete single rows all the time; any error of theirs fails the run. Beside them an index is
//! built, then a unique one, a column changes its type, and the builder of an index and of such a change are killed with the
//! whole server in the middle and have to go on by themselves. Whether an index has what the table has is checked in REPEATABLE
//! READ transactions, while the writers go on: the same rows are read by the index and by a scan. That no change of a row gets
//! lost is seen by a sum: it grows by one with every update. The writers' latencies are printed, without a limit.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use launcher::Server;
use launcher::phantomdb::Phantomdb;
use launcher::postgres::Postgres;
use launcher::wire::{Target, Wire, WireError};
use rand::RngExt;

/// Timeout of one statement.
const TIMEOUT: Duration = Duration::from_secs(1800);
/// Values of the indexed column.
const KEYS: u64 = 100_000;
/// Values that a comparison of index and table reads.
const COMPARED_KEYS: u64 = 500;
/// Keys of one query by index. For many more, a columnar copy is cheaper.
const SLICE_KEYS: u64 = 25;
/// Rows that a writer has inserted and not deleted yet, at most.
const OWN_ROWS: usize = 100;
/// The first row id of the writers' own rows; each has its own range.
const OWN_IDS: u64 = 1 << 40;

/// Indexes built under write load.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL 15 does what it can of this.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Rows of the table.
    #[arg(long, default_value_t = 5_000_000)]
    rows: u64,
    /// Connections that write.
    #[arg(long, default_value_t = 4)]
    writers: u64,
    /// Seconds of load without anything beside it, for comparison.
    #[arg(long, default_value_t = 10)]
    idle_seconds: u64,
    /// Snapshots in which index and table are compared.
    #[arg(long, default_value_t = 20)]
    snapshots: u32,
    /// Where the data directory is made.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    /// What the writers have made the sum of `v`.
    #[arg(skip)]
    sum: AtomicI64,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let dir = tempfile::Builder::new().prefix("phantomdb-online-").tempdir_in(&options.work_dir);
    let dir = dir.map_err(|error| format!("{}: {error}", options.work_dir.display()))?;
    let Some(binary) = &options.binary else {
        let server = postgres(dir.path())?;
        fill(&server.target, options)?;
        return beside_writers(&server.target, options);
    };
    let mut node = Phantomdb::new(binary, &dir.path().join("data"));
    let mut server = ready(node.start())?;
    fill(&server.target, options)?;
    beside_writers(&server.target, options)?;
    run_query(&server.target, "DROP INDEX item_k")?;
    // Little memory and wide entries make the index take several runs, so that its build has a middle.
    server.kill();
    node.arguments.push("--memory=256MiB".into());
    server = ready(node.start())?;
    let index = format!("CREATE INDEX item_k ON item (k, rpad(id::text, {}))", 80_000_000 / options.rows);
    for work in [&index, "ALTER TABLE item ALTER v TYPE bigint"] {
        let before = kill_in_the_middle(&mut server, options, work)?;
        server = ready(node.start())?;
        goes_on(&server.target, options, before)?;
    }
    let types = "SELECT string_agg(format_type(atttypid, atttypmod), ' ' ORDER BY attnum) FROM pg_attribute \
                 WHERE attrelid = 'item'::regclass AND attnum > 0";
    match &*run_query(&server.target, types)? {
        "bigint integer bigint bigint" => Ok(()),
        other => Err(format!("the table's columns have the types {other}")),
    }
}

fn ready(started: Result<Server, launcher::LaunchError>) -> Result<Server, String> {
    let mut server = started.map_err(|error| error.to_string())?;
    server.wait_ready(Duration::from_secs(120)).map_err(|error| error.to_string())?;
    Ok(server)
}

fn postgres(dir: &Path) -> Result<Server, String> {
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o755))
        .map_err(|error| error.to_string())?;
    let programs =
        Postgres::find().ok_or("give --binary, or install PostgreSQL 15 to validate the harness on it")?;
    let postgres = Postgres::new(&programs, &dir.join("data"));
    postgres.init().map_err(|error| error.to_string())?;
    ready(postgres.start())
}

/// Runs a statement; the first value of its result.
fn run_query(target: &Target, sql: &str) -> Result<String, String> {
    let result = || -> Result<String, WireError> {
        let results = Wire::connect(target, TIMEOUT)?.simple(sql)?;
        Ok(results.first().and_then(|result| result.single()).unwrap_or_default().to_owned())
    };
    result().map_err(|error| format!("{sql}: {error}"))
}

fn fill(target: &Target, options: &Options) -> Result<(), String> {
    run_query(
        target,
        "CREATE TABLE item (id bigint PRIMARY KEY, k int NOT NULL, code bigint NOT NULL, v int NOT NULL)",
    )?;
    let rows = options.rows;
    let insert = format!(
        "INSERT INTO item SELECT g, g * 7919 % {KEYS}, g, 0 FROM generate_series(1, {rows}::bigint) g"
    );
    run_query(target, &insert)?;
    run_query(target, "ANALYZE item").map(drop)
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn beside_writers(target: &Target, options: &Options) -> Result<(), String> {
    let idle = Duration::from_secs(options.idle_seconds);
    let (latencies, ()) = under_load(target, options, || {
        std::thread::sleep(idle);
        Ok(())
    })?;
    println!("nothing beside:        {latencies}");
    for (what, sql) in [
        ("CREATE INDEX", "CREATE INDEX CONCURRENTLY item_k ON item (k)"),
        ("CREATE UNIQUE INDEX", "CREATE UNIQUE INDEX CONCURRENTLY item_code ON item (code)"),
        ("REINDEX", "REINDEX INDEX CONCURRENTLY item_k"),
        ("ALTER COLUMN TYPE", "ALTER TABLE item ALTER v TYPE numeric(12,2)"),
    ] {
        let began = Instant::now();
        let (latencies, ()) = under_load(target, options, || run_query(target, sql).map(drop))?;
        println!("{what:<22} {latencies}, {:.1} s", began.elapsed().as_secs_f64());
        check_sum(target, options)?;
    }
    let (_, compared) = under_load(target, options, || compare(target, options.snapshots))?;
    println!("{compared} rows are the same by index and by scan in {} snapshots", options.snapshots);
    reject_duplicates(target)
}

/// Every update of a writer is in the table once.
fn check_sum(target: &Target, options: &Options) -> Result<(), String> {
    let (found, expected) =
        (run_query(target, "SELECT sum(v)::bigint FROM item")?, options.sum.load(Ordering::Relaxed));
    if found == expected.to_string() {
        return Ok(());
    }
    Err(format!("the writers have counted to {expected}, the table has {found}"))
}

/// A unique index over a column that is not leaves nothing behind.
fn reject_duplicates(target: &Target) -> Result<(), String> {
    let mut wire = Wire::connect(target, TIMEOUT).map_err(|error| error.to_string())?;
    let rejected = wire.simple("CREATE UNIQUE INDEX CONCURRENTLY item_twice ON item (k)");
    match rejected.as_ref().map_err(|error| error.sqlstate()) {
        Err(Some("23505")) => {}
        _ => return Err(format!("a unique index over equal values: {rejected:?}")),
    }
    // PostgreSQL leaves an invalid one.
    run_query(target, "DROP INDEX IF EXISTS item_twice").map(drop)
}

/// Kills the server while it does a job; how many rows were done by then.
fn kill_in_the_middle(server: &mut Server, options: &Options, work: &str) -> Result<u64, String> {
    let target = server.target.clone();
    std::thread::scope(|scope| {
        let builder = scope.spawn(|| run_query(&target, work));
        let done = loop {
            let done = run_query(&target, "SELECT max(tuples_done) FROM pg_jobs")?.parse().unwrap_or(0);
            if done > options.rows / 3 {
                break done;
            }
            if builder.is_finished() {
                return Err(format!("{work} was done before the server could be killed"));
            }
        };
        server.kill();
        match builder.join() {
            Ok(Err(_)) => Ok(done),
            _ => Err(format!("{work} was done before the server was killed")),
        }
    })
}

/// After the restart the job is finished without anybody asking for it.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn goes_on(target: &Target, options: &Options, before: u64) -> Result<(), String> {
    let began = Instant::now();
    let (latencies, ()) = under_load(target, options, || {
        loop {
            let job = run_query(target, "SELECT coalesce(error, tuples_done::text) FROM pg_jobs")?;
            match job.parse::<u64>() {
                _ if job.is_empty() => return Ok(()),
                Ok(done) if done >= before => {}
                _ => return Err(format!("{before} rows were done before the kill, now the job says: {job}")),
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    })?;
    println!("killed at {before} rows, went on: {latencies}, {:.1} s", began.elapsed().as_secs_f64());
    let valid = run_query(target, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'item_k'::regclass")?;
    if valid != "t" {
        return Err("the job has ended and the index is not valid".to_owned());
    }
    check_sum(target, options)?;
    let (_, compared) = under_load(target, options, || compare(target, options.snapshots))?;
    println!("{compared} rows are the same by index and by scan in {} snapshots", options.snapshots);
    Ok(())
}

/// Reads some keys by index and by scan, each pair in one snapshot; the number of rows.
fn compare(target: &Target, snapshots: u32) -> Result<u64, String> {
    let mut wire = Wire::connect(target, TIMEOUT).map_err(|error| error.to_string())?;
    let mut run = |sql: &str| -> Result<String, String> {
        let results = wire.simple(sql).map_err(|error| format!("{sql}: {error}"))?;
        let rows = results.iter().flat_map(|result| &result.rows);
        let texts =
            rows.map(|row| row.iter().map(|v| v.as_deref().unwrap_or("null")).collect::<Vec<_>>().join(" "));
        Ok(texts.collect::<Vec<_>>().join("\n"))
    };
    let mut compared = 0;
    for _ in 0..snapshots {
        let from = rand::rng().random_range(0..KEYS - COMPARED_KEYS);
        let read = |column: &str, from: u64, keys: u64| {
            let upto = from + keys;
            format!(
                "SELECT k, id, v FROM item WHERE {column} >= {from} AND {column} < {upto} ORDER BY k + 0, id"
            )
        };
        run("BEGIN ISOLATION LEVEL REPEATABLE READ")?;
        let by_index =
            (0..COMPARED_KEYS / SLICE_KEYS).map(|n| (read("k", from + n * SLICE_KEYS, SLICE_KEYS), true));
        let (mut index, mut table) = (vec![], vec![]);
        for (sql, uses_index) in by_index.chain([(read("(k + 0)", from, COMPARED_KEYS), false)]) {
            let plan = run(&format!("EXPLAIN {sql}"))?;
            if plan.contains("item_k") != uses_index {
                return Err(format!(
                    "this should read the {}:\n{plan}",
                    if uses_index { "index" } else { "table" }
                ));
            }
            let rows = if uses_index { &mut index } else { &mut table };
            rows.extend(run(&sql)?.lines().map(str::to_owned));
        }
        run("COMMIT")?;
        if index != table {
            return Err(format!("keys from {from}: the index has {index:?}, the table {table:?}"));
        }
        compared += index.len() as u64;
    }
    if compared == 0 {
        return Err("no row was compared".to_owned());
    }
    Ok(compared)
}

/// Latencies of statements, ascending.
struct Latencies(Vec<Duration>);

impl std::fmt::Display for Latencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let at = |share: f64| {
            let at = (self.0.len() as f64 * share) as usize;
            self.0.get(at).or(self.0.last()).map_or(0.0, |latency| latency.as_secs_f64() * 1000.0)
        };
        let (count, median, p99, slowest) = (self.0.len(), at(0.5), at(0.99), at(1.0));
        write!(f, "{count} writes, median {median:.2} ms, p99 {p99:.2} ms, slowest {slowest:.1} ms")
    }
}

/// Does something while writers write; their latencies and its result.
fn under_load<T>(
    target: &Target,
    options: &Options,
    work: impl FnOnce() -> Result<T, String>,
) -> Result<(Latencies, T), String> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = |number| {
            let stop = &stop;
            scope.spawn(move || write(target, options.rows, number, stop))
        };
        let writers: Vec<_> = (0..options.writers).map(writer).collect();
        let done = work();
        stop.store(true, Ordering::Relaxed);
        let mut all = vec![];
        for writer in writers {
            let written = writer.join().map_err(|_| "a writer panicked".to_owned())?;
            let (latencies, sum) = written.map_err(|error| format!("a writer: {error}"))?;
            options.sum.fetch_add(sum, Ordering::Relaxed);
            all.extend(latencies);
        }
        all.sort_unstable();
        Ok((Latencies(all), done?))
    })
}

/// Writes single rows until it is stopped; the latencies, and by how much the sum of `v` has grown. Codes stay unique: a row's
/// is its id or the negative of that.
fn write(target: &Target, rows: u64, number: u64, stop: &AtomicBool) -> Result<(Vec<Duration>, i64), String> {
    let mut wire = Wire::connect(target, TIMEOUT).map_err(|error| error.to_string())?;
    let mut random = rand::rng();
    // Behind those of writers before this one.
    let mut next = OWN_IDS * (number + 1) + (random.random::<u64>() >> 25);
    let (mut own, mut latencies, mut sum) = (vec![], vec![], 0);
    while !stop.load(Ordering::Relaxed) {
        let (id, k) = (random.random_range(1..=rows), random.random_range(0..KEYS));
        let sql = match random.random_range(0..10) {
            0..6 => format!("UPDATE item SET k = {k}, v = v + 1 WHERE id = {id}"),
            6 | 7 => format!("UPDATE item SET code = -code WHERE id = {id}"),
            8 if own.len() < OWN_ROWS => {
                next += 1;
                own.push(next);
                format!("INSERT INTO item VALUES ({next}, {k}, {next}, 0)")
            }
            _ => match own.pop() {
                Some(old) => format!("DELETE FROM item WHERE id = {old} RETURNING v::int"),
                None => format!("DELETE FROM item WHERE id = {id} RETURNING v::int"),
            },
        };
        let began = Instant::now();
        let results = wire.simple(&sql).map_err(|error| format!("{sql}: {error}"))?;
        latencies.push(began.elapsed());
        let deleted = results.first().and_then(|result| result.single()).map_or(Ok(0), str::parse::<i64>);
        sum -= deleted.map_err(|error| format!("{sql}: {error}"))?;
        sum += i64::from(sql.contains("v + 1") && results.first().is_some_and(|a| a.tag == "UPDATE 1"));
    }
    Ok((latencies, sum))
}
