//! Plans of a nested loop (`plan::nested`) as steps: the reads inside each other, then groups, order and LIMIT.

use super::row::{limited, table};
use crate::bind::Names;
use crate::catalog::virtual_table_by_oid;
use crate::exec::access::ExecContext;
use crate::ir::{Expr, ExprKind, Query, SortKey};
use crate::pgcatalog::query_expression;
use crate::plan::explain::{Detail, Estimate, ExplainPlan, Node, OPERATOR_COST, ROW_COST, Relation};
use crate::plan::{CatalogRead, NestedPlan, NestedQuery, NestedSource, NestedTable};
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result, SqlError};

/// Columns of items that were read before appear in predicates as parameters behind the statement's own.
pub(super) fn nested(
    explain: &ExplainPlan,
    nested: &NestedPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let nested = &nested.query;
    let mut given = params.to_vec();
    given.resize(nested.given, Datum::Null);
    let mut node = steps(explain, nested, given, cx)?;
    let query = explain.query.as_ref().ok_or_else(|| SqlError::internal("EXPLAIN without its query"))?;
    let text = |expr: &Expr| query_expression(&explain.plan.catalog, cx.info, query, expr);
    if nested.groups.is_some() {
        node = grouped(query, node, &text);
    }
    if !nested.numbers.is_empty() {
        let estimate = node.estimate;
        node = Node { estimate, ..Node::new("WindowAgg") }.over(node);
    }
    if nested.distinct {
        node = unique(query, node, &text);
    }
    if !nested.order.is_empty() {
        let names = Names { catalog: &explain.plan.catalog, session: cx.info };
        node = sorted(&query.order_by, node, &names, &text);
    }
    if !nested.distinct_on.is_empty() {
        let estimate = node.estimate;
        node = Node { estimate, ..Node::new("Unique") }.over(node);
    }
    limited(explain, (&nested.limit, &nested.offset), node, params, cx)
}

/// The items of FROM inside each other, with the subqueries that their rows evaluate. `given`: what a row begins with.
fn steps(
    explain: &ExplainPlan,
    query: &NestedQuery,
    mut given: Vec<Datum>,
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    // What a row holds is not known before it is read: estimates take nulls.
    let columns: usize = query.tables.iter().map(|table| table.wanted.len()).sum();
    let subplans = query.subplans.iter().chain(&query.inner);
    given.resize(given.len() + columns + subplans.clone().count(), Datum::Null);
    let mut node: Option<Node> = None;
    for next in &query.tables {
        let scan = match &next.source {
            NestedSource::Stored(read) => table(explain, read, Some(&next.step), &given, cx)?,
            NestedSource::PartitionTree(read) => {
                super::partition_tree::item(explain, read, &next.step, &given, cx)?
            }
            NestedSource::Queries { queries, .. } => {
                let mut scan = match queries.len() {
                    1 => named("Subquery Scan", next),
                    _ => Node::new("Append"),
                };
                for query in queries {
                    scan = scan.over(steps(explain, query, given.clone(), cx)?);
                }
                scan
            }
            _ => in_memory(explain, next, cx),
        };
        node = Some(match node {
            None => scan,
            Some(outer) => joined(outer, scan, next.optional),
        });
    }
    let mut node = node.unwrap_or_else(|| Node::new("Result"));
    for nested in subplans {
        let mut subplan = steps(explain, &nested.query, given.clone(), cx)?;
        subplan.role = "SubPlan";
        subplan.name = Some("SubPlan".into());
        node = node.over(subplan);
    }
    Ok(node)
}

