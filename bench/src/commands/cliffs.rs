//! `bench cliffs`: work that leaves garbage behind, on PhantomDB and on a PostgreSQL 15 alternately. A server that repeatedly
//! scans its garbage slows down over time, so the last iterations are compared with the first ones.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bench::queue::{Queue, TAKE};
use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::postgres::{Postgres, open_to_others, start_peer};
use launcher::wire::{Target, Wire, WireError};

/// Timeout of one statement.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Jobs that the producer of a queue adds at once, and keeps there.
const JOBS: u64 = 1_000;

/// Work that leaves garbage behind, on two servers.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary; without it PostgreSQL is compared with itself.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Iterations of each side for each kind of work.
    #[arg(long, default_value_t = 6)]
    iterations: usize,
    /// Length of one iteration with the queue; ten minutes of it are 60 iterations of 10 s.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Clients that take jobs from the queue.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    workers: u32,
    /// In place of all else: a queue at a steady rate for so many minutes, on PhantomDB alone.
    #[arg(long, requires = "binary", value_parser = clap::value_parser!(u32).range(1..))]
    queue_minutes: Option<u32>,
    /// The access method of its table.
    #[arg(long, default_value = "btree", value_parser = ["btree", "heap"])]
    queue_method: String,
    /// Its jobs a second.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    queue_rate: u32,
    /// Only the work whose name has this in it.
    #[arg(long, default_value = "")]
    only: String,
    /// Where the data directories are made.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
}

/// Statements that one client repeats, each a transaction of its own.
struct Work {
    name: &'static str,
    /// Run once a side.
    before: &'static str,
    /// `{n}` counts on over all iterations.
    step: &'static str,
    /// Steps of one iteration.
    steps: u64,
}

const WORKS: [Work; 8] = [
    Work {
        name: "insert into a temporary table",
        before: "CREATE TEMP TABLE scratch (id int PRIMARY KEY, note text)",
        step: "INSERT INTO scratch VALUES ({n}, 'a row that ends with its session')",
        steps: 1_000,
    },
    Work {
        name: "count in one row, and read it",
        before: "CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0)",
        step: "UPDATE counter SET n = n + 1 WHERE id = 1; SELECT sum(n) FROM counter",
        steps: 300,
    },
    Work {
        name: "keep a window: add one, drop the oldest",
        before: "CREATE TABLE latest (id int PRIMARY KEY, note text)",
        step: "INSERT INTO latest VALUES ({n}, 'event'); DELETE FROM latest WHERE id <= {n} - 100",
        steps: 300,
    },
    Work {
        name: "min() behind a deleted head",
        before: "CREATE TABLE head (id int PRIMARY KEY); INSERT INTO head SELECT generate_series(1, 200000); \
                 DELETE FROM head WHERE id <= 199000",
        step: "SELECT min(id) FROM head",
        steps: 300,
    },
    Work {
        name: "scan after a large DELETE",
        before: "CREATE TABLE thin (id int PRIMARY KEY, n int); INSERT INTO thin SELECT i, i FROM \
                 generate_series(1, 200000) i; DELETE FROM thin WHERE id % 10000 > 9",
        step: "SELECT sum(n) FROM thin",
        steps: 100,
    },
    Work {
        name: "TRUNCATE and fill",
        before: "CREATE TABLE stage (id int PRIMARY KEY)",
        step: "TRUNCATE stage; INSERT INTO stage VALUES (1)",
        steps: 100,
    },
    Work {
        name: "make and drop a table",
        before: "",
        step: "CREATE TABLE made (id int PRIMARY KEY); DROP TABLE made",
        steps: 50,
    },
    Work {
        name: "sum of floats by group, 3 million rows",
        before: "CREATE TABLE reading (id int PRIMARY KEY, sensor int, value double precision); \
                 INSERT INTO reading SELECT i, i % 100, i / 7.0 FROM generate_series(1, 3000000) i; ANALYZE reading",
        step: "SELECT sensor, sum(value) FROM reading GROUP BY sensor",
        steps: 3,
    },
];

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn run(options: &Options) -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::Builder::new().prefix("phantomdb-cliffs-").tempdir_in(&options.work_dir)?;
    if let Some((binary, minutes)) = options.binary.as_ref().zip(options.queue_minutes) {
        return steady_queue(binary, dir.path(), minutes, options);
    }
    open_to_others(dir.path())?;
    let programs = Postgres::find().ok_or("PostgreSQL 15 is not installed")?;
    let peer = |name: &str| start_peer(&programs, &dir.path().join(name), "1GB");
    let ours = match &options.binary {
        Some(binary) => start(binary, &dir.path().join("phantomdb"), &[])?,
        None => peer("other")?,
    };
    let theirs = peer("postgres")?;
    let sides = [&ours.target, &theirs.target];
    println!(
        "{:<40} {:>20} {:>20}   ratio",
        "a second: first and last iterations", "PhantomDB", "PostgreSQL"
    );
    for work in WORKS.iter().filter(|work| work.name.contains(&options.only)) {
        let mut clients = [begin(work, sides[0])?, begin(work, sides[1])?];
        report(work.name, options.iterations, |iteration, side| repeat(work, &mut clients[side], iteration))?;
    }
    let neighbours = "MB written for 20 small neighbours";
    if let Some(binary) = options.binary.as_ref().filter(|_| neighbours.contains(&options.only)) {
        // Dropped tables are erased once no snapshot may read them: that has to come within the measure.
        let ours = start(binary, &dir.path().join("neighbours"), &["--gc-ttl=5s"])?;
        println!("{neighbours:<40} {:>20.1}", written_for_neighbours(&ours)? as f64 / 1e6);
    }
    let queue = "take jobs from a queue";
    if queue.contains(&options.only) {
        for side in sides {
            let mut client = Wire::connect(side, TIMEOUT)?;
            client.simple(
                "CREATE TABLE jobs (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, payload text)",
            )?;
        }
        report(queue, options.iterations, |_, side| take_jobs(sides[side], options))?;
    }
    Ok(())
}

