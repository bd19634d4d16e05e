//! ATTACH and DETACH PARTITION. No row moves, and users of the other partitions are not blocked.

use super::{bound, default_of, invalid, keys, narrow_default, reject_lifetime, require_belonging};
use crate::ddl::column::identity;
use crate::ddl::constraint::has_constraint;
use crate::ddl::names::{find, made_up, no_relation};
use crate::ddl::partition_tree::{self, unfit};
use crate::ddl::stored::spelling;
use crate::ddl::{change, index, inherit};
use sql_bind::bind::bind_stored_expr;
use sql_catalog::catalog::{CheckConstraint, Descriptor, Partition, PartitionBound, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{Detaching, ForValues};
use sql_system::pgcatalog::expression::columns_read;
use sql_system::pgcatalog::partition::partition_constraint_text;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use txn::TableMode;

pub(in crate::ddl) async fn attach(
    cx: &mut ExecContext<'_>,
    parent: &TableDescriptor,
    name: &ObjectName,
    given: &ForValues,
) -> Result<()> {
    require_partitioned(parent)?;
    change::note_children(cx, parent).await?;
    let bound = bound::read(cx, parent, given)?;
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let mut child = partition_tree::plain_table(&found, "ATTACH PARTITION")?;
    change::require_owner(cx, "table", &child.name, child.owner)?;
    change::reject_waiting(cx, &child, "ALTER TABLE")?;
    change::exclude_writers(cx, &child).await?;
    reject_table(cx, parent, &child)?;
    identity::reject_attached(cx, &child)?;
    bound::reject_overlap(cx, parent, &child.name, &bound, given)?;
    inherit::require_all_of(cx, parent, &child)?;

    child.partition = Some(Partition { of: parent.oid, bound, has_rows: true });
    for column in &mut child.columns {
        (column.inherited, column.not_null_options.is_local) = (!column.dropped, false);
    }
    for check in &mut child.checks {
        check.inherited = parent.checks.iter().any(|above| above.name == check.name);
    }
    let oid = child.oid;
    change::replace(cx, Descriptor::Table(child)).await?;
    let message = |name: &str| format!("partition constraint of relation \"{name}\" is violated by some row");
    require_belonging(cx, oid, message).await?;
    narrow_default(cx, parent.oid, oid).await?;
    identity::follow_parents(cx, oid).await?;
    keys::adopt(cx, parent.oid, oid, keys::How::Attached).await
}

fn require_partitioned(table: &TableDescriptor) -> Result<()> {
    match table.partitioned {
        Some(_) => Ok(()),
        None => Err(invalid(format!("table \"{}\" is not partitioned", table.name))),
    }
}

/// What keeps a table from being a partition, whatever its bounds.
fn reject_table(cx: &ExecContext<'_>, parent: &TableDescriptor, child: &TableDescriptor) -> Result<()> {
    if child.partition.is_some() {
        return Err(unfit(format!("\"{}\" is already a partition", child.name)));
    }
    let kinds = [
        (child.of_type != Oid::NONE, "a typed table"),
        (!child.inherits.is_empty(), "inheritance child"),
        (child.partitioned.is_none() && partition_tree::has_children(cx, child.oid), "inheritance parent"),
    ];
    if let Some((_, kind)) = kinds.iter().find(|(is, _)| *is) {
        return Err(unfit(format!("cannot attach {kind} as partition")));
    }
    partition_tree::reject_circle(cx, parent, child)?;
    reject_lifetime(cx, parent, child, "attach")?;
    if let Some(extra) = child.live_columns().find(|column| parent.column_named(&column.name).is_none()) {
        let message = format!(
            "table \"{}\" contains column \"{}\" not found in parent \"{}\"",
            child.name, extra.name, parent.name
        );
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            .with_detail("The new partition may contain only the columns present in parent."));
    }
    partition_tree::reject_transitions(child, "a partition", "on partitions")
}

