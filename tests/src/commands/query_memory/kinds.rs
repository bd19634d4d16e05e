//! Runs the statements of `kinds.sql`, beside a session whose small transactions must all succeed.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::wire::{Target, Wire, WireError};
use system_tests::disk::{DiskFault, Disks};

use super::{TIMEOUT, take_peak_mib};

/// At size 1, the wide relations have this many rows of 100 kB.
const ROWS: usize = 1000;
const VIEWS: &str = "
    CREATE TABLE IF NOT EXISTS small (n int);
    CREATE OR REPLACE VIEW wide AS SELECT id, repeat(md5(id::text), 3125) AS body FROM generate_series(1, $N) id;
    CREATE OR REPLACE VIEW narrow AS SELECT id, lpad(id::text, 100, '0') AS word FROM generate_series(1, $N) id;
    CREATE OR REPLACE FUNCTION bodies() RETURNS SETOF text LANGUAGE plpgsql
        AS 'BEGIN FOR id IN 1..$N LOOP RETURN NEXT repeat(md5(id::text), 3125); END LOOP; END'";
const TABLE: &str =
    "DROP TABLE IF EXISTS stored; CREATE TABLE stored AS TABLE wide; CREATE INDEX ON stored (id)";
/// These only read, and spill under `--memory 128MiB`.
const SPILLING: [&str; 10] = [
    "function-rows",
    "sort",
    "distinct",
    "group-array-agg",
    "window-lag",
    "join-full",
    "join-left-inequality",
    "subquery-not-in",
    "cte",
    "cursor-scroll",
];

/// Many kinds of large statement, each alone and in several sessions.
#[derive(Args)]
pub(super) struct Options {
    /// Runs only the kinds whose names begin with one of these.
    names: Vec<String>,
    /// Factors of the data's size, which is 100 MB.
    #[arg(long, value_delimiter = ',', default_value = "1,10")]
    sizes: Vec<usize>,
    /// How many sessions run a statement at once.
    #[arg(long, value_delimiter = ',', default_value = "1,8")]
    sessions: Vec<usize>,
}

struct Kind {
    name: &'static str,
    /// It must be answered up to this product of size and sessions.
    max_load: usize,
    sql: &'static str,
}

