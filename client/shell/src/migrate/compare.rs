//! Compares all but the data of both sides: what `pg_dump` prints, and the `privileges` and `settings` that it does not print.
//!
//! Equal objects may print differently. PostgreSQL itself prints some expressions in another way once it has restored them, and its
//! versions differ. So an object also counts as equal if the target prints it as a trial database does that has loaded the source's dump.

use super::command::{Migrate, Migration};
use super::dump::{self, Statement};
use super::server::Server;
use super::{database, privileges, settings};
use crate::Client;
use crate::print::{count, say};
use postgres_protocol::escape::escape_literal;
use std::collections::{BTreeMap, BTreeSet};
use transfer::{Error, Result, Rows};

/// A difference shows this many lines of each side.
const MAX_SHOWN_LINES: usize = 20;
/// These options of a table only choose how PhantomDB stores it.
const STORAGE_OPTIONS: [&str; 3] = ["columnar=", "segment_rows=", "replicas="];

/// The text that defines each object, by the object's name.
pub(super) type Definitions = BTreeMap<String, String>;

pub(super) struct Difference {
    /// `--allow-difference` takes this name.
    pub(super) name: String,
    pub(super) detail: String,
}

impl Difference {
    /// Shows the lines that only one side has. The text of a missing object is empty.
    pub(super) fn between(name: &str, theirs: &str, ours: &str) -> Difference {
        let mut detail = String::new();
        for (label, text, other) in [("on the source", theirs, ours), ("in PhantomDB", ours, theirs)] {
            let shared = BTreeSet::from_iter(lines(other));
            let own = Vec::from_iter(lines(text).filter(|line| !shared.contains(line)).take(MAX_SHOWN_LINES));
            if !own.is_empty() {
                detail += &format!("\n  only {label}:\n    {}", own.join("\n    "));
            }
        }
        if detail.is_empty() {
            detail += " the same lines are in another order or number";
        }
        Difference { name: name.to_owned(), detail }
    }

    pub(super) fn all_between(theirs: &Definitions, ours: &Definitions) -> Vec<Difference> {
        let names = differing(theirs, ours).into_iter();
        names.map(|name| Difference::between(name, text(theirs, name), text(ours, name))).collect()
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(|line| line.trim().trim_end_matches(','))
}

fn text<'d>(definitions: &'d Definitions, name: &str) -> &'d str {
    definitions.get(name).map_or("", String::as_str)
}

fn differing<'d>(theirs: &'d Definitions, ours: &'d Definitions) -> BTreeSet<&'d str> {
    let names = theirs.keys().chain(ours.keys()).map(String::as_str);
    names.filter(|name| theirs.get(*name) != ours.get(*name)).collect()
}

/// Prints the differences, and returns the number of those that the user has not allowed.
pub(super) fn print(options: &Migrate, prefix: &str, differences: &[Difference]) -> Result<u64> {
    let mut refused = 0;
    for Difference { name, detail } in differences {
        if options.allows(name) {
            say(&format!("warning: {name} differs, as --allow-difference permits"))?;
        } else {
            say(&format!("{prefix}{name} differs:{detail}"))?;
            refused += 1;
        }
    }
    Ok(refused)
}

pub(super) fn require_none(options: &Migrate, differences: &[Difference]) -> Result<()> {
    let refused = print(options, "", differences)?;
    if refused == 0 {
        return Ok(());
    }
    let mut error = Error::input(format!("found {}", count(refused, "difference")));
    error.hint = Some("Make both sides equal, or name what may differ with --allow-difference.".to_owned());
    Err(error)
}

/// The statements of an object are sorted, because the order of grants has no meaning.
fn definitions(dump: &[Statement]) -> Definitions {
    let mut objects = BTreeMap::<&str, BTreeSet<String>>::new();
    // The defaults choose the storage of the next table.
    for statement in
        dump.iter().filter(|it| !it.object.is_empty() && !it.sql.starts_with("SET default_table"))
    {
        objects.entry(&statement.object).or_default().insert(without_storage_options(&statement.sql));
    }
    objects
        .into_iter()
        .map(|(name, statements)| (name.to_owned(), Vec::from_iter(statements).join("\n")))
        .collect()
}

fn without_storage_options(sql: &str) -> String {
    let parts = sql.split_once("\nWITH (").and_then(|(start, rest)| Some((start, rest.split_once(')')?)));
    let is_table = ["CREATE TABLE ", "CREATE UNLOGGED TABLE ", "CREATE MATERIALIZED VIEW "]
        .map(|it| sql.starts_with(it));
    let Some((start, (options, end))) = parts.filter(|_| is_table.contains(&true)) else {
        return sql.to_owned();
    };
    let kept =
        options.split(", ").filter(|option| !STORAGE_OPTIONS.iter().any(|name| option.starts_with(name)));
    match Vec::from_iter(kept).join(", ").as_str() {
        "" => format!("{start}{end}"),
        kept => format!("{start}\nWITH ({kept}){end}"),
    }
}

