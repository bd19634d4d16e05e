//! The steps that move an application from one side to the other, in either direction.

use super::command::{Migrate, Migration};
use super::server::{Server, wait_until};
use super::tables::{Name, RELATIONS};
use super::verify::{self, REPLICATED};
use super::{compare, large_objects, unreplicated};
use crate::print::{count, say};
use postgres_protocol::escape::escape_literal;
use std::collections::BTreeSet;
use transfer::Result;

/// An idle session counts too, since it can write at any time. A role may not see the `backend_type` of another.
const OTHER_SESSIONS: &str = "pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
    AND usename IS NOT NULL AND coalesce(backend_type ~ '^(client backend|logical replication .*worker)$', true)
    AND pid NOT IN (SELECT pid FROM pg_stat_replication)";
/// One statement reads or sets this many sequences.
const SEQUENCE_BATCH: usize = 100;

#[derive(Clone, Copy)]
pub(super) enum Direction {
    /// The application moves from the source to the target.
    Forward,
    Back,
}

impl Migration<'_, '_> {
    /// Copies what replication does not carry, and fails unless both sides are then equal. The side that the application leaves must
    /// be read-only, and the other must have caught up.
    pub(super) fn equalize(&mut self, direction: Direction) -> Result<()> {
        let mut differences = self.different_definitions()?;
        let tables = verify::shared_tables(&mut self.source, &mut self.target, REPLICATED)?;
        differences.extend(verify::different_rows(&mut self.source, &mut self.target, &tables)?);
        compare::require_none(self.options, &differences)?;

        let (from, to) = match direction {
            Direction::Forward => (&mut self.source, &mut self.target),
            Direction::Back => (&mut self.target, &mut self.source),
        };
        let mut differences = unreplicated::copy(self.options, from, to)?;
        differences.extend(large_objects::copy(from, to)?);
        compare::require_none(self.options, &differences)?;
        copy_sequences(from, to)?;
        refresh(materialized_views(from)?, to)
    }
}

pub(super) fn await_no_sessions(server: &mut Server, options: &Migrate) -> Result<()> {
    if options.disconnect { Ok(()) } else { await_end(server, OTHER_SESSIONS) }
}

pub(super) fn make_writable(server: &mut Server) -> Result<()> {
    server.alter_database("RESET default_transaction_read_only")
}

/// Afterwards, only a session that asks for READ WRITE can write.
pub(super) fn stop_writes(server: &mut Server, options: &Migrate) -> Result<()> {
    server.alter_database("SET default_transaction_read_only = on")?;
    let pids = server.value(&format!("SELECT coalesce(array_agg(pid), '{{}}') FROM {OTHER_SESSIONS}"))?;
    let writers = format!("{OTHER_SESSIONS} AND pid = ANY ({}::int[])", escape_literal(&pids));
    if options.disconnect {
        server.execute(&format!("SELECT pg_terminate_backend(pid) FROM {writers}"))?;
    }
    await_end(server, &writers)
}

/// Waits for some sessions, and for all prepared transactions.
fn await_end(server: &mut Server, sessions: &str) -> Result<()> {
    let sessions = format!("SELECT DISTINCT format('sessions of %s', usename) FROM {sessions} ORDER BY 1");
    let mut shown = vec![];
    wait_until(|| {
        let mut awaited = server.column(&sessions)?;
        if server.exists("pg_prepared_xacts WHERE database = current_database()")? {
            awaited.push("prepared transactions".to_owned());
        }
        if !awaited.is_empty() && awaited != shown {
            say(&format!("waiting for these to end on {}: {}", server.label, awaited.join(", ")))?;
        }
        shown = awaited;
        Ok(shown.is_empty())
    })
}

/// Leaves out the names that `to` has no relation for, which is a difference that the user has allowed.
fn present(mut names: Vec<Name>, to: &mut Server) -> Result<Vec<Name>> {
    let sql = format!("SELECT nspname, relname FROM {RELATIONS} WHERE relkind IN ('S', 'm')");
    let existing: BTreeSet<Name> = Name::query(to, &sql)?;
    for name in names.extract_if(.., |name| !existing.contains(name)) {
        say(&format!("warning: {} lacks {name}", to.label))?;
    }
    Ok(names)
}

fn copy_sequences(from: &mut Server, to: &mut Server) -> Result<()> {
    let sql = format!("SELECT nspname, relname FROM {RELATIONS} WHERE relkind = 'S'");
    let sequences = present(Name::query(from, &sql)?, to)?;
    for batch in sequences.chunks(SEQUENCE_BATCH) {
        let reads = batch
            .iter()
            .map(|Name { sql }| format!("SELECT {}, last_value, is_called FROM {sql}", escape_literal(sql)));
        let rows = from.query(&Vec::from_iter(reads).join(" UNION ALL "))?;
        let calls = rows.texts::<3>().map(|row| format!("setval({})", row.map(escape_literal).join(", ")));
        to.execute(&format!("SELECT {}", Vec::from_iter(calls).join(", ")))?;
    }
    Ok(say(&format!("set {}", count(sequences.len() as u64, "sequence")))?)
}

/// Lists the populated materialized views. One that reads another depends on more relations, and so comes later.
fn materialized_views(server: &mut Server) -> Result<Vec<Name>> {
    let sql = format!(
        "WITH RECURSIVE reads (reader, relation) AS (
           SELECT oid, oid FROM pg_class WHERE relkind = 'm' AND relispopulated
           UNION SELECT reader, refobjid FROM reads JOIN pg_rewrite r ON ev_class = relation JOIN pg_depend
             ON classid = 'pg_rewrite'::regclass AND objid = r.oid AND refclassid = 'pg_class'::regclass)
         SELECT nspname, relname FROM {RELATIONS} JOIN reads ON reader = c.oid GROUP BY 1, 2 ORDER BY count(*), 1, 2"
    );
    Name::query(server, &sql)
}

fn refresh(views: Vec<Name>, to: &mut Server) -> Result<()> {
    for name in present(views, to)? {
        say(&format!("refreshing {name}"))?;
        // The view's query gets the settings that the application's own REFRESH would have.
        let settings = [
            "bytea_output",
            "datestyle",
            "extra_float_digits",
            "intervalstyle",
            "lc_monetary",
            "row_security",
            "search_path",
            "timezone",
            "xmloption",
        ];
        let defaults = settings.map(|setting| format!("SET LOCAL {setting} TO DEFAULT;")).concat();
        to.execute(&format!("BEGIN; {defaults} REFRESH MATERIALIZED VIEW {}; COMMIT", name.sql))?;
    }
    Ok(())
}
