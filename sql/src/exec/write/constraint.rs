//! What a changed row has to pass by itself: NOT NULL, CHECK, generated columns.

use crate::catalog::store::descriptor_key;
use crate::catalog::{CatalogSnapshot, Column, TableDescriptor, schema_name};
use crate::exec::access::ExecContext;
use crate::exec::row::select::row_text;
use crate::expr::EvalContext;
use crate::plan::{ModifyPlan, Plan};
use crate::privilege::tell::{Told, told};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use smallvec::SmallVec;
use txn::{Key, LatestSource};

/// Requires the target's descriptor to stay as the plan knows it until the commit. The lock of the table,
/// which the statement took before, lets a DDL wait instead.
pub(crate) async fn pin_schema(plan: &Plan, modify: &ModifyPlan, cx: &mut ExecContext<'_>) -> Result<()> {
    let table = &modify.codec.table;
    let newest = match cx.txn.pinned(table.oid) {
        Some(newest) => newest,
        None => {
            let key = Key::from(descriptor_key(table.database, table.oid));
            let txn = cx.txn.open(cx.node);
            let source = txn.latest(&key).await.map_err(txn_error)?.source;
            let LatestSource::Committed(newest) = source else { return Ok(()) };
            txn.require(key, newest);
            refuse_other_indexes(plan, table, cx)?;
            cx.txn.pin(table.oid, newest);
            newest
        }
    };
    if newest > plan.catalog.version { Err(SqlError::schema_changed()) } else { Ok(()) }
}

/// An index that is being built comes, and may go, without a change of its table's descriptor; so does a successor.
/// An index build waits for every transaction that holds the table's lock and planned with the newest index list.
fn refuse_other_indexes(plan: &Plan, table: &TableDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    let Some(newest) = cx.node.catalog.snapshot(table.database) else { return Ok(()) };
    // Of a table that is gone its descriptor tells.
    if newest.version == plan.catalog.version || newest.table(table.oid).is_none() {
        return Ok(());
    }
    let changes = cx.txn.catalog().changes();
    let others = |index: &Oid| !changes.iter().any(|change| change.oid() == *index);
    // Their numbers say where the entries are.
    let all = |catalog: &CatalogSnapshot| -> SmallVec<[(Oid, u32); 8]> {
        let indexes = catalog.indexes_of(table.oid).map(|index| (index.oid, index.number));
        let successor = catalog.successor_of(table.oid).map(|successor| (successor.oid, 0));
        indexes.chain(successor).filter(|(oid, _)| others(oid)).collect()
    };
    if all(&plan.catalog) == all(&newest) { Ok(()) } else { Err(SqlError::schema_changed()) }
}

/// Fills generated columns and asks NOT NULL and CHECK.
pub(crate) fn complete_row(modify: &ModifyPlan, eval: &EvalContext<'_>, values: &mut [Datum]) -> Result<()> {
    for (column, expr) in &modify.generated {
        values[*column] = expr.eval(eval, values)?;
    }
    for column in &modify.not_null {
        if values[*column].is_null() {
            return Err(not_null_violation(modify, eval, *column, values));
        }
    }
    for (name, check) in &modify.checks {
        if let Datum::Bool(false) = check.eval(eval, values)? {
            return Err(check_violation(modify, eval, name, values));
        }
    }
    Ok(())
}

/// The relation that the statement names: its schema and name.
fn named<'m>(modify: &'m ModifyPlan, eval: &EvalContext<'_>) -> (String, &'m str) {
    let table = &modify.codec.table;
    (schema_name(eval.call.catalog, table.schema), &table.name)
}

/// With the failing row as its detail, as far as the role may know it.
pub(super) fn with_row(
    error: SqlError,
    modify: &ModifyPlan,
    eval: &EvalContext<'_>,
    values: &[Datum],
) -> SqlError {
    let (table, call) = (&modify.codec.table, &eval.call);
    let text = |columns: &mut dyn Iterator<Item = &Column>| {
        row_text(columns.map(|c| (c.ty.oid, values[c.number as usize - 1].clone())), eval)
    };
    match told(call.catalog, call.session.role, table, |column| modify.action.gives(column)) {
        Told::Nothing => error,
        Told::All => {
            let row = text(&mut table.live_columns());
            error.with_detail(format!("Failing row contains {row}."))
        }
        Told::Some(columns) => {
            let names: Vec<&str> = columns.iter().map(|c| &*c.name).collect();
            let row = text(&mut columns.iter().copied());
            error.with_detail(format!("Failing row contains ({}) = {row}.", names.join(", ")))
        }
    }
}

fn not_null_violation(
    modify: &ModifyPlan,
    eval: &EvalContext<'_>,
    column: usize,
    values: &[Datum],
) -> SqlError {
    let table = &modify.codec.table;
    let name = &table.columns[column].name;
    let (schema, relation) = named(modify, eval);
    let message =
        format!("null value in column \"{name}\" of relation \"{relation}\" violates not-null constraint");
    with_row(SqlError::new(SqlState::NOT_NULL_VIOLATION, message), modify, eval, values)
        .with_table(schema, relation)
        .with_column(name.clone())
}

fn check_violation(modify: &ModifyPlan, eval: &EvalContext<'_>, check: &str, values: &[Datum]) -> SqlError {
    let (schema, relation) = named(modify, eval);
    let message = format!("new row for relation \"{relation}\" violates check constraint \"{check}\"");
    with_row(SqlError::new(SqlState::CHECK_VIOLATION, message), modify, eval, values)
        .with_table(schema, relation)
        .with_constraint(check)
}
