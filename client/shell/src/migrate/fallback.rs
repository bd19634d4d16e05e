//! The source as a subscriber of the target, and the way back to it.
//!
//! `obstacles` finds the writes that would stop the subscription, and `hosts` lets it reach any node of the target.

mod hosts;
mod obstacles;

use super::command::Migration;
use super::server::{number, wait_until};
use super::state::{Phase, State};
use super::tables::{self, Name, RELATIONS, Tables};
use super::{detach, handover};
use crate::print::say;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use transfer::{Error, Result};

/// The subscription has stopped if it is not connected, and has confirmed nothing for this long. It retries every 5 s by default.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// It has also stopped after this many errors. One may come from a failover.
const MAX_ERRORS: u64 = 2;
/// From version 16 on, a subscription writes as each table's owner. This finds the tables for which that fails.
const NEEDS_OWN_ROLE: &str =
    "relkind = 'r' AND (relforcerowsecurity OR NOT pg_has_role(relowner, 'SET') OR EXISTS (
    SELECT FROM unnest('{SELECT,INSERT,UPDATE,DELETE,TRUNCATE}'::text[]) AS privilege
    WHERE NOT has_table_privilege(relowner, c.oid, privilege)))";

impl Migration<'_, '_> {
    /// Creates a disabled subscription, so that a missing privilege or route shows before the downtime.
    pub(super) fn prepare_fallback(&mut self) -> Result<()> {
        self.drop_fallback()?;
        if !self.options.keep_fallback {
            return Ok(());
        }
        let (name, tables) =
            (self.state.fallback_name(), tables::imported(&mut self.source, &mut self.target)?);
        obstacles::check(&mut self.source, &tables)?;
        tables::publish(&mut self.target, &name, &tables)?;
        let url = match &self.options.fallback_url {
            Some(url) => url.clone(),
            None => hosts::with_all_nodes(&mut self.target)?,
        };
        let connection = self.target.connection_clause(Some(&url));
        let needs_own_role = self.source.version >= 16
            && self.source.exists(&format!("{RELATIONS} WHERE {NEEDS_OWN_ROLE}"))?;
        let role = if needs_own_role { ", run_as_owner = true" } else { "" };
        self.source.execute(&format!(
            "CREATE SUBSCRIPTION {name} {connection} PUBLICATION {name}
             WITH (enabled = false, create_slot = false, copy_data = false{role})"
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
        say("waiting for the source to catch up")?;
        self.await_source()?;
        self.require_equal_definitions()?;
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
        self.equalize(handover::Direction::Back)
    }

    fn await_source(&mut self) -> Result<()> {
        let tables = tables::list(&mut self.target)?;
        self.check_fallback_has(&tables)?;
        self.await_source_tables(&tables)?;
        let marker = self.target.emit_marker()?;
        let arrived = format!("{} AND confirmed_flush_lsn >= {marker}", self.fallback_slot());
        self.watch_fallback(|this| this.target.exists(&arrived))
    }

    fn fallback_slot(&self) -> String {
        format!(
            "pg_replication_slots WHERE slot_name = '{}' AND wal_status <> 'lost'",
            self.state.fallback_name()
        )
    }

    /// Polls until `is_done`, or until the source's subscription has stopped.
    fn watch_fallback(&mut self, mut is_done: impl FnMut(&mut Self) -> Result<bool>) -> Result<()> {
        let name = self.state.fallback_name();
        let slot = format!("SELECT confirmed_flush_lsn, active FROM {}", self.fallback_slot());
        let (errors, mut confirmed, mut since) = (self.fallback_errors()?, String::new(), Instant::now());
        wait_until(|| {
            if is_done(self)? {
                return Ok(true);
            }
            let rows = self.target.query(&slot)?;
            let Some([lsn, is_active]) = rows.texts().next() else {
                return Err(Error::input(format!(
                    "PhantomDB has lost slot {name}, so the source lacks changes"
                )));
            };
            if confirmed != lsn {
                (confirmed, since) = (lsn.to_owned(), Instant::now());
            }
            let state = if !self
                .source
                .exists(&format!("pg_subscription WHERE subname = '{name}' AND subenabled"))?
            {
                "is disabled or was dropped"
            } else if self.fallback_errors()? >= errors + MAX_ERRORS {
                "fails"
            } else if is_active != "t" && since.elapsed() > MAX_SILENCE {
                "fails, or cannot connect"
            } else {
                return Ok(false);
            };
            let mut error =
                Error::input(format!("the source lacks changes, because its subscription {name} {state}"));
            error.hint =
                Some("The source's log has the cause. Remove that, and repeat the command.".to_owned());
            Err(error)
        })
    }

    /// PostgreSQL counts them from version 15 on.
    fn fallback_errors(&mut self) -> Result<u64> {
        if self.source.version < 15 {
            return Ok(0);
        }
        number(&self.source.value(&format!(
            "SELECT coalesce(sum(apply_error_count + sync_error_count), 0) FROM pg_stat_subscription_stats
             WHERE subname = '{}'",
            self.state.fallback_name()
        ))?)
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
        self.watch_fallback(|this| Ok(!this.source.exists(&copying)?))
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
