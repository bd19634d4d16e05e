//! Asks PostgreSQL 15 and PhantomDB the same queries over the same tables, and tells where they differ.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rand::SeedableRng;
use rand::rngs::StdRng;
use sqllogic::wire::{Wire, WireError};

use super::queries::{Queries, tables};
use crate::analytics::stage::{rows, start_postgres};
use crate::launch::phantomdb::Phantomdb;
use crate::launch::running::Running;
use crate::report::say;
use crate::tpch::peer::Rows;

/// A statement that takes longer hangs.
const PATIENCE: Duration = Duration::from_secs(300);
/// The executor that the planner chooses, and DataFusion's for everything.
const EXECUTORS: [&str; 2] = ["auto", "relational"];
/// Differences that are shown, those of the shortest queries.
const SHOWN: usize = 10;

#[derive(Args)]
pub struct Sizes {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    #[arg(long, default_value_t = 10_000)]
    queries: usize,
    /// More arguments for `phantomdb start`, e.g. `--memory=256MiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
}

/// The rows, or the SQLSTATE and message of an error.
type Answer = Result<Rows, String>;

/// Fails if any answer differs. The servers' data lie below `place`.
pub fn run(sizes: &Sizes, seed: u64, place: &Path) -> Result<(), String> {
    let mut node = Phantomdb::new(&sizes.binary, &place.join("phantomdb"));
    node.arguments.clone_from(&sizes.start_args);
    let (node, postgres) = (Running::start(node)?, start_postgres(place)?);
    let connect = |target| Wire::connect(target, PATIENCE).map_err(|error| error.to_string());
    let (ours, judge) = (&mut connect(node.target())?, &mut connect(&postgres.target)?);
    rows(judge, "SET jit = off; SET max_parallel_workers_per_gather = 0")?;
    tables(|_| String::new()).try_for_each(|sql| rows(judge, &sql).map(drop))?;
    let columnar = |rows: u64| format!("WITH (columnar = on, segment_rows = {})", (rows / 10).max(16));
    tables(columnar).try_for_each(|sql| rows(ours, &sql).map(drop))?;

    let mut queries = Queries(StdRng::seed_from_u64(seed));
    let (mut differences, mut with_rows, mut refused) = (vec![], 0, 0);
    for _ in 0..sizes.queries {
        let sql = queries.any();
        // PostgreSQL has no plan for a full join whose equality has become a constant.
        let Ok(expected) = ask(judge, &sql)? else {
            refused += 1;
            continue;
        };
        with_rows += usize::from(!expected.is_empty());
        differences.extend(difference(ours, &sql, &expected)?.map(|told| (sql.len(), told)));
    }
    differences.sort();
    differences.iter().take(SHOWN).for_each(|(_, told)| say(told));
    let (all, differing) = (sizes.queries, differences.len());
    let tally = format!(
        "{all} queries: {with_rows} with rows, {refused} that PostgreSQL refused, {differing} differ"
    );
    if differing > 0 || with_rows * 2 < all {
        return Err(tally);
    }
    say(&tally);
    Ok(())
}

/// What the first executor says that does not give the expected rows.
fn difference(ours: &mut Wire, sql: &str, expected: &Rows) -> Result<Option<String>, String> {
    for executor in EXECUTORS {
        let sql = format!("SET phantom.executor = {executor}; {sql}");
        let fault = match ask(ours, &sql)? {
            Ok(found) if found == *expected => continue,
            Ok(found) => {
                let at = found.iter().zip(expected).take_while(|(found, expected)| found == expected).count();
                format!("row {}: {:?}, in PostgreSQL {:?}", at + 1, found.get(at), expected.get(at))
            }
            Err(error) => error,
        };
        return Ok(Some(format!("{sql};\n  {fault}")));
    }
    Ok(None)
}

/// Fails if the connection is lost.
fn ask(wire: &mut Wire, sql: &str) -> Result<Answer, String> {
    match wire.simple(sql) {
        Ok(mut answers) => Ok(Ok(answers.pop().unwrap_or_default().rows)),
        Err(error @ WireError::Db(_)) => Ok(Err(error.to_string())),
        Err(error) => Err(format!("{sql};\n  {error}")),
    }
}
