//! Appends entries to a transaction's list of changes.

use super::entry::{self, Fields, encode};
use super::level::has_slot;
use crate::access::ExecContext;
use sql_catalog::catalog::Change;
use sql_catalog::catalog::store::{self, archive::is_archived};
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_syntax::words::TriggerEvent;
use sql_types::types::Datum;
use sql_types::types::money::lsn;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{LockObject, TableMode, WaitPolicy};

/// The limit of a message's prefix and content together, which is that of a row.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// A transactional message locks `pg_publication` as a row locks its table, so that a new slot waits for its transaction.
const MESSAGES: Oid = Oid(6104);

/// A key and its row, with all values in line.
pub type StoredRow<'r> = (&'r [u8], &'r [u8]);

/// Logs an INSERT, UPDATE or DELETE. `rows` has the new row and then the old one, as far as the entry takes them.
pub fn log_row(
    cx: &mut ExecContext<'_>,
    codec: &TableCodec,
    event: TriggerEvent,
    rows: [Option<StoredRow<'_>>; 2],
) -> Result<()> {
    let kind = match event {
        TriggerEvent::Insert => entry::INSERT,
        TriggerEvent::Update => entry::UPDATE,
        _ => entry::DELETE,
    };
    let table = codec.table.oid.0.to_le_bytes();
    let mut fields = Fields::new();
    fields.push(&table);
    fields.extend(rows.into_iter().flatten().flat_map(|(key, row)| [codec.key_suffix(key), row]));
    let pinned_to = rows[0].or(rows[1]).map(|(key, _)| key).filter(|_| codec.capture.is_placed);
    append(cx, pinned_to, &encode(kind, &fields))
}

/// Logs the TRUNCATE of tables that the transaction has locked.
pub fn log_truncate(
    cx: &mut ExecContext<'_>,
    tables: &[Oid],
    cascade: bool,
    restart_identity: bool,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let tables =
        tables.iter().filter_map(|oid| catalog.table(*oid)).filter(|table| catalog.is_publishable(table));
    let oids: Vec<u8> = tables.flat_map(|table| table.oid.0.to_le_bytes()).collect();
    if oids.is_empty() || !has_slot(cx) {
        return Ok(());
    }
    append(cx, None, &encode(entry::TRUNCATE, &[&[u8::from(cascade)], &[u8::from(restart_identity)], &oids]))
}

/// `pg_logical_emit_message`. A transactional message gets its LSN with the commit, so the result is a lower bound of it.
pub async fn emit_message(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let (transactional, prefix, content) = match args {
        [Datum::Bool(it), Datum::Text(prefix), Datum::Text(content), ..] => (*it, prefix, content.as_bytes()),
        [Datum::Bool(it), Datum::Text(prefix), Datum::Bytes(content), ..] => (*it, prefix, &content[..]),
        _ => return Ok(Datum::Null),
    };
    if prefix.len() + content.len() > MAX_MESSAGE_BYTES {
        return Err(SqlError::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            "message is too big: the limit is 64 MB",
        ));
    }
    let entry = encode(entry::MESSAGE, &[&[u8::from(transactional)], prefix.as_bytes(), content]);
    if transactional {
        let object = LockObject::Table { database: cx.info.database.0, table: MESSAGES.0 };
        let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
        let txn = cx.txn.write(cx.node, "pg_logical_emit_message()")?;
        txn.lock_table(object, TableMode::RowExclusive, wait).await.map_err(txn_error)?;
        if has_slot(cx) {
            append(cx, None, &entry)?;
            cx.txn.open(cx.node).spill_if_needed().await.map_err(txn_error)?;
        }
    } else if has_slot(cx) {
        return Ok(lsn(cx.node.db.log_alone(cx.info.database.0, &entry).await.map_err(txn_error)?.0));
    }
    Ok(lsn(cx.node.db.current_lsn().await.map_err(txn_error)?.0))
}

fn append(cx: &mut ExecContext<'_>, pinned_to: Option<&[u8]>, entry: &[u8]) -> Result<()> {
    let (database, context) = (cx.info.database.0, take_context(cx)?);
    let txn = cx.txn.open(cx.node);
    context.iter().for_each(|entry| txn.log_change(database, None, entry));
    txn.log_change(database, pinned_to, entry);
    Ok(())
}

/// The entries that a reader needs before the next change: the transaction's origin, and its DDL since the last change.
fn take_context(cx: &mut ExecContext<'_>) -> Result<Vec<Vec<u8>>> {
    let count = cx.txn.catalog().changes().len();
    let (logged, mut entries) = (cx.txn.logged_ddl.replace(count), vec![]);
    if let (None, Some(origin)) = (logged, &cx.txn.origin) {
        entries.push(encode(entry::ORIGIN, &[&origin.lsn.to_le_bytes(), origin.name.as_bytes()]));
    }
    let catalog = cx.txn.catalog().snapshot();
    for change in cx.txn.catalog().changes().iter().skip(logged.unwrap_or(0)) {
        match change {
            Change::Put(object) if object.database() == catalog.database && is_archived(object, catalog) => {
                entries.push(encode(entry::PUT, &[&store::encode(object)?]));
            }
            Change::Remove { database, oid } if *database == catalog.database => {
                entries.push(encode(entry::REMOVE, &[&oid.0.to_le_bytes()]));
            }
            _ => {}
        }
    }
    Ok(entries)
}
