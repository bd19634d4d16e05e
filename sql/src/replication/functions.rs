//! The SQL functions of slots.

use super::changes;
use super::output::{self, PluginOption, invalid};
use super::slot::{self, AcquiredSlot, BRIEFLY, NewSlot, current_lsn};
use super::stream::{ChangeStream, EventKind};
use futures::future::BoxFuture;
use sql_runtime::access::ExecContext;
use sql_runtime::node::slots::{Persistence, Plugin, Slot};
use sql_runtime::resources::RowStore;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::types::money::{lsn, lsn_number};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::atomic::Ordering;
use txn::Lsn;

/// Runs a function that `Oid::uses_slots`. Each row of the result is one value.
pub(crate) fn call<'c>(
    function: Oid,
    args: &'c [Datum],
    cx: &'c mut ExecContext<'_>,
) -> BoxFuture<'c, Result<RowStore>> {
    Box::pin(async move {
        let row = Registry::get().proc(function).ok_or_else(wrong_arguments)?;
        if row.strict && args.iter().any(Datum::is_null) {
            return single(Datum::Null, cx);
        }
        if row.name == "pg_stat_reset_replication_slot" {
            reset_counters(args, cx).await?;
            return single(Datum::text(""), cx);
        }
        slot::require_replication(cx.txn.catalog().snapshot(), cx.info.role, "use replication slots")?;
        let [Datum::Text(name), args @ ..] = args else { return Err(null("slot name")) };
        cx.info.locks.has_used_slot.store(true, Ordering::Relaxed);
        let value = match row.name {
            "pg_create_logical_replication_slot" => create(name, args, cx).await?,
            "pg_copy_logical_replication_slot" => copy(name, args, cx).await?,
            "pg_replication_slot_advance" => advance(name, args, cx).await?,
            "pg_drop_replication_slot" => {
                AcquiredSlot::acquire(cx.node, cx.info, name, BRIEFLY).await?.remove(cx.info).await?;
                Datum::text("")
            }
            "pg_changes" => return changes::read(name, args, cx).await,
            function => return messages(function, name, args, cx).await,
        };
        single(value, cx)
    })
}

async fn create(name: &str, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let [Datum::Text(plugin), temporary, Datum::Bool(is_two_phase), failover @ ..] = args else {
        return Err(wrong_arguments());
    };
    if *is_two_phase {
        return Err(slot::no_two_phase());
    }
    let new = NewSlot {
        name: name.to_owned(),
        plugin: Plugin::named(plugin)?,
        persistence: persistence(temporary),
        failover: failover.first().map(|it| matches!(it, Datum::Bool(true))),
    };
    Ok(name_and_lsn(name, new.create(cx.node, cx.info).await?.lsn))
}

async fn copy(source: &str, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let Some(Datum::Text(name)) = args.first() else { return Err(wrong_arguments()) };
    let (found, locks) = (cx.node.slot(source).await?, cx.info.locks.table()?);
    let source =
        found.filter(|row| !slot::has_ended(cx.node, locks, row)).ok_or_else(|| slot::undefined(source))?;
    let plugin =
        if let Some(Datum::Text(plugin)) = args.get(2) { Plugin::named(plugin)? } else { source.plugin };
    let persistence = args.get(1).map_or(source.persistence, persistence);
    let new = NewSlot { name: name.to_string(), plugin, persistence, failover: None };
    Ok(name_and_lsn(name, new.copy(cx.node, cx.info, &source).await?))
}

