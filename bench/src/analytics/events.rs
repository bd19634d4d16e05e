//! One wide table of page views (`bench/events/schema.sql`, made by `rows`) and 43 queries over it
//! (`bench/events/queries.sql`), of the kinds that ClickBench runs: on PhantomDB and its peers, then on PhantomDB after a
//! restart and beside a writer.

mod rows;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use launcher::running::Running;
use launcher::wire::Target;

use super::comparison::{Comparison, choose};
use super::disk;
use super::generate::{self, Dice};
use super::stage::{self, Stage, connect, start_postgres, statement};
use crate::paired::beside;
use crate::report::say;
use crate::tpch::compare::Exactness;
use crate::tpch::data::{Tools, copy, timed};
use crate::tpch::peer::{self, Library, Peer};
use crate::tpch::{Query, queries_of};

const SCHEMA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/events/schema.sql");

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    stage: Stage,
    /// Rows of the table.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    rows: u64,
    /// Queries to run, e.g. `q01,q30`.
    #[arg(long, value_delimiter = ',')]
    queries: Vec<String>,
    /// Runs of each query on each engine; the best counts.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Seconds that a query may take.
    #[arg(long, default_value_t = 60)]
    limit: u64,
    /// The other engines that run the queries; none if the option has no value.
    #[arg(long, value_delimiter = ',', num_args = 0.., default_value = "duckdb")]
    peers: Vec<Engine>,
    /// What else is measured; nothing if the option has no value.
    #[arg(long, value_delimiter = ',', num_args = 0.., default_value = "restart,writer")]
    parts: Vec<Part>,
    /// Updates a second of the writer.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    updates: u32,
    /// Where the JSON goes, if anywhere.
    #[arg(long)]
    json: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Engine {
    Duckdb,
    Postgres,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Speed of COPY and size on disk beside PostgreSQL's, which is loaded for it even if it is no peer.
    Load,
    /// The first run after a restart.
    Restart,
    /// The queries beside a client that updates random rows.
    Writer,
}

impl Options {
    fn client(&self, name: &'static str, target: &Target) -> peer::Server {
        peer::Server::new(name, target, Duration::from_secs(self.limit))
    }
}

fn queries() -> Vec<Query> {
    queries_of(include_str!("../../events/queries.sql"))
}

pub fn run(options: &Options) -> Result<(), String> {
    let stage = &options.stage;
    let queries = choose(&queries(), &options.queries)?;
    let file = stage.cache_dir.join(format!("events-{}.tsv", options.rows));
    let maker = rows::Rows::new(options.rows);
    generate::file(&file, options.rows, |id, out| maker.write(id, out))?;
    let dir = launcher::temp_dir("events", &stage.work_dir)?;

    // PhantomDB is loaded last, so that its first run comes right after its load.
    let mut peers: Vec<Box<dyn Peer>> = vec![];
    if options.peers.contains(&Engine::Duckdb) {
        let python = Tools::install_duckdb(&stage.cache_dir.join("tools"))?.program("python");
        peers.push(Box::new(Library::start("duckdb", &python, &[&file, Path::new(SCHEMA)])?));
    }
    let is_peer = options.peers.contains(&Engine::Postgres);
    let postgres = (is_peer || options.parts.contains(&Part::Load)).then(|| start_postgres(dir.path()));
    let postgres = postgres.transpose()?;
    let mut loads = vec![];
    if let Some(server) = &postgres {
        loads.push(load("postgres", &server.target, &file)?);
        // Or autovacuum does it while others are measured.
        statement(&server.target, "VACUUM")?;
        if is_peer {
            peers.push(Box::new(options.client("postgres", &server.target)));
        }
    }
    let mut node = stage.phantomdb(dir.path())?;
    loads.push(load("phantomdb", node.target(), &file)?);
    peers.insert(0, Box::new(options.client("phantomdb", node.target())));

    // Means of floats depend on the order of addition, also in PostgreSQL.
    let mut comparison = Comparison::hold(&queries, &mut peers, options.runs, Exactness::Value);
    loads.into_iter().for_each(|line| comparison.note(line));
    comparison.note(disk::compare(&node, postgres.as_ref().map(|server| &server.target))?);
    drop((peers, postgres));
    if options.parts.contains(&Part::Restart) {
        node.stop()?;
        node.restart()?;
        comparison.rerun("after a restart", &mut options.client("phantomdb", node.target()), 1);
    }
    if options.parts.contains(&Part::Writer) {
        beside_writer(options, &node, &mut comparison)?;
    }
    comparison.end(options.json.as_deref())
}

/// Returns a line for the report.
fn load(name: &str, target: &Target, file: &Path) -> Result<String, String> {
    statement(target, include_str!("../../events/schema.sql"))?;
    let (rows, copying) = timed(|| copy(target, "events", file, ""))?;
    let ((), analyzing) = timed(|| statement(target, "ANALYZE events"))?;
    let (copying, analyzing) = (copying.as_secs_f64(), analyzing.as_secs_f64());
    let line = format!("{name}: COPY of {rows} rows {copying:.1} s, ANALYZE {analyzing:.1} s");
    say(&line);
    Ok(line)
}

/// The writer changes what no result shows, so that results can still be compared: `platform` is read only by the query for
/// whole rows, whose rows are spared.
fn beside_writer(options: &Options, node: &Running, comparison: &mut Comparison) -> Result<(), String> {
    let (mut wire, mut dice) = (connect(node.target())?, Dice::of("writer", 0));
    let (began, mut done) = (Instant::now(), 0);
    let update = || {
        let due = Duration::from_secs(1) * done / options.updates;
        std::thread::sleep(due.saturating_sub(began.elapsed()));
        done += 1;
        let row = format!("id = {} AND url NOT LIKE '%lantern%'", dice.below(options.rows));
        stage::rows(&mut wire, &format!("UPDATE events SET platform = (platform + 1) % 20 WHERE {row}"))
            .map(drop)
    };
    let queries = || {
        comparison.rerun("beside a writer", &mut options.client("phantomdb", node.target()), options.runs);
        Ok(())
    };
    beside(queries, update)?;
    let rate = f64::from(done) / began.elapsed().as_secs_f64();
    comparison.note(format!("the writer made {done} updates, {rate:.0} a second"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_43_queries_and_a_value_for_each_column() {
        assert_eq!(queries().iter().map(|query| query.name).nth(42), Some("q43"));
        let columns =
            include_str!("../../events/schema.sql").lines().filter(|line| line.starts_with(' ')).count();
        let (maker, mut text) = (rows::Rows::new(1000), String::new());
        (0..1000).try_for_each(|id| maker.write(id, &mut text)).expect("a String takes everything");
        assert_eq!(text.lines().filter(|line| line.split('\t').count() == columns).count(), 1000);
    }
}