pub(in crate::ddl) async fn detach(
    cx: &mut ExecContext<'_>,
    parent: &TableDescriptor,
    name: &ObjectName,
    how: Detaching,
) -> Result<()> {
    require_partitioned(parent)?;
    change::note_children(cx, parent).await?;
    let child = partition_named(cx, parent, name, how)?;
    for relation in partition_tree::relations(cx, child, false) {
        let table = index::current(cx, relation)?;
        change::reject_waiting(cx, &table, "ALTER TABLE")?;
        match how {
            Detaching::Concurrently => change::exclude_gently(cx, &table, TableMode::AccessExclusive).await?,
            _ => change::exclude_users(cx, &table).await?,
        }
    }
    keys::release(cx, parent.oid, child).await?;
    let mut table = index::current(cx, child)?;
    if how == Detaching::Concurrently {
        keep_bounds(cx, &mut table).await?;
    }
    table.partition = None;
    partition_tree::keep_orphans(cx, &mut table);
    change::replace(cx, Descriptor::Table(table)).await?;
    identity::follow_parents(cx, child).await?;
    change::renew_partition_tree(cx, child).await
}

/// The partition that can be detached in that way.
fn partition_named(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    name: &ObjectName,
    how: Detaching,
) -> Result<Oid> {
    let not_now = |message: String| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
    if how == Detaching::Concurrently && default_of(cx, parent.oid).is_some() {
        return Err(not_now(
            "cannot detach partitions concurrently when a default partition exists".to_owned(),
        ));
    }
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let name = found.name();
    if !matches!(&*found, Descriptor::Table(table) if table.parents().any(|above| above == parent.oid)) {
        let message = format!("relation \"{name}\" is not a partition of relation \"{}\"", parent.name);
        return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
    }
    // DETACH CONCURRENTLY is one transaction here: it leaves nothing to be finished.
    if how == Detaching::Finalize {
        return Err(not_now(format!("cannot complete detaching partition \"{name}\""))
            .with_detail("There's no pending concurrent detach."));
    }
    Ok(found.oid())
}

/// DETACH CONCURRENTLY leaves the bounds behind as a check, in the table and below it. A hash has none that would mean
/// anything without its table.
async fn keep_bounds(cx: &mut ExecContext<'_>, table: &mut TableDescriptor) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let is_hashed = |it: &TableDescriptor| {
        matches!(&it.partition, Some(Partition { bound: PartitionBound::Hash { .. }, .. }))
    };
    if is_hashed(table) || catalog.partitioned_above(table).any(is_hashed) {
        return Ok(());
    }
    let Some(expr) = partition_constraint_text(catalog, table)? else { return Ok(()) };
    let spelled = spelling(cx, table, &expr);
    if table.checks.iter().any(|check| !check.not_valid && spelling(cx, table, &check.expr) == spelled) {
        return Ok(());
    }
    let column = match columns_read(&bind_stored_expr(catalog, &expr, Some(&*table), None)?)[..] {
        [only] => table.column(only).map(|column| column.name.as_str()),
        _ => None,
    };
    let relations = catalog.partition_tree(table.oid);
    let taken = |name: &str| relations.iter().any(|relation| has_constraint(cx, relation, name));
    let name = made_up(catalog, table.schema, &table.name, column.as_slice(), "check", taken);
    let check = CheckConstraint { name, expr, ..Default::default() };
    for relation in partition_tree::relations(cx, table.oid, false).into_iter().skip(1) {
        let mut below = index::current(cx, relation)?;
        below.checks.push(CheckConstraint {
            oid: cx.node.next_oid().await?,
            inherited: true,
            ..check.clone()
        });
        below.checks.sort_by(|a, b| a.name.cmp(&b.name));
        change::replace(cx, Descriptor::Table(below)).await?;
    }
    table.checks.push(CheckConstraint { oid: cx.node.next_oid().await?, ..check });
    table.checks.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(())
}