/// A scan of something that is not stored.
fn in_memory(explain: &ExplainPlan, of: &NestedTable, cx: &ExecContext<'_>) -> Node {
    let text = |expr: &Expr| query_expression(&explain.plan.catalog, cx.info, &of.step, expr);
    let mut node = match &of.source {
        NestedSource::Catalog(CatalogRead { relation, keys, .. }) => {
            let mut node = named(if keys.is_empty() { "Seq Scan" } else { "Index Scan" }, of);
            if let Some(table) = virtual_table_by_oid(*relation) {
                let (schema, name) = (table.schema_name().to_owned(), table.name.to_owned());
                node.relation = node.relation.map(|relation| Relation { schema, name, ..relation });
            }
            let keys: Vec<Expr> = keys.iter().map(|key| key.predicate.clone()).collect();
            match &keys[..] {
                [] => node,
                [key] => node.detail("Index Cond", text(key)),
                _ => node.detail("Index Cond", text(&Expr::new(ExprKind::And(keys), TypeRef::of(Oid::BOOL)))),
            }
        }
        NestedSource::Values { .. } => named("Values Scan", of),
        _ => named("Function Scan", of),
    };
    if let Some(filter) = &of.step.filter {
        node = node.detail("Filter", text(filter));
    }
    node.estimate = Estimate { startup: 0.0, total: ROW_COST, rows: 1.0, width: 0 };
    node
}

fn named(kind: &str, of: &NestedTable) -> Node {
    let alias = of.step.ranges.first().map_or_else(String::new, |entry| entry.alias.clone());
    let mut node = Node::new(kind);
    node.relation = Some(Relation { schema: String::new(), name: alias.clone(), alias });
    node
}

fn unique(query: &Query, input: Node, text: &dyn Fn(&Expr) -> String) -> Node {
    let mut node = Node::new("Aggregate");
    node.title = "HashAggregate".to_owned();
    node.traits.extend([("Strategy", "Hashed".to_owned()), ("Partial Mode", "Simple".to_owned())]);
    let keys = query.targets.iter().map(|target| text(&target.expr)).collect();
    node.details.push(("Group Key".into(), Detail::List(keys)));
    node.estimate = input.estimate;
    node.over(input)
}

fn joined(outer: Node, inner: Node, optional: bool) -> Node {
    let mut node = Node::new("Nested Loop");
    node.join = Some(if optional { "Left" } else { "Inner" });
    if optional {
        node.title = "Nested Loop Left Join".to_owned();
    }
    let rows = outer.estimate.rows.max(1.0) * inner.estimate.rows.max(1.0);
    let total = outer.estimate.total + outer.estimate.rows.max(1.0) * inner.estimate.total;
    node.estimate = Estimate { startup: 0.0, total, rows, width: 0 };
    node.over(outer).over(inner)
}

fn grouped(query: &Query, input: Node, text: &dyn Fn(&Expr) -> String) -> Node {
    let mut node = Node::new("Aggregate");
    let (title, strategy) = match query.group_by.is_empty() {
        true => ("Aggregate", "Plain"),
        false => ("HashAggregate", "Hashed"),
    };
    node.title = title.to_owned();
    node.traits.extend([("Strategy", strategy.to_owned()), ("Partial Mode", "Simple".to_owned())]);
    if !query.group_by.is_empty() {
        node.details.push(("Group Key".into(), Detail::List(query.group_by.iter().map(text).collect())));
    }
    let rows = if query.group_by.is_empty() { 1.0 } else { input.estimate.rows };
    let total = input.estimate.total + input.estimate.rows * OPERATOR_COST;
    node.estimate = Estimate { startup: total, total, rows, width: 0 };
    node.over(input)
}

fn sorted(keys: &[SortKey], input: Node, names: &Names<'_>, text: &dyn Fn(&Expr) -> String) -> Node {
    let key = |key: &SortKey| {
        let path = match (key.descending, key.nulls_first) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        };
        let under = key.collation().and_then(|oid| names.collation_shown(oid));
        let under = under.map_or_else(String::new, |name| format!(" COLLATE {name}"));
        format!("{}{under}{path}", text(key.value()))
    };
    let mut node = Node::new("Sort");
    node.details.push(("Sort Key".into(), Detail::List(keys.iter().map(key).collect())));
    let total = input.estimate.total + input.estimate.rows * OPERATOR_COST;
    node.estimate = Estimate { startup: input.estimate.total, total, ..input.estimate };
    node.over(input)
}
