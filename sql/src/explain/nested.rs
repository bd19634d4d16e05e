//! Plans of a nested loop (`plan::nested`) as steps: the reads inside each other, then groups, order and LIMIT.

use sql_bind::bind::Names;
use sql_catalog::catalog::virtual_table_by_oid;
use sql_catalog::ir::{Expr, ExprKind, Query, SortKey};
use sql_exec::row::nested::{Measurements, Stage};
use sql_plan::plan::explain::{Actual, Detail, Estimate, Node, ROW_COST, Relation, per_loop};
use sql_plan::plan::{CatalogRead, Cost, JoinStep, NestedQuery, NestedSource, NestedTable, StepKind};
use sql_runtime::access::ExecContext;
use sql_system::pgcatalog::query_expression;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::Explaining;
use super::actual::{above, actual, measured};
use super::outer_columns::name_outer_columns;
use super::row::{limited, table};
use super::sample;

/// What a row begins with, and what the steps have done.
pub(super) type Run<'r> = (&'r [Datum], &'r Measurements);

/// `query`: what it was planned from, for the keys of its clauses.
pub(super) fn nested(
    explain: &Explaining<'_>,
    (query, nested): (&Query, &NestedQuery),
    run @ (given, measurements): Run<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let mut node = steps(explain, nested, run, cx)?;
    name_outer_columns(&mut node, nested);
    let result = measurements.of(nested, Stage::Result);
    let text = |expr: &Expr| query_expression(&explain.plan.catalog, cx.info, query, expr);
    // What needs all rows has the cost of the query, and its rows unless a limit cuts them.
    let whole = estimate(nested.cost, if nested.limit.is_some() { node.estimate.rows } else { nested.rows });
    let whole = if nested.can_stop_early() && nested.limit.is_some() { node.estimate } else { whole };
    let mut clauses = vec![];
    clauses.extend(
        nested.groups.as_ref().map(|groups| (Stage::Groups, grouped(query, groups.keys.is_empty(), &text))),
    );
    clauses.extend(nested.windows.first().map(|_| (Stage::Windows, Node::new("WindowAgg"))));
    clauses.extend(nested.distinct.then(|| (Stage::Distinct, unique(query, &text))));
    let names = Names { catalog: &explain.plan.catalog, session: cx.info };
    let presorted = if nested.is_approximate { 0 } else { nested.presorted };
    clauses.extend(
        nested.order.first().map(|_| (Stage::Sort, sorted(&query.order_by, presorted, &names, &text))),
    );
    clauses.extend(nested.distinct_on.first().map(|_| (Stage::Unique, Node::new("Unique"))));
    clauses.extend(nested.pinned.as_ref().map(|_| (Stage::Pinned, Node::new("Result"))));
    clauses.extend(
        nested.steps.iter().find_map(|step| step.lock).map(|_| (Stage::Locks, Node::new("LockRows"))),
    );
    for (stage, mut clause) in clauses {
        clause.details.retain(|(_, keys)| !matches!(keys, Detail::List(keys) if keys.is_empty()));
        let actual = above(&node, measurements.of(nested, stage), result);
        let sample = sample::of_targets(measurements.sample_of(nested, stage), (query, nested), cx);
        node = Node { estimate: whole, actual, sample, ..clause }.over(node);
    }
    // The planner's fence around a WITH query is an OFFSET of 0.
    let offset = if query.offset.is_some() || nested.limit.is_some() { &nested.offset } else { &None };
    let mut node = limited(explain, (&nested.limit, offset), node, given, cx)?;
    // A sort gives no more rows than are taken of it.
    let taken = measurements.of(nested, Stage::Locks).map(|it| it.rows);
    if let (Some(sort), "Limit") =
        (node.children.first_mut().filter(|it| it.kind.ends_with("Sort")), &*node.kind)
    {
        sort.actual =
            sort.actual.zip(taken).map(|(all, taken)| Actual { rows: per_loop(taken, all.loops), ..all });
    }
    if node.kind == "Limit" {
        node.actual = result.map(|result| actual(result, result.loops));
        node.sample = sample::of_targets(measurements.sample_of(nested, Stage::Result), (query, nested), cx);
    }
    Ok(node)
}

