//! TPC-C's transactions alone and beside one stream of queries over their tables (`bench/mixed/queries.sql`), after the
//! idea of the CH-benCHmark: what the queries cost the transactions, and whether they see every commit, and whole.

use std::time::Duration;

use clap::{Args, ValueEnum};
use launcher::wire::{Target, Wire};
use tokio::runtime::Runtime;

use super::stage::{Stage, connect, number, rows, start_postgres};
use crate::isolation::Level;
use crate::paired::beside;
use crate::report::{median, say};
use crate::tpcc::stats::Stats;
use crate::tpcc::{Scale, consistency, describe, load, terminal};
use crate::tpch::{Query, queries_of};

/// Adds a payment of nothing, which none of TPC-C's conditions counts.
const MARK: &str = "INSERT INTO history VALUES (1, 1, 1, 1, 1, now(), 0, '(mark)')";
const MARKS: &str = "SELECT count(*) FROM history WHERE h_data = '(mark)'";
/// 0 in every snapshot.
const LINES_MISSING: &str = "SELECT (SELECT sum(o_ol_cnt) FROM orders) - (SELECT count(*) FROM order_line)";

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    stage: Stage,
    /// Warehouses.
    #[arg(long, default_value_t = 4)]
    warehouses: i32,
    /// Customers, orders and items of each warehouse, in percent of the specification's (100 MB a warehouse).
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(i32).range(1..=100))]
    percent: i32,
    /// Connections that send transactions.
    #[arg(long, default_value_t = 8)]
    terminals: usize,
    /// Seconds of each run.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Seconds before them that do not count.
    #[arg(long, default_value_t = 2)]
    warm_up: u64,
    /// Pairs of runs, alone and beside the queries; the medians count.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// The other servers to measure afterwards.
    #[arg(long, value_delimiter = ',')]
    peers: Vec<Engine>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Engine {
    Postgres,
}

pub fn run(options: &Options) -> Result<(), String> {
    let runtime = Runtime::new().map_err(|error| error.to_string())?;
    let dir = launcher::temp_dir("mixed", &options.stage.work_dir)?;
    let node = options.stage.phantomdb(dir.path())?;
    measure(options, &runtime, "phantomdb", node.target())?;
    drop(node);
    if options.peers.contains(&Engine::Postgres) {
        let postgres = start_postgres(dir.path())?;
        measure(options, &runtime, "postgres", &postgres.target)?;
    }
    Ok(())
}

fn measure(options: &Options, runtime: &Runtime, name: &str, target: &Target) -> Result<(), String> {
    let scale = Scale::new(options.warehouses, options.percent);
    let loaded = runtime.block_on(load::load(target, scale));
    let taken = loaded.map_err(|error| format!("loading {name}: {}", describe(&error)))?;
    say(&format!("{name}: {} warehouses loaded in {:.0} s", scale.warehouses, taken.as_secs_f64()));

    let (warm_up, time) = (Duration::from_secs(options.warm_up), Duration::from_secs(options.seconds));
    let (terminals, pace) = (options.terminals, terminal::Pace { warm_up, time, rate: None });
    let transactions =
        || runtime.block_on(terminal::run(target, scale, Level::ReadCommitted, terminals, pace, || ()));
    let mut stream = Stream::open(target)?;
    let (mut alone, mut mixed) = (vec![], vec![]);
    for iteration in 0..options.runs {
        // The tables grow, so who goes first alternates.
        for with_queries in [iteration % 2 == 1, iteration % 2 == 0] {
            let stats = if with_queries { beside(transactions, || stream.step())? } else { transactions()? };
            let (runs, how) =
                if with_queries { (&mut mixed, "beside queries") } else { (&mut alone, "alone") };
            let rate = stats.transactions() as f64 / time.as_secs_f64();
            say(&format!("{name}, {how}: {rate:.0} transactions a second, p99 {:.1} ms", stats.p99()));
            runs.push(stats);
        }
    }

    let orders = alone.iter().chain(&mixed).map(|stats| stats.orders).sum();
    let broken =
        runtime.block_on(consistency::broken(target, scale, orders)).map_err(|error| describe(&error))?;
    if !broken.is_empty() {
        return Err(format!("{name}: {}", broken.join("; ")));
    }
    let ratio = |measurement: fn(&Stats) -> f64| median(&mixed, measurement) / median(&alone, measurement);
    let (throughput, p99) = (ratio(|stats| stats.transactions() as f64), ratio(Stats::p99));
    let rate = stream.requested as f64 / ((warm_up + time).as_secs_f64() * options.runs as f64);
    say(&format!("{name}: beside {rate:.1} queries a second, throughput {throughput:.2}x, p99 {p99:.2}x"));
    say(&format!(
        "{name}: {} commits were each in the next query, and no order was seen in part",
        stream.marks
    ));
    Ok(())
}

/// The analytic client. Its round begins with two queries whose results are known.
struct Stream {
    reader: Wire,
    writer: Wire,
    queries: Vec<Query>,
    requested: usize,
    marks: i64,
}

impl Stream {
    fn open(target: &Target) -> Result<Stream, String> {
        let queries = queries_of(include_str!("../../mixed/queries.sql"));
        Ok(Stream { reader: connect(target)?, writer: connect(target)?, queries, requested: 0, marks: 0 })
    }

    fn step(&mut self) -> Result<(), String> {
        let at = self.requested % (2 + self.queries.len());
        self.requested += 1;
        match at {
            0 => {
                rows(&mut self.writer, MARK)?;
                self.marks += 1;
                self.demand(MARKS, self.marks)
            }
            1 => self.demand(LINES_MISSING, 0),
            _ => {
                let Query { name, sql } = self.queries[at - 2];
                rows(&mut self.reader, sql).map(drop).map_err(|error| format!("{name}: {error}"))
            }
        }
    }

    fn demand(&mut self, sql: &str, expected: i64) -> Result<(), String> {
        let found = number(&mut self.reader, sql)?;
        if found == expected { Ok(()) } else { Err(format!("{sql}: {found} instead of {expected}")) }
    }
}