/// What a trial database prints after it has loaded a script.
pub(super) struct Replay {
    script: Vec<Statement>,
    printed: Definitions,
    /// A statement of each of these objects has failed.
    failed: BTreeSet<String>,
}

impl Replay {
    fn run(
        options: &Migrate,
        client: &mut Client<'_>,
        target: &mut Server,
        script: &[Statement],
    ) -> Result<Replay> {
        let locale = database::locale(target)?;
        database::with_trial(client, target, &locale, |_, trial| {
            let mut failed = BTreeSet::new();
            trial.execute("BEGIN")?;
            for Statement { object, sql } in script {
                if trial.attempt(sql)?.is_some() {
                    failed.insert(object.clone());
                }
            }
            trial.execute("COMMIT")?;
            let printed = definitions(&dump::schema(options, trial)?);
            Ok(Replay { script: script.to_vec(), printed, failed })
        })
    }

    fn explains(&self, name: &str, ours: &Definitions) -> bool {
        !self.failed.contains(name) && self.printed.get(name) == ours.get(name)
    }
}

/// An object's name, with its definitions on the source and in the target, which `--schema-file` has made different.
pub(super) type Edit = [String; 3];

pub(super) fn edits(
    options: &Migrate,
    client: &mut Client<'_>,
    source: &Server,
    target: &mut Server,
) -> Result<Vec<Edit>> {
    let Some(file) = dump::of_schema_file(options)? else { return Ok(vec![]) };
    let script = dump::schema(options, source)?;
    let (theirs, ours) = (definitions(&script), Replay::run(options, client, target, &file)?.printed);
    let unedited = Replay::run(options, client, target, &script)?;
    let names = differing(&theirs, &ours).into_iter().filter(|name| !unedited.explains(name, &ours));
    Ok(names.map(|name| [name, text(&theirs, name), text(&ours, name)].map(str::to_owned)).collect())
}

pub(super) fn record_edits(target: &mut Server, edits: &[Edit]) -> Result<()> {
    if !edits.is_empty() {
        target.execute(
            "CREATE TABLE phantomdb_import.edits (object text PRIMARY KEY, theirs text, ours text)",
        )?;
    }
    for edit in edits {
        warn_of_edit(&edit[0])?;
        let values = edit.each_ref().map(|text| escape_literal(text)).join(", ");
        target.execute(&format!("INSERT INTO phantomdb_import.edits VALUES ({values})"))?;
    }
    Ok(())
}

fn warn_of_edit(name: &str) -> Result<()> {
    Ok(say(&format!("warning: {name} differs, as in the schema file"))?)
}

impl Migration<'_, '_> {
    /// This needs no downtime, so a handover calls it before it stops the application.
    pub(super) fn require_equal_definitions(&mut self) -> Result<()> {
        let mut differences = self.different_definitions()?;
        differences.retain(|difference| !self.options.allows(&difference.name));
        require_none(self.options, &differences)
    }

    pub(super) fn different_definitions(&mut self) -> Result<Vec<Difference>> {
        let mut differences = self.different_objects()?;
        differences.extend(privileges::differences(&mut self.source, &mut self.target)?);
        // A session keeps the settings that the database had when it began.
        let mut source = Server::source(self.client, &self.source.conninfo().with_password)?;
        let mut target = Server::target(self.client)?;
        target.adopt_version(&source)?;
        differences.extend(settings::differences(&mut source, &mut target)?);
        Ok(differences)
    }

    fn different_objects(&mut self) -> Result<Vec<Difference>> {
        let script = dump::schema(self.options, &self.source)?;
        let (theirs, ours) = (definitions(&script), definitions(&dump::schema(self.options, &self.target)?));
        let mut names = differing(&theirs, &ours);
        for [name, was_theirs, was_ours] in self.recorded_edits()?.texts() {
            if (text(&theirs, name), text(&ours, name)) == (was_theirs, was_ours) && names.remove(name) {
                warn_of_edit(name)?;
            }
        }
        if !names.is_empty() {
            let replay = match self.replay.take().filter(|replay| replay.script == script) {
                Some(replay) => replay,
                None => Replay::run(self.options, self.client, &mut self.target, &script)?,
            };
            names.retain(|name| !replay.explains(name, &ours));
            self.replay = Some(replay);
        }
        Ok(names
            .iter()
            .map(|name| Difference::between(name, text(&theirs, name), text(&ours, name)))
            .collect())
    }

    fn recorded_edits(&mut self) -> Result<Rows> {
        if self.target.value("SELECT to_regclass('phantomdb_import.edits')")?.is_empty() {
            return Ok(Rows::default());
        }
        self.target.query("SELECT object, theirs, ours FROM phantomdb_import.edits ORDER BY 1")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_storage_options_are_ignored() {
        let table = |options: &str| format!("CREATE TABLE t (\n    n integer\n){options};");
        for (options, kept) in [
            ("\nWITH (columnar='on', replicas='5')", ""),
            ("\nWITH (columnar='on', fillfactor='70')", "\nWITH (fillfactor='70')"),
        ] {
            assert_eq!(without_storage_options(&table(options)), table(kept));
        }
    }
}