/// A scanned row is the unit of the planner's costs.
fn estimate(cost: Cost, rows: f64) -> Estimate {
    let (startup, total) = ((cost.once + cost.startup) * ROW_COST, cost.total() * ROW_COST);
    Estimate { startup, total, rows: rows.max(1.0), width: 0 }
}

/// The items of FROM inside each other, with the subqueries that their rows evaluate.
fn steps(
    explain: &Explaining<'_>,
    query: &NestedQuery,
    run @ (_, measurements): Run<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    sql_types::stack::check()?;
    let (mut node, result): (Option<Node>, _) = (None, measurements.of(query, Stage::Result));
    for (at, step) in query.steps.iter().enumerate() {
        let scan = item(explain, step.planned(), run, cx)?;
        let Some(outer) = node else {
            node = Some(scan);
            continue;
        };
        let actual = above(&outer, measurements.of(step, Stage::Join), result);
        let tables = query.steps[..=at].iter().map(JoinStep::planned);
        let sample = sample::of_tables(measurements.sample_of(step, Stage::Join), tables, cx);
        let mut join = Node { actual, sample, ..joined(explain, step, (outer, scan), cx) };
        if let Some(hash) = step.hash.as_ref().filter(|hash| hash.after_lookups > 0)
            && measurements.of(&*hash.table, Stage::Read).is_some_and(|build| build.loops > 0)
        {
            join.details.push(("Lookups Before Hashing".into(), Detail::Count(hash.after_lookups)));
        }
        node = Some(join);
    }
    let mut node =
        node.unwrap_or_else(|| Node { estimate: estimate(query.cost, 1.0), ..Node::new("Result") });
    if query.late.is_some() || query.steps.is_empty() {
        node.actual = above(&node, measurements.of(query, Stage::Late), result);
        let tables = query.steps.iter().map(JoinStep::planned);
        node.sample = sample::of_tables(measurements.sample_of(query, Stage::Late), tables, cx);
    }
    for subplan in query.subqueries() {
        let subplan = nested(explain, (&Query::default(), subplan), run, cx)?;
        node = node.over(Node { role: "SubPlan", name: Some("SubPlan".into()), ..subplan });
    }
    Ok(node)
}

fn item(
    explain: &Explaining<'_>,
    of: &NestedTable,
    run @ (given, measurements): Run<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let mut node = match &of.source {
        NestedSource::Stored(read) => table(explain, read, Some(&of.step), given, cx)?,
        NestedSource::PartitionTree(read) => super::partition_tree::item(explain, read, &of.step, run, cx)?,
        NestedSource::Queries(queries) if queries.len() == 1 => named("Subquery Scan", of),
        NestedSource::Queries(_) => Node::new(if of.order.is_empty() { "Append" } else { "Merge Append" }),
        NestedSource::Recursive { .. } => Node::new("Recursive Union"),
        _ => in_memory(explain, of, cx),
    };
    for query in of.source.queries() {
        node = node.over(nested(explain, (&Query::default(), query), run, cx)?);
    }
    node.estimate = Estimate { width: node.estimate.width, ..estimate(of.cost, of.rows) };
    node.sample = sample::of_tables(measurements.sample_of(of, Stage::Read), [of].into_iter(), cx);
    Ok(measured(node, measurements.of(of, Stage::Read)))
}

/// A scan of something that is not stored.
fn in_memory(explain: &Explaining<'_>, of: &NestedTable, cx: &ExecContext<'_>) -> Node {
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
        NestedSource::Values(_) => named("Values Scan", of),
        NestedSource::WorkTable => named("WorkTable Scan", of),
        NestedSource::Given(_) => named("CTE Scan", of),
        _ => named("Function Scan", of),
    };
    if let Some(filter) = &of.step.filter {
        node = node.detail("Filter", text(filter));
    }
    node
}

