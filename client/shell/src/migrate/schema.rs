//! The source's schema, as the statements that `pg_dump` prints.
//!
//! Unlike `pg_restore`, the import creates keys before the rows: a later primary key would rewrite its table, and table groups
//! follow from foreign keys.

use super::command::Migrate;
use super::server::Server;
use super::state::{NAME_PREFIX, State};
use super::tables::{self, Name, RELATIONS, Tables};
use crate::import::about;
use crate::print::say;
use crate::sql::split::{Dialect, Piece, Splitter};
use postgres_protocol::escape::escape_literal;
use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use transfer::{Cause, Error, Result};

/// These would end the transaction in which the schema is tried or created.
const TRANSACTION_WORDS: [&str; 7] = ["abort", "begin", "commit", "end", "prepare", "rollback", "start"];

pub(super) struct Schema {
    statements: Vec<String>,
}

impl Schema {
    pub(super) fn read(options: &Migrate, source: &Server) -> Result<Schema> {
        let script = match &options.schema_file {
            Some(path) => std::fs::read(path).map_err(|error| about(path, error))?,
            None => dump(options.pg_dump.as_deref().unwrap_or(Path::new("pg_dump")), source)?,
        };
        let mut statements = split(&script)?;
        // A new pg_dump sets this also for a source that lacks it. The publications are those of other imports.
        let unwanted = [
            "SET transaction_timeout ".to_owned(),
            format!("CREATE PUBLICATION {NAME_PREFIX}"),
            format!("ALTER PUBLICATION {NAME_PREFIX}"),
        ];
        statements.retain(|sql| !unwanted.iter().any(|start| sql.starts_with(start)));
        Ok(Schema { statements })
    }

    /// Runs all statements and rolls them back. Returns the tables that they made, and those statements that failed.
    pub(super) fn try_out(&self, target: &mut Server) -> Result<(Tables, Vec<(&str, Error)>)> {
        let mut failures = vec![];
        target.execute("BEGIN; SAVEPOINT trial")?;
        for sql in &self.statements {
            match target.execute(&format!("{sql} RELEASE trial; SAVEPOINT trial")) {
                Err(error) if error.cause == Cause::Server => {
                    target.execute("ROLLBACK TO trial")?;
                    failures.push((sql.as_str(), error));
                }
                result => result?,
            }
        }
        let tables = tables::list(target)?;
        target.execute("ROLLBACK")?;
        Ok((tables, failures))
    }

    /// Creates the schema and the import's state in one transaction.
    pub(super) fn create(&self, source: &mut Server, target: &mut Server, tables: &Tables) -> Result<State> {
        // In a spread or placed cluster, building an index takes longer than maintaining it during the copy.
        let is_spread = target.exists("pg_nodes WHERE gateway")?
            || target.exists("pg_ranges WHERE placement <> 'global'")?;
        let indexes = if is_spread { HashMap::new() } else { independent_indexes(source)? };
        target.execute("BEGIN")?;
        let state = State::create(source, target)?;
        tables.iter().try_for_each(|(name, columns)| tables::record(target, name, columns))?;
        if source.version > target.version {
            target.alter_database(&format!("SET {}", source.version_setting()))?;
        }
        for (id, sql) in self.statements.iter().enumerate() {
            let index = indexes.get(sql).map_or("", |name| name.sql.as_str());
            if index.is_empty() && !must_follow_rows(sql) {
                target.execute(sql)?;
            } else {
                let [index, sql] = [index, sql.as_str()].map(escape_literal);
                target.execute(&format!(
                    "INSERT INTO phantomdb_import.deferred VALUES ({id}, {index}, {sql})"
                ))?;
            }
        }
        target.execute("COMMIT; RESET SESSION AUTHORIZATION")?;
        target.configure()?;
        say("created the schema")?;
        Ok(state)
    }
}

/// Old rows may violate a constraint that is not valid. The copy checks all but foreign keys.
fn must_follow_rows(sql: &str) -> bool {
    (sql.ends_with(" NOT VALID;") && !sql.contains(" FOREIGN KEY ("))
        || sql.starts_with("COMMENT ON CONSTRAINT ")
}

