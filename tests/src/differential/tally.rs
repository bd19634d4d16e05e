//! Runs scripts on PostgreSQL 15 and on both of our executors, and counts what agrees in each kind of section.

use std::collections::BTreeMap;
use std::error::Error;

use bench::report::say;
use launcher::wire::{Wire, WireError};

use super::run::{EXECUTORS, first_difference};
use super::script::{self, Answer, Section};

/// The errors of class 42 that a grammar may provoke: a denied row, no arbiter, a mutable expression and conflicts of
/// collations. Any other one means that the grammar is wrong.
const INTENDED_ERRORS: [&str; 5] = ["42501", "42P10", "42P17", "42P21", "42P22"];
const BEFORE_SCRIPT: &str = "DROP SCHEMA IF EXISTS diff_script CASCADE; CREATE SCHEMA diff_script; \
    GRANT USAGE ON SCHEMA diff_script TO PUBLIC; SET search_path = diff_script, diff_types";

#[derive(Default)]
pub(crate) struct Tally {
    scripts: usize,
    sections: BTreeMap<String, Counts>,
    /// Our answers to `EXPLAIN`, which are not compared, and those of them that use an index.
    pub(crate) plans: usize,
    pub(crate) index_plans: usize,
}

#[derive(Default)]
struct Counts {
    /// A statement counts once, though it runs for each of `EXECUTORS`.
    statements: usize,
    with_rows: usize,
    failing: usize,
    /// The first difference of each section that has one; later statements can differ because of it.
    differences: Vec<String>,
}

impl Tally {
    /// Runs `types` once, and then each script in an empty schema. Resets the settings of both sessions.
    pub(crate) fn of(
        types: &str,
        scripts: impl Iterator<Item = String>,
        reference: &mut Wire,
        ours: &mut Wire,
    ) -> Result<Tally, Box<dyn Error>> {
        reference.simple(types)?;
        ours.simple(types)?;
        let mut tally = Tally::default();
        for text in scripts {
            let sections = script::parse(&text);
            let expected = run(reference, "SET jit = off; SET synchronous_commit = off", &sections)?;
            let mut found = vec![];
            for executor in EXECUTORS {
                found.push(run(ours, &format!("SET phantom.executor = {executor}"), &sections)?);
            }
            tally.scripts += 1;
            let prelude = sections[0].replay(sections[0].statements.len());
            for (at, section) in sections.iter().enumerate() {
                let prelude = if at == 0 { "" } else { prelude.as_str() };
                tally.add(
                    prelude,
                    section,
                    &expected[at],
                    std::array::from_fn(|executor| &found[executor][at][..]),
                );
            }
        }
        Ok(tally)
    }

    fn add(
        &mut self,
        prelude: &str,
        section: &Section<'_>,
        expected: &[Answer],
        found: [&[Answer]; EXECUTORS.len()],
    ) {
        let counts = self.sections.entry(section.name.to_owned()).or_default();
        for (at, expected) in expected.iter().enumerate() {
            if let (Answer::Lines(_), Answer::Lines(plan)) = (expected, &found[0][at])
                && section.statements[at].starts_with("EXPLAIN")
            {
                self.plans += 1;
                self.index_plans += usize::from(plan.iter().any(|line| line.contains("Index")));
                continue;
            }
            counts.statements += 1;
            match expected {
                Answer::Lines(lines) => counts.with_rows += usize::from(lines.len() > 1),
                Answer::Error { .. } => counts.failing += 1,
            }
            for (executor, found) in EXECUTORS.iter().zip(found) {
                if let Some(fault) = difference(&found[at], expected) {
                    let (number, name, replay) = (self.scripts, section.name, section.replay(at));
                    counts
                        .differences
                        .push(format!("-- script {number}, {name}\n{prelude}{replay}  {executor}: {fault}"));
                    return;
                }
            }
        }
    }

    /// Prints the counts and the `show` shortest differences of each kind of section. Returns whether the run passes.
    pub(crate) fn report(&mut self, kind: &str, show: usize) -> bool {
        for counts in self.sections.values_mut() {
            counts.differences.sort_by_key(String::len);
            counts.differences.iter().take(show).for_each(|report| say(report));
        }
        let mut all = Counts::default();
        for (name, counts) in &self.sections {
            say(&format!("  {name}: {}", counts.summary()));
            all.statements += counts.statements;
            all.with_rows += counts.with_rows;
            all.failing += counts.failing;
            all.differences.extend_from_slice(&counts.differences);
        }
        say(&format!("{kind}: {} scripts, {}", self.scripts, all.summary()));
        all.differences.is_empty() && all.with_rows * 4 >= all.statements
    }
}

impl Counts {
    fn summary(&self) -> String {
        let Counts { statements, with_rows, failing, differences } = self;
        let differing = differences.len();
        format!(
            "{statements} statements compared; {with_rows} with rows, {failing} with an error; {differing} differ"
        )
    }
}

/// The answers of one server to each section.
fn run(wire: &mut Wire, settings: &str, sections: &[Section<'_>]) -> Result<Vec<Vec<Answer>>, String> {
    let lost = |error: WireError| format!("between two scripts: {error}");
    wire.simple(&format!("{settings}; {BEFORE_SCRIPT}")).map_err(lost)?;
    let answers = sections.iter().map(|section| section.run(wire)).collect::<Result<_, _>>()?;
    wire.simple("DISCARD ALL").map_err(lost)?;
    Ok(answers)
}

fn difference(found: &Answer, expected: &Answer) -> Option<String> {
    let shown = |answer: &Answer| match answer {
        Answer::Lines(lines) => format!("{:?}", lines.first().map_or("", String::as_str)),
        Answer::Error { sqlstate, message } => format!("error {sqlstate} ({message})"),
    };
    match (found, expected) {
        (_, Answer::Error { sqlstate, message })
            if sqlstate.starts_with("42") && !INTENDED_ERRORS.contains(&sqlstate.as_str()) =>
        {
            Some(format!("the grammar is wrong: {message}"))
        }
        (Answer::Lines(found), Answer::Lines(expected)) => {
            (found != expected).then(|| format!("results {}", first_difference(found, expected)))
        }
        (Answer::Error { sqlstate: found, .. }, Answer::Error { sqlstate, .. }) if found == sqlstate => None,
        _ => Some(format!("{}, in PostgreSQL {}", shown(found), shown(expected))),
    }
}
