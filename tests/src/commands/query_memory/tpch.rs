//! Many sessions sort, join and group more than fits into the node's memory, all at once. Every
//! query gives the rows that it gives alone; the server stays within its limit and goes on.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bench::tpch::data::{Keys, Tools, load};
use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::wire::{Target, Wire, WireError};

use super::{TIMEOUT, take_peak_mib};

/// Each needs hundreds of megabytes at scale factor 1 if it keeps everything in memory.
const QUERIES: [&str; 6] = [
    "select l_comment, l_orderkey from lineitem order by l_comment, l_orderkey, l_linenumber offset 3000000 limit 3",
    "select l_orderkey, l_extendedprice from lineitem order by l_extendedprice desc, l_orderkey, l_linenumber offset 5000000 limit 3",
    "select count(*), sum(n), max(c) from (select l_orderkey, count(*) as n, max(l_comment) as c from lineitem group by l_orderkey) as o",
    "select count(*), max(o_comment) from lineitem join orders on l_orderkey = o_orderkey where l_comment < o_comment",
    "select count(*) from (select distinct l_partkey, l_suppkey, l_shipdate from lineitem) as d",
    "select count(*), sum(a.ps_availqty) from partsupp a join partsupp b on a.ps_suppkey = b.ps_suppkey and a.ps_partkey < b.ps_partkey",
];

/// Queries over TPC-H's tables, many at once.
#[derive(Args)]
pub(super) struct Options {
    /// TPC-H's scale factor.
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Sessions; each runs every query once, beginning with another one.
    #[arg(long, default_value_t = 20)]
    sessions: usize,
    /// Where generated files stay for the next time.
    #[arg(long, default_value = "/var/tmp/phantomdb-tpch")]
    cache_dir: PathBuf,
}

type Rows = Vec<Vec<Option<String>>>;

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(super) fn run(options: &Options, node: &Phantomdb, limit: u64) -> Result<(), String> {
    let csv = Tools::install(&options.cache_dir.join("tools"))?.generate(
        "csv",
        options.scale,
        &options.cache_dir,
    )?;
    let start = || -> Result<_, String> {
        let mut server = node.start().map_err(|error| error.to_string())?;
        server.wait_ready(Duration::from_secs(60)).map_err(|error| error.to_string())?;
        Ok(server)
    };
    let mut server = start()?;
    let loaded = load(&server.target, &csv, Keys::Last)?;
    println!("loaded: {loaded}");
    // Loading has a peak of its own.
    server.stop(Duration::from_secs(120)).map_err(|error| error.to_string())?;
    let server = start()?;

    let mut alone = vec![];
    for sql in QUERIES {
        let began = Instant::now();
        let rows = run_query(&server.target, sql)?;
        println!("alone: {:.1} s, {:?}", began.elapsed().as_secs_f64(), rows.first());
        alone.push(rows);
    }
    let waits = together(&server.target, options.sessions, &alone)?;
    let resident = take_peak_mib(server.pid())?;
    println!(
        "{} sessions: {} results, the slowest after {} s, resident {resident} MiB at most",
        options.sessions,
        waits.len(),
        waits.iter().max().map_or(0, Duration::as_secs)
    );
    if resident > limit {
        return Err(format!("{resident} MiB resident, the limit is {limit}"));
    }
    run_query(&server.target, "select count(*) from nation").map(drop)
}

/// Runs all queries on all sessions at once, up to the first failure. Returns how long each took.
fn together(target: &Target, sessions: usize, alone: &[Rows]) -> Result<Vec<Duration>, String> {
    let stop = AtomicBool::new(false);
    let check = |query: usize| {
        let began = Instant::now();
        match run_query(target, QUERIES[query])? == alone[query] {
            true => Ok(began.elapsed()),
            false => Err(format!("other rows than alone: {}", QUERIES[query])),
        }
    };
    let session = |first: usize| -> Vec<_> {
        (first..first + QUERIES.len())
            .take_while(|_| !stop.load(Ordering::Relaxed))
            .map(|at| check(at % QUERIES.len()).inspect_err(|_| stop.store(true, Ordering::Relaxed)))
            .collect()
    };
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..sessions).map(|first| scope.spawn(move || session(first))).collect();
        running
            .into_iter()
            .flat_map(|thread| thread.join().expect("a session's thread does not panic"))
            .collect()
    })
}

fn run_query(target: &Target, sql: &str) -> Result<Rows, String> {
    let run = || -> Result<_, WireError> { Wire::connect(target, TIMEOUT)?.simple(sql) };
    Ok(run().map_err(|error| format!("{sql}: {error}"))?.pop().unwrap_or_default().rows)
}
