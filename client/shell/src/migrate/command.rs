//! The arguments of a migration, and the steps that they select.

use super::compare::{self, Replay};
use super::database::{self, NewDatabase};
use super::schema::Schema;
use super::server::Server;
use super::state::{Phase, State};
use super::tables::{self, Tables};
use super::{check, detach, dump, privileges, settings};
use crate::print::{count, report, say};
use crate::{Client, Exit};
use std::path::PathBuf;
use transfer::{Error, Result};

#[derive(clap::Args, Default, PartialEq)]
pub(crate) struct Migrate {
    /// Database: list what stands in the way, and change nothing
    #[arg(long, group = "step")]
    check: bool,
    /// Database: compare the schemas, settings and rows; exit with 1 if they differ
    #[arg(long, conflicts_with_all = ["check", "fall_back", "detach"])]
    verify: bool,
    /// Database: wait for the source's sessions to end, make it read-only, and finish the import if both sides are equal
    #[arg(long, groups = ["step", "handover"])]
    cutover: bool,
    /// Database: after --cutover, send all changes back to the source
    #[arg(long, requires = "cutover", conflicts_with_all = ["check", "fall_back", "detach"])]
    pub(super) keep_fallback: bool,
    /// Database: return to a source that was kept as a fallback
    #[arg(long, groups = ["step", "handover"])]
    fall_back: bool,
    /// Database: end the sessions that --cutover or --fall-back would wait for
    #[arg(long, requires = "handover")]
    pub(super) disconnect: bool,
    /// Database: accept a difference, by the name that the import has printed; can be repeated
    #[arg(long, value_name = "NAME")]
    allow_difference: Vec<String>,
    /// Database: give up the import or the fallback, and drop its slot
    #[arg(long, group = "step")]
    detach: bool,
    /// Database: the number of tables to copy at a time [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub(super) jobs: Option<u8>,
    /// Database: an edited output of pg_dump --schema-only; tables that it lacks are left out
    #[arg(long, value_name = "FILE")]
    pub(super) schema_file: Option<PathBuf>,
    /// Database: pg_dump 15 or newer, or 18 for a source newer than 15 [default: the one in PATH]
    #[arg(long, value_name = "FILE")]
    pub(super) pg_dump: Option<PathBuf>,
    /// Database: the source as PhantomDB's nodes reach it, if that differs
    #[arg(long, value_name = "URL")]
    pub(super) subscription_url: Option<String>,
    /// Database: PhantomDB as the source reaches it, if that differs from --url
    #[arg(long, value_name = "URL", requires = "keep_fallback")]
    pub(super) fallback_url: Option<String>,
}

/// An import whose schema exists.
pub(super) struct Migration<'m, 'c> {
    pub(super) options: &'m Migrate,
    pub(super) client: &'m mut Client<'c>,
    pub(super) source: Server,
    pub(super) target: Server,
    pub(super) state: State,
    /// The comparison in the downtime reuses this if the source's schema has not changed.
    pub(super) replay: Option<Replay>,
}

impl Migrate {
    pub(crate) fn run(&self, client: &mut Client<'_>, url: &str) -> Result<Exit> {
        let (mut target, missing) = database::connect(client)?;
        let state = if missing.is_some() { None } else { State::lock(&mut target)? };
        database::drop_trials(&mut target)?;
        if state.is_none() && (self.cutover || self.fall_back || self.detach || self.verify) {
            return Err(Error::input("no import into this database is in progress"));
        }
        let source = Server::source(client, url);
        if let Some(state) = state.as_ref().filter(|_| self.detach) {
            return detach::run(source, &mut target, state);
        }
        let mut source = source?;
        target.adopt_version(&source)?;
        let state = match state {
            Some(_) if self.check => {
                return Err(Error::input("an import into this database has already begun"));
            }
            Some(state) => state,
            None => {
                let tables = tables::list(&mut source)?;
                let schema = Schema::read(self, &source)?;
                let new = NewDatabase::plan(self, &mut source, &mut target, missing)?;
                let problems = match &new {
                    Some(new) => database::with_trial(client, &mut target, &new.locale, |client, trial| {
                        self.count_problems(client, &mut source, trial, &schema, &tables)
                    })?,
                    None => self.count_problems(client, &mut source, &mut target, &schema, &tables)?,
                };
                if self.check || problems > 0 {
                    say(&format!("found {}; nothing was changed", count(problems, "problem")))?;
                    return Ok(if problems > 0 { Exit::Failure } else { Exit::Success });
                }
                if let Some(new) = new {
                    target = new.create(self, client, target)?;
                    target.adopt_version(&source)?;
                    target.lock(0)?;
                }
                let edits = compare::edits(self, client, &source, &mut target)?;
                schema.create(&mut source, &mut target, &tables, &edits)?
            }
        };
        state.lock_source(&mut source)?;
        let mut migration = Migration { options: self, client, source, target, state, replay: None };
        migration.advance().inspect_err(|_| report(&migration.state.how_to_go_on()))?;
        Ok(Exit::Success)
    }

    pub(super) fn allows(&self, difference: &str) -> bool {
        self.allow_difference.iter().any(|name| name == difference)
    }

    /// Prints what stands in the way of an import into the session `target`.
    fn count_problems(
        &self,
        client: &mut Client<'_>,
        source: &mut Server,
        target: &mut Server,
        schema: &Schema,
        tables: &Tables,
    ) -> Result<u64> {
        // The cutover needs a pg_dump that can read the target too.
        dump::schema(self, target)?;
        let mut differences = Vec::from_iter(database::different_locale(source, target)?);
        differences.extend(settings::unsupported(source, target)?);
        let privileges = privileges::plan(source, target)?;
        target.execute("BEGIN")?;
        let refusal = target.attempt(&privileges)?;
        target.execute("ROLLBACK")?;
        let mut problems =
            Vec::from_iter(refusal.map(|it| format!("{}\n  in the privileges of the database", it.message)));
        if target.exists("pg_largeobject_metadata")? {
            problems.push("PhantomDB already has large objects; import into a new database".to_owned());
        }
        let others = check::run(client, source, target, schema, tables)?;
        problems.iter().try_for_each(|text| say(&format!("problem: {text}")))?;
        Ok(others + problems.len() as u64 + compare::print(self, "problem: ", &differences)?)
    }
}

impl Migration<'_, '_> {
    fn advance(&mut self) -> Result<()> {
        let Migrate { cutover, fall_back, verify, .. } = *self.options;
        match self.state.phase {
            Phase::Fallback if fall_back => self.fall_back(),
            Phase::Fallback => Err(Error::input("the cutover is complete")),
            Phase::FellBack => self.finish_falling_back(),
            _ if fall_back => Err(Error::input("--fall-back needs a complete --cutover --keep-fallback")),
            Phase::CutOver => self.finish_cutover(),
            Phase::Copying | Phase::Following | Phase::ReadOnly => {
                if cutover {
                    return self.cut_over();
                }
                self.reopen_source()?;
                self.follow()?;
                if verify {
                    return self.verify();
                }
                Ok(say("PhantomDB keeps following the source; go on with --verify and --cutover")?)
            }
        }
    }
}
