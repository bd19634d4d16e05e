//! Sequences inside expressions. A kernel cannot wait, so the executor fetches the values of
//! `nextval` before it evaluates a row, and stores what `setval` set when the statement pauses or
//! ends.

use super::ExecContext;
use crate::catalog::{CatalogSnapshot, Descriptor, SequenceDescriptor, sequence_of};
use crate::expr::{Compiled, EvalContext};
use crate::info::SessionInfo;
use crate::node::SqlNode;
use crate::privilege::need::require_sequence;
use crate::types::Datum;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState};
use std::borrow::Cow;
use txn::{Access, LockObject, TableMode};

/// The lock of a transaction that drops a sequence, or changes how it counts.
pub const ALTER_MODE: TableMode = TableMode::ShareRowExclusive;

pub fn lock_object(sequence: &SequenceDescriptor) -> LockObject {
    LockObject::Table { database: sequence.database.0, table: sequence.oid.0 }
}

/// Locks a sequence of `catalog` for counting, and returns its `newest` definition.
async fn lock<'c>(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &CatalogSnapshot,
    known: &'c SequenceDescriptor,
) -> Result<Cow<'c, SequenceDescriptor>> {
    info.locks.lock_sequence(lock_object(known), TableMode::RowExclusive, info.lock_timeout()).await?;
    newest(node, info, catalog, known)
}

/// The definition that counts, at every isolation level: ALTER SEQUENCE moves the count to a new row, and the old row would give
/// the same values again.
fn newest<'c>(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &CatalogSnapshot,
    known: &'c SequenceDescriptor,
) -> Result<Cow<'c, SequenceDescriptor>> {
    let object = lock_object(known);
    if node.catalog.last_published() <= catalog.version.0 || info.locks.table()?.holds(object, ALTER_MODE) {
        return Ok(Cow::Borrowed(known));
    }
    match node.catalog.snapshot(known.database) {
        // A transaction with catalog entries of its own may have created it.
        Some(newest) if catalog.local_version == 0 || newest.sequence(known.oid).is_some() => {
            sequence_of(&newest, known.oid).cloned().map(Cow::Owned)
        }
        _ => Ok(Cow::Borrowed(known)),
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

/// Fetches what one row's calls need: `calls` holds the argument of each.
pub async fn fetch_for_row(cx: &ExecContext<'_>, eval: &EvalContext<'_>, calls: &[Compiled]) -> Result<()> {
    if calls.is_empty() {
        return Ok(());
    }
    let sequences = named(calls, eval)?;
    for (at, sequence) in sequences.iter().enumerate() {
        if sequences[..at].contains(sequence) {
            continue;
        }
        check_access(cx, *sequence, "nextval")?;
        let wanted = sequences.iter().filter(|call| *call == sequence).count();
        let missing = wanted.saturating_sub(at_hand(cx.node, cx.info, eval.call.catalog, *sequence)?);
        // Boxed: most rows call no sequence, and every caller's future would be as large.
        Box::pin(fetch_in_statement(cx, eval.call.catalog, *sequence, missing)).await?;
    }
    Ok(())
}

/// How many values the session has fetched and may still give.
pub fn at_hand(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &CatalogSnapshot,
    sequence: Oid,
) -> Result<usize> {
    let descriptor = newest(node, info, catalog, sequence_of(catalog, sequence)?)?;
    Ok(info.sequences.fetched(sequence, node.sequences.generation(&descriptor)))
}

async fn fetch_in_statement(
    cx: &ExecContext<'_>,
    catalog: &CatalogSnapshot,
    sequence: Oid,
    count: usize,
) -> Result<()> {
    if count != 1 || cx.node.peers.meta_leader().is_none() {
        return fetch(cx.node, cx.info, catalog, sequence, count, 0).await;
    }
    let value = next_value(cx, catalog, usable(catalog, cx.info, sequence)?).await?;
    cx.info.sequences.add_fetched(sequence, vec![value]);
    Ok(())
}

/// A sequence that the role may call `nextval` on.
fn usable<'c>(
    catalog: &'c CatalogSnapshot,
    info: &SessionInfo,
    sequence: Oid,
) -> Result<&'c SequenceDescriptor> {
    let descriptor = sequence_of(catalog, sequence)?;
    require_sequence(catalog, info.role, descriptor, Privileges::USAGE.with(Privileges::UPDATE))?;
    Ok(descriptor)
}

/// The sequences that the arguments of calls name.
pub fn named(calls: &[Compiled], eval: &EvalContext<'_>) -> Result<Vec<Oid>> {
    let mut sequences = vec![];
    for call in calls {
        if let Datum::Oid(oid) = call.eval(eval, &[])? {
            sequences.push(oid);
        }
    }
    Ok(sequences)
}

/// All sequences of a database.
pub fn all(catalog: &CatalogSnapshot) -> impl Iterator<Item = &SequenceDescriptor> {
    catalog.objects().filter_map(|d| match &**d {
        Descriptor::Sequence(sequence) => Some(sequence),
        _ => None,
    })
}

/// Fetches `count` values beside those at hand. If none is reserved, about `expected` are, with one write.
pub async fn fetch(
    node: &SqlNode,
    info: &SessionInfo,
    catalog: &CatalogSnapshot,
    sequence: Oid,
    count: usize,
    expected: i64,
) -> Result<()> {
    if count == 0 {
        return Ok(());
    }
    let descriptor = lock(node, info, catalog, usable(catalog, info, sequence)?).await?;
    if expected > 0 {
        node.sequences.reserve_ahead(&node.db, &descriptor, expected).await?;
    }
    let values = node.sequences.take(&node.db, &descriptor, count).await?;
    info.sequences.add_fetched(sequence, values);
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
