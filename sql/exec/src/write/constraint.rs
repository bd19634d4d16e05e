//! Single-row constraints: NOT NULL, CHECK, generated columns, the bounds of its partition.

use crate::row::select::row_text;
use smallvec::SmallVec;
use sql_catalog::catalog::store::descriptor_key;
use sql_catalog::catalog::{CatalogSnapshot, Column, IndexState, TableDescriptor, schema_name};
use sql_catalog::privilege::disclosure::VisibleColumns;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{ChildTable, ModifyPlan, Plan};
use sql_runtime::access::ExecContext;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::borrow::Cow;
use txn::{Key, LatestSource};

/// Requires the target's descriptor to stay as the plan knows it until the commit. The lock of the table,
/// which the statement took before, lets a DDL wait instead.
pub async fn pin_schema(plan: &Plan, modify: &ModifyPlan, cx: &mut ExecContext<'_>) -> Result<()> {
    pin_table(&plan.catalog, &modify.codec.table, cx).await?;
    reject_moved_links(&plan.catalog, modify, cx)
}

/// The same for a table as `catalog` has it.
pub async fn pin_table(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    sql_runtime::capture::follow_level(catalog, table, cx);
    let is_gateway = cx.node.peers.meta_leader().is_some();
    let newest = match cx.txn.pinned(table.oid) {
        // What a gateway has pinned may be later than the table's last change.
        Some(newest) if newest <= catalog.version || !is_gateway => newest,
        _ => {
            let key = Key::from(descriptor_key(table.database, table.oid));
            let locked_at = cx.txn.locked_for_writing_at(table.oid);
            // The descriptor's row is at the meta leader, and a catalog as new as the lock has what it would say.
            let known = locked_at
                .filter(|at| is_gateway && *at <= catalog.version && cx.txn.catalog().changes().is_empty());
            let txn = cx.txn.open(cx.node);
            let source = match known {
                Some(locked_at) => LatestSource::Committed(locked_at),
                None => txn.latest(&key).await.map_err(txn_error)?.source,
            };
            let LatestSource::Committed(newest) = source else { return Ok(()) };
            match locked_at {
                // The lock lets only those changes pass that do not concern writers, such as VALIDATE CONSTRAINT.
                Some(_) => txn.require_alive(key),
                None => txn.require(key, newest),
            }
            let newest = locked_at.map_or(newest, |locked_at| locked_at.min(newest));
            reject_other_indexes(catalog, table, cx)?;
            cx.txn.pin(table.oid, newest);
            newest
        }
    };
    if newest > catalog.version { Err(SqlError::schema_changed()) } else { Ok(()) }
}

/// An index that is being built comes, and may go, without a change of its table's descriptor; so does a shadow table. An index
/// build waits for every transaction that holds the table's lock and planned with the newest index list.
fn reject_other_indexes(
    planned: &CatalogSnapshot,
    table: &TableDescriptor,
    cx: &ExecContext<'_>,
) -> Result<()> {
    if cx.node.catalog.last_published() == planned.version.0 {
        return Ok(());
    }
    let Some(newest) = cx.node.catalog.snapshot(table.database) else { return Ok(()) };
    // A dropped table is detected through its descriptor.
    if newest.version == planned.version || newest.table(table.oid).is_none() {
        return Ok(());
    }
    let changes = cx.txn.catalog().changes();
    let others = |index: &Oid| !changes.iter().any(|change| change.oid() == *index);
    // Their numbers say where the entries are.
    let all = |catalog: &CatalogSnapshot| -> SmallVec<(Oid, u32), 8> {
        let indexes = catalog.indexes_of(table.oid).map(|index| (index.oid, index.number));
        let shadow_table = catalog.shadow_table_of(table.oid).map(|shadow_table| (shadow_table.oid, 0));
        indexes.chain(shadow_table).filter(|(oid, _)| others(oid)).collect()
    };
    if all(planned) == all(&newest) { Ok(()) } else { Err(SqlError::schema_changed()) }
}