/// Each minute of a queue, beside the first minute of one on a new server: both have the machine as it is then.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn steady_queue(
    binary: &Path,
    dir: &Path,
    minutes: u32,
    options: &Options,
) -> Result<(), Box<dyn std::error::Error>> {
    let (rate, workers) = (options.queue_rate, options.workers);
    let server = start(binary, &dir.join("phantomdb"), &[])?;
    let queue = Queue { target: &server.target, rate, workers };
    queue.create(&options.queue_method)?;
    println!(
        "minute  jobs a second  speed (jobs a second waited)  of a new queue's  median µs   p99 µs  table kB"
    );
    for number in 1..=minutes {
        let directory = tempfile::tempdir_in(dir)?;
        let new_server = start(binary, &directory.path().join("phantomdb"), &[])?;
        let new_queue = Queue { target: &new_server.target, rate, workers };
        new_queue.create(&options.queue_method)?;
        let (minute, first) = std::thread::scope(|threads| {
            let first = threads.spawn(|| new_queue.minute().map_err(|error| error.to_string()));
            (queue.minute(), first.join().expect("a client does not panic"))
        });
        let (minute, first) = (minute?, first?);
        println!(
            "{number:>6} {:>14.0} {:>29.0} {:>17.2} {:>10} {:>8} {:>9}",
            minute.taken,
            minute.speed,
            minute.speed / first.speed,
            minute.median.as_micros(),
            minute.p99.as_micros(),
            minute.bytes / 1000,
        );
    }
    Ok(())
}

fn start(binary: &Path, data: &Path, arguments: &[&str]) -> Result<launcher::Server, launcher::LaunchError> {
    let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
    let mut server = Phantomdb { arguments, ..Phantomdb::new(binary, data) }.start()?;
    server.wait_ready(TIMEOUT)?;
    Ok(server)
}

/// Both sides alternately; the medians of the first and the last third, and their ratio in the end.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn report(
    name: &str,
    iterations: usize,
    mut rate: impl FnMut(usize, usize) -> Result<f64, WireError>,
) -> Result<(), WireError> {
    let mut rates = [vec![], vec![]];
    for iteration in 0..iterations {
        // Each side goes first as often as the other one.
        for side in [iteration % 2, 1 - iteration % 2] {
            rates[side].push(rate(iteration, side)?);
        }
    }
    let third = iterations.div_ceil(3);
    let [ours, theirs] = rates.map(|rates| [median(&rates[..third]), median(&rates[iterations - third..])]);
    let shown = |[first, last]: [f64; 2]| format!("{first:.0}, {last:.0}");
    println!("{name:<40} {:>20} {:>20}   {:.2}", shown(ours), shown(theirs), ours[1] / theirs[1]);
    Ok(())
}

