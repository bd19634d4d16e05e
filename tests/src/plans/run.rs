//! Gives PostgreSQL 15 and PhantomDB the same cases over the same tables, and compares the results and the rows read.

use std::error::Error;
use std::path::{Path, PathBuf};

use bench::analytics::stage::start_postgres;
use bench::report::say;
use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::running::Running;
use launcher::wire::{Target, WireError};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::case::{Case, Values};
use super::joins;
use super::server::Server;
use super::steps::{self, Comparison};
use crate::differential::grammar::Grammar;
use crate::differential::run::first_difference;
use crate::differential::tally::Tally;

/// A case may read this many times PostgreSQL's rows.
const MAX_FACTOR: u64 = 10;
/// PostgreSQL counts as reading at least this many rows, since each of our scans begins with a block of this size.
const MIN_ROWS: u64 = 32;
/// So many cases may time out where the costs do not choose the executor.
const MAX_UNFINISHED_PERCENT: usize = 2;
/// The share of the cases that `joins` generates.
const JOIN_SHARE: f64 = 0.5;
/// Cases between two VACUUMs of PostgreSQL, which counts the index entries of rows that were rolled back.
const VACUUM_INTERVAL: usize = 500;

#[derive(Args)]
pub struct Setup {
    /// PhantomDB's binary.
    #[arg(long, required_unless_present = "url", conflicts_with = "url")]
    binary: Option<PathBuf>,
    /// A running PhantomDB. The tables are loaded unless its database has them; nothing else may read them meanwhile.
    #[arg(long)]
    url: Option<Target>,
    /// A running PostgreSQL 15, likewise.
    #[arg(long)]
    postgres: Option<Target>,
    /// Statements of the application.
    #[arg(long, default_value_t = 5000)]
    cases: usize,
    /// Generated tables, on each of which predicates run with and without indexes.
    #[arg(long, default_value_t = 0)]
    tables: usize,
    /// Generated scripts, each of which searches six tables by GiST, SP-GiST, GIN or BRIN.
    #[arg(long, default_value_t = 0)]
    searches: usize,
    /// How many of 1,000 cases may read over ten times PostgreSQL's rows.
    #[arg(long, default_value_t = 5)]
    excessive: usize,
    /// Also compares the rows and loops of each step of EXPLAIN ANALYZE; at least so many plans must be the same.
    #[arg(long, value_name = "PLANS")]
    steps: Option<usize>,
    /// Rows of the largest tables.
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u32).range(1000..=100_000_000))]
    rows: u32,
    /// Runs only those of the cases that contain this text.
    #[arg(long, default_value = "")]
    matching: String,
    /// Cases to show of each kind of fault: the shortest.
    #[arg(long, default_value_t = 10)]
    show: usize,
    /// Seconds after which a statement is cancelled, and so has a wrong result.
    #[arg(long, default_value_t = 60)]
    timeout: u32,
    /// The directory of the schema and the grammars.
    #[arg(long, default_value = "tests/plans")]
    grammars: PathBuf,
}

impl Setup {
    fn read(&self, name: &str) -> Result<String, String> {
        let path = self.grammars.join(name);
        std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))
    }
}

/// Fails if a result differs or too many cases read too much. Servers that it starts keep their data below `dir`.
pub fn run(setup: &Setup, seed: u64, dir: &Path) -> Result<(), Box<dyn Error>> {
    let (node, postgres);
    let mut ours = Server::phantomdb(match (&setup.url, &setup.binary) {
        (Some(url), _) => url,
        (None, binary) => {
            let binary = binary.as_ref().ok_or("give --binary or --url")?;
            node = Running::start(Phantomdb::new(binary, &dir.join("phantomdb")))?;
            node.target()
        }
    })?;
    let mut reference = Server::postgres(match &setup.postgres {
        Some(url) => url,
        None => {
            postgres = start_postgres(dir)?;
            &postgres.target
        }
    })?;
    if setup.cases > 0 {
        compare_application(setup, seed, &mut reference, &mut ours)?;
    }
    if setup.tables > 0 {
        let rules = setup.read("../differential/types.grammar")? + &setup.read("predicates.grammar")?;
        compare_scripts(
            setup,
            "predicates",
            scripts(&rules, seed).take(setup.tables),
            &mut reference,
            &mut ours,
        )?;
    }
    if setup.searches > 0 {
        let rules = setup.read("searches.grammar")?;
        compare_scripts(
            setup,
            "searches",
            scripts(&rules, seed).take(setup.searches),
            &mut reference,
            &mut ours,
        )?;
    }
    Ok(())
}

