//! The row executor's plans as steps: a read of one table with LIMIT above it, and changes.

use crate::catalog::schema_name;
use crate::exec::access::ExecContext;
use crate::expr::{CallContext, Compiled, EvalContext};
use crate::ir::{Expr, FromIndex, Query};
use crate::plan::explain::scan::width_of;
use crate::plan::explain::{Estimate, ExplainPlan, Node, ROW_COST, Relation};
use crate::plan::{
    AccessPath, InsertRows, ModifyAction, ModifyPlan, QueryPlan, Reached, SelectPlan, Shown, TableRead,
    TargetRows, conjuncts_of, reach_as, scan, table_size, with_values,
};
use crate::types::Datum;
use crate::{Result, SqlError};

pub(super) fn select(
    explain: &ExplainPlan,
    select: &SelectPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let mut node = match &select.read {
        Some(read) => table(explain, read, explain.query.as_ref(), params, cx)?,
        None => {
            let mut node = Node::new("Result");
            node.estimate = Estimate { startup: 0.0, total: ROW_COST, rows: 1.0, width: 0 };
            node
        }
    };
    let columns = explain.plan.columns.iter().flatten();
    node.estimate.width = columns.map(|column| width_of(column.ty)).sum();
    limited(explain, (&select.limit, &select.offset), node, params, cx)
}

