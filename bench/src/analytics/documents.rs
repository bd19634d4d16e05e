//! Containment (`@>`) in a table of `jsonb` orders with a GIN index, on PhantomDB and PostgreSQL 15. Each server's results are
//! compared with those that it gave without the index, and with the other's.

use std::fmt::{self, Write};
use std::path::Path;

use clap::{Args, ValueEnum};
use launcher::wire::{Target, Wire};

use super::generate::{self, Dice};
use super::stage::{Stage, connect, rows, start_postgres};
use crate::report::{median, say};
use crate::tpch::data::{copy, timed};
use crate::tpch::peer::Rows;

const STATES: [&str; 5] = ["delivered", "sent", "paid", "open", "returned"];

/// What is looked for, by name. All but the last are parts of an order, so that there is a row.
const SEARCHES: [(&str, fn(&Order) -> String); 5] = [
    ("one value", |order| format!(r#"{{"customer": {}}}"#, order.customer)),
    ("in an array", |order| format!(r#"{{"items": [{{"sku": "sku-{}"}}]}}"#, order.sku)),
    ("rare and frequent", |order| {
        format!(r#"{{"state": "{}", "to": {{"zip": "z{}"}}}}"#, order.state, order.zip)
    }),
    ("two frequent", |order| {
        format!(r#"{{"tags": ["tag{}"], "to": {{"city": "city{}"}}}}"#, order.tag, order.city)
    }),
    ("nowhere", |order| format!(r#"{{"customer": -{}}}"#, order.customer + 1)),
];

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    stage: Stage,
    /// Documents.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(10..))]
    rows: u64,
    /// Queries of each kind, each for other values.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    queries: u64,
    /// The operator class of the index.
    #[arg(long, default_value = "jsonb_ops", value_parser = ["jsonb_ops", "jsonb_path_ops"])]
    class: String,
    /// The other servers; none if the option has no value.
    #[arg(long, value_delimiter = ',', num_args = 0.., default_value = "postgres")]
    peers: Vec<Engine>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Engine {
    Postgres,
}

/// What a document says.
struct Order {
    /// Has five orders.
    customer: u64,
    /// Is in two orders.
    sku: u64,
    /// Has ten orders.
    zip: u64,
    city: u64,
    tag: u64,
    state: &'static str,
    cents: u64,
}

impl Order {
    fn of(id: u64, rows: u64) -> Order {
        let mut dice = Dice::of("order", id);
        Order {
            customer: dice.below(rows / 5),
            sku: dice.below(rows / 2),
            zip: dice.below(rows / 10),
            city: dice.below(500),
            tag: dice.below(200),
            state: STATES[dice.skewed(5, 2) as usize],
            cents: dice.skewed(100_000, 2),
        }
    }

    fn write(&self, id: u64, out: &mut String) -> fmt::Result {
        let Order { customer, sku, zip, city, tag, state, cents } = self;
        write!(out, "{id}\t")?;
        write!(out, r#"{{"customer": {customer}, "state": "{state}", "tags": ["web", "tag{tag}"], "#)?;
        write!(out, r#""to": {{"city": "city{city}", "zip": "z{zip}"}}, "#)?;
        writeln!(out, r#""items": [{{"sku": "sku-{sku}", "price": {}.{:02}}}]}}"#, cents / 100, cents % 100)
    }
}

pub fn run(options: &Options) -> Result<(), String> {
    let file = options.stage.cache_dir.join(format!("documents-{}.tsv", options.rows));
    generate::file(&file, options.rows, |id, out| Order::of(id, options.rows).write(id, out))?;
    let dir = launcher::temp_dir("documents", &options.stage.work_dir)?;
    let node = options.stage.phantomdb(dir.path())?;
    let ours = measure(options, "phantomdb", node.target(), &file)?;
    drop(node);
    if options.peers.contains(&Engine::Postgres) {
        let postgres = start_postgres(dir.path())?;
        if ours != measure(options, "postgres", &postgres.target, &file)? {
            return Err("PhantomDB's rows differ from PostgreSQL's".into());
        }
        say(&format!("all {} results are PostgreSQL's", ours.len()));
    }
    Ok(())
}

/// Loads, indexes and queries; returns the rows of every query.
fn measure(options: &Options, name: &str, target: &Target, file: &Path) -> Result<Vec<Rows>, String> {
    let wire = &mut connect(target)?;
    let order = |at: u64| Order::of(Dice::of("sought", at).below(options.rows), options.rows);
    rows(wire, "CREATE TABLE documents (id bigint PRIMARY KEY, body jsonb NOT NULL)")?;
    let (_, copying) = timed(|| copy(target, "documents", file, ""))?;
    let scans = SEARCHES.iter().map(|(_, part)| search(wire, &part(&order(0))));
    let scans = scans.collect::<Result<Vec<_>, _>>()?;
    let index = format!("CREATE INDEX ON documents USING gin (body {})", options.class);
    let (_, indexing) = timed(|| rows(wire, &index))?;
    rows(wire, "VACUUM documents")?;
    rows(wire, "ANALYZE documents")?;
    let (copying, indexing) = (copying.as_secs_f64(), indexing.as_secs_f64());
    say(&format!("{name}: COPY of {} documents {copying:.1} s, CREATE INDEX {indexing:.1} s", options.rows));

    let mut results = vec![];
    for ((kind, part), (scanned, scan)) in SEARCHES.iter().zip(scans) {
        let runs = (0..options.queries).map(|at| search(wire, &part(&order(at))));
        let runs = runs.collect::<Result<Vec<_>, _>>()?;
        if runs[0].0 != scanned {
            return Err(format!("{name}, {kind}: the index gives {:?}, a scan {scanned:?}", runs[0].0));
        }
        let (found, middle) = (median(&runs, |run| run.0.len() as f64), median(&runs, |run| run.1));
        let worst = runs.iter().map(|run| run.1).fold(0.0, f64::max);
        say(&format!(
            "  {kind:<18} {found:>4.0} rows: median {middle:>7.2} ms, worst {worst:>7.2} ms, a scan {scan:>6.0} ms"
        ));
        results.extend(runs.into_iter().map(|run| run.0));
    }
    Ok(results)
}

/// The documents that contain a part, and the milliseconds that it took.
fn search(wire: &mut Wire, part: &str) -> Result<(Rows, f64), String> {
    let sql = format!("SELECT id, body FROM documents WHERE body @> '{part}'");
    let (mut found, taken) = timed(|| rows(wire, &sql))?;
    found.sort();
    Ok((found, taken.as_secs_f64() * 1e3))
}
