//! `Output` of EXPLAIN VERBOSE: at each step those of the query's values that the tables below it supply. Clients infer from it
//! which columns an outer join may make null.

use sql_catalog::ir::{Expr, ExprKind, Query};
use sql_plan::plan::explain::{Detail, Node};

/// A value's text, and the aliases of what it reads.
type Value<'q> = (String, Vec<&'q str>);

pub(super) fn add(root: &mut Node, query: &Query, text: &dyn Fn(&Expr) -> String) {
    let visible = query.targets.iter().filter(|target| !target.junk && query.set_op.is_none());
    let values: Vec<Value<'_>> =
        visible.map(|target| (text(&target.expr), aliases(&target.expr, query))).collect();
    show(root, values.iter());
    if !query.aggregated && query.windows.is_empty() {
        root.children.iter_mut().for_each(|child| add_below(child, &values));
    }
}

fn aliases<'q>(value: &Expr, query: &'q Query) -> Vec<&'q str> {
    let mut all = vec![];
    value.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind {
            all.extend(query.ranges.get(column.range.0 as usize).map(|entry| &entry.alias[..]));
        }
    });
    all
}

fn add_below(node: &mut Node, values: &[Value<'_>]) {
    let supplies = |(_, read): &&Value<'_>| !read.is_empty() && read.iter().all(|alias| scans(node, alias));
    let supplied: Vec<&Value<'_>> = values.iter().filter(supplies).collect();
    show(node, supplied.into_iter());
    node.children.iter_mut().for_each(|child| add_below(child, values));
}

fn scans(node: &Node, alias: &str) -> bool {
    node.relation.as_ref().is_some_and(|relation| relation.alias == alias)
        || node.children.iter().any(|child| scans(child, alias))
}

fn show<'v>(node: &mut Node, values: impl Iterator<Item = &'v Value<'v>>) {
    let texts: Vec<String> = values.map(|(text, _)| text.clone()).collect();
    if !texts.is_empty() {
        node.details.insert(0, ("Output".into(), Detail::List(texts)));
    }
}
