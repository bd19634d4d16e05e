//! Compares the rows of both sides, during a handover or while the source takes writes.
//!
//! In the second case, a temporary slot gives a snapshot of the source together with its LSN. The subscription stops at that LSN
//! for just as long as the target needs to take its own snapshot.

use super::command::Migration;
use super::compare::{self, Difference};
use super::server::{Server, number};
use super::subscription::PAUSED;
use super::tables::{Name, RELATIONS};
use crate::import::progress_bar;
use crate::print::{count, say};
use postgres_protocol::escape::{escape_identifier, escape_literal};
use std::collections::BTreeMap;
use transfer::Result;

const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
/// This condition holds for a table `c` whose rows a subscription carries.
pub(super) const REPLICATED: &str = "relpersistence = 'p'
    AND c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')";

pub(super) struct Column {
    pub(super) sql: String,
    pub(super) is_generated: bool,
}

type Tables = BTreeMap<Name, Vec<Column>>;

#[derive(PartialEq, Eq)]
struct Checksum {
    rows: u64,
    /// A sum ignores the order of rows. Unlike XOR, it does not cancel duplicates.
    sum_of_hashes: String,
}

impl Migration<'_, '_> {
    pub(super) fn verify(&mut self) -> Result<()> {
        let mut differences = self.different_definitions()?;
        let tables = shared_tables(&mut self.source, &mut self.target, REPLICATED)?;
        let mut reader = Server::target(self.client)?;
        reader.adopt_version(&self.source)?;
        let taken = self.take_snapshots(&mut reader);
        if taken.is_err() {
            self.target.recover()?;
        }
        taken.and(self.unpause())?;
        differences.extend(different_rows(&mut self.source, &mut reader, &tables)?);
        self.source.execute("COMMIT")?;
        compare::require_none(self.options, &differences)
    }

    /// Leaves the source's session and `reader` in transactions that see the same commits.
    fn take_snapshots(&mut self, reader: &mut Server) -> Result<()> {
        let mut exporter = self.source.replication_session(self.client)?;
        let slot = format!("{}_{}", self.state.name(), number(&exporter.value("SELECT pg_backend_pid()")?)?);
        self.stop_at(PAUSED)?;
        let [_, lsn, snapshot, _] = exporter
            .row::<4>(&format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT"))?
            .map(|text| escape_literal(&text));
        // The marker takes the stream of an idle source past the LSN.
        self.source.emit_marker()?;
        self.stop_at(&lsn)?;
        self.await_lsn(&lsn)?;
        self.source.execute(&format!("{BEGIN}; SET TRANSACTION SNAPSHOT {snapshot}"))?;
        reader.execute(&format!("{BEGIN}; SELECT id FROM phantomdb_import.state"))
    }
}

/// Lists the tables that both servers have, with the columns that both have. `condition` applies to a table `c` of the first.
pub(super) fn shared_tables(first: &mut Server, second: &mut Server, condition: &str) -> Result<Tables> {
    let (mut tables, others) = (list(first, condition)?, list(second, "true")?);
    tables.retain(|name, columns| {
        let Some(others) = others.get(name) else { return false };
        columns.retain(|column| others.iter().any(|other| other.sql == column.sql));
        true
    });
    Ok(tables)
}

/// A generated `tsvector` is left out, because each server must have the stems that its own queries get.
fn list(server: &mut Server, condition: &str) -> Result<Tables> {
    let rows = server.query(&format!(
        "SELECT nspname, relname, attname, attgenerated FROM {RELATIONS}
         LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
           AND (attgenerated = '' OR attgenerated = 's' AND atttypid <> 'tsvector'::regtype)
         WHERE relkind = 'r' AND {condition}"
    ))?;
    let mut tables = Tables::new();
    for [schema, table, name, generation] in rows.texts() {
        let column = Column { sql: escape_identifier(name), is_generated: !generation.is_empty() };
        tables.entry(Name::new(schema, table)).or_default().extend((!name.is_empty()).then_some(column));
    }
    Ok(tables)
}

pub(super) fn different_rows(
    source: &mut Server,
    target: &mut Server,
    tables: &Tables,
) -> Result<Vec<Difference>> {
    let (bar, mut rows, mut differences) = (progress_bar().with_prefix("verifying"), 0, vec![]);
    bar.set_length(tables.len() as u64);
    for (name, columns) in tables {
        let (theirs, ours) = checksums(source, target, name, columns)?;
        if theirs != ours {
            let detail = format!(" {} on the source, {} in PhantomDB", count(theirs.rows, "row"), ours.rows);
            differences.push(Difference { name: name.to_string(), detail });
        }
        rows += theirs.rows;
        bar.inc(1);
    }
    drop(bar);
    if differences.is_empty() {
        say(&format!("verified {} of {}", count(rows, "row"), count(tables.len() as u64, "table")))?;
    }
    Ok(differences)
}

pub(super) fn are_equal(
    first: &mut Server,
    second: &mut Server,
    table: &Name,
    columns: &[Column],
) -> Result<bool> {
    checksums(first, second, table, columns).map(|(first, second)| first == second)
}

fn checksums(
    first: &mut Server,
    second: &mut Server,
    table: &Name,
    columns: &[Column],
) -> Result<(Checksum, Checksum)> {
    std::thread::scope(|scope| {
        let second = scope.spawn(|| checksum(second, table, columns));
        Ok((checksum(first, table, columns)?, second.join().expect("a query does not panic")?))
    })
}

fn checksum(server: &mut Server, table: &Name, columns: &[Column]) -> Result<Checksum> {
    let columns = Vec::from_iter(columns.iter().map(|column| column.sql.as_str())).join(", ");
    let hash = format!("('x' || left(md5(convert_to(ROW({columns})::text, 'UTF8')), 16))::bit(64)::int8");
    let [rows, sum_of_hashes] =
        server.row(&format!("SELECT count(*), sum({hash}) FROM ONLY {}", table.sql))?;
    Ok(Checksum { rows: number(&rows)?, sum_of_hashes })
}
