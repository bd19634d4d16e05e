//! Finds the sessions of a subscription's workers from any node, by their `application_name`.

use sql_state::shared::Sessions;
use sql_types::{Oid, Result};

/// A worker that copies a table names it too.
pub fn application_name(subscription: Oid, table: Option<Oid>) -> String {
    format!("subscription {subscription}{}", table.map(|table| format!(" table {table}")).unwrap_or_default())
}

/// Returns the process id of each worker, and the table that it copies.
pub fn running(sessions: &Sessions, subscription: Oid) -> Result<Vec<(i32, Option<Oid>)>> {
    let prefix = application_name(subscription, None);
    let internal = sessions.all_activity()?.into_iter().filter(|(_, activity)| activity.client.is_none());
    let workers = internal.filter_map(|(pid, activity)| {
        match activity.application_name.strip_prefix(prefix.as_str())? {
            "" => Some((pid, None)),
            rest => Some((pid, Some(Oid(rest.strip_prefix(" table ")?.parse().ok()?)))),
        }
    });
    Ok(workers.collect())
}
