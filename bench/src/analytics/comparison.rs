//! The same queries on several engines alternately, then on PhantomDB in other scenarios. Of a query's runs the best counts;
//! every result is compared.

use std::path::Path;

use serde::Serialize;

use crate::report::say;
use crate::tpch::Query;
use crate::tpch::compare::{Exactness, difference};
use crate::tpch::peer::{Outcome, Peer, Rows};
use crate::tpch::table::{self, Cell, Row};

/// The engine that every scenario is compared with, if it takes part.
const YARDSTICK: &str = "duckdb";

/// What has been measured and printed so far.
#[derive(Serialize)]
pub struct Comparison {
    /// A column of `rows` each: the engines, PhantomDB first, then the scenarios.
    engines: Vec<&'static str>,
    cores: usize,
    rows: Vec<Row>,
    summary: Vec<String>,
    /// Each query, and the rows that count for it.
    #[serde(skip)]
    requested: Vec<(Query, Option<Rows>)>,
    /// Whether PhantomDB has completed every query, with the rows that count.
    right: bool,
}

impl Comparison {
    /// Runs each query on every engine alternately. The rows that count are those of the second engine, or of the next that
    /// succeeded; PostgreSQL's must agree with PhantomDB's as `servers` says.
    pub fn hold(
        queries: &[Query],
        peers: &mut [Box<dyn Peer>],
        runs: usize,
        servers: Exactness,
    ) -> Comparison {
        let engines: Vec<&'static str> = peers.iter().map(|peer| peer.name()).collect();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut comparison =
            Comparison { engines, cores, rows: vec![], summary: vec![], requested: vec![], right: true };
        say(&table::heading(&comparison.engines));
        for query in queries {
            let (row, expected) = alternating(query, peers, runs, servers);
            say(&table::line(&comparison.engines, &row));
            comparison.right &= row.cells[0].note.is_none();
            comparison.rows.push(row);
            comparison.requested.push((*query, expected));
        }
        for at in 1..comparison.engines.len() {
            comparison.compare(0, at);
        }
        if runs > 1 {
            let first = |row: &Row| Some((row.query, *row.cells[0].runs.first()?, row.cells[0].best()?));
            let ratios = table::ratios(comparison.rows.iter().filter_map(first).collect());
            comparison.note(format!("first run after the load / phantomdb: {ratios}"));
        }
        comparison
    }

    /// Reruns each query on PhantomDB, `runs` times in a row as at first, in a scenario that changes no result.
    pub fn rerun(&mut self, scenario: &'static str, peer: &mut dyn Peer, runs: usize) {
        let mut cells = vec![Cell::default(); self.requested.len()];
        for (cell, (query, expected)) in cells.iter_mut().zip(&self.requested) {
            for _ in 0..runs {
                let (Some(found), Some(expected)) = (run(peer, query, cell), expected) else { continue };
                let found = difference(expected, &found, Exactness::Value);
                cell.note = found.map(|found| format!("rows differ: {found}"));
            }
        }
        let names = [self.engines[0], scenario];
        say(&table::heading(&names));
        for (row, cell) in self.rows.iter_mut().zip(cells) {
            let pair = Row { query: row.query, cells: vec![row.cells[0].clone(), cell.clone()] };
            say(&table::line(&names, &pair));
            self.right &= cell.note.is_none();
            row.cells.push(cell);
        }
        let at = self.engines.len();
        self.engines.push(scenario);
        self.compare(at, 0);
        if let Some(yardstick) = self.engines.iter().position(|name| *name == YARDSTICK) {
            self.compare(at, yardstick);
        }
    }

    fn compare(&mut self, ours: usize, theirs: usize) {
        let pair = |row: &Row| Some((row.query, row.cells[ours].best()?, row.cells[theirs].best()?));
        let ratios = table::ratios(self.rows.iter().filter_map(pair).collect());
        self.note(format!("{} / {}: {ratios}", self.engines[ours], self.engines[theirs]));
    }

    /// Prints a line, and keeps it for the summary.
    pub fn note(&mut self, line: String) {
        say(&line);
        self.summary.push(line);
    }

    /// Prints the summary and writes everything as JSON. Fails if a result of PhantomDB's was missing or wrong.
    pub fn end(self, json: Option<&Path>) -> Result<(), String> {
        say(&format!("\n{}", self.summary.join("\n")));
        if let Some(path) = json {
            let json = serde_json::to_string_pretty(&self).map_err(|error| error.to_string())?;
            std::fs::write(path, json).map_err(|error| format!("{}: {error}", path.display()))?;
        }
        if self.right { Ok(()) } else { Err("a result of PhantomDB is missing or wrong".into()) }
    }
}

/// The queries with these names; all of them if there is no name.
pub fn choose(queries: &[Query], names: &[String]) -> Result<Vec<Query>, String> {
    if names.is_empty() {
        return Ok(queries.to_vec());
    }
    let find = |name: &String| queries.iter().find(|query| query.name == name).copied();
    names.iter().map(|name| find(name).ok_or_else(|| format!("there is no query {name}"))).collect()
}

/// One more run, unless an earlier one has gone wrong.
fn run(peer: &mut dyn Peer, query: &Query, cell: &mut Cell) -> Option<Rows> {
    if cell.note.is_some() {
        return None;
    }
    let note = match peer.run(query.sql) {
        Outcome::Response(ms, rows) => {
            cell.runs.push(ms);
            return Some(rows);
        }
        Outcome::TimedOut => "took too long".into(),
        Outcome::Error(error) => error,
    };
    *cell = Cell { runs: vec![], note: Some(note) };
    None
}

fn alternating(
    query: &Query,
    peers: &mut [Box<dyn Peer>],
    runs: usize,
    servers: Exactness,
) -> (Row, Option<Rows>) {
    let mut cells = vec![Cell::default(); peers.len()];
    let mut results: Vec<Vec<Rows>> = vec![vec![]; peers.len()];
    for _ in 0..runs {
        for (at, peer) in peers.iter_mut().enumerate() {
            results[at].extend(run(peer.as_mut(), query, &mut cells[at]));
        }
    }
    let reference = (1..peers.len()).chain([0]).find_map(|at| Some((peers[at].name(), results[at].first()?)));
    if let Some((reference, expected)) = reference {
        for (at, results) in results.iter().enumerate() {
            let exactness = if at == 0 && reference == "postgres" { servers } else { Exactness::Value };
            if let Some(found) = results.iter().find_map(|result| difference(expected, result, exactness)) {
                cells[at].note = Some(format!("rows differ from {reference}'s: {found}"));
            }
        }
    }
    (Row { query: query.name, cells }, reference.map(|(_, expected)| expected.clone()))
}
