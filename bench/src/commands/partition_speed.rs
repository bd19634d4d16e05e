//! `bench partition-speed`: a table of many partitions, and PL/pgSQL functions in queries, on PhantomDB and on a PostgreSQL 15.

use std::error::Error;
use std::fmt::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use clap::Args;
use launcher::Server;
use launcher::phantomdb::Phantomdb;
use launcher::postgres::Postgres;
use launcher::wire::{Target, Wire, frontend};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Timeout of one statement.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Runs of a short statement, of which the median counts.
const RUNS: u32 = 200;
/// Partitions that are dropped, and as many that are detached.
const REMOVED: u32 = 10;
/// Rows of one message of a COPY.
const CHUNK: u32 = 2000;
/// The rows are copied in so many statements; the plain table gets only the first.
const LOADS: u32 = 5;
const COLUMNS: &str = "(day int, id bigint, amount int, PRIMARY KEY (day, id))";

/// What each is called, its argument being an integer `n` from 1 up, and what follows `RETURNS`.
const FUNCTIONS: [(&str, &str); 4] = [
    ("arithmetic", "bigint IMMUTABLE AS $$ BEGIN RETURN n * 3 + n % 7; END $$"),
    (
        "text with IF",
        "bigint IMMUTABLE AS $$ DECLARE word text; BEGIN
           IF n % 3 = 0 THEN word := 'fizz'; ELSIF n % 5 = 0 THEN word := 'buzz'; ELSE word := 'n' || n; END IF;
           RETURN length(word); END $$",
    ),
    (
        "a loop of 10",
        "bigint IMMUTABLE AS $$ DECLARE total bigint := 0; BEGIN
           FOR i IN 1..10 LOOP total := total + n % i; END LOOP; RETURN total; END $$",
    ),
    (
        "lookup by key",
        "bigint STABLE AS $$ DECLARE found_rate int; BEGIN
           SELECT rate INTO found_rate FROM rates WHERE id = n % 1000; RETURN found_rate; END $$",
    ),
];

/// Partitions and PL/pgSQL on two servers, one after the other.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL is compared with itself.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// One a day.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(30..))]
    partitions: u32,
    /// Rows of the partitioned table.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(10_000..))]
    rows: u32,
    /// Rows over which each function is called.
    #[arg(long, default_value_t = 1_000_000)]
    calls: u32,
    /// Where the data directories are made.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

/// What was measured, in the order of the report.
#[derive(Default)]
struct Measurements {
    lines: Vec<(String, f64)>,
    /// What the queries have returned: the same on both servers.
    results: Vec<String>,
}

impl Measurements {
    fn note(&mut self, what: &str, value: f64) {
        self.lines.push((what.to_owned(), value));
    }
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let dir = tempfile::Builder::new().prefix("phantomdb-partitions-").tempdir_in(&options.work_dir)?;
    std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o755))?;
    let ours = match &options.binary {
        Some(binary) => Phantomdb::new(binary, &dir.path().join("phantomdb")).start()?,
        None => postgres(&dir.path().join("other"))?,
    };
    let ours = measure(ours, options)?;
    let theirs = measure(postgres(&dir.path().join("postgres"))?, options)?;
    println!("{} partitions, {} rows, {} calls", options.partitions, options.rows, options.calls);
    println!("{:<52} {:>10} {:>10} {:>7}", "", "PhantomDB", "PostgreSQL", "ratio");
    for ((what, ours), (_, theirs)) in ours.lines.iter().zip(&theirs.lines) {
        println!("{what:<52} {ours:>10.2} {theirs:>10.2} {:>6.2}x", ours / theirs);
    }
    if ours.results != theirs.results {
        return Err(format!("the results differ: {:?} against {:?}", ours.results, theirs.results).into());
    }
    Ok(())
}

fn postgres(dir: &Path) -> Outcome<Server> {
    let postgres = Postgres::new(&Postgres::find().ok_or("PostgreSQL 15 is not installed")?, dir);
    postgres.init()?;
    Ok(postgres.start()?)
}

fn measure(mut server: Server, options: &Options) -> Outcome<Measurements> {
    server.wait_ready(Duration::from_secs(60))?;
    let (mut wire, mut measurements) = (Wire::connect(&server.target, TIMEOUT)?, Measurements::default());
    functions(&mut wire, options.calls, &mut measurements)?;
    load(&mut wire, options, &mut measurements)?;
    read(&mut wire, options.partitions, &mut measurements)?;
    insert(&mut wire, options.partitions, &mut measurements)?;
    remove(&server.target, options.partitions, &mut measurements)?;
    Ok(measurements)
}

