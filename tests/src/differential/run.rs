//! Gives PostgreSQL 15 and PhantomDB the same cases over the same tables, and reports where they differ.

use std::error::Error;
use std::path::{Path, PathBuf};

use bench::analytics::stage::{connect, start_postgres};
use bench::report::say;
use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::running::Running;
use launcher::wire::WireError;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::grammar::Grammar;
use super::nested::{Queries, tables};
use super::server::{Outcome, Sessions};
use super::tally::Tally;

/// The executor that the planner chooses, DataFusion's for everything, and boundaries between the two at random places.
pub(super) const EXECUTORS: [&str; 3] = ["auto", "batch", "random"];
/// The kind whose grammar does not avoid all side effects that depend on PostgreSQL's plan. Its cases also run without each of
/// these groups of methods, and count only if PostgreSQL answers the same every time.
const PLAN_DEPENDENT_KIND: &str = "effects";
const DISABLED_METHODS: [&[&str]; 5] = [
    &["hashjoin", "mergejoin", "material", "hashagg"],
    &["nestloop", "mergejoin", "sort"],
    &["nestloop", "hashjoin"],
    &["seqscan", "bitmapscan"],
    &["indexscan", "bitmapscan"],
];
const REFERENCE_SETTINGS: &str =
    "SET jit = off; SET max_parallel_workers_per_gather = 0; SET enable_memoize = off";
/// Cases between two VACUUMs of PostgreSQL, whose tables fill with rows that were rolled back.
const VACUUM_INTERVAL: usize = 200;
/// Rows or notices that are shown from the first difference on.
const SHOWN_LINES: usize = 6;

#[derive(Args)]
pub struct Sizes {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// Cases of each kind. A case of `routes` is a script of some hundred statements.
    #[arg(long, default_value_t = 10_000)]
    cases: usize,
    /// The names of grammars, or `nested`.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "volatile,effects,settings,triggers,sorts,locks,values,ddl,joins,paths"
    )]
    kinds: Vec<String>,
    /// The directory of the grammars and their schema.
    #[arg(long, default_value = "tests/differential")]
    grammars: PathBuf,
    /// Differences to show of each kind: those of the shortest cases.
    #[arg(long, default_value_t = 10)]
    show: usize,
    /// More arguments for `phantomdb start`, e.g. `--memory=256MiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
}

/// Fails if any result differs. The servers' data lie below `dir`.
pub fn run(sizes: &Sizes, seed: u64, dir: &Path) -> Result<(), Box<dyn Error>> {
    let mut node = Phantomdb::new(&sizes.binary, &dir.join("phantomdb"));
    node.arguments.clone_from(&sizes.start_args);
    let (node, postgres) = (Running::start(node)?, start_postgres(dir)?);
    let ours = |executor| Sessions::connect(node.target(), &format!("SET phantom.executor = {executor}"));
    let without = |methods: &[&str]| {
        let disabled = methods.iter().map(|method| format!("; SET enable_{method} = off"));
        Sessions::connect(
            &postgres.target,
            &disabled.fold(REFERENCE_SETTINGS.to_owned(), |all, one| all + &one),
        )
    };
    let mut servers = Servers {
        reference: Sessions::connect(&postgres.target, REFERENCE_SETTINGS)?,
        other_plans: DISABLED_METHODS.into_iter().map(without).collect::<Result<_, _>>()?,
        ours: [ours(EXECUTORS[0])?, ours(EXECUTORS[1])?, ours(EXECUTORS[2])?],
    };
    let read = |name: &str| {
        let path = sizes.grammars.join(name);
        std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))
    };
    if sizes.kinds != ["routes"] {
        for statement in read("schema.sql")?.split(";\n") {
            servers.reference.main.simple(statement)?;
            servers.ours[0].main.simple(statement)?;
        }
    }
    let mut passed = true;
    for kind in &sizes.kinds {
        let mut random = StdRng::seed_from_u64(seed);
        passed &= if kind == "nested" {
            servers.load_large_tables()?;
            let mut queries = Queries(random);
            servers.compare(kind, sizes, || queries.any())?
        } else if kind == "routes" {
            let grammar = Grammar::parse(
                &(read("types.grammar")? + &read("expressions.grammar")? + &read("routes.grammar")?),
            );
            let scripts = (0..sizes.cases).map(|_| grammar.generate(&mut random));
            let (mut reference, mut ours) = (connect(&postgres.target)?, connect(node.target())?);
            Tally::of(&read("types.sql")?, scripts, &mut reference, &mut ours)?.report(kind, sizes.show)
        } else {
            let grammar = Grammar::parse(&(read("common.grammar")? + &read(&format!("{kind}.grammar"))?));
            servers.compare(kind, sizes, || grammar.generate(&mut random))?
        };
    }
    if passed { Ok(()) } else { Err("cases differ, or too few of them give rows".into()) }
}

