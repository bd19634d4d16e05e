//! All that a server shows of the cancelled commits' schemas, line by line.

use std::thread::sleep;
use std::time::{Duration, Instant};

use launcher::wire::{Target, Wire, WireError};

use super::TIMEOUT;

/// Catalog queries, each line with its object in front.
const CATALOG_QUERIES: &[&str] = &[
    "SELECT n.nspname, c.relname, c.oid, c.relkind, c.relfilenode, c.relnatts, c.reltuples, c.relacl \
     FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname LIKE 'cancelled%' ORDER BY 1, 2",
    "SELECT n.nspname, c.relname, a.attnum, a.attname, format_type(a.atttypid, a.atttypmod), a.atthasdef, a.attisdropped \
     FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid JOIN pg_namespace n ON n.oid = c.relnamespace \
     WHERE n.nspname LIKE 'cancelled%' AND a.attnum > 0 ORDER BY 1, 2, 3",
    "SELECT n.nspname, c.relname, i.indisvalid, i.indisready, pg_get_indexdef(c.oid) \
     FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_namespace n ON n.oid = c.relnamespace \
     WHERE n.nspname LIKE 'cancelled%' ORDER BY 1, 2",
    "SELECT n.nspname, t.typname, e.enumlabel FROM pg_enum e JOIN pg_type t ON t.oid = e.enumtypid \
     JOIN pg_namespace n ON n.oid = t.typnamespace WHERE n.nspname LIKE 'cancelled%' ORDER BY 1, 2, e.enumsortorder",
    "SELECT rolname, rolconfig FROM pg_roles WHERE rolname LIKE 'cancelled%' ORDER BY 1",
    "SELECT gid FROM pg_prepared_xacts ORDER BY 1",
];

/// The names of all that has rows.
const WITH_ROWS: &str = "SELECT n.nspname || '.' || c.relname FROM pg_class c JOIN pg_namespace n \
                         ON n.oid = c.relnamespace WHERE n.nspname LIKE 'cancelled%' AND c.relkind IN ('r', 'm') ORDER BY 1";

/// A number of its own for every set of rows, but for one in four billion.
const ROWS: &str = "SELECT count(*), sum(hashtext(r::text)::bigint) FROM";

pub(super) fn take(target: &Target) -> Result<Vec<String>, String> {
    let taken = || -> Result<Vec<String>, WireError> {
        let mut wire = Wire::connect(target, TIMEOUT)?;
        let mut lines = vec![];
        for sql in CATALOG_QUERIES {
            lines.extend(rows(&mut wire, sql)?);
        }
        for name in rows(&mut wire, WITH_ROWS)? {
            let found = rows(&mut wire, &format!("{ROWS} {name} r"))?;
            lines.push(format!("rows of {name}: {}", found.concat()));
        }
        Ok(lines)
    };
    taken().map_err(|error| format!("taking the picture: {error}"))
}

fn rows(wire: &mut Wire, sql: &str) -> Result<Vec<String>, WireError> {
    let results = wire.simple(sql)?;
    let line = |row: &Vec<Option<String>>| {
        row.iter().map(|value| value.as_deref().unwrap_or("-")).collect::<Vec<_>>().join(" ")
    };
    Ok(results.iter().flat_map(|result| &result.rows).map(line).collect())
}

/// The lines that only one of them has.
pub(super) fn difference(before: &[String], after: &[String]) -> Option<String> {
    let only = |mark: &str, these: &[String], others: &[String]| -> Vec<String> {
        these.iter().filter(|line| !others.contains(line)).map(|line| format!("  {mark} {line}")).collect()
    };
    let lines = [only("before:", before, after), only("after: ", after, before)].concat();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Waits until nobody works any more for a client that has hung up.
pub(super) fn await_quiescence(target: &Target) -> Result<(), String> {
    let mut wire = Wire::connect(target, TIMEOUT).map_err(|error| error.to_string())?;
    let is_phantomdb = wire.simple("SELECT 1 FROM pg_jobs LIMIT 0").is_ok();
    let jobs = if is_phantomdb { "(SELECT count(*) FROM pg_jobs)" } else { "0" };
    let working = format!(
        "SELECT {jobs} + count(*) FROM pg_stat_activity \
         WHERE state <> 'idle' AND backend_type = 'client backend' AND pid <> pg_backend_pid()"
    );
    let began = Instant::now();
    loop {
        let results = wire.simple(&working).map_err(|error| format!("{working}: {error}"))?;
        if results.first().and_then(|result| result.single()) == Some("0") {
            return Ok(());
        }
        if began.elapsed() > TIMEOUT {
            return Err("somebody still works for a client that has gone".into());
        }
        sleep(Duration::from_millis(5));
    }
}
