//! The same queries on several engines in turns, then on PhantomDB under other conditions. Of a query's runs the best
//! counts; every answer is compared.

use std::path::Path;

use serde::Serialize;

use crate::report::say;
use crate::tpch::Query;
use crate::tpch::compare::{Exactness, difference};
use crate::tpch::peer::{Outcome, Peer, Rows};
use crate::tpch::table::{self, Cell, Row};

/// The engine that every condition is compared with, if it takes part.
const YARDSTICK: &str = "duckdb";

/// What has been measured and printed so far.
#[derive(Serialize)]
pub struct Contest {
    /// A column of `rows` each: the engines, PhantomDB first, then the conditions.
    engines: Vec<&'static str>,
    cores: usize,
    rows: Vec<Row>,
    summary: Vec<String>,
    /// Each query, and the rows that count for it.
    #[serde(skip)]
    asked: Vec<(Query, Option<Rows>)>,
    /// Whether PhantomDB has answered everything, with the rows that count.
    right: bool,
}

impl Contest {
    /// Runs each query on every engine in turns. The rows that count are those of the second engine, or of the next
    /// that answered; PostgreSQL's must agree with PhantomDB's as `servers` says.
    pub fn hold(queries: &[Query], peers: &mut [Box<dyn Peer>], runs: usize, servers: Exactness) -> Contest {
        let engines: Vec<&'static str> = peers.iter().map(|peer| peer.name()).collect();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut contest =
            Contest { engines, cores, rows: vec![], summary: vec![], asked: vec![], right: true };
        say(&table::heading(&contest.engines));
        for query in queries {
            let (row, expected) = in_turns(query, peers, runs, servers);
            say(&table::line(&contest.engines, &row));
            contest.right &= row.cells[0].note.is_none();
            contest.rows.push(row);
            contest.asked.push((*query, expected));
        }
        for at in 1..contest.engines.len() {
            contest.compare(0, at);
        }
        if runs > 1 {
            let first = |row: &Row| Some((row.query, *row.cells[0].runs.first()?, row.cells[0].best()?));
            let ratios = table::ratios(contest.rows.iter().filter_map(first).collect());
            contest.note(format!("first run after the load / phantomdb: {ratios}"));
        }
        contest
    }

    /// Asks PhantomDB each query again, `runs` times in a row as at first, under a condition that changes no answer.
    pub fn again(&mut self, condition: &'static str, peer: &mut dyn Peer, runs: usize) {
        let mut cells = vec![Cell::default(); self.asked.len()];
        for (cell, (query, expected)) in cells.iter_mut().zip(&self.asked) {
            for _ in 0..runs {
                let (Some(found), Some(expected)) = (run(peer, query, cell), expected) else { continue };
                let found = difference(expected, &found, Exactness::Value);
                cell.note = found.map(|found| format!("rows differ: {found}"));
            }
        }
        let names = [self.engines[0], condition];
        say(&table::heading(&names));
        for (row, cell) in self.rows.iter_mut().zip(cells) {
            let pair = Row { query: row.query, cells: vec![row.cells[0].clone(), cell.clone()] };
            say(&table::line(&names, &pair));
            self.right &= cell.note.is_none();
            row.cells.push(cell);
        }
        let at = self.engines.len();
        self.engines.push(condition);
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

    /// Prints the summary and writes everything as JSON. Fails if an answer of PhantomDB's was missing or wrong.
    pub fn end(self, json: Option<&Path>) -> Result<(), String> {
        say(&format!("\n{}", self.summary.join("\n")));
        if let Some(path) = json {
            let json = serde_json::to_string_pretty(&self).map_err(|error| error.to_string())?;
            std::fs::write(path, json).map_err(|error| format!("{}: {error}", path.display()))?;
        }
        if self.right { Ok(()) } else { Err("an answer of PhantomDB's is missing or wrong".into()) }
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
        Outcome::Answer(ms, rows) => {
            cell.runs.push(ms);
            return Some(rows);
        }
        Outcome::TimedOut => "took too long".into(),
        Outcome::Error(error) => error,
    };
    *cell = Cell { runs: vec![], note: Some(note) };
    None
}

fn in_turns(
    query: &Query,
    peers: &mut [Box<dyn Peer>],
    runs: usize,
    servers: Exactness,
) -> (Row, Option<Rows>) {
    let mut cells = vec![Cell::default(); peers.len()];
    let mut answers: Vec<Vec<Rows>> = vec![vec![]; peers.len()];
    for _ in 0..runs {
        for (at, peer) in peers.iter_mut().enumerate() {
            answers[at].extend(run(peer.as_mut(), query, &mut cells[at]));
        }
    }
    let judge = (1..peers.len()).chain([0]).find_map(|at| Some((peers[at].name(), answers[at].first()?)));
    if let Some((judge, expected)) = judge {
        for (at, answers) in answers.iter().enumerate() {
            let exactness = if at == 0 && judge == "postgres" { servers } else { Exactness::Value };
            if let Some(found) = answers.iter().find_map(|answer| difference(expected, answer, exactness)) {
                cells[at].note = Some(format!("rows differ from {judge}'s: {found}"));
            }
        }
    }
    (Row { query: query.name, cells }, judge.map(|(_, expected)| expected.clone()))
}