/// Milliseconds.
fn timed<T, E>(work: impl FnOnce() -> Result<T, E>) -> Result<f64, E> {
    let began = Instant::now();
    work()?;
    Ok(began.elapsed().as_secs_f64() * 1000.0)
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).copied().unwrap_or_default()
}

fn value(wire: &mut Wire, sql: &str) -> Outcome<String> {
    Ok(wire.extended(sql, &[])?.single().ok_or("a query returned no value")?.to_owned())
}

fn functions(wire: &mut Wire, calls: u32, measurements: &mut Measurements) -> Outcome<()> {
    wire.simple(&format!(
        "CREATE TABLE numbers (n int PRIMARY KEY); INSERT INTO numbers SELECT generate_series(1, {calls});
         CREATE TABLE rates (id int PRIMARY KEY, rate int); INSERT INTO rates SELECT g, g % 19 FROM generate_series(0, 999) g"
    ))?;
    wire.simple("VACUUM numbers, rates")?;
    wire.simple("ANALYZE numbers, rates")?;
    for (at, (name, definition)) in FUNCTIONS.iter().enumerate() {
        wire.simple(&format!("CREATE FUNCTION f{at}(n int) RETURNS {definition} LANGUAGE plpgsql"))?;
        let query = format!("SELECT sum(f{at}(n)) FROM numbers");
        let once = |_| timed(|| value(wire, &query).map(|sum| measurements.results.push(sum)));
        let times = (0..3).map(once).collect::<Outcome<_>>()?;
        measurements.note(&format!("PL/pgSQL, {name}: ms"), median(times));
    }
    Ok(())
}

fn load(wire: &mut Wire, options: &Options, measurements: &mut Measurements) -> Outcome<()> {
    wire.simple(&format!(
        "CREATE TABLE plain {COLUMNS}; CREATE TABLE parted {COLUMNS} PARTITION BY RANGE (day)"
    ))?;
    let create = |day: u32| {
        let next = day + 1;
        wire.simple(&format!(
            "CREATE TABLE day_{day} PARTITION OF parted FOR VALUES FROM ({day}) TO ({next})"
        ))
        .map(drop)
    };
    measurements
        .note("CREATE of all partitions: ms", timed(|| (0..options.partitions).try_for_each(create))?);
    let each = options.rows / LOADS;
    let chunks = |load: u32| chunks(load * each..(load + 1) * each, options.partitions);
    let first = chunks(0)?;
    let (plain, parted) = (timed(|| copy(wire, "plain", &first))?, timed(|| copy(wire, "parted", &first))?);
    measurements.note(&format!("COPY of {each} rows to all partitions: ms"), parted);
    measurements.note("  against a plain table: times", parted / plain);
    (1..LOADS).try_for_each(|load| copy(wire, "parted", &chunks(load)?))?;
    wire.simple("ANALYZE parted, plain")?;
    measurements.results.push(value(wire, "SELECT count(*) FROM parted")?);
    Ok(())
}

/// The messages of a COPY. One row after the other goes to another day.
fn chunks(ids: std::ops::Range<u32>, days: u32) -> Outcome<Vec<Vec<u8>>> {
    let chunk = |first: u32| -> Outcome<Vec<u8>> {
        let mut text = String::new();
        for id in first..ids.end.min(first + CHUNK) {
            writeln!(text, "{}\t{id}\t{}", id % days, id % 97)?;
        }
        Ok(frontend::copy_data(text.as_bytes()))
    };
    ids.clone().step_by(CHUNK as usize).map(chunk).collect()
}

fn copy(wire: &mut Wire, table: &str, chunks: &[Vec<u8>]) -> Outcome<()> {
    wire.send(&frontend::query(&format!("COPY {table} FROM STDIN")))?;
    if wire.receive()?.tag != b'G' {
        return Err(format!("COPY to {table} does not begin").into());
    }
    chunks.iter().try_for_each(|chunk| wire.send(chunk))?;
    wire.send(&frontend::copy_done())?;
    wire.results()?;
    Ok(())
}