/// `reject_moved` for the tables at the other ends of the target's foreign keys.
pub(super) fn reject_moved_links(
    planned: &CatalogSnapshot,
    modify: &ModifyPlan,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let parents = modify.references.iter().map(|link| &link.parent);
    let children = modify.referenced_by.iter().map(|link| &link.child);
    parents.chain(children).try_for_each(|codec| reject_moved(planned, &codec.table, cx))
}

/// A foreign key is checked against the newest rows, whatever the snapshot. They are not where an older catalog looks for them if
/// their table has been truncated or rewritten since, or has lost an index.
pub(super) fn reject_moved(
    planned: &CatalogSnapshot,
    table: &TableDescriptor,
    cx: &ExecContext<'_>,
) -> Result<()> {
    if cx.node.catalog.last_published() == planned.version.0 {
        return Ok(());
    }
    let Some(newest) = cx.node.catalog.snapshot(table.database).filter(|it| it.version > planned.version)
    else {
        return Ok(());
    };
    let is_own = |oid: Oid| cx.txn.catalog().changes().iter().any(|change| change.oid() == oid);
    let has_moved =
        !is_own(table.oid) && newest.table(table.oid).is_some_and(|now| now.storage_id != table.storage_id);
    let readable = |catalog: &CatalogSnapshot| -> SmallVec<(Oid, u32), 8> {
        let public = catalog.indexes_of(table.oid).filter(|index| index.state == IndexState::Public);
        public.map(|index| (index.oid, index.number)).collect()
    };
    let left = readable(&newest);
    let has_lost_index = readable(planned).iter().any(|index| !is_own(index.0) && !left.contains(index));
    if has_moved || has_lost_index { Err(SqlError::schema_changed()) } else { Ok(()) }
}

/// Where a row is written: to the table that a statement names, or to a child table.
#[derive(Clone, Copy)]
pub struct Written<'p> {
    pub statement: &'p ModifyPlan,
    pub child_table: Option<&'p ChildTable>,
}

impl<'p> From<&'p ModifyPlan> for Written<'p> {
    fn from(statement: &'p ModifyPlan) -> Written<'p> {
        Written { statement, child_table: None }
    }
}

impl<'p> Written<'p> {
    /// That of the table that stores the row.
    pub fn plan(self) -> &'p ModifyPlan {
        self.child_table.map_or(self.statement, |child_table| &child_table.plan)
    }

    /// The row as the table that the statement names shows it.
    pub(super) fn as_named(self, row: &[Datum]) -> Cow<'_, [Datum]> {
        match self.child_table.filter(|child_table| !child_table.columns.is_same()) {
            Some(child_table) => Cow::Owned(child_table.columns.up(row)),
            None => Cow::Borrowed(row),
        }
    }
}

/// Fills a generated column if the write `may_change` it, or one of the columns that it reads.
pub(super) fn generate(
    modify: &ModifyPlan,
    eval: &EvalContext<'_>,
    values: &mut [Datum],
    may_change: impl Fn(&[usize]) -> bool,
) -> Result<()> {
    for ((column, expr), inputs) in modify.generated.iter().zip(&modify.generated_from) {
        if may_change(&[*column]) || may_change(inputs) {
            values[*column] = expr.eval(eval, values)?;
        }
    }
    Ok(())
}

/// Fills generated columns as `generate` does, and checks NOT NULL and CHECK.
pub(crate) fn complete_row(
    to: Written<'_>,
    eval: &EvalContext<'_>,
    values: &mut [Datum],
    may_change: impl Fn(&[usize]) -> bool,
) -> Result<()> {
    let modify = to.plan();
    generate(modify, eval, values, may_change)?;
    for column in &modify.not_null {
        if values[*column].is_null() {
            return Err(not_null_violation(to, eval, *column, values));
        }
    }
    for (column, value) in &modify.virtual_not_null {
        if value.eval(eval, values)?.is_null() {
            return Err(not_null_violation(to, eval, *column, values));
        }
    }
    for (name, check) in &modify.checks {
        if let Datum::Bool(false) = check.eval(eval, values)? {
            return Err(check_violation(to, eval, name, values));
        }
    }
    Ok(())
}