async fn advance(name: &str, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let target = Lsn(lsn_number(args.first().ok_or_else(wrong_arguments)?));
    if target == Lsn(0) {
        return Err(invalid("invalid target WAL LSN"));
    }
    let mut slot = AcquiredSlot::for_reading(cx.node, cx.info, name).await?;
    let minimum = slot.row.restart_lsn();
    if target < minimum {
        let message = format!("cannot advance replication slot to {target}, minimum is {minimum}");
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    slot.advance(target, |_| ()).await?;
    Ok(name_and_lsn(name, slot.row.restart_lsn()))
}

/// NULL stands for all slots. They may be active.
async fn reset_counters(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
    let mut slots = cx.node.slots().await?;
    if let [Datum::Text(name)] = args {
        slots.retain(|slot| slot.name == **name);
        if slots.is_empty() {
            return Err(invalid(format!("replication slot \"{name}\" does not exist")));
        }
    }
    for slot in slots {
        let reset = |stored: &mut Option<Slot>| {
            stored.iter_mut().for_each(|row| (row.decoded_transactions, row.decoded_bytes) = (0, 0));
            Ok(())
        };
        cx.node.change_slot(&slot.name, reset).await?;
    }
    Ok(())
}

/// Runs `pg_logical_slot_get_changes`, or its variant that peeks or returns `bytea`.
async fn messages(function: &str, name: &str, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<RowStore> {
    let [upto_lsn, upto_rows, options] = args else { return Err(wrong_arguments()) };
    let (is_binary, options) = (function.contains("_binary_"), plugin_options(options)?);
    let slot = AcquiredSlot::for_reading(cx.node, cx.info, name).await?;
    let mut plugin = output::start(slot.row.plugin, &options)?;
    if plugin.is_binary() && !is_binary {
        let message = format!(
            "logical decoding output plugin \"{}\" produces binary output, but function \
             \"{function}(name,pg_lsn,integer,text[])\" expects textual data",
            slot.row.plugin.name()
        );
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let end = current_lsn(cx.node).await?;
    let limit = if upto_lsn.is_null() || lsn_number(upto_lsn) == 0 {
        end
    } else {
        end.min(Lsn(lsn_number(upto_lsn)))
    };

    let mut stream = ChangeStream::new(slot, Lsn(0), plugin.selection());
    let (mut rows, mut messages) = (RowStore::default(), vec![]);
    while let Some(event) = stream.next(limit).await? {
        cx.cancel.check()?;
        plugin.write(&event, cx.info, &mut messages)?;
        for message in messages.drain(..) {
            let data = match is_binary {
                true => (Oid::BYTEA, Datum::Bytes(message.data.into())),
                false => (Oid::TEXT, Datum::text(String::from_utf8_lossy(&message.data))),
            };
            let fields =
                vec![(Oid::PG_LSN, lsn(event.lsn.0)), (Oid::XID, Datum::Oid(Oid(event.xid()))), data];
            rows.push(&cx.node.engine, cx.info, [Datum::record(fields)])?;
        }
        if matches!(event.kind, EventKind::Commit) && has_enough(&rows, upto_rows) {
            break;
        }
    }
    if function.contains("_get_") {
        stream.confirm(stream.position(), None).await?;
    }
    Ok(rows)
}

/// NULL and 0 are no limit.
pub(super) fn has_enough(rows: &RowStore, limit: &Datum) -> bool {
    matches!(*limit, Datum::Int4(limit) if limit != 0 && rows.rows() >= limit.max(1) as usize)
}

fn plugin_options(array: &Datum) -> Result<Vec<PluginOption>> {
    let words = texts(array)?.ok_or_else(|| null("options array"))?;
    let (pairs, []) = words.as_chunks::<2>() else {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "array must have even number of elements",
        ));
    };
    Ok(pairs.iter().map(|[name, value]| (name.clone(), Some(value.clone()))).collect())
}

/// Returns the elements of a `text[]`, unless it is NULL.
pub(super) fn texts(array: &Datum) -> Result<Option<Vec<String>>> {
    let Datum::Array(array) = array else { return Ok(None) };
    let text = |item: &Datum| match item {
        Datum::Text(text) => Ok(text.to_string()),
        _ => Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "array must not contain nulls")),
    };
    array.items.iter().map(text).collect::<Result<_>>().map(Some)
}

fn persistence(temporary: &Datum) -> Persistence {
    if matches!(temporary, Datum::Bool(true)) { Persistence::Temporary } else { Persistence::Permanent }
}

fn name_and_lsn(name: &str, position: Lsn) -> Datum {
    Datum::record(vec![(Oid::NAME, Datum::text(name)), (Oid::PG_LSN, lsn(position.0))])
}

fn single(value: Datum, cx: &ExecContext<'_>) -> Result<RowStore> {
    let mut rows = RowStore::default();
    rows.push(&cx.node.engine, cx.info, [value])?;
    Ok(rows)
}

fn null(what: &str) -> SqlError {
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("{what} must not be null"))
}

pub(super) fn wrong_arguments() -> SqlError {
    SqlError::internal("a function of slots with other arguments")
}