struct Servers {
    reference: Sessions,
    /// PostgreSQL, for each of `DISABLED_METHODS`.
    other_plans: Vec<Sessions>,
    /// For each of `EXECUTORS`.
    ours: [Sessions; EXECUTORS.len()],
}

impl Servers {
    fn load_large_tables(&mut self) -> Result<(), WireError> {
        tables(|_| String::new()).try_for_each(|sql| self.reference.main.simple(&sql).map(drop))?;
        let columnar = |rows: u64| format!("WITH (columnar = on, segment_rows = {})", (rows / 10).max(16));
        tables(columnar).try_for_each(|sql| self.ours[0].main.simple(&sql).map(drop))
    }

    /// Whether a kind passes.
    fn compare(
        &mut self,
        kind: &str,
        sizes: &Sizes,
        mut next: impl FnMut() -> String,
    ) -> Result<bool, String> {
        let (mut differences, mut statements, mut with_rows, mut failing, mut skipped) = (vec![], 0, 0, 0, 0);
        let mut plan_dependent = 0;
        for number in 1..=sizes.cases {
            let case = next();
            let lost = |error: WireError| format!("{case}\n  {error}");
            if number % VACUUM_INTERVAL == 0 {
                self.reference.main.simple("VACUUM").map_err(lost)?;
            }
            let expected = self.reference.run(&case).map_err(lost)?;
            let sqlstate = expected.last().and_then(|last| last.sqlstate.as_deref());
            // PostgreSQL has no plan for a full join whose equality has become a constant.
            if sqlstate == Some("0A000") {
                skipped += 1;
                continue;
            }
            if sqlstate.is_some_and(|code| code.starts_with("42") && code != "42501") {
                return Err(format!("{case}\n  the grammar is wrong: {}", self.reference.last_error));
            }
            if kind == PLAN_DEPENDENT_KIND && self.depends_on_plan(&case, &expected).map_err(lost)? {
                plan_dependent += 1;
                continue;
            }
            statements += expected.len();
            failing += usize::from(sqlstate.is_some());
            with_rows += usize::from(expected.iter().any(|step| step.results.len() > 1));
            differences.extend(self.difference(&case, &expected).map_err(lost)?.map(|it| (case.len(), it)));
        }
        let (all, differing) = (sizes.cases, differences.len());
        differences.sort();
        differences.dedup();
        differences.iter().take(sizes.show).for_each(|(_, report)| say(report));
        say(&format!(
            "{kind}: {all} cases of {statements} statements; {with_rows} with rows, {failing} with an error, \
             {skipped} that PostgreSQL does not support, {plan_dependent} that depend on its plan; {differing} differ"
        ));
        Ok(differing == 0 && with_rows * 2 >= all)
    }

    fn depends_on_plan(&mut self, case: &str, expected: &[Outcome]) -> Result<bool, WireError> {
        for sessions in &mut self.other_plans {
            if sessions.run(case)? != expected {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The first step that differs, in the first executor that has one.
    fn difference(&mut self, case: &str, expected: &[Outcome]) -> Result<Option<String>, WireError> {
        for (executor, ours) in EXECUTORS.iter().zip(&mut self.ours) {
            let found = ours.run(case)?;
            let Some(step) = found.iter().zip(expected).position(|(a, b)| a != b) else { continue };
            let (found, expected) = (&found[step], &expected[step]);
            let fault = if found.sqlstate != expected.sqlstate {
                let message =
                    if found.sqlstate.is_some() { &ours.last_error } else { &self.reference.last_error };
                format!("error {:?}, in PostgreSQL {:?}: {message}", found.sqlstate, expected.sqlstate)
            } else if found.results != expected.results {
                format!("results {}", first_difference(&found.results, &expected.results))
            } else {
                format!("notices {}", first_difference(&found.notices, &expected.notices))
            };
            return Ok(Some(format!("{case}\n  {executor}, step {}: {fault}", step + 1)));
        }
        Ok(None)
    }
}

pub(crate) fn first_difference(found: &[String], expected: &[String]) -> String {
    let at = found.iter().zip(expected).take_while(|(a, b)| a == b).count();
    let shown =
        |lines: &[String]| format!("{:?} of {}", &lines[at..lines.len().min(at + SHOWN_LINES)], lines.len());
    format!("from {}: {}, in PostgreSQL {}", at + 1, shown(found), shown(expected))
}
