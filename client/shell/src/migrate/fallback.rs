//! The source as a subscriber of the target, and the way back to it.

use super::command::Migration;
use super::server::wait_until;
use super::state::{Phase, State};
use super::tables::{self, Name, RELATIONS, Tables};
use super::{detach, handover};
use crate::print::say;
use std::collections::BTreeSet;
use transfer::{Error, Result};

impl Migration<'_, '_> {
    /// Creates a disabled subscription, so that a missing privilege or route shows before the downtime.
    pub(super) fn prepare_fallback(&mut self) -> Result<()> {
        self.drop_fallback()?;
        if !self.options.keep_fallback {
            return Ok(());
        }
        let (name, tables) =
            (self.state.fallback_name(), tables::imported(&mut self.source, &mut self.target)?);
        tables::publish(&mut self.target, &name, &tables)?;
        let connection = self.target.connection_clause(self.options.fallback_url.as_deref());
        self.source.execute(&format!(
            "CREATE SUBSCRIPTION {name} {connection} PUBLICATION {name}
             WITH (enabled = false, create_slot = false, copy_data = false)"
        ))
    }

    pub(super) fn check_fallback_has(&mut self, tables: &Tables) -> Result<()> {
        let name = self.state.fallback_name();
        let published = tables::published(&mut self.target, &name)?;
        match tables.keys().find(|table| !published.contains(*table)) {
            Some(table) => {
                Err(Error::input(format!("table {table} is not in the fallback's publication {name}")))
            }
            None => Ok(()),
        }
    }

    /// The import's subscription must be gone, or changes would travel in a circle.
    pub(super) fn start_fallback(&mut self) -> Result<()> {
        let name = self.state.fallback_name();
        self.target.create_slot_if_missing(&name)?;
        self.source.execute(&format!("ALTER SUBSCRIPTION {name} ENABLE"))?;
        self.state.enter(&mut self.target, Phase::Fallback)?;
        Ok(say("the source follows PhantomDB until --fall-back or --detach")?)
    }

    pub(super) fn fall_back(&mut self) -> Result<()> {
        say("waiting for the source to catch up; its log shows the errors of its subscription")?;
        self.await_source()?;
        handover::await_no_sessions(&mut self.target, self.options)?;
        if let Err(mut error) = self.complete_source() {
            if self.target.recover().and_then(|()| handover::make_writable(&mut self.target)).is_err() {
                error.hint = Some("PhantomDB's database may still be read-only.".to_owned());
            }
            return Err(error);
        }
        self.state.enter(&mut self.target, Phase::FellBack)?;
        self.finish_falling_back()
    }

    fn complete_source(&mut self) -> Result<()> {
        handover::stop_writes(&mut self.target, self.options)?;
        self.await_source()?;
        handover::copy_sequences(&mut self.target, &mut self.source)?;
        handover::refresh(handover::materialized_views(&mut self.source)?, &mut self.source)
    }

    fn await_source(&mut self) -> Result<()> {
        let tables = tables::list(&mut self.target)?;
        self.check_fallback_has(&tables)?;
        self.await_source_tables(&tables)?;
        let (name, marker) = (self.state.fallback_name(), self.target.emit_marker()?);
        let sql = format!(
            "SELECT confirmed_flush_lsn >= {marker} FROM pg_replication_slots
             WHERE slot_name = '{name}' AND wal_status <> 'lost'"
        );
        wait_until(|| match self.target.query(&sql)?.scalar() {
            Some(has_arrived) => Ok(has_arrived == "t"),
            None => Err(Error::input(format!("PhantomDB has lost slot {name}, so the source lacks changes"))),
        })
    }

    /// PostgreSQL also confirms the changes that it discards: those of tables that it has not subscribed to, or not yet copied.
    fn await_source_tables(&mut self, tables: &Tables) -> Result<()> {
        let name = self.state.fallback_name();
        let from = format!(
            "{RELATIONS} JOIN pg_subscription_rel ON srrelid = c.oid
             JOIN pg_subscription s ON s.oid = srsubid WHERE subname = '{name}'"
        );
        let subscribed: BTreeSet<Name> =
            Name::query(&mut self.source, &format!("SELECT nspname, relname FROM {from}"))?;
        if let Some(table) = tables.keys().find(|table| !subscribed.contains(*table)) {
            let mut error = Error::input(format!("the source does not follow table {table}"));
            error.hint = Some(format!("Run ALTER SUBSCRIPTION {name} REFRESH PUBLICATION there."));
            return Err(error);
        }
        let copying = format!("{from} AND srsubstate NOT IN ('s', 'r')");
        wait_until(|| Ok(!self.source.exists(&copying)?))
    }

    pub(super) fn finish_falling_back(&mut self) -> Result<()> {
        self.drop_fallback()?;
        handover::make_writable(&mut self.source)?;
        State::remove(&mut self.target)?;
        Ok(say("PhantomDB is read-only; start the application on the source")?)
    }

    fn drop_fallback(&mut self) -> Result<()> {
        detach::unsubscribe(&mut self.source, &self.state.fallback_name())?;
        detach::unpublish(&mut self.target, &self.state.fallback_name())
    }
}
