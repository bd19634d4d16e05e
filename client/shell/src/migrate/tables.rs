//! The tables of either side, and changes of the source's tables during an import.

use super::server::Server;
use crate::print::say;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use transfer::{Error, Result};

/// This FROM item has the user's relations as `c`, with their `nspname`.
pub(super) const RELATIONS: &str = "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    AND nspname !~ '^(pg_|information_schema$|phantomdb_import$)'";
pub(super) const IN_EXTENSION: &str =
    "c.oid IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')";

/// A qualified name. It is always quoted, because the two sides may have different keywords.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) sql: String,
}

impl Name {
    pub(super) fn new(schema: &str, name: &str) -> Name {
        Name { sql: format!("{}.{}", escape_identifier(schema), escape_identifier(name)) }
    }

    /// Runs a query of schemas and names.
    pub(super) fn query<C: FromIterator<Name>>(server: &mut Server, sql: &str) -> Result<C> {
        Ok(server.query(sql)?.texts().map(|[schema, name]| Name::new(schema, name)).collect())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sql.replace('"', ""))
    }
}

/// The types of a table's columns, by their quoted names. Generated columns are left out, as in replication.
pub(super) type Columns = BTreeMap<String, String>;
pub(super) type Tables = BTreeMap<Name, Columns>;

/// Lists the tables that have rows of their own and can be published.
pub(super) fn list(server: &mut Server) -> Result<Tables> {
    let rows = server.query(&format!(
        "SELECT nspname, relname, attname, format_type(atttypid, atttypmod) FROM {RELATIONS}
         LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
         WHERE relkind = 'r' AND relpersistence = 'p' AND NOT {IN_EXTENSION}"
    ))?;
    let mut tables = Tables::new();
    for [schema, table, column, type_name] in rows.texts() {
        let columns = tables.entry(Name::new(schema, table)).or_default();
        columns.extend((!column.is_empty()).then(|| (escape_identifier(column), type_name.to_owned())));
    }
    Ok(tables)
}

fn definition(columns: &Columns) -> String {
    Vec::from_iter(columns.iter().map(|(name, type_name)| format!("{name} {type_name}"))).join(", ")
}

pub(super) fn record(target: &mut Server, name: &Name, columns: &Columns) -> Result<()> {
    target.execute(&format!(
        "INSERT INTO phantomdb_import.tables VALUES ({}, {})
         ON CONFLICT (name) DO UPDATE SET definition = excluded.definition",
        escape_literal(&name.sql),
        escape_literal(&definition(columns))
    ))
}

pub(super) fn changed(name: &Name, how: &str) -> Error {
    let mut error = Error::input(format!("table {name} was {how} on the source"));
    error.hint = Some("Make the same change in PhantomDB, and repeat the command.".to_owned());
    error
}

/// Returns the tables that both sides have. Fails if one has changed on the source, but not on the target.
pub(super) fn imported(source: &mut Server, target: &mut Server) -> Result<Tables> {
    let (mut theirs, ours) = (list(source)?, list(target)?);
    let rows = target.query("SELECT name, definition FROM phantomdb_import.tables")?;
    let recorded = BTreeMap::from_iter(rows.texts().map(|[name, definition]| (name, definition)));
    for (name, columns) in &theirs {
        let now = definition(columns);
        match (recorded.get(name.sql.as_str()), ours.get(name)) {
            // The user has left this table out.
            (Some(_), None) => {}
            (Some(before), _) if *before == now => {}
            (before, Some(here)) if here == columns => {
                if before.is_some() {
                    say(&format!(
                        "warning: {name} was altered on both sides; compare its rows with --verify"
                    ))?;
                }
                record(target, name, columns)?;
            }
            (before, _) => {
                let mut error = changed(name, if before.is_some() { "altered" } else { "created" });
                error.detail = Some(format!("Its columns are {now}."));
                return Err(error);
            }
        }
    }
    let is_gone = |name: &&Name| recorded.contains_key(name.sql.as_str()) && !theirs.contains_key(*name);
    if let Some(name) = ours.keys().find(is_gone) {
        return Err(changed(name, "dropped"));
    }
    // A later table with the name of a dropped one must not count as left out.
    let existing = BTreeSet::from_iter(theirs.keys().map(|name| name.sql.clone()));
    for name in recorded.into_keys().filter(|name| !existing.contains(*name)).map(escape_literal) {
        target.execute(&format!("DELETE FROM phantomdb_import.tables WHERE name = {name}"))?;
    }
    theirs.retain(|name, _| ours.contains_key(name));
    Ok(theirs)
}

pub(super) fn published(server: &mut Server, publication: &str) -> Result<BTreeSet<Name>> {
    let sql =
        format!("SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = '{publication}'");
    Name::query(server, &sql)
}

/// Makes a publication, which may exist, have exactly these tables.
pub(super) fn publish(server: &mut Server, publication: &str, tables: &Tables) -> Result<()> {
    if !server.exists(&format!("pg_publication WHERE pubname = '{publication}'"))? {
        server.execute(&format!("CREATE PUBLICATION {publication}"))?;
    }
    let (before, after) = (published(server, publication)?, BTreeSet::from_iter(tables.keys().cloned()));
    for (action, names) in [("DROP", before.difference(&after)), ("ADD", after.difference(&before))] {
        let list = Vec::from_iter(names.map(|name| format!("ONLY {}", name.sql))).join(", ");
        if !list.is_empty() {
            server.execute(&format!("ALTER PUBLICATION {publication} {action} TABLE {list}"))?;
        }
    }
    Ok(())
}