fn kinds() -> impl Iterator<Item = Kind> {
    include_str!("kinds.sql").split("\n\n-- ").skip(1).map(|entry| {
        let (heading, sql) = entry.split_once('\n').expect("a kind has a heading");
        let (name, max_load) = match heading.split_once(": ") {
            None => (heading, usize::MAX),
            Some((name, "answered alone")) => (name, 1),
            Some((name, "may be refused")) => (name, 0),
            Some(_) => panic!("kinds.sql has the heading {heading}"),
        };
        Kind { name, max_load, sql }
    })
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(super) fn run(options: &Options, node: &Phantomdb, limit_mib: u64) -> Result<(), String> {
    let Options { names, sizes, sessions } = options;
    if let Some(unknown) = names.iter().find(|name| !kinds().any(|kind| kind.name.starts_with(*name))) {
        return Err(format!("no kind begins with {unknown}"));
    }
    let is_chosen = |kind: &Kind| names.is_empty() || names.iter().any(|name| kind.name.starts_with(name));
    let chosen = Vec::from_iter(kinds().filter(is_chosen));
    let mut server = node.start().map_err(|error| error.to_string())?;
    server.wait_ready(Duration::from_secs(60)).map_err(|error| error.to_string())?;
    let mut failures = 0;
    for size in sizes {
        let sized = |sql: &str| sql.replace("$N", &(size * ROWS).to_string());
        let table = if chosen.iter().any(|kind| kind.sql.contains("stored")) { TABLE } else { "" };
        execute(&server.target, &sized(&format!("{VIEWS}; {table}"))).map_err(|error| error.to_string())?;
        for (kind, count) in chosen.iter().flat_map(|kind| sessions.iter().map(move |count| (kind, *count))) {
            let began = Instant::now();
            let outcome = together(&server.target, &sized(kind.sql), count, size * count > kind.max_load);
            let (peak, seconds) = (take_peak_mib(server.pid())?, began.elapsed().as_secs_f64());
            let is_right = outcome.is_ok() && peak <= limit_mib;
            failures += usize::from(!is_right);
            let outcome = outcome.map_or_else(|error| error, |answered| format!("{answered} answered"));
            let verdict = if is_right { "ok" } else { "FAILED" };
            println!(
                "{verdict:6} {:22} size {size:2} x {count}: {peak:4} MiB {seconds:5.1} s, {outcome}",
                kind.name
            );
        }
    }
    if failures == 0 {
        Ok(())
    } else {
        Err(format!("{failures} runs have failed or exceeded {limit_mib} MiB"))
    }
}

/// Each kind of temporary file fails with 53100 on a disk without room, and is removed. Its statement succeeds once there is room.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(super) fn run_on_full_disk(mut node: Phantomdb, dir: &Path) -> Result<(), String> {
    let (disks, temporary) = (Disks::new(dir)?, dir.join("tmp"));
    fs::create_dir(&temporary).map_err(|error| error.to_string())?;
    node.environment = disks.environment(0);
    node.environment.push(("TMPDIR".into(), temporary.display().to_string()));
    let mut server = node.start().map_err(|error| error.to_string())?;
    server.wait_ready(Duration::from_secs(60)).map_err(|error| error.to_string())?;
    let run = |sql: &str| {
        execute(&server.target, &format!("BEGIN; {}; COMMIT", sql.replace("$N", &ROWS.to_string())))
    };
    run(VIEWS).map_err(|error| error.to_string())?;
    for Kind { name, sql, .. } in kinds().filter(|kind| SPILLING.contains(&kind.name)) {
        disks.inject(0, DiskFault::Low)?;
        let refused = run(sql);
        disks.release(0, DiskFault::Low)?;
        match (refused, run(sql)) {
            (Err(error), Ok(true)) if error.sqlstate() == Some("53100") => println!("ok     {name}"),
            outcomes => return Err(format!("{name}, without room and with it: {outcomes:?}")),
        }
    }
    let began = Instant::now();
    while has_files(&temporary) {
        if began.elapsed() > Duration::from_secs(60) {
            return Err("a temporary file is left".to_owned());
        }
        thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn has_files(path: &Path) -> bool {
    path.is_file() || fs::read_dir(path).into_iter().flatten().flatten().any(|entry| has_files(&entry.path()))
}

/// Returns how many of the sessions have got their answer.
fn together(target: &Target, sql: &str, sessions: usize, may_refuse: bool) -> Result<usize, String> {
    let session = || match execute(target, &format!("BEGIN; {sql} ROLLBACK")) {
        Ok(true) => Ok(1),
        Ok(false) => Err("a wrong result".to_owned()),
        Err(error) if may_refuse && matches!(error.sqlstate(), Some("53200" | "54001")) => Ok(0),
        Err(error) => Err(error.to_string()),
    };
    let of_small = |error: WireError| format!("a small transaction: {error}");
    let mut small = Wire::connect(target, TIMEOUT).map_err(of_small)?;
    thread::scope(|scope| {
        let running = Vec::from_iter((0..sessions).map(|_| scope.spawn(session)));
        while !running.iter().all(|thread| thread.is_finished()) {
            small.simple("INSERT INTO small VALUES (1)").map_err(of_small)?;
            thread::sleep(Duration::from_millis(100));
        }
        running.into_iter().map(|thread| thread.join().expect("a session's thread does not panic")).sum()
    })
}

/// Returns whether the last statement with columns has returned true.
fn execute(target: &Target, sql: &str) -> Result<bool, WireError> {
    let results = Wire::connect(target, TIMEOUT)?.simple(sql)?;
    Ok(results.iter().rfind(|result| result.columns.is_some()).is_some_and(|last| last.single() == Some("t")))
}