fn read(wire: &mut Wire, days: u32, measurements: &mut Measurements) -> Outcome<()> {
    let query =
        |n: u32| format!("SELECT sum(amount) FROM parted WHERE day >= {0} AND day < {0} + 1", n * 7 % days);
    // A cache of plans has not seen these texts.
    let explain = |n: u32| format!("EXPLAIN {} AND id <> {n}", query(n));
    let plans = (0..RUNS).map(|n| timed(|| wire.simple(&explain(n)))).collect::<Result<_, _>>()?;
    measurements.note("one day, EXPLAIN with its round trip: ms", median(plans));
    let plan = wire.extended(&explain(1), &[])?.rows;
    let scans =
        plan.iter().flatten().flatten().filter(|line| line.contains(" on day_") && !line.contains("_pkey  "));
    measurements.note("  partitions in the plan", scans.count() as f64);
    let sum = |n: u32| timed(|| value(wire, &query(n)).map(|sum| measurements.results.push(sum)));
    let sums = (0..RUNS / 10).map(sum).collect::<Outcome<_>>()?;
    measurements.note("  its sum: ms", median(sums));
    let look =
        |table: &str, n: u32| format!("SELECT amount FROM {table} WHERE day = {} AND id = {n}", n % days);
    against_plain(wire, "lookup by key", look, measurements)
}

fn insert(wire: &mut Wire, days: u32, measurements: &mut Measurements) -> Outcome<()> {
    let insert = |table: &str, n: u32| format!("INSERT INTO {table} VALUES ({}, -1 - {n}, 0)", n * 7 % days);
    against_plain(wire, "INSERT of one row", insert, measurements)
}

/// Runs a short statement on both tables alternately.
fn against_plain(
    wire: &mut Wire,
    what: &str,
    statement: impl Fn(&str, u32) -> String,
    measurements: &mut Measurements,
) -> Outcome<()> {
    let (mut plain, mut parted) = (vec![], vec![]);
    for n in 0..10 * RUNS {
        plain.push(timed(|| wire.simple(&statement("plain", n)))?);
        parted.push(timed(|| wire.simple(&statement("parted", n)))?);
    }
    let (plain, parted) = (median(plain), median(parted));
    measurements.note(&format!("{what}: µs"), parted * 1000.0);
    measurements.note("  against a plain table: times", parted / plain);
    Ok(())
}

/// The first days go while the last one is read and written through the partitioned table.
fn remove(target: &Target, days: u32, measurements: &mut Measurements) -> Outcome<()> {
    let (is_over, done, last) = (AtomicBool::new(false), AtomicU32::new(0), days - 1);
    let user = |statement: &(dyn Fn(u32) -> String + Sync)| -> Outcome<f64> {
        let (mut wire, mut longest) = (Wire::connect(target, TIMEOUT)?, 0.0f64);
        while !is_over.load(Relaxed) {
            longest = longest.max(timed(|| wire.simple(&statement(done.fetch_add(1, Relaxed))))?);
        }
        Ok(longest)
    };
    let reads = |_: u32| format!("SELECT amount FROM parted WHERE day = {last} AND id = {last}");
    let writes = |n: u32| format!("INSERT INTO parted VALUES ({last}, -1000000 - {n}, 0)");
    std::thread::scope(|scope| {
        let users = [scope.spawn(|| user(&reads)), scope.spawn(|| user(&writes))];
        let removed = drop_and_detach(target, measurements);
        is_over.store(true, Relaxed);
        for (who, user) in ["reader", "writer"].into_iter().zip(users) {
            let longest = user.join().map_err(|_| "a client has panicked")??;
            measurements.note(&format!("  the longest statement of a {who} meanwhile: ms"), longest);
        }
        removed
    })
}

fn drop_and_detach(target: &Target, measurements: &mut Measurements) -> Outcome<()> {
    let mut wire = Wire::connect(target, TIMEOUT)?;
    for (first, what, statement) in
        [(0, "DROP", "DROP TABLE"), (REMOVED, "DETACH", "ALTER TABLE parted DETACH PARTITION")]
    {
        let one = |day: u32| {
            // The others get their plans back.
            std::thread::sleep(Duration::from_millis(100));
            timed(|| wire.simple(&format!("{statement} day_{day}")))
        };
        let times: Vec<f64> = (first..first + REMOVED).map(one).collect::<Result<_, _>>()?;
        let longest = times.iter().copied().fold(0.0, f64::max);
        measurements.note(&format!("{what} beside a reader and a writer: ms"), median(times));
        measurements.note("  at most: ms", longest);
    }
    Ok(())
}