/// As `complete_row`, for a new row: it has to be within the bounds of its partition, too.
pub fn complete_new_row(to: Written<'_>, eval: &EvalContext<'_>, values: &mut [Datum]) -> Result<()> {
    complete_row(to, eval, values, |_| true)?;
    let modify = to.plan();
    let was_sent_here = to.child_table.is_some() && modify.triggers.is_empty() && modify.generated.is_empty();
    match was_sent_here || modify.partition_constraint.holds(eval, values)? {
        true => Ok(()),
        false => Err(partition_violation(to, eval, values)),
    }
}

/// With the failing row as its detail, as far as the role may know it.
pub(super) fn with_row(
    error: SqlError,
    to: Written<'_>,
    eval: &EvalContext<'_>,
    values: &[Datum],
) -> SqlError {
    // The caller comes again with the values that it has not fetched.
    if !to.plan().codec.unfetched(values).is_empty() {
        return error;
    }
    let (table, call, values) = (&to.statement.codec.table, &eval.call, to.as_named(values));
    let text = |columns: &mut dyn Iterator<Item = &Column>| {
        let shown = |c: &Column| match c.is_computed_on_read {
            true => (Oid::TEXT, Datum::text("virtual")),
            false => (c.ty.oid, values[c.number as usize - 1].clone()),
        };
        row_text(columns.map(shown), eval)
    };
    match call.session.viewer(call.catalog).visible_columns(table, |column| to.statement.action.gives(column))
    {
        VisibleColumns::Nothing => error,
        VisibleColumns::All => {
            let row = text(&mut table.live_columns());
            error.with_detail(format!("Failing row contains {row}."))
        }
        VisibleColumns::Some(columns) => {
            let names: Vec<&str> = columns.iter().map(|c| &*c.name).collect();
            let row = text(&mut columns.iter().copied());
            error.with_detail(format!("Failing row contains ({}) = {row}.", names.join(", ")))
        }
    }
}

/// An error about a row and the table that was to store it.
fn violation(error: SqlError, to: Written<'_>, eval: &EvalContext<'_>, values: &[Datum]) -> SqlError {
    let table = &to.plan().codec.table;
    with_row(error, to, eval, values)
        .with_table(schema_name(eval.call.catalog, table.schema), table.name.clone())
}

fn not_null_violation(to: Written<'_>, eval: &EvalContext<'_>, column: usize, values: &[Datum]) -> SqlError {
    let table = &to.plan().codec.table;
    let (name, relation) = (&table.columns[column].name, &table.name);
    let message =
        format!("null value in column \"{name}\" of relation \"{relation}\" violates not-null constraint");
    violation(SqlError::new(SqlState::NOT_NULL_VIOLATION, message), to, eval, values)
        .with_column(name.clone())
}

pub(super) fn check_violation(
    to: Written<'_>,
    eval: &EvalContext<'_>,
    check: &str,
    values: &[Datum],
) -> SqlError {
    let relation = &to.plan().codec.table.name;
    let message = format!("new row for relation \"{relation}\" violates check constraint \"{check}\"");
    violation(SqlError::new(SqlState::CHECK_VIOLATION, message), to, eval, values).with_constraint(check)
}

pub(super) fn partition_violation(to: Written<'_>, eval: &EvalContext<'_>, values: &[Datum]) -> SqlError {
    let message =
        format!("new row for relation \"{}\" violates partition constraint", to.plan().codec.table.name);
    violation(SqlError::new(SqlState::CHECK_VIOLATION, message), to, eval, values)
}
