//! Takes an import from any point after its schema to a subscription that has caught up.

use super::command::Migration;
use super::state::Phase;
use super::subscription::PAUSED;
use super::tables::{self, Name, Tables};
use super::{check, schema};
use crate::print::say;
use std::collections::BTreeSet;
use transfer::{Error, Result};

impl Migration<'_, '_> {
    pub(super) fn follow(&mut self) -> Result<()> {
        if self.target.has_subscription(&self.state.name())? {
            self.check_slot()?;
            self.restart_if_failed()?;
        } else {
            self.subscribe()?;
        }
        let tables = self.refresh_tables()?;
        if self.state.phase == Phase::Copying {
            say(&format!("copied {}", self.await_copy()?))?;
            schema::run_deferred(&mut self.target)?;
            say("analyzing")?;
            // This form samples a large table, and does not wait for its columnar copy.
            tables
                .keys()
                .try_for_each(|name| self.target.execute(&format!("VACUUM ANALYZE {}", name.sql)))?;
            self.state.enter(&mut self.target, Phase::Following)?;
        }
        self.unpause()?;
        self.catch_up()?;
        Ok(say("caught up with the source")?)
    }

    /// Returns the imported tables once they have all that the source has committed so far.
    pub(super) fn catch_up(&mut self) -> Result<Tables> {
        let tables = self.refresh_tables()?;
        self.await_copy()?;
        let marker = self.source.emit_marker()?;
        self.await_lsn(&marker)?;
        Ok(tables)
    }

    fn subscribe(&mut self) -> Result<()> {
        let (name, tables) = (self.state.name(), tables::imported(&mut self.source, &mut self.target)?);
        for table in tables.keys() {
            if self.state.phase != Phase::Copying || self.target.exists(&table.sql)? {
                return Err(must_start_over("PhantomDB has rows, but no subscription"));
            }
        }
        self.publish(&tables)?;
        say(&format!("creating slot {name}; the source keeps WAL for it until --cutover or --detach"))?;
        self.source.create_slot_if_missing(&name)?;
        let connection = self.source.connection_clause(self.options.subscription_url.as_deref());
        let workers = self.options.jobs.map(|jobs| format!(", copy_workers = {jobs}")).unwrap_or_default();
        self.target.execute(&format!(
            "CREATE SUBSCRIPTION {name} {connection} PUBLICATION {name}
             WITH (create_slot = false, run_as_owner = true, stop_lsn = {PAUSED}{workers})"
        ))
    }

    fn publish(&mut self, tables: &Tables) -> Result<()> {
        let problems = check::table_problems(&mut self.source, tables)?;
        if !problems.is_empty() {
            return Err(Error::input(problems.join("\n")));
        }
        tables::publish(&mut self.source, &self.state.name(), tables)
    }

    /// Follows the tables that the user has created or dropped on both sides.
    fn refresh_tables(&mut self) -> Result<Tables> {
        let (name, tables) = (self.state.name(), tables::imported(&mut self.source, &mut self.target)?);
        let published = tables::published(&mut self.source, &name)?;
        let sql =
            format!("SELECT schemaname, tablename FROM pg_subscription_tables WHERE subname = '{name}'");
        let subscribed: BTreeSet<Name> = Name::query(&mut self.target, &sql)?;
        if let Some(table) = subscribed.difference(&published).next() {
            return Err(tables::changed(table, "dropped and created again"));
        }
        if !tables.keys().eq(&subscribed) || published != subscribed {
            self.publish(&tables)?;
            self.alter_subscription("REFRESH PUBLICATION")?;
        }
        Ok(tables)
    }

    pub(super) fn check_slot(&mut self) -> Result<()> {
        let name = self.state.name();
        if self
            .source
            .exists(&format!("pg_replication_slots WHERE slot_name = '{name}' AND restart_lsn IS NOT NULL"))?
        {
            return Ok(());
        }
        Err(must_start_over(&format!("the source has lost slot {name}")))
    }
}

fn must_start_over(reason: &str) -> Error {
    let mut error = Error::input(format!("the import cannot be resumed: {reason}"));
    error.hint = Some("Use --detach, and import into a new database.".to_owned());
    error
}