fn scripts(rules: &str, seed: u64) -> impl Iterator<Item = String> {
    let (grammar, mut random) = (Grammar::parse(rules), StdRng::seed_from_u64(seed));
    std::iter::repeat_with(move || grammar.generate(&mut random))
}

/// Each statement must give PostgreSQL's rows, and enough of them must use an index.
fn compare_scripts(
    setup: &Setup,
    kind: &str,
    scripts: impl Iterator<Item = String>,
    reference: &mut Server,
    ours: &mut Server,
) -> Result<(), Box<dyn Error>> {
    let types = setup.read("../differential/types.sql")?;
    let mut tally = Tally::of(&types, scripts, &mut reference.wire, &mut ours.wire)?;
    let passed = tally.report(kind, setup.show);
    say(&format!("{} of {} inspected plans use an index", tally.index_plans, tally.plans));
    if !passed {
        Err("results differ, or too few statements give rows".into())
    } else if tally.index_plans * 4 <= tally.plans {
        Err("too few predicates use an index".into())
    } else {
        Ok(())
    }
}

fn compare_application(
    setup: &Setup,
    seed: u64,
    reference: &mut Server,
    ours: &mut Server,
) -> Result<(), Box<dyn Error>> {
    load(reference, setup)?;
    load(ours, setup)?;
    ours.wire.simple(&format!("SET statement_timeout = '{}s'", setup.timeout))?;
    let grammar = grammar(reference, setup)?;
    let mut findings = Findings::default();
    for case in cases(&grammar, seed).take(setup.cases).filter(|case| case.sql.contains(&setup.matching)) {
        if findings.cases % VACUUM_INTERVAL == 0 {
            reference.wire.simple("VACUUM")?;
        }
        let text = case.to_string();
        if setup.steps.is_some() {
            findings.compare_steps(&case, reference, ours).map_err(|error| format!("{text}\n  {error}"))?;
        }
        findings.compare(case, reference, ours).map_err(|error| format!("{text}\n  {error}"))?;
    }
    findings.show(setup.show, ours);
    if findings.same_plans < setup.steps.unwrap_or(0) {
        return Err("too few plans are the same".into());
    }
    Ok(findings.verdict(setup.excessive)?)
}

fn load(server: &mut Server, setup: &Setup) -> Result<(), Box<dyn Error>> {
    let events = match server.wire.simple("SELECT count(*) FROM events") {
        Err(error) if error.sqlstate() == Some("42P01") => {
            for statement in setup.read("schema.sql")?.replace(":rows", &setup.rows.to_string()).split(";\n")
            {
                server.wire.simple(statement).map_err(|error| format!("{statement}\n  {error}"))?;
            }
            return Ok(());
        }
        other => other?.pop().unwrap_or_default(),
    };
    match events.single().unwrap_or_default() {
        rows if rows == setup.rows.to_string() => Ok(()),
        rows => Err(format!("the database was loaded with --rows {rows}").into()),
    }
}

/// The grammars, and a rule for each query of `values.sql`.
fn grammar(reference: &mut Server, setup: &Setup) -> Result<Grammar, Box<dyn Error>> {
    let mut grammar = Grammar::parse(&(setup.read("tables.grammar")? + &setup.read("queries.grammar")?));
    for result in reference.wire.simple(&setup.read("values.sql")?)? {
        let column =
            result.columns.iter().flatten().next().ok_or("values.sql has a query without columns")?;
        let mut values: Vec<String> = result.rows.into_iter().flatten().flatten().collect();
        values.sort();
        grammar.define(&column.name, values);
    }
    Ok(grammar)
}

fn cases(grammar: &Grammar, seed: u64) -> impl Iterator<Item = Case> {
    let mut random = StdRng::seed_from_u64(seed);
    [Values::Literals, Values::Parameters].into_iter().cycle().map(move |values| {
        let text =
            if random.random_bool(JOIN_SHARE) { joins::query(&mut random) } else { "<case>".to_owned() };
        Case::new(&grammar.generate_from(&text, &mut random), values)
    })
}

