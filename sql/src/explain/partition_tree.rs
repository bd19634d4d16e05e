//! A partition tree in the row executor's plans: the child tables that are read, under Append.

use sql_catalog::ir::{FromEntry, Query};
use sql_exec::row::nested::Stage;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::explain::Node;
use sql_plan::plan::explain::append::{append, child_table_alias};
use sql_plan::plan::{PartitionTreeRead, PartitionTreeSelect, Pruning};
use sql_runtime::access::ExecContext;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

use super::Explaining;
use super::actual::{measured, summed};
use super::nested::Run;
use super::row::{limited_select, table};

pub(super) fn select(
    explain: &Explaining<'_>,
    partition_tree: &PartitionTreeSelect,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let catalog = &explain.plan.catalog;
    let node = child_tables(
        explain,
        &partition_tree.pruning,
        partition_tree.alias(),
        params,
        cx,
        |child_table, alias, cx| {
            let (select, query) = (
                partition_tree.child_table(child_table, catalog)?,
                partition_tree.query_of(child_table, catalog)?,
            );
            let read =
                select.read.as_ref().ok_or_else(|| SqlError::internal("a child table that is not read"))?;
            let node = table(explain, read, Some(&named(query, alias)), params, cx)?;
            Ok(measured(node, explain.read(partition_tree, child_table)))
        },
    )?;
    let result = explain.result(partition_tree);
    limited_select(explain, (&partition_tree.model, result), summed(node, result), params, cx)
}

/// An item of a nested loop; `step` is the item alone. The row begins with the statement's parameters.
pub(super) fn item(
    explain: &Explaining<'_>,
    partition_tree: &PartitionTreeRead,
    step: &Query,
    (row, measurements): Run<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let alias = step.ranges.first().map_or("", |entry| &entry.alias);
    let params = &row[..explain.plan.params.len().min(row.len())];
    child_tables(explain, &partition_tree.pruning, alias, params, cx, |child_table, alias, cx| {
        let read = measurements.of(partition_tree, Stage::ChildTable(child_table));
        let child_table = partition_tree.child_table(child_table, &explain.plan.catalog)?;
        let query =
            Query { filter: child_table.filter.clone(), ranges: step.ranges.clone(), ..Query::default() };
        Ok(measured(table(explain, &child_table.read, Some(&named(query, alias)), row, cx)?, read))
    })
}

/// `read` gives the step of a child table under an alias.
fn child_tables(
    explain: &Explaining<'_>,
    pruning: &Pruning,
    alias: &str,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    mut read: impl FnMut(Oid, String, &mut ExecContext<'_>) -> Result<Node>,
) -> Result<Node> {
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    let (planned, found) = (pruning.planned_child_tables(&eval)?.len(), pruning.child_tables(&eval)?);
    let steps = found
        .iter()
        .enumerate()
        .map(|(at, child_table)| read(*child_table, child_table_alias(alias, at, planned), cx));
    Ok(append(steps.collect::<Result<_>>()?, planned.saturating_sub(found.len())))
}

fn named(mut query: Query, alias: String) -> Query {
    if let Some(FromEntry { alias: own, .. }) = query.ranges.first_mut() {
        *own = alias;
    }
    query
}