fn named(kind: &str, of: &NestedTable) -> Node {
    let alias = of.step.ranges.first().map_or_else(String::new, |entry| entry.alias.clone());
    let mut node = Node::new(kind);
    node.relation =
        (!alias.is_empty()).then(|| Relation { schema: String::new(), name: alias.clone(), alias });
    node
}

fn unique(query: &Query, text: &dyn Fn(&Expr) -> String) -> Node {
    let mut node = Node::new("Aggregate");
    node.title = "HashAggregate".to_owned();
    node.traits.extend([("Strategy", "Hashed".to_owned()), ("Partial Mode", "Simple".to_owned())]);
    let keys = query.targets.iter().map(|target| text(&target.expr)).collect();
    node.details.push(("Group Key".into(), Detail::List(keys)));
    node
}

fn joined(
    explain: &Explaining<'_>,
    step: &JoinStep,
    (outer, inner): (Node, Node),
    cx: &ExecContext<'_>,
) -> Node {
    let hash = step.hash.as_ref().filter(|hash| hash.after_lookups == 0);
    let has_keys = hash.is_some_and(|hash| !hash.inner.is_empty());
    let mut node = Node::new(if has_keys { "Hash Join" } else { "Nested Loop" });
    let kind = match step.kind {
        StepKind::Inner => None,
        StepKind::Left => Some("Left"),
        StepKind::Full => Some("Full"),
        StepKind::Semi => Some("Semi"),
        StepKind::Anti => Some("Anti"),
    };
    node.join = Some(kind.unwrap_or("Inner"));
    node.title = kind.map_or_else(String::new, |kind| {
        format!("{} {kind} Join", if has_keys { "Hash" } else { "Nested Loop" })
    });
    node.estimate = estimate(step.cost, step.rows);
    let text = |e: &Expr| query_expression(&explain.plan.catalog, cx.info, &Query::default(), e);
    if let Some(condition) = hash.and_then(|hash| hash.shown.as_ref()) {
        node = node.detail(if has_keys { "Hash Cond" } else { "Join Filter" }, text(condition));
    }
    if let Some(filter) = &step.shown_after {
        node = node.detail("Filter", text(filter));
    }
    if hash.is_none() {
        return node.over(outer).over(inner);
    }
    let table = Node {
        estimate: inner.estimate,
        actual: inner.actual,
        ..Node::new(if has_keys { "Hash" } else { "Materialize" })
    };
    node.over(outer).over(table.over(inner))
}

fn grouped(query: &Query, is_one_group: bool, text: &dyn Fn(&Expr) -> String) -> Node {
    let mut node = Node::new("Aggregate");
    let (title, strategy) = match is_one_group {
        true => ("Aggregate", "Plain"),
        false => ("HashAggregate", "Hashed"),
    };
    node.title = title.to_owned();
    node.traits.extend([("Strategy", strategy.to_owned()), ("Partial Mode", "Simple".to_owned())]);
    node.details.push(("Group Key".into(), Detail::List(query.group_by.iter().map(text).collect())));
    node
}

fn sorted(keys: &[SortKey], presorted: usize, names: &Names<'_>, text: &dyn Fn(&Expr) -> String) -> Node {
    let key = |key: &SortKey| {
        let path = match (key.descending, key.nulls_first) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        };
        let under = key
            .collation()
            .filter(|oid| *oid != sql_types::Oid::DEFAULT_COLLATION)
            .and_then(|oid| names.collation_shown(oid));
        let under = under.map_or_else(String::new, |name| format!(" COLLATE {name}"));
        format!("{}{under}{path}", text(key.value()))
    };
    let mut node = Node::new(if presorted > 0 { "Incremental Sort" } else { "Sort" });
    node.details.push(("Sort Key".into(), Detail::List(keys.iter().map(key).collect())));
    let presorted = keys.iter().take(presorted).map(|key| text(key.value()));
    node.details.push(("Presorted Key".into(), Detail::List(presorted.collect())));
    node
}
