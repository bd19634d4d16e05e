//! Finds problems, which prevent an import, and differences that deserve a warning.

use super::schema::Schema;
use super::server::Server;
use super::tables::{self, IN_EXTENSION, Name, RELATIONS, Tables};
use crate::Client;
use crate::print::{count, say};
use std::collections::HashMap;
use transfer::{Error, Result};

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

/// Each is a condition on a relation `c`, and what to say about it.
const RELATION_WARNINGS: [(&str, &str); 3] = [
    ("relkind = 'r' AND relpersistence = 'u'", "is unlogged, so its rows are not imported"),
    (
        "c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgenabled IN ('A', 'R'))",
        "has a trigger that is enabled for replicas, which fires again for the imported rows",
    ),
    (
        "relkind = 'i' AND relam NOT IN (SELECT oid FROM pg_am WHERE amname IN ('btree', 'hash', 'gin'))",
        "has an index method that serves fewer types and operators here",
    ),
];

const LOCALE: &str = "SELECT format('LC_COLLATE %L LC_CTYPE %L', datcollate, datctype) || CASE j ->> 'datlocprovider'
      WHEN 'i' THEN format(' LOCALE_PROVIDER icu ICU_LOCALE %L', coalesce(j ->> 'datlocale', j ->> 'daticulocale'))
      WHEN 'b' THEN format(' LOCALE_PROVIDER builtin BUILTIN_LOCALE %L', j ->> 'datlocale') ELSE '' END
    FROM (SELECT datcollate, datctype, to_jsonb(d) AS j FROM pg_database d WHERE datname = current_database()) AS db";
const LIBC_LOCALES: &str = "SELECT name FROM (
      SELECT datcollate::text FROM pg_database d
        WHERE datname = current_database() AND coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c'
      UNION SELECT collcollate::text FROM pg_collation
        WHERE collprovider = 'c' AND oid IN (SELECT attcollation FROM pg_attribute)
    ) AS used (name) WHERE name !~ '^(C|POSIX)([.]|$)' ORDER BY 1";
const DATABASE_SETTINGS: &str =
    "SELECT DISTINCT split_part(unnest(setconfig), '=', 1) FROM pg_db_role_setting
    WHERE setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY 1";

/// Prints the findings, and returns the number of problems. `tables` are the source's.
pub(super) fn run(
    client: &mut Client<'_>,
    source: &mut Server,
    target: &mut Server,
    schema: &Schema,
    tables: &Tables,
) -> Result<u64> {
    let mut warnings = differences(source, target)?;
    let mut problems = source.column(SERVER_PROBLEMS)?;
    problems.extend(source.replication_session(client).err().map(|error| error.to_string()));
    // The copy empties a table when it starts again, so it must never get one that was there before.
    if let Some(name) = tables::list(target)?.keys().find(|name| tables.contains_key(*name)) {
        problems.push(format!("PhantomDB already has table {name}; import into a new database"));
    } else {
        let (created, failures) = schema.try_out(target)?;
        problems.extend(describe(&failures));
        problems.extend(table_problems(source, &created)?);
        let left_out = tables.keys().filter(|name| failures.is_empty() && !created.contains_key(*name));
        warnings.extend(left_out.map(|name| format!("{name} is not in the schema, and is left out")));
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

fn differences(source: &mut Server, target: &mut Server) -> Result<Vec<String>> {
    let mut warnings = vec![];
    let (theirs, ours) = (source.value(LOCALE)?, target.value(LOCALE)?);
    let normalized = |locale: &str| locale.to_lowercase().replace("utf-8", "utf8");
    if normalized(&theirs) != normalized(&ours) {
        warnings.push(format!(
            "the order or the case of text differs unless you create the database with {theirs}"
        ));
    }
    for locale in source.column(LIBC_LOCALES)? {
        warnings.push(format!("the order of locale {locale} is close to the C library's, but not equal"));
    }
    let ours = target.column(DATABASE_SETTINGS)?;
    for setting in source.column(DATABASE_SETTINGS)?.iter().filter(|name| !ours.contains(name)) {
        warnings.push(format!("the database's setting {setting} is not imported"));
    }
    if source.exists("pg_database WHERE datname = current_database() AND datacl IS NOT NULL")? {
        warnings.push("privileges on the database itself are not imported".to_owned());
    }
    if source.exists("pg_largeobject_metadata")? {
        warnings.push("large objects are not imported".to_owned());
    }
    for name in relations(source, &format!("relkind = 'r' AND {IN_EXTENSION}"))? {
        warnings.push(format!("{name} belongs to an extension, so its rows are not imported"));
    }
    for (condition, text) in RELATION_WARNINGS {
        warnings.extend(relations(source, condition)?.iter().map(|name| format!("{name} {text}")));
    }
    Ok(warnings)
}
