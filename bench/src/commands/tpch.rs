//! `bench tpch`: TPC-H on PhantomDB, PostgreSQL 15, DuckDB and DataFusion over Parquet. See bench/README.md.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bench::analytics::comparison::{Comparison, choose};
use bench::analytics::disk;
use bench::analytics::stage::{Stage, connect, rows, start_postgres, statement};
use bench::report::say;
use bench::tpch::compare::Exactness;
use bench::tpch::data::{Keys, Loading, Tools, load, load_into_scratch};
use bench::tpch::peer::{self, Library, Peer};
use bench::tpch::{QUERIES, Query};
use clap::{Args, ValueEnum};
use launcher::Server;
use launcher::running::Running;
use launcher::wire::Target;

/// The 22 queries of TPC-H on several engines alternately: times, ratios, rows compared.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    stage: Stage,
    /// Scale factor: 1 is 6 million rows of lineitem.
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Runs of each query on each engine; the best counts.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Seconds that a query may take.
    #[arg(long, default_value_t = 60)]
    limit: u64,
    /// Queries to run, e.g. `q01,q18`.
    #[arg(long, value_delimiter = ',')]
    queries: Vec<String>,
    /// The other engines that run the queries; none if the option has no value.
    #[arg(long, value_delimiter = ',', num_args = 0.., default_value = "postgres,duckdb,datafusion")]
    peers: Vec<Engine>,
    /// What else is measured; nothing if the option has no value.
    #[arg(long, value_delimiter = ',', num_args = 0.., default_value = "load,restart,index")]
    parts: Vec<Part>,
    /// Load PhantomDB once more, with the foreign keys there before the rows, and report how long that takes.
    #[arg(long)]
    keys_first: bool,
    /// Leave out the foreign keys, which take a pass over the rows each.
    #[arg(long)]
    no_foreign_keys: bool,
    /// Where the JSON goes.
    #[arg(long, default_value = "tpch-result.json")]
    json: PathBuf,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Engine {
    Postgres,
    Duckdb,
    Datafusion,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Speed of COPY and size on disk beside PostgreSQL's, which is loaded for it even if it is no peer.
    Load,
    /// The first run after a restart.
    Restart,
    /// The queries with an index on l_shipdate.
    Index,
}

impl Options {
    fn keys(&self) -> Keys {
        if self.no_foreign_keys { Keys::Never } else { Keys::Last }
    }

    fn client(&self, node: &Running) -> peer::Server {
        peer::Server::new("phantomdb", node.target(), Duration::from_secs(self.limit))
    }
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let stage = &options.stage;
    let queries = choose(QUERIES, &options.queries)?;
    let tools = Tools::install(&stage.cache_dir.join("tools"))?;
    let csv = tools.generate("csv", options.scale, &stage.cache_dir)?;
    let dir = launcher::temp_dir("tpch", &stage.work_dir)?;

    // PhantomDB is loaded last, so that its first run comes right after its load.
    let postgres = load_postgres(options, dir.path(), &csv)?;
    let mut peers = peers(options, &tools, postgres.as_ref().map(|(server, _)| server))?;
    let mut node = stage.phantomdb(dir.path())?;
    let loading =
        load_phantomdb(options, &node, &csv).map_err(|error| format!("loading phantomdb: {error}"))?;
    peers.insert(0, Box::new(options.client(&node)));
    let mut comparison = Comparison::hold(&queries, &mut peers, options.runs, Exactness::Text);
    drop(peers);

    comparison.note(format!("scale factor {}, loaded: {loading}", options.scale));
    if options.parts.contains(&Part::Load) {
        if let Some((_, theirs)) = &postgres {
            let (rate, ratio) = (theirs.rate(), loading.rate() / theirs.rate());
            comparison
                .note(format!("COPY of lineitem: {ratio:.2}x the speed of postgres ({rate:.0} rows/s)"));
        }
        comparison.note(disk::compare(&node, postgres.as_ref().map(|(server, _)| &server.target))?);
    }
    drop(postgres);
    if options.parts.contains(&Part::Restart) {
        node.stop()?;
        node.restart()?;
        comparison.rerun("after a restart", &mut options.client(&node), 1);
    }
    if options.parts.contains(&Part::Index) {
        statement(node.target(), "CREATE INDEX lineitem_shipdate ON lineitem (l_shipdate)")?;
        comparison.rerun("with the index", &mut options.client(&node), options.runs);
        comparison.note(users_of_index(node.target(), &queries)?);
    }
    comparison.end(Some(&options.json))
}

/// The times of all other queries differ by chance alone.
fn users_of_index(target: &Target, queries: &[Query]) -> Result<String, String> {
    let (mut wire, mut users) = (connect(target)?, vec![]);
    for query in queries {
        let plan = rows(&mut wire, &format!("EXPLAIN {}", query.sql))?;
        if plan.iter().flatten().flatten().any(|line| line.contains("lineitem_shipdate")) {
            users.push(query.name);
        }
    }
    Ok(format!("{} of {} plans name the index: {users:?}", users.len(), queries.len()))
}

fn load_phantomdb(options: &Options, node: &Running, csv: &Path) -> Result<Loading, String> {
    if options.keys_first {
        let loading = load_into_scratch(node.target(), csv, Keys::First)?;
        say(&format!("phantomdb: loaded with the foreign keys there: {loading}"));
    }
    let loading = load(node.target(), csv, options.keys())?;
    say(&format!("phantomdb: loaded: {loading}"));
    Ok(loading)
}

/// `None`: it is not wanted, or cannot be had.
fn load_postgres(options: &Options, dir: &Path, csv: &Path) -> Result<Option<(Server, Loading)>, String> {
    let is_peer = options.peers.contains(&Engine::Postgres);
    if !is_peer && !options.parts.contains(&Part::Load) {
        return Ok(None);
    }
    let Ok(server) = start_postgres(dir).inspect_err(|why| say(&format!("SKIPPED postgres: {why}"))) else {
        return Ok(None);
    };
    // Foreign keys add nothing to the size, nor to the time of COPY.
    let keys = if is_peer { options.keys() } else { Keys::Never };
    let loading = load(&server.target, csv, keys).map_err(|error| format!("loading postgres: {error}"))?;
    // Or autovacuum does it while others are measured.
    statement(&server.target, "VACUUM")?;
    say(&format!("postgres: loaded: {loading}"));
    Ok(Some((server, loading)))
}

fn peers(options: &Options, tools: &Tools, postgres: Option<&Server>) -> Result<Vec<Box<dyn Peer>>, String> {
    let mut peers: Vec<Box<dyn Peer>> = vec![];
    if let Some(server) = postgres.filter(|_| options.peers.contains(&Engine::Postgres)) {
        peers.push(Box::new(peer::Server::new(
            "postgres",
            &server.target,
            Duration::from_secs(options.limit),
        )));
    }
    for (engine, name) in [(Engine::Duckdb, "duckdb"), (Engine::Datafusion, "datafusion")] {
        if options.peers.contains(&engine) {
            let parquet = tools.generate("parquet", options.scale, &options.stage.cache_dir)?;
            match Library::start(name, &tools.program("python"), &[&parquet]) {
                Ok(library) => peers.push(Box::new(library)),
                Err(why) => say(&format!("SKIPPED {name}: {why}")),
            }
        }
    }
    Ok(peers)
}
