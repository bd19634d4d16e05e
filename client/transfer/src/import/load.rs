//! Loads the rows, so that the table changes completely or not at all.
//!
//! A large new table is filled by many transactions under a staging name, and renamed at the end. All else is one transaction.

use super::copy::{self, Copier};
use super::plan::Plan;
use super::run::{Files, Imported, Phase, Scan};
use super::statements::Statements;
use super::table::Table;
use crate::read::Row;
use crate::{Cause, Connection, Error, Result, Skipped};
use postgres_protocol::escape::{escape_identifier, escape_literal};
use std::ops::Range;

const MESSAGE_BYTES: usize = 128 << 10;
/// A file with more bytes of rows counts as large.
pub(super) const LARGE_BYTES: u64 = 4 << 20;
/// A staging table commits after this many bytes. That is enough for the server's bulk load, and keeps transactions short.
const CHUNK_BYTES: u64 = 256 << 20;
/// With `skip_errors`, a statement has at most this many rows, since each bad row makes the rest travel again.
const BATCH_ROWS: usize = 1000;
/// A staging table has this prefix and then the key of an advisory lock, which its import holds.
const STAGING_PREFIX: &str = "phantomdb_import_";
const STAGING_KEYS: Range<i64> = 10_i64.pow(17)..10_i64.pow(18);
/// A row causes errors of these classes: bad data, a constraint, a view's check, a limit, and an exception in a trigger.
const ROW_ERROR_CLASSES: [&str; 6] = ["21", "22", "23", "44", "54", "P0"];

pub(super) struct Load<'l, 'f> {
    pub(super) files: &'l mut Files<'f>,
    pub(super) table: &'l Table,
    pub(super) scan: &'l Scan,
}

impl Load<'_, '_> {
    pub(super) fn run(&mut self, connection: &mut Connection) -> Result<Imported> {
        let (table, options) = (self.table, self.files.options);
        let is_staged =
            !table.exists && !options.collection && !options.skip_errors && self.scan.bytes > LARGE_BYTES;
        let staging = is_staged.then(|| staging_name(connection, table)).transpose()?;
        let loaded = self.fill(connection, staging.as_deref());
        // From here on, an interrupt would only leave the outcome in doubt.
        let interrupt = std::mem::take(&mut connection.interrupt);
        let result = loaded.and_then(|loaded| self.commit(connection, staging.as_deref()).map(|()| loaded));
        if result.is_err() {
            // If the session is lost, the server rolls back, and a later import drops the staging table.
            let _ = connection.query("ROLLBACK");
            let _ = staging
                .map(|name| connection.query(&format!("DROP TABLE IF EXISTS {}", table.qualify(&name))));
        }
        connection.interrupt = interrupt;
        result
    }

    fn fill(&mut self, connection: &mut Connection, staging: Option<&str>) -> Result<Imported> {
        let (table, options) = (self.table, self.files.options);
        let statements = Statements::new(&self.scan.plan, table, staging.unwrap_or(&table.name), options);
        if staging.is_none() {
            connection.query("BEGIN")?;
        }
        statements.setup.iter().try_for_each(|sql| connection.query(sql).map(drop))?;
        let copier = Copier::new(connection, &statements);
        let (rows, rejected_count) = if options.skip_errors {
            self.send_batches(copier)?
        } else {
            // One statement lets a row refer to a later one of the same table.
            (self.stream(copier, staging.map_or(u64::MAX, |_| CHUNK_BYTES))?, 0)
        };
        if self.scan.rows.is_some_and(|scanned| scanned != rows + rejected_count) {
            return Err(Error::input("the file has changed during the import"));
        }
        if rows == 0 && rejected_count > 0 {
            return Err(Error::input("every row was rejected"));
        }
        connection.check_interrupt()?;
        Ok(Imported { schema: table.schema.clone(), table: table.name.clone(), rows, rejected_count })
    }

