//! Sequences inside expressions. A kernel cannot wait, so the executor fetches the values of
//! `nextval` before it evaluates an expression, and stores what `setval` set when the statement pauses or
//! ends.

use super::ExecContext;
use crate::node::SqlNode;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, SequenceDescriptor, sequence_of};
use sql_catalog::privilege::need::require_sequence;
use sql_plan::expr::{Compiled, EvalContext};
use sql_state::info::SessionInfo;
use sql_syntax::words::Privileges;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::borrow::Cow;
use txn::{Access, LockObject, TableMode};

/// The lock of a transaction that creates or drops a sequence, or changes how it counts.
pub const ALTER_MODE: TableMode = TableMode::ShareRowExclusive;

pub fn lock_object(sequence: &SequenceDescriptor) -> LockObject {
    LockObject::Table { database: sequence.database.0, table: sequence.oid.0 }
}

/// Locks a sequence of `catalog` for counting, and returns its newest definition. That counts at every isolation level:
/// ALTER SEQUENCE moves the count to a new row, and the old row would give the same values again.
async fn lock<'c>(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &CatalogSnapshot,
    known: &'c SequenceDescriptor,
) -> Result<Cow<'c, SequenceDescriptor>> {
    let object = lock_object(known);
    info.locks.lock_sequence(object, TableMode::RowExclusive, info.lock_timeout()).await?;
    if node.catalog.last_published() <= catalog.version.0 || info.locks.table()?.holds(object, ALTER_MODE) {
        return Ok(Cow::Borrowed(known));
    }
    match node.catalog.snapshot(known.database) {
        Some(newest) => sequence_of(&newest, known.oid).cloned().map(Cow::Owned),
        None => Ok(Cow::Borrowed(known)),
    }
}

/// The next value for a serial or identity column.
pub async fn next_value(
    cx: &ExecContext<'_>,
    catalog: &CatalogSnapshot,
    sequence: &SequenceDescriptor,
) -> Result<i64> {
    let sequence = lock(cx.node, cx.info, catalog, sequence).await?;
    cx.txn.sequence_batches.next(cx.node, &sequence).await
}

/// Fetches what the calls of one expression need for a row: `calls` holds the sequence of each, or null if it is not reached.
pub async fn fetch_for_row(
    cx: &ExecContext<'_>,
    eval: &EvalContext<'_>,
    calls: &[Compiled],
    row: &[Datum],
) -> Result<()> {
    let mut sequences = vec![];
    for call in calls {
        if let Datum::Oid(sequence) = call.eval(eval, row)? {
            sequences.push(sequence);
        }
    }
    for (at, sequence) in sequences.iter().enumerate() {
        if sequences[..at].contains(sequence) {
            continue;
        }
        check_access(cx, *sequence, "nextval")?;
        let wanted = sequences.iter().filter(|call| *call == sequence).count();
        // Boxed: most rows call no sequence, and every caller's future would be as large.
        Box::pin(fetch_in_statement(cx, eval.call.catalog, *sequence, wanted)).await?;
    }
    Ok(())
}

async fn fetch_in_statement(
    cx: &ExecContext<'_>,
    catalog: &CatalogSnapshot,
    sequence: Oid,
    wanted: usize,
) -> Result<()> {
    let descriptor = prepare_call(cx.node, cx.info, catalog, sequence).await?;
    let values = match wanted {
        1 if cx.node.peers.meta_leader().is_some() => {
            vec![cx.txn.sequence_batches.next(cx.node, &descriptor).await?]
        }
        _ => cx.node.sequences.take(&cx.node.db, &descriptor, wanted).await?,
    };
    cx.info.sequences.set_fetched(sequence, values);
    Ok(())
}

/// Checks the privileges of `nextval` and takes its lock.
async fn prepare_call<'c>(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &'c CatalogSnapshot,
    sequence: Oid,
) -> Result<Cow<'c, SequenceDescriptor>> {
    let known = sequence_of(catalog, sequence)?;
    require_sequence(catalog, info.role, known, Privileges::USAGE.with(Privileges::UPDATE))?;
    lock(node, info, catalog, known).await
}

/// All sequences of a database.
pub fn all(catalog: &CatalogSnapshot) -> impl Iterator<Item = &SequenceDescriptor> {
    catalog.objects().filter_map(|d| match &**d {
        Descriptor::Sequence(sequence) => Some(sequence),
        _ => None,
    })
}

/// Fetches the value for one call. If none is reserved, about `expected` are, with one write.
pub async fn fetch_one(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &CatalogSnapshot,
    sequence: Oid,
    expected: i64,
) -> Result<()> {
    let descriptor = prepare_call(node, info, catalog, sequence).await?;
    if expected > 0 {
        node.sequences.reserve_ahead(&node.db, &descriptor, expected).await?;
    }
    info.sequences.set_fetched(sequence, node.sequences.take(&node.db, &descriptor, 1).await?);
    Ok(())
}

/// Stores what the statement's calls of `setval` set.
pub async fn store_set(cx: &ExecContext<'_>) -> Result<()> {
    for (sequence, state) in cx.info.sequences.take_unstored() {
        check_access(cx, sequence, "setval")?;
        let catalog = cx.txn.catalog().snapshot();
        let descriptor = Box::pin(lock(cx.node, cx.info, catalog, sequence_of(catalog, sequence)?)).await?;
        cx.txn.sequence_batches.forget(&descriptor);
        Box::pin(cx.node.set_sequence(&descriptor, state)).await?;
    }
    Ok(())
}

fn check_access(cx: &ExecContext<'_>, sequence: Oid, function: &str) -> Result<()> {
    if cx.txn.options().access == Access::ReadOnly && !is_temporary(cx.txn.catalog().snapshot(), sequence) {
        return Err(read_only(function));
    }
    Ok(())
}

pub fn is_temporary(catalog: &CatalogSnapshot, sequence: Oid) -> bool {
    catalog.sequence(sequence).is_some_and(|it| it.temporary)
}

/// Reports 25006 for a function that changes a sequence.
pub fn read_only(function: &str) -> SqlError {
    SqlError::new(
        SqlState::READ_ONLY_SQL_TRANSACTION,
        format!("cannot execute {function}() in a read-only transaction"),
    )
}