#[derive(Default)]
struct Findings {
    cases: usize,
    with_rows: usize,
    /// Plans with the same steps and counts in both servers, and their steps.
    same_plans: usize,
    same_steps: usize,
    reading_ahead: usize,
    /// Cases that timed out with random boundaries between the executors.
    unfinished: usize,
    /// The rows that all cases have read.
    our_rows: u64,
    reference_rows: u64,
    /// Cases with a wrong result, and what is wrong.
    differing: Vec<(Case, String)>,
    /// Cases that read too many rows, and how many.
    excessive: Vec<(Case, String)>,
}

impl Findings {
    fn compare(&mut self, case: Case, reference: &mut Server, ours: &mut Server) -> Result<(), WireError> {
        let (expected, found) = (reference.run(&case)?, ours.run(&case)?);
        // An error in PostgreSQL is a fault of the grammar.
        let expected_lines = expected.result?;
        self.cases += 1;
        self.with_rows += usize::from(expected_lines.len() > 1);
        self.our_rows += found.rows_read;
        self.reference_rows += expected.rows_read;
        let mixed = ours.run_mixed(&case)?;
        self.unfinished += usize::from(mixed.is_none());
        let mixed = mixed.map_or_else(|| Ok(expected_lines.clone()), |mixed| mixed.result);
        match found.result.and_then(|lines| if lines == expected_lines { mixed } else { Ok(lines) }) {
            Err(error) => self.differing.push((case, error.to_string())),
            Ok(lines) if lines != expected_lines => {
                self.differing.push((case, format!("results {}", first_difference(&lines, &expected_lines))));
            }
            Ok(_) if found.rows_read > MAX_FACTOR * expected.rows_read.max(MIN_ROWS) => {
                let fault = format!("read {} rows, PostgreSQL {}", found.rows_read, expected.rows_read);
                self.excessive.push((case, fault));
            }
            Ok(_) => {}
        }
        Ok(())
    }

    fn compare_steps(
        &mut self,
        case: &Case,
        reference: &mut Server,
        ours: &mut Server,
    ) -> Result<(), WireError> {
        match steps::compare(&ours.analyze(case)?, &reference.analyze(case)?) {
            Comparison::OtherPlans => {}
            Comparison::ReadsAhead => self.reading_ahead += 1,
            Comparison::Equal(steps) => {
                (self.same_plans, self.same_steps) = (self.same_plans + 1, self.same_steps + steps)
            }
            Comparison::Differs(fault) => self.differing.push((case.clone(), fault)),
        }
        Ok(())
    }

    fn show(&mut self, count: usize, ours: &mut Server) {
        for faults in [&mut self.excessive, &mut self.differing] {
            faults.sort_by_key(|(case, _)| case.sql.len());
            for (case, fault) in faults.iter().take(count) {
                say(&format!("{case}\n  {fault}\n    {}", ours.explain(case).join("\n    ")));
            }
        }
        let Findings { cases, with_rows, our_rows, reference_rows, unfinished, .. } = *self;
        let (differing, excessive) = (self.differing.len(), self.excessive.len());
        say(&format!(
            "{cases} cases, {with_rows} with rows; {our_rows} rows read, in PostgreSQL {reference_rows}; \
             {differing} differ, {excessive} read over {MAX_FACTOR} times PostgreSQL's rows, \
             {unfinished} timed out with random executors"
        ));
        if self.same_plans > 0 {
            say(&format!(
                "{} plans with {} steps have the same rows and loops; {} more read ahead below a LIMIT",
                self.same_plans, self.same_steps, self.reading_ahead
            ));
        }
    }

    fn verdict(&self, excessive_per_1000: usize) -> Result<(), &'static str> {
        if !self.differing.is_empty() {
            Err("results differ")
        } else if self.excessive.len() * 1000 > self.cases * excessive_per_1000 {
            Err("too many cases read too many rows")
        } else if self.unfinished * 100 > self.cases * MAX_UNFINISHED_PERCENT {
            Err("too many cases time out with random executors")
        } else if self.with_rows * 2 < self.cases || self.our_rows == 0 || self.reference_rows == 0 {
            Err("too few cases give or read rows")
        } else {
            Ok(())
        }
    }
}