    fn commit(&mut self, connection: &mut Connection, staging: Option<&str>) -> Result<()> {
        let table = self.table;
        if let Some(staging) = staging {
            connection.query(&format!(
                "BEGIN; ALTER TABLE {} RENAME TO {}",
                table.qualify(staging),
                escape_identifier(&table.name)
            ))?;
            let (old, new) = (table.qualify(&format!("{staging}_pkey")), format!("{}_pkey", table.name));
            let holder = connection
                .query(&format!("SELECT pg_catalog.to_regclass({})", escape_literal(&table.qualify(&new))))?;
            if !self.scan.plan.key.is_empty() && holder.scalar().is_none() {
                connection.query(&format!("ALTER INDEX {old} RENAME TO {}", escape_identifier(&new)))?;
            }
        }
        connection.query("COMMIT").map(drop).map_err(|mut error| {
            if error.cause == Cause::Connection {
                error.hint =
                    Some("The import may have committed. Look at the table before you repeat it.".to_owned());
            }
            self.locate(error, 0)
        })
    }

    /// Sends all rows, with a new statement after each `chunk_bytes`, and returns their number.
    fn stream(&mut self, mut copier: Copier<'_>, chunk_bytes: u64) -> Result<u64> {
        let (scan, mut data) = (self.scan, vec![]);
        let (mut rows, mut finished_rows, mut sent_bytes) = (0, 0, 0);
        let read = self.files.read(Phase::Load, scan.rows, &mut |row, _| {
            if !copy::encode(&scan.plan, row, &mut data)? && scan.rows.is_none() {
                return Err(Error::input("the row is unlike those at the start of the file"));
            }
            rows += 1;
            if data.len() >= MESSAGE_BYTES {
                sent_bytes += data.len() as u64;
                if sent_bytes < chunk_bytes {
                    copier.send(&data)?;
                } else {
                    copier.finish(&data)?;
                    (finished_rows, sent_bytes) = (rows, 0);
                }
                data.clear();
            }
            Ok(true)
        });
        read.and_then(|_| copier.finish(&data))
            .map(|()| rows)
            .map_err(|error| self.locate(error, finished_rows))
    }

    /// Reads the files again to find the row of a server's error. Its statement began after `earlier_rows`.
    fn locate(&mut self, error: Error, earlier_rows: u64) -> Error {
        let (plan, context) = (&self.scan.plan, copy::context(&error, &self.table.name));
        let key = violated_key(&error, plan);
        if !is_about_row(&error) || (context.is_none() && key.is_none()) {
            return error;
        }
        let is_named = |name: &str| {
            error.column.as_deref() == Some(name)
                || context.is_some_and(|(_, rest)| rest.starts_with(&format!(", column {name}: ")))
        };
        let column = plan.columns.iter().position(|column| is_named(&column.name));
        let field = column.or(key.as_ref().map(|(columns, _)| columns[0])).map(|at| plan.columns[at].field);
        let has_key = |row: &Row<'_>| {
            key.as_ref().is_some_and(|(columns, values)| {
                Vec::from_iter(columns.iter().filter_map(|at| plan.columns[*at].value(row).ok()?)).join(", ")
                    == *values
            })
        };
        let (mut number, mut located) = (0, None);
        let _ = self.files.read(Phase::Scan, self.scan.rows, &mut |row, _| {
            number += 1;
            if context.map_or_else(|| has_key(row), |(line, _)| number == earlier_rows + line) {
                located = Some(row.blame(error.clone(), field));
            }
            Ok(located.is_none())
        });
        located.unwrap_or(error)
    }

    /// Returns the numbers of loaded and of rejected rows.
    fn send_batches(&mut self, mut copier: Copier<'_>) -> Result<(u64, u64)> {
        copier.connection.query("SET CONSTRAINTS ALL IMMEDIATE")?;
        let (scan, name, mut batch) = (self.scan, &self.table.name, Batch::default());
        self.files.read(Phase::Load, scan.rows, &mut |row, observer| {
            batch.push(&scan.plan, row);
            if batch.rows.len() + batch.rejects.len() >= BATCH_ROWS || batch.source_bytes >= LARGE_BYTES {
                batch.send(&mut copier, name)?.into_iter().try_for_each(|row| observer.rejected(row))?;
            }
            Ok(true)
        })?;
        batch.send(&mut copier, name)?.into_iter().try_for_each(|row| self.files.observer.rejected(row))?;
        Ok((batch.loaded, batch.rejected))
    }
}

