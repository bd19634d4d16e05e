//! The source's schema, as the statements that `pg_dump` prints.
//!
//! Unlike `pg_restore`, the import creates keys before the rows: a later primary key would rewrite its table, and table groups
//! follow from foreign keys.

use super::command::Migrate;
use super::compare::{self, Edit};
use super::server::Server;
use super::state::State;
use super::tables::{self, Name, RELATIONS, Tables};
use super::{dump, privileges, settings};
use crate::print::say;
use postgres_protocol::escape::escape_literal;
use std::collections::HashMap;
use transfer::Result;

pub(super) struct Schema {
    pub(super) statements: Vec<String>,
}

impl Schema {
    pub(super) fn read(options: &Migrate, source: &Server) -> Result<Schema> {
        let script = dump::of_schema_file(options)?.map_or_else(|| dump::schema(options, source), Ok)?;
        Ok(Schema { statements: script.into_iter().map(|statement| statement.sql).collect() })
    }

    /// Creates the schema, the database's settings and privileges, and the import's state in one transaction.
    pub(super) fn create(
        &self,
        source: &mut Server,
        target: &mut Server,
        tables: &Tables,
        edits: &[Edit],
    ) -> Result<State> {
        // In a spread or placed cluster, building an index takes longer than maintaining it during the copy.
        let is_spread = target.exists("pg_nodes WHERE gateway")?
            || target.exists("pg_ranges WHERE placement <> 'global'")?;
        let indexes = if is_spread { HashMap::new() } else { independent_indexes(source)? };
        let of_database = privileges::plan(source, target)? + &settings::plan(source, target)?;
        let version =
            target.value("SELECT reset_val FROM pg_settings WHERE name = 'phantom.postgres_version'")?;
        // The version under which a database gets its first table chooses its stems.
        target
            .execute(&format!("BEGIN; SET phantom.postgres_version = {}", stemmer_version(source.version)))?;
        let state = State::create(source, target)?;
        target.adopt_version(source)?;
        tables.iter().try_for_each(|(name, columns)| tables::record(target, name, columns))?;
        compare::record_edits(target, edits)?;
        if version != target.version.to_string() {
            target.alter_database(&format!("SET phantom.postgres_version = {}", target.version))?;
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
        target.execute(&format!("RESET SESSION AUTHORIZATION; {of_database} COMMIT"))?;
        target.configure()?;
        say("created the schema")?;
        Ok(state)
    }
}

/// Returns the version whose stems the source's `tsvector` values have. PostgreSQL 16 and 17 have those of 15.
fn stemmer_version(source_version: u64) -> u64 {
    if source_version >= 18 { 18 } else { 15 }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_source_of_18_has_the_newer_stems() {
        assert_eq!([12, 15, 16, 17, 18].map(stemmer_version), [15, 15, 15, 15, 18]);
    }
}
