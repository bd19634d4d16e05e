//! The row executor's plans as steps: a read of one table with LIMIT above it, and changes.

use sql_catalog::catalog::schema_name;
use sql_catalog::ir::{Expr, FromEntry, FromIndex, FromKind, Query};
use sql_plan::expr::{CallContext, Compiled, EvalContext};
use sql_plan::plan::explain::scan::width_of;
use sql_plan::plan::explain::{Estimate, Node, ROW_COST, Relation};
use sql_plan::plan::{
    AccessPath, InsertRows, ModifyAction, ModifyPlan, Reached, SelectPlan, Shown, TableRead, TargetRows,
    conjuncts_of, nearest_scan, reach_as, scan, table_size, with_values,
};
use sql_runtime::access::ExecContext;
use sql_runtime::access::instrument::Measured;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

use super::Explaining;
use super::actual::{measured, summed};

pub(super) fn select(
    explain: &Explaining<'_>,
    select: &SelectPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let mut node = unlimited(explain, (select, explain.query.as_ref()), params, cx)?;
    let columns = explain.plan.columns.iter().flatten();
    node.estimate.width = columns.map(|column| width_of(column.ty)).sum();
    limited_select(explain, (select, explain.result(select)), node, params, cx)
}

/// A streamed SELECT inside a modification.
fn inner_select(
    explain: &Explaining<'_>,
    (select, query): (&SelectPlan, Option<&Query>),
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let node = unlimited(explain, (select, query), params, cx)?;
    limited_select(explain, (select, explain.result(select)), node, params, cx)
}

fn unlimited(
    explain: &Explaining<'_>,
    (select, query): (&SelectPlan, Option<&Query>),
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let Some(read) = &select.read else {
        let estimate = Estimate { startup: 0.0, total: ROW_COST, rows: 1.0, width: 0 };
        return Ok(measured(Node { estimate, ..Node::new("Result") }, explain.result(select)));
    };
    Ok(measured(table(explain, read, query, params, cx)?, explain.read(select, read.codec.table.oid)))
}

pub(super) fn limited_select(
    explain: &Explaining<'_>,
    (select, result): (&SelectPlan, Option<Measured>),
    node: Node,
    params: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<Node> {
    let node = limited(explain, (&select.limit, &select.offset), node, params, cx)?;
    Ok(if node.kind == "Limit" { measured(node, result) } else { node })
}

/// LIMIT and OFFSET above a step, if there are any.
pub(super) fn limited(
    explain: &Explaining<'_>,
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
    explain: &Explaining<'_>,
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
    let (nearest, read) = (read.nearest.as_deref(), read.by(&path));
    if let AccessPath::Custom(_) = path {
        predicates = with_values(filter, &eval)?;
    }
    let Reached { bounds, rest, .. } = reach_as(read, FromIndex(0), &predicates)?;
    let size = table_size(&cx.node.statistics, &view, catalog, read, &predicates, &eval)?;
    let alias = query.and_then(|query| query.ranges.first()).map_or(&read.codec.table.name, |r| &r.alias);
    let shown =
        Shown { read, alias, bounds: &bounds, rest: &rest, size: &size, qualified: explain.options.verbose };
    Ok(match nearest {
        Some(nearest) => nearest_scan(&shown, nearest, catalog, cx.info),
        None => scan(&shown, catalog, cx.info),
    })
}

pub(super) async fn modify(
    explain: &Explaining<'_>,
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
    let result = explain.result(modify);
    let of_target = |read: &TableRead, cx: &mut ExecContext<'_>| {
        Ok::<_, SqlError>(measured(
            table(explain, read, query, &params, cx)?,
            explain.read(modify, read.codec.table.oid),
        ))
    };
    let (title, mut child) = match &modify.action {
        ModifyAction::Insert { rows: InsertRows::Query(rows), .. } => {
            ("Insert", super::query::query(explain, rows, &params, cx).await?)
        }
        ModifyAction::Insert { rows: InsertRows::Select(select), .. } => {
            // The plan may have been made of a subquery of it.
            let is_its =
                |query: &&Query| matches!(&query.ranges[..], [FromEntry { kind: FromKind::Table(_), .. }]);
            ("Insert", inner_select(explain, (select, explain.source.as_ref().filter(is_its)), &params, cx)?)
        }
        ModifyAction::Insert { rows: InsertRows::Values { rows, .. }, .. } => {
            ("Insert", values(rows.len(), result))
        }
        ModifyAction::Update { rows: TargetRows::Query(found), .. } => {
            ("Update", super::query::query(explain, &found.rows, &params, cx).await?)
        }
        ModifyAction::Delete { rows: TargetRows::Query(found) } => {
            ("Delete", super::query::query(explain, &found.rows, &params, cx).await?)
        }
        ModifyAction::Update { rows: TargetRows::Table(read), .. } => ("Update", of_target(read, cx)?),
        ModifyAction::Delete { rows: TargetRows::Table(read) } => ("Delete", of_target(read, cx)?),
        ModifyAction::Update { rows: TargetRows::ChildTables(_), .. } => {
            ("Update", summed(child_tables(explain, modify, &params, cx)?, result))
        }
        ModifyAction::Delete { rows: TargetRows::ChildTables(_) } => {
            ("Delete", summed(child_tables(explain, modify, &params, cx)?, result))
        }
        ModifyAction::Merge { rows: TargetRows::Query(found), .. } => {
            ("Merge", super::query::query(explain, &found.rows, &params, cx).await?)
        }
        _ => return Err(SqlError::internal("a modification without a statement")),
    };
    // A query is planned with the results of the subqueries that have run first.
    if modify.first.is_some() && modify.action.read().is_none() && result.is_some() && !explain.shows_steps {
        child.redact();
    }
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
    for (key, select) in modify.first.iter().flat_map(|first| &first.queries) {
        let mut init_plan = inner_select(explain, (select, Some(&key.query)), &params, cx)?;
        init_plan.role = "InitPlan";
        init_plan.name = Some("InitPlan".into());
        node = node.over(init_plan);
    }
    Ok(measured(node.over(child), result))
}

/// The reads of the child tables that may have rows to change.
fn child_tables(
    explain: &Explaining<'_>,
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
            reads.push(measured(
                table(explain, read, Some(&query), params, cx)?,
                explain.read(modify, child_table),
            ));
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

/// The rows of an INSERT with VALUES. They take no time of their own.
fn values(count: usize, statement: Option<Measured>) -> Node {
    let estimate = Estimate { startup: 0.0, total: ROW_COST * count as f64, rows: count as f64, width: 0 };
    let node = Node { estimate, ..Node::new(if count > 1 { "Values Scan" } else { "Result" }) };
    measured(
        node,
        statement.map(|Measured { loops, .. }| Measured {
            loops,
            rows: loops * count as u64,
            ..Measured::default()
        }),
    )
}