fn median(rates: &[f64]) -> f64 {
    let mut rates = rates.to_vec();
    rates.sort_by(f64::total_cmp);
    rates.get(rates.len() / 2).copied().unwrap_or(f64::NAN)
}

fn begin(work: &Work, target: &Target) -> Result<Wire, WireError> {
    let mut client = Wire::connect(target, TIMEOUT)?;
    run_each(&mut client, work.before)?;
    Ok(client)
}

/// What stands in one message is one transaction: what it deletes of its own would leave nothing behind.
fn run_each(client: &mut Wire, statements: &str) -> Result<(), WireError> {
    statements.split(';').try_for_each(|statement| client.simple(statement).map(drop))
}

/// Steps a second.
fn repeat(work: &Work, client: &mut Wire, iteration: usize) -> Result<f64, WireError> {
    let began = Instant::now();
    for step in 0..work.steps {
        let n = iteration as u64 * work.steps + step;
        run_each(client, &work.step.replace("{n}", &n.to_string()))?;
    }
    Ok(work.steps as f64 / began.elapsed().as_secs_f64())
}

/// Bytes that a server's process writes for small tables that come and go beside one of 4 million rows.
fn written_for_neighbours(server: &launcher::Server) -> Result<u64, Box<dyn std::error::Error>> {
    let mut client = Wire::connect(&server.target, TIMEOUT)?;
    run_each(
        &mut client,
        "CREATE TABLE large (id int PRIMARY KEY, note text); \
         INSERT INTO large SELECT i, md5(i::text) FROM generate_series(1, 4000000) i",
    )?;
    let before = written_when_quiescent(server.pid())?;
    for kind in ["", "TEMP"].repeat(10) {
        let life =
            format!("CREATE {kind} TABLE small (id int); INSERT INTO small VALUES (1); DROP TABLE small");
        run_each(&mut client, &life)?;
    }
    Ok(written_when_quiescent(server.pid())? - before)
}

/// What a process has written to disks, once it has added less than a megabyte in 10 s.
fn written_when_quiescent(pid: u32) -> Result<u64, Box<dyn std::error::Error>> {
    let (began, mut last) = (Instant::now(), None);
    loop {
        let counts = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
        let now: u64 = counts
            .lines()
            .find_map(|line| line.strip_prefix("write_bytes: "))
            .ok_or("no write_bytes")?
            .parse()?;
        if last.replace(now).is_some_and(|last| now - last < 1_000_000) || began.elapsed() > TIMEOUT {
            return Ok(now);
        }
        std::thread::sleep(Duration::from_secs(10));
    }
}

/// Jobs a second that several workers take while a producer keeps the queue filled.
fn take_jobs(target: &Target, options: &Options) -> Result<f64, WireError> {
    let (done, taken) = (AtomicBool::new(false), AtomicU64::new(0));
    let fill = format!("INSERT INTO jobs (payload) SELECT repeat('x', 100) FROM generate_series(1, {JOBS})");
    let produce = || -> Result<(), WireError> {
        let mut client = Wire::connect(target, TIMEOUT)?;
        let mut added = 0;
        while !done.load(Relaxed) {
            if added < taken.load(Relaxed) + JOBS {
                client.simple(&fill)?;
                added += JOBS;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    };
    let work = || -> Result<(), WireError> {
        let mut client = Wire::connect(target, TIMEOUT)?;
        while !done.load(Relaxed) {
            let results = client.simple(TAKE)?;
            let one = results.last().is_some_and(|result| result.tag == "DELETE 1");
            taken.fetch_add(u64::from(one), Relaxed);
        }
        Ok(())
    };
    std::thread::scope(|threads| {
        let mut all = vec![threads.spawn(produce)];
        all.extend((0..options.workers).map(|_| threads.spawn(work)));
        std::thread::sleep(Duration::from_secs(options.seconds));
        done.store(true, Relaxed);
        all.into_iter().try_for_each(|client| client.join().expect("a client does not panic"))
    })?;
    Ok(taken.load(Relaxed) as f64 / options.seconds as f64)
}