/// LIMIT and OFFSET above a step, if there are any.
pub(super) fn limited(
    explain: &ExplainPlan,
    (limit, offset): (&Option<Compiled>, &Option<Compiled>),
    node: Node,
    params: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<Node> {
    if limit.is_none() && offset.is_none() {
        return Ok(node);
    }
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    let count = |e: &Option<Compiled>| match e.as_ref().map(|e| e.eval(&eval, &[])) {
        Some(Ok(Datum::Int8(count))) => Some(count as f64),
        _ => None,
    };
    let (skip, max) = (count(offset).unwrap_or(0.0), count(limit).unwrap_or(f64::MAX));
    let rows = (node.estimate.rows - skip).clamp(0.0, max);
    let share = ((rows + skip) / node.estimate.rows.max(1.0)).min(1.0);
    let Estimate { startup, total, width, .. } = node.estimate;
    let estimate = Estimate { rows, total: startup + (total - startup) * share, startup, width };
    let mut limit = Node::new("Limit").over(node);
    limit.estimate = estimate;
    Ok(limit)
}

pub(super) fn table(
    explain: &ExplainPlan,
    read: &TableRead,
    query: Option<&Query>,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let filter = query.and_then(|query| query.filter.as_ref());
    let mut predicates: Vec<Expr> = filter.map(conjuncts_of).into_iter().flatten().cloned().collect();
    let catalog = &explain.plan.catalog;
    let eval = EvalContext { call: CallContext::new(cx.info, catalog), params };
    let view = cx.txn.view(cx.node);
    let path = read.cheapest(&cx.node.statistics, &view, &eval)?;
    let read = read.by(&path);
    if let AccessPath::Custom(_) = path {
        predicates = with_values(filter, &eval)?;
    }
    let Reached { bounds, rest, .. } = reach_as(read, FromIndex(0), &predicates)?;
    let size = table_size(&cx.node.statistics, &view, catalog, read, &predicates, &eval)?;
    let alias = query.and_then(|query| query.ranges.first()).map_or(&read.codec.table.name, |r| &r.alias);
    let shown =
        Shown { read, alias, bounds: &bounds, rest: &rest, size: &size, qualified: explain.options.verbose };
    Ok(scan(&shown, catalog, cx.info))
}

pub(super) async fn modify(
    explain: &ExplainPlan,
    modify: &ModifyPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    // What runs first is not known yet: estimates take nulls.
    let mut params = params.to_vec();
    let query = match &modify.first {
        Some(first) => {
            params.resize(first.params + first.queries.len(), Datum::Null);
            Some(&first.query)
        }
        None => explain.query.as_ref(),
    };
    let (title, child) = match &modify.action {
        ModifyAction::Insert { rows: InsertRows::Query(rows), .. } => {
            ("Insert", planned(explain, rows, &params, cx).await?)
        }
        ModifyAction::Insert { rows, .. } => ("Insert", source(rows)),
        ModifyAction::Update { rows: TargetRows::Query(found), .. } => {
            ("Update", planned(explain, &found.rows, &params, cx).await?)
        }
        ModifyAction::Delete { rows: TargetRows::Query(found) } => {
            ("Delete", planned(explain, &found.rows, &params, cx).await?)
        }
        ModifyAction::Update { rows: TargetRows::Table(read), .. } => {
            ("Update", table(explain, read, query, &params, cx)?)
        }
        ModifyAction::Delete { rows: TargetRows::Table(read) } => {
            ("Delete", table(explain, read, query, &params, cx)?)
        }
        ModifyAction::Update { rows: TargetRows::ChildTables(_), .. } => {
            ("Update", child_tables(explain, modify, &params, cx)?)
        }
        ModifyAction::Delete { rows: TargetRows::ChildTables(_) } => {
            ("Delete", child_tables(explain, modify, &params, cx)?)
        }
        ModifyAction::Merge { rows: TargetRows::Query(found), .. } => {
            ("Merge", planned(explain, &found.rows, &params, cx).await?)
        }
        _ => return Err(SqlError::internal("a modification without a statement")),
    };
    let target = &modify.codec.table;
    let own = explain.query.as_ref().filter(|query| query.view.is_none());
    let mut node = Node::new("ModifyTable");
    node.title = title.to_owned();
    node.traits.push(("Operation", title.to_owned()));
    node.relation = Some(Relation {
        schema: schema_name(&explain.plan.catalog, target.schema),
        name: target.name.clone(),
        alias: own.and_then(|query| query.ranges.first()).map_or(&target.name, |range| &range.alias).clone(),
    });
    let total = child.estimate.total;
    node.estimate = Estimate { startup: child.estimate.startup, total, rows: 0.0, width: 0 };
    for first in modify.first.iter().flat_map(|first| &first.queries) {
        let read = match &first.select.read {
            Some(read) => table(explain, read, Some(&first.query), &params, cx)?,
            None => Node::new("Result"),
        };
        let counts = (&first.select.limit, &first.select.offset);
        let mut init_plan = limited(explain, counts, read, &params, cx)?;
        init_plan.role = "InitPlan";
        init_plan.name = Some("InitPlan".into());
        node = node.over(init_plan);
    }
    Ok(node.over(child))
}

/// The reads of the child tables that may have rows to change.
fn child_tables(
    explain: &ExplainPlan,
    modify: &ModifyPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let partition_tree = modify
        .partition_tree
        .as_ref()
        .ok_or_else(|| SqlError::internal("child tables without a partition tree"))?;
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    let mut reads = vec![];
    for child_table in
        partition_tree.pruning.as_ref().map_or(Ok(vec![]), |pruning| pruning.child_tables(&eval))?
    {
        if let Some((read, filter)) = &partition_tree.child_table(modify, child_table, cx.info)?.read {
            let query = Query { filter: filter.clone(), ..Query::default() };
            reads.push(table(explain, read, Some(&query), params, cx)?);
        }
    }
    if reads.len() < 2 {
        return Ok(reads.pop().unwrap_or_else(|| Node::new("Result")));
    }
    Ok(reads.into_iter().fold(Node::new("Append"), |mut all, mut read| {
        all.estimate.total += read.estimate.total;
        all.estimate.rows += read.estimate.rows;
        read.role = "Member";
        all.over(read)
    }))
}

fn source(rows: &InsertRows) -> Node {
    let (kind, count) = match rows {
        InsertRows::Values { rows, .. } if rows.len() > 1 => ("Values Scan", rows.len() as f64),
        _ => ("Result", 1.0),
    };
    let mut node = Node::new(kind);
    node.estimate = Estimate { startup: 0.0, total: ROW_COST * count, rows: count, width: 0 };
    node
}

/// The steps of a query that is a part of the statement; it does not run here.
pub(super) async fn planned(
    explain: &ExplainPlan,
    query: &QueryPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    Ok(super::query::query(explain, query, false, params, cx).await?.root)
}