fn is_about_row(error: &Error) -> bool {
    error.cause == Cause::Server && ROW_ERROR_CLASSES.iter().any(|class| error.code.starts_with(class))
}

/// Returns the columns and the values of the detail `Key (a, b)=(1, 2) is not present …`.
fn violated_key<'e>(error: &'e Error, plan: &Plan) -> Option<(Vec<usize>, &'e str)> {
    let (names, rest) = error.detail.as_deref()?.strip_prefix("Key (")?.split_once(")=(")?;
    let position = |name: &str| plan.columns.iter().position(|column| column.name == name.trim_matches('"'));
    Some((names.split(", ").map(position).collect::<Option<_>>()?, rest.rsplit_once(") ")?.0))
}

/// Drops the staging tables that this role's dead imports have left in the schema, and reserves a new name.
fn staging_name(connection: &mut Connection, table: &Table) -> Result<String> {
    let found = connection.query(&format!(
        "SELECT tablename FROM pg_catalog.pg_tables
         WHERE schemaname = {} AND tableowner = current_user AND tablename ~ '^{STAGING_PREFIX}[0-9]{{18}}$'",
        escape_literal(&table.schema)
    ))?;
    for [name] in found.texts() {
        let key = escape_literal(name.trim_start_matches(STAGING_PREFIX));
        if connection.query(&format!("SELECT pg_catalog.pg_try_advisory_lock({key})"))?.scalar() == Some("t")
        {
            connection.query(&format!("DROP TABLE IF EXISTS {}", table.qualify(name)))?;
        }
    }
    let key = rand::random_range(STAGING_KEYS);
    connection.query(&format!("SELECT pg_catalog.pg_advisory_lock({key})"))?;
    Ok(format!("{STAGING_PREFIX}{key}"))
}

/// Rows that are kept until the server has taken or refused each of them.
#[derive(Default)]
struct Batch {
    data: Vec<u8>,
    /// Each row has its part of the data and its origin.
    rows: Vec<(Range<usize>, Skipped)>,
    rejects: Vec<Skipped>,
    source_bytes: u64,
    /// The two counts include earlier batches.
    loaded: u64,
    rejected: u64,
}

impl Batch {
    fn push(&mut self, plan: &Plan, row: &Row<'_>) {
        let start = self.data.len();
        self.source_bytes += row.bytes();
        match copy::encode(plan, row, &mut self.data) {
            Ok(_) => self.rows.push((start..self.data.len(), row.to_skipped())),
            Err(error) => {
                self.data.truncate(start);
                self.reject(row.to_skipped(), error);
            }
        }
    }

    fn reject(&mut self, row: Skipped, mut error: Error) {
        (error.file, error.line, error.detail, error.hint) = (None, None, None, None);
        self.rejects.push(Skipped { reason: error.to_string(), ..row });
        self.rejected += 1;
    }

    /// Loads the good rows and returns the others. A part that fails is split at the line of the error, or else in half.
    fn send(&mut self, copier: &mut Copier<'_>, table: &str) -> Result<Vec<Skipped>> {
        let mut parts = vec![(0, self.rows.len())];
        while let Some((start, end)) = parts.pop() {
            if start == end {
                continue;
            }
            copier.connection.check_interrupt()?;
            copier.connection.query("SAVEPOINT batch")?;
            match copier.finish(&self.data[self.rows[start].0.start..self.rows[end - 1].0.end]) {
                Ok(()) => self.loaded += (end - start) as u64,
                Err(error) if is_about_row(&error) => {
                    copier.connection.query("ROLLBACK TO batch")?;
                    let line =
                        copy::context(&error, table).map_or((end - start) / 2, |(line, _)| line as usize);
                    let after = start + line.clamp(1, end - start);
                    match end - start {
                        1 => self.reject(self.rows[start].1.clone(), error),
                        _ => parts.extend([(after, end), (after - 1, after), (start, after - 1)]),
                    }
                }
                Err(error) => return Err(error),
            }
            copier.connection.query("RELEASE batch")?;
        }
        self.data.clear();
        self.rows.clear();
        self.source_bytes = 0;
        self.rejects.sort_by(|a, b| (&a.file, a.line).cmp(&(&b.file, b.line)));
        Ok(std::mem::take(&mut self.rejects))
    }
}
