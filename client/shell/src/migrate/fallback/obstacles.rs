//! Finds the writes that the target accepts, but that the source could not apply.

use crate::migrate::server::Server;
use crate::migrate::tables::{Name, RELATIONS, Tables};
use crate::print::say;
use transfer::{Error, Result};

const UNDEFINED_FUNCTION: &str = "42883";

/// Before version 18, `max_replication_slots` also limits the origins.
const OF_SERVER: &str = "SELECT message FROM (VALUES
    (current_setting('server_encoding') <> 'UTF8',
      format('its encoding %s cannot store all text that PhantomDB accepts', current_setting('server_encoding'))),
    (current_setting('max_logical_replication_workers')::int <= (SELECT count(pid) FROM pg_stat_subscription),
      'it has no free worker; raise max_logical_replication_workers'),
    (coalesce(current_setting('max_active_replication_origins', true), current_setting('max_replication_slots'))::int
      <= (SELECT count(*) FROM pg_replication_origin),
      'it has no free replication origin; raise max_active_replication_origins, or before version 18 max_replication_slots')
  ) AS checks (fails, message) WHERE fails";
/// PostgreSQL finds a row of such a table by comparing all its columns.
const HAS_NO_KEY: &str = "relreplident = 'f'
    AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate)";
/// Partitioned and unlogged tables are not published, so PostgreSQL does not truncate them with the tables that they refer to.
const HAS_UNPUBLISHED_REFERRER: &str =
    "c.oid IN (SELECT confrelid FROM pg_constraint JOIN pg_class r ON r.oid = conrelid
    WHERE contype = 'f' AND (r.relkind = 'p' OR r.relpersistence = 'u'))";

/// Fails if an INSERT, UPDATE or DELETE could stop the fallback, and warns if a TRUNCATE could.
pub(super) fn check(source: &mut Server, tables: &Tables) -> Result<()> {
    let mut obstacles = source.column(OF_SERVER)?;
    for name in among(source, tables, HAS_NO_KEY)? {
        let Some(columns) = tables.get(&name).filter(|columns| !columns.is_empty()) else { continue };
        let list = Vec::from_iter(columns.keys().map(String::as_str)).join(", ");
        match source.execute(&format!("SELECT DISTINCT {list} FROM ONLY {} LIMIT 0", name.sql)) {
            Err(error) if error.code == UNDEFINED_FUNCTION => obstacles.push(format!(
                "{name} has no primary key, and a column without an equality operator; add a key on both sides"
            )),
            compared => compared?,
        }
    }
    if !obstacles.is_empty() {
        let mut error = Error::input(format!("the source cannot be a fallback: {}", obstacles.join("\n  ")));
        error.hint =
            Some("It still takes writes. Remove the cause, or leave out --keep-fallback.".to_owned());
        return Err(error);
    }
    for name in among(source, tables, HAS_UNPUBLISHED_REFERRER)? {
        say(&format!(
            "warning: a partitioned or unlogged table refers to {name}, so the fallback stops if you TRUNCATE it; use DELETE"
        ))?;
    }
    Ok(())
}

/// Returns those of the tables that meet a condition on `c`.
fn among(source: &mut Server, tables: &Tables, condition: &str) -> Result<Vec<Name>> {
    let mut names: Vec<Name> = Name::query(
        source,
        &format!("SELECT nspname, relname FROM {RELATIONS} WHERE {condition} ORDER BY 1, 2"),
    )?;
    names.retain(|name| tables.contains_key(name));
    Ok(names)
}