/// Returns the indexes that no other statement of a dump needs, by their statements.
fn independent_indexes(source: &mut Server) -> Result<HashMap<String, Name>> {
    let rows = source.query(&format!(
        "SELECT pg_get_indexdef(c.oid) || ';', nspname, relname FROM {RELATIONS} JOIN pg_index ON indexrelid = c.oid
         WHERE relkind = 'i' AND NOT (relispartition OR indisunique OR indisclustered)
           AND obj_description(c.oid, 'pg_class') IS NULL
           AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attstattarget >= 0)"
    ))?;
    Ok(rows.texts().map(|[sql, schema, name]| (sql.to_owned(), Name::new(schema, name))).collect())
}

pub(super) fn run_deferred(target: &mut Server) -> Result<()> {
    let rows = target.query("SELECT id, index_name, command FROM phantomdb_import.deferred ORDER BY id")?;
    for [id, index, sql] in rows.texts() {
        let done = format!("DELETE FROM phantomdb_import.deferred WHERE id = {id}");
        if index.is_empty() {
            target.execute(&format!("BEGIN; {sql} {done}; COMMIT"))?;
            continue;
        }
        // A build is fastest outside a transaction, so a killed command may have left the index behind.
        let name = escape_literal(index);
        if !target.exists(&format!("pg_index WHERE indexrelid = to_regclass({name}) AND indisvalid"))? {
            say(&format!("building index {}", Name { sql: index.to_owned() }))?;
            target.execute(&format!("DROP INDEX IF EXISTS {index}"))?;
            target.execute(sql)?;
        }
        target.execute(&done)?;
    }
    Ok(())
}

fn dump(program: &Path, source: &Server) -> Result<Vec<u8>> {
    // The PG… variables describe the target. Other users can read a process's arguments, but not its environment.
    let output = Command::new(program)
        .args(["--schema-only", "--encoding=UTF8", "--no-subscriptions", "--no-tablespaces", "--no-password"])
        .arg(format!("--dbname={}", source.conninfo().without_password))
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"PG")))
        .envs(source.conninfo().password.iter().map(|password| ("PGPASSWORD", password)))
        .output();
    let mut error = match output {
        Ok(output) if output.status.success() => return Ok(output.stdout),
        Ok(output) => about(program, String::from_utf8_lossy(&output.stderr).trim()),
        Err(error) => about(program, error),
    };
    error.hint = Some(format!("The import needs pg_dump {} or newer; --pg-dump names it.", source.version));
    Err(error)
}

fn split(script: &[u8]) -> Result<Vec<String>> {
    let (mut statements, mut splitter, mut dialect) = (vec![], Splitter::default(), Dialect::default());
    for (number, mut line) in (1..).zip(script.split_inclusive(|byte| *byte == b'\n')) {
        let refuse = |what: &str| Error::input(format!("the schema must not contain {what}")).at_line(number);
        while let Some(piece) = splitter.feed(&mut line, dialect) {
            match piece {
                Piece::Command(text)
                    if text.starts_with(b"restrict ") || text.starts_with(b"unrestrict ") => {}
                Piece::Command(_) => return Err(refuse("commands of psql")),
                Piece::Statement if splitter.has_inline_data => return Err(refuse("rows")),
                Piece::Statement if TRANSACTION_WORDS.contains(&splitter.first_word()) => {
                    return Err(refuse("transaction control"));
                }
                Piece::Statement => {
                    let text = std::mem::take(&mut splitter).text;
                    let sql = String::from_utf8(text).map_err(|_| refuse("invalid UTF-8"))?;
                    dialect.escapes_all_strings |= sql == "SET standard_conforming_strings = off;";
                    statements.push(sql);
                }
            }
        }
    }
    if !splitter.first_word().is_empty() {
        return Err(Error::input("the last statement of the schema has no end"));
    }
    Ok(statements)
}
