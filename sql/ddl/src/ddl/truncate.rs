//! TRUNCATE: the table takes fresh storage; the old one is deleted with the same commit.

use super::tablespace::regions;
use super::{change, index, names, partition_tree, table};
use futures::future::BoxFuture;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{Descriptor, SequencePosition, TableDescriptor};
use sql_catalog::privilege::Object;
use sql_exec::write::trigger;
use sql_runtime::access::{ExecContext, drops};
use sql_runtime::node::drop_records::Command;
use sql_syntax::words::{Privileges, TriggerTiming};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{CascadeOption, Truncate, TruncateIdentityOption};
use storage::engine::Span;

pub(super) async fn tables(truncate: &Truncate, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    // Clauses that the sqlparser crate reads for other databases.
    if truncate.partitions.is_some() || truncate.if_exists || truncate.on_cluster.is_some() {
        return Err(SqlError::not_built("this form of TRUNCATE"));
    }
    cx.txn.check_writable(format_args!("TRUNCATE TABLE"))?;
    let mut all = Emptied::default();
    for target in &truncate.table_names {
        let table = names::table(&target.name, cx)?;
        reject_table(cx, &table, target.only)?;
        all.add(table.oid);
        for relation in
            cx.txn.catalog().snapshot().partition_tree(table.oid).into_iter().filter(|_| !target.only)
        {
            if !partition_tree::is_of_other_session(cx, relation) {
                all.add(relation.oid);
            }
        }
    }
    let cascade = matches!(truncate.cascade, Some(CascadeOption::Cascade));
    add_referencing(&mut all, cascade, cx)?;
    empty_all(&all, truncate.identity.as_ref(), cascade, cx).await.map(|()| "TRUNCATE TABLE")
}

/// Truncates tables with their partitions for a subscription, which enforces no foreign keys.
pub fn ignoring_references<'a>(
    tables: &'a [Oid],
    restarts_identity: bool,
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let mut all = Emptied::default();
        for table in tables {
            let table = index::current(cx, *table)?;
            reject_table(cx, &table, false)?;
            all.add(table.oid);
            if table.partitioned.is_some() {
                cx.txn
                    .catalog()
                    .snapshot()
                    .partition_tree(table.oid)
                    .iter()
                    .for_each(|part| all.add(part.oid));
            }
        }
        empty_all(&all, restarts_identity.then_some(&TruncateIdentityOption::Restart), false, cx).await
    })
}

async fn empty_all(
    all: &Emptied,
    identity: Option<&TruncateIdentityOption>,
    cascade: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    for table in &all.in_order {
        let table = index::current(cx, *table)?;
        change::reject_waiting(cx, &table, "TRUNCATE")?;
        change::exclude_users(cx, &table).await?;
    }
    for table in &all.in_order {
        trigger::truncated(*table, TriggerTiming::Before, cx).await?;
    }
    let restart_identity = matches!(identity, Some(TruncateIdentityOption::Restart));
    sql_runtime::capture::log_truncate(cx, &all.in_order, cascade, restart_identity)?;
    drops::record(Command::Truncate, &all.known, cx)?;
    regions::defer(cx);
    let emptied = async {
        for table in &all.in_order {
            empty(cx, *table).await?;
        }
        Ok(())
    };
    let emptied = emptied.await;
    regions::resume(cx, emptied).await?;
    if restart_identity {
        restart_sequences(cx, &all.known).await?;
    }
    for table in &all.in_order {
        trigger::truncated(*table, TriggerTiming::After, cx).await?;
    }
    Ok(())
}

/// The tables of one TRUNCATE, each once.
#[derive(Default)]
struct Emptied {
    in_order: Vec<Oid>,
    known: FxHashSet<Oid>,
}

impl Emptied {
    fn add(&mut self, table: Oid) {
        if self.known.insert(table) {
            self.in_order.push(table);
        }
    }
}

/// The privilege on a table is that on all below it.
fn reject_table(cx: &ExecContext<'_>, table: &TableDescriptor, only: bool) -> Result<()> {
    cx.txn.catalog().snapshot().require_local_rows(table)?;
    if table.materialized.is_some() {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name)));
    }
    Object::table(table).require(
        cx.txn.catalog().snapshot(),
        cx.info.role,
        Privileges::TRUNCATE,
        &table.name,
    )?;
    if only && table.partitioned.is_some() {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot truncate only a partitioned table")
            .with_hint("Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions directly."));
    }
    Ok(())
}

/// Referencing tables come along under CASCADE; else they are rejected.
fn add_referencing(all: &mut Emptied, cascade: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let (mut at, mut seen) = (0, FxHashSet::default());
    while let Some(table) = all.in_order.get(at).and_then(|table| catalog.table(*table)) {
        let keys = catalog.keys_over(table).into_iter().filter(|(_, key)| seen.insert(key.oid));
        for (child, _) in keys.flat_map(|key| catalog.key_with_copies(key)) {
            if all.known.contains(&child.oid) {
                continue;
            }
            let name = &child.name;
            if !cascade {
                let message = "cannot truncate a table referenced in a foreign key constraint";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_detail(format!("Table \"{name}\" references \"{}\".", table.name))
                    .with_hint(format!(
                        "Truncate table \"{name}\" at the same time, or use TRUNCATE ... CASCADE."
                    )));
            }
            let message = format!("truncate cascades to table \"{name}\"");
            cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
            reject_table(cx, child, false)?;
            all.add(child.oid);
        }
        at += 1;
    }
    Ok(())
}

/// Empties one table, and none below it.
pub(super) async fn empty(cx: &mut ExecContext<'_>, oid: Oid) -> Result<()> {
    let mut descriptor = index::current(cx, oid)?;
    change::exclude_users(cx, &descriptor).await?;
    let codec = super::rewrite::codec(cx, oid)?;
    cx.txn.counters.truncate(&codec, cx.info);
    let old = codec.storage_span();
    descriptor.storage_id = table::fresh_storage(cx, &descriptor).await?;
    table::set_layout(&mut descriptor);
    change::replace(cx, Descriptor::Table(descriptor)).await?;
    drop_storage(cx, old).await
}

async fn restart_sequences(cx: &mut ExecContext<'_>, tables: &FxHashSet<Oid>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let owned = tables.iter().flat_map(|table| catalog.owned_sequences(*table)).cloned();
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
    let key = sql_catalog::catalog::store::abandoned_key(&span);
    cx.txn.write(cx.node, "DROP")?.put(key.into(), span.hi.into());
    Ok(())
}
