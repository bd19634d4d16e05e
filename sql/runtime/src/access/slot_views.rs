//! The rows of `pg_replication_slots` and `pg_stat_replication_slots`, and the senders in `pg_stat_replication`.

use super::catalog::CatalogSource;
use crate::node::slots::{Persistence, SenderStatus, Slot};
use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, optional};
use sql_catalog::privilege::disclosure::Source;
use sql_state::shared::Peer;
use sql_state::shared::activity::Activity;
use sql_types::types::money::lsn;
use sql_types::types::{self, Datum, TypeRef};
use sql_types::{Oid, Result};
use std::time::Duration;
use txn::{LockedThing, TableMode};

/// `safe_wal_size` is null if a range does not answer within this time.
const SIZE_TIMEOUT: Duration = Duration::from_secs(1);

type Columns = Vec<(&'static str, Datum)>;

/// Returns `None` for any other relation.
pub(super) async fn rows(source: &CatalogSource<'_>, view: &VirtualTable) -> Result<Option<Vec<Row>>> {
    let mut rows = vec![];
    match view.name {
        "pg_replication_slots" => {
            for (slot, holder) in existing(source).await? {
                rows.push(slot_columns(source, &slot, holder, safe_size(source, &slot).await));
            }
        }
        "pg_stat_replication_slots" => rows.extend(existing(source).await?.iter().map(|it| counters(&it.0))),
        "pg_stat_replication" => rows = senders(source, &existing(source).await?)?,
        _ => return Ok(None),
    }
    Ok(Some(rows.iter().map(|columns| row(view, columns)).collect()))
}

/// A row has the columns of all PostgreSQL versions.
fn row(view: &VirtualTable, known: &Columns) -> Row {
    let value = |name: &str| known.iter().find(|it| it.0 == name).map_or(Datum::Null, |it| it.1.clone());
    view.row_columns.iter().map(|column| value(column.name)).collect()
}

/// Returns each slot with the process id of the session that uses it.
async fn existing(source: &CatalogSource<'_>) -> Result<Vec<(Slot, Option<i32>)>> {
    let slots = source.node.slots().await?;
    let locks = if slots.is_empty() { vec![] } else { source.info.locks.all() };
    let with_holder = |slot: Slot| {
        let lock = LockedThing::Object(Slot::lock(&slot.name), TableMode::Exclusive);
        let held = locks.iter().find(|entry| entry.granted && entry.what == lock);
        let holder = held.and_then(|entry| i32::try_from(entry.session?).ok());
        (slot.persistence == Persistence::Permanent || holder.is_some()).then_some((slot, holder))
    };
    Ok(slots.into_iter().filter(|slot| !source.node.is_obsolete_slot(slot)).filter_map(with_holder).collect())
}

async fn safe_size(source: &CatalogSource<'_>, slot: &Slot) -> Option<i64> {
    let limit = source.node.max_slot_bytes().filter(|_| slot.invalidation.is_none())?;
    let measured = source.node.retained_bytes(slot);
    let retained = tokio::time::timeout(SIZE_TIMEOUT, measured).await.ok()?.ok()?;
    limit.checked_signed_diff(retained)
}

fn slot_columns(
    source: &CatalogSource<'_>,
    slot: &Slot,
    holder: Option<i32>,
    safe_size: Option<i64>,
) -> Columns {
    let is_lost = slot.invalidation.is_some();
    let status = match safe_size {
        _ if is_lost => "lost",
        Some(..0) => "unreserved",
        _ => "reserved",
    };
    vec![
        ("slot_name", name(&slot.name)),
        ("plugin", name(slot.plugin.name())),
        ("slot_type", name("logical")),
        ("datoid", Datum::Oid(slot.database)),
        ("database", optional(source.catalog.get(slot.database).map(|database| database.name()))),
        ("temporary", flag(slot.persistence == Persistence::Temporary)),
        ("active", flag(holder.is_some())),
        ("active_pid", holder.map_or(Datum::Null, Datum::Int4)),
        ("restart_lsn", if is_lost { Datum::Null } else { lsn(slot.restart_lsn().0) }),
        ("confirmed_flush_lsn", slot.confirmed.map_or(Datum::Null, lsn)),
        ("wal_status", name(status)),
        ("safe_wal_size", safe_size.map_or(Datum::Null, Datum::Int8)),
        ("two_phase", flag(false)),
        ("conflicting", flag(false)),
        ("invalidation_reason", optional(is_lost.then_some("wal_removed"))),
        ("failover", flag(!slot.declines_failover)),
        ("synced", flag(false)),
    ]
}

fn counters(slot: &Slot) -> Columns {
    let mut columns = vec![
        ("slot_name", name(&slot.name)),
        ("total_txns", Datum::Int8(slot.decoded_transactions.cast_signed())),
        ("total_bytes", Datum::Int8(slot.decoded_bytes.cast_signed())),
    ];
    // The log holds only committed transactions, so a sender neither spills nor streams one in progress.
    let unused = ["spill_txns", "spill_count", "spill_bytes", "stream_txns", "stream_count", "stream_bytes"];
    columns.extend(unused.map(|column| (column, Datum::Int8(0))));
    columns
}

fn senders(source: &CatalogSource<'_>, slots: &[(Slot, Option<i32>)]) -> Result<Vec<Columns>> {
    let sessions = if slots.is_empty() { vec![] } else { source.info.sessions.all_activity()? };
    let row = |(slot, holder): &(Slot, Option<i32>)| {
        let status = slot.sender.filter(|status| Some(status.pid) == *holder)?;
        let (_, activity) = sessions.iter().find(|(pid, _)| *pid == status.pid)?;
        Some(sender_columns(source, status, activity))
    };
    slots.iter().filter_map(row).collect()
}

fn sender_columns(source: &CatalogSource<'_>, status: SenderStatus, activity: &Activity) -> Result<Columns> {
    let mut columns = vec![
        ("pid", Datum::Int4(status.pid)),
        ("usesysid", Datum::Oid(activity.role)),
        ("usename", name(&*activity.role_name)),
        ("application_name", name(&activity.application_name)),
    ];
    if !source.info.viewer(source.catalog).may_see(Source::Cluster) {
        return Ok(columns);
    }
    if let Some(client) = activity.client.and_then(Peer::address) {
        let address = types::input(TypeRef::of(Oid::INET), &client.ip().to_string(), &source.info.format)?;
        columns.extend([("client_addr", address), ("client_port", Datum::Int4(client.port().into()))]);
    }
    let reported = |position: u64| if position == 0 { Datum::Null } else { lsn(position) };
    columns.extend([
        ("backend_start", Datum::Timestamp(activity.backend_start)),
        ("state", name(if status.has_caught_up { "streaming" } else { "catchup" })),
        ("sent_lsn", reported(status.sent)),
        ("write_lsn", reported(status.written)),
        ("flush_lsn", reported(status.flushed)),
        ("replay_lsn", reported(status.replayed)),
        ("sync_priority", Datum::Int4(0)),
        ("sync_state", name("async")),
        ("reply_time", status.reply_time.map_or(Datum::Null, Datum::Timestamp)),
    ]);
    Ok(columns)
}
