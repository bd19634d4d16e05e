//! Finds problems, which prevent an import, and differences that deserve a warning.
//!
//! The `trial` creates the schema in a transaction that it rolls back, and prepares the source's `statements` there.

mod statements;
mod trial;

use super::schema::Schema;
use super::server::Server;
use super::tables::{self, Name, RELATIONS, Tables};
use crate::Client;
use crate::print::{count, say};
use std::collections::HashMap;
use transfer::{Error, Result};
use trial::Trial;

/// These extensions only look into PostgreSQL's pages, buffers and WAL, so no application's data depends on them.
const INSPECTING_EXTENSIONS: [&str; 9] = [
    "amcheck",
    "pageinspect",
    "pg_buffercache",
    "pg_freespacemap",
    "pg_logicalinspect",
    "pg_visibility",
    "pg_walinspect",
    "pgrowlocks",
    "pgstattuple",
];

const SERVER_PROBLEMS: &str = "SELECT message FROM (VALUES
    (current_setting('wal_level') <> 'logical', 'the source needs wal_level = logical, and a restart'),
    (pg_is_in_recovery(), 'the source is a standby; name its primary'),
    (current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots) < 2,
      'the source needs two free slots; raise max_replication_slots'),
    (current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication) < 2,
      'the source needs two free WAL senders; raise max_wal_senders'),
    ((SELECT NOT pg_has_role(datdba, 'USAGE') FROM pg_database WHERE datname = current_database()),
      'the role on the source must own the database')
  ) AS checks (fails, message) WHERE fails";

/// Each is a condition on a table `c`, and what to say about it.
const TABLE_PROBLEMS: [(&str, &str); 4] = [
    (
        "relreplident <> 'f' AND pg_get_replica_identity_index(c.oid) IS NULL",
        "has no key, so its updates would fail once it is published; add a primary key, or set REPLICA IDENTITY FULL",
    ),
    (
        "EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped AND (
           relreplident = 'f' AND current_setting('server_version_num')::int >= 180000 OR attnum IN
           (SELECT unnest(indkey) FROM pg_index WHERE indexrelid = pg_get_replica_identity_index(c.oid))))",
        "has a generated column in its replica identity; choose another one",
    ),
    ("NOT pg_has_role(relowner, 'USAGE')", "belongs to another role, and only its owner can publish it"),
    ("row_security_active(c.oid)", "hides rows from the role on the source, which needs BYPASSRLS"),
];

const HAS_REPLICA_TRIGGER: &str = "c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgenabled IN ('A', 'R'))";
const LIBC_LOCALES: &str = "SELECT name FROM (
      SELECT datcollate::text FROM pg_database d
        WHERE datname = current_database() AND coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c'
      UNION SELECT collcollate::text FROM pg_collation
        WHERE collprovider = 'c' AND oid IN (SELECT attcollation FROM pg_attribute)
    ) AS used (name) WHERE name !~ '^(C|POSIX)([.]|$)' ORDER BY 1";

/// Whether a statement of `pg_dump` belongs to an extension that the import leaves out.
pub(super) fn is_left_out(sql: &str) -> bool {
    let starts = ["CREATE EXTENSION IF NOT EXISTS ", "COMMENT ON EXTENSION "];
    let name = starts.iter().find_map(|start| sql.strip_prefix(start)?.split([' ', ';']).next());
    name.is_some_and(|name| INSPECTING_EXTENSIONS.contains(&name))
}

/// Prints the findings, and returns the number of problems. `tables` are the source's.
pub(super) fn run(
    client: &mut Client<'_>,
    source: &mut Server,
    target: &mut Server,
    schema: &Schema,
    tables: &Tables,
) -> Result<u64> {
    let mut warnings = differences(source)?;
    let mut problems = source.column(SERVER_PROBLEMS)?;
    problems.extend(source.replication_session(client).err().map(|error| error.to_string()));
    // The copy empties a table when it starts again, so it must never get one that was there before.
    if let Some(name) = tables::list(target)?.keys().find(|name| tables.contains_key(*name)) {
        problems.push(format!("PhantomDB already has table {name}; import into a new database"));
    } else {
        let Trial { created, failures, warnings: found } = trial::run(schema, source, target)?;
        warnings.extend(found);
        problems.extend(describe(&failures));
        problems.extend(table_problems(source, &created)?);
        let left_out = tables.keys().filter(|name| failures.is_empty() && !created.contains_key(*name));
        warnings.extend(left_out.map(|name| format!("{name} is not in the schema, and is left out")));
    }
    for name in source.column("SELECT extname FROM pg_extension ORDER BY 1")? {
        if INSPECTING_EXTENSIONS.contains(&name.as_str()) {
            say(&format!("extension {name} only inspects PostgreSQL's storage, and is left out"))?;
        }
    }
    warnings.iter().try_for_each(|text| say(&format!("warning: {text}")))?;
    problems.iter().try_for_each(|text| say(&format!("problem: {text}")))?;
    Ok(problems.len() as u64)
}

fn relations(source: &mut Server, condition: &str) -> Result<Vec<Name>> {
    Name::query(source, &format!("SELECT nspname, relname FROM {RELATIONS} WHERE {condition} ORDER BY 1, 2"))
}

pub(super) fn table_problems(source: &mut Server, tables: &Tables) -> Result<Vec<String>> {
    let mut problems = vec![];
    for (condition, text) in TABLE_PROBLEMS {
        let names = relations(
            source,
            &format!("CASE WHEN relkind = 'r' AND relpersistence = 'p' THEN {condition} END"),
        )?;
        let names = names.iter().filter(|name| tables.contains_key(*name));
        problems.extend(names.map(|name| format!("{name} {text}")));
    }
    Ok(problems)
}

/// Shows each error once, with the first line of the first statement that has it.
fn describe(failures: &[(&str, Error)]) -> Vec<String> {
    let mut counts = HashMap::<&str, u64>::new();
    for (_, error) in failures {
        *counts.entry(&error.message).or_default() += 1;
    }
    let described = failures.iter().filter_map(|(sql, error)| {
        let statements = count(counts.remove(error.message.as_str())?, "statement");
        Some(format!("{}\n  in {statements}: {}", error.message, sql.lines().next()?))
    });
    described.collect()
}

fn differences(source: &mut Server) -> Result<Vec<String>> {
    let mut warnings = vec![];
    for locale in source.column(LIBC_LOCALES)? {
        warnings.push(format!("the order of locale {locale} is close to the C library's, but not equal"));
    }
    for name in relations(source, HAS_REPLICA_TRIGGER)? {
        warnings.push(format!(
            "{name} has a trigger that is enabled for replicas, which fires again for the imported rows"
        ));
    }
    Ok(warnings)
}
