//! TRUNCATE: the table takes fresh storage; the old one is deleted with the same commit.

use super::{change, index, names, partition, table};
use crate::catalog::{Descriptor, SequencePosition, TableDescriptor};
use crate::exec::access::ExecContext;
use crate::exec::write::trigger;
use crate::privilege::Object;
use crate::words::{Privileges, TriggerTiming};
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{CascadeOption, Truncate, TruncateIdentityOption};
use storage::engine::Span;

pub(super) async fn tables(truncate: &Truncate, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    // Clauses that the crate reads for other databases.
    if truncate.partitions.is_some() || truncate.if_exists || truncate.on_cluster.is_some() {
        return Err(SqlError::not_built("this form of TRUNCATE"));
    }
    let mut tables = vec![];
    for target in &truncate.table_names {
        let table = names::table(&target.name, cx)?;
        if table.materialized.is_some() {
            let message = format!("\"{}\" is not a table", table.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        if target.only && table.partitioned.is_some() {
            return Err(SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                "cannot truncate only a partitioned table",
            )
            .with_hint("Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions directly."));
        }
        tables.push(table);
    }
    let cascade = matches!(truncate.cascade, Some(CascadeOption::Cascade));
    add_referencing(&mut tables, cascade, cx)?;
    let all: Vec<Oid> = tables.iter().map(|table| table.oid).collect();
    for descriptor in &tables {
        let catalog = cx.txn.catalog().snapshot();
        let object = Object::table(descriptor);
        object.require(catalog, cx.info.role, Privileges::TRUNCATE, &descriptor.name)?;
    }
    for table in &all {
        trigger::truncated(*table, TriggerTiming::Before, cx).await?;
    }
    for descriptor in tables {
        change::refuse_waiting(cx, &descriptor, "TRUNCATE")?;
        if descriptor.partition.is_some() {
            partition::empty(cx, &descriptor).await?;
            continue;
        }
        let restart = matches!(truncate.identity, Some(TruncateIdentityOption::Restart));
        empty(cx, descriptor.oid, restart).await?;
    }
    for table in &all {
        trigger::truncated(*table, TriggerTiming::After, cx).await?;
    }
    Ok("TRUNCATE TABLE")
}

/// Referencing tables come along under CASCADE; else they are refused.
fn add_referencing(tables: &mut Vec<TableDescriptor>, cascade: bool, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let mut at = 0;
    while at < tables.len() {
        let name = tables[at].name.clone();
        let keys = catalog.keys_over(&tables[at]).into_iter();
        for (child, _) in keys.flat_map(|key| catalog.key_with_copies(key)) {
            if tables.iter().any(|t| t.oid == child.oid) {
                continue;
            }
            if !cascade {
                return Err(SqlError::new(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    "cannot truncate a table referenced in a foreign key constraint",
                )
                .with_detail(format!("Table \"{}\" references \"{name}\".", child.name))
                .with_hint(format!(
                    "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                    child.name
                )));
            }
            tables.push(child.clone());
        }
        at += 1;
    }
    Ok(())
}

pub(super) async fn empty(cx: &mut ExecContext<'_>, oid: Oid, restart_identity: bool) -> Result<()> {
    let mut descriptor = index::current(cx, oid)?;
    change::exclude_users(cx, &descriptor).await?;
    let codec = super::rewrite::codec(cx, oid)?;
    cx.txn.tally.truncate(&codec, cx.info);
    let old = codec.storage_span();
    descriptor.storage_id = table::fresh_storage(cx, &descriptor).await?;
    table::set_layout(&mut descriptor);
    change::replace(cx, Descriptor::Table(descriptor)).await?;
    drop_storage(cx, old).await?;
    if restart_identity {
        restart_sequences(cx, oid).await?;
    }
    Ok(())
}

async fn restart_sequences(cx: &mut ExecContext<'_>, table: Oid) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let owned = catalog.objects().filter_map(|d| match &**d {
        Descriptor::Sequence(s) if s.owned_by.is_some_and(|(t, _)| t == table) => Some(s.clone()),
        _ => None,
    });
    for mut sequence in owned.collect::<Vec<_>>() {
        let last = sequence.start;
        sequence.position = Some(SequencePosition { state: cx.node.next_oid().await?, last, called: false });
        change::replace(cx, Descriptor::Sequence(sequence)).await?;
    }
    Ok(())
}

/// Gives up storage that nothing refers to once this transaction commits. Snapshots taken before may
/// still read it, so the keys themselves stay until garbage collection of abandoned storage.
pub(super) async fn drop_storage(cx: &mut ExecContext<'_>, span: Span) -> Result<()> {
    let key = crate::catalog::store::abandoned_key(&span);
    cx.txn.write(cx.node, "DROP")?.put(key.into(), span.hi.into());
    Ok(())
}
