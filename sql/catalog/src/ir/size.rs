//! The sizes of trees. A rewrite that copies a subtree can double a statement at each level of nesting, so each one has a limit.

use super::{Expr, ExprKind, Query};

/// An optional rewrite, such as inlining or a pull-up, is left out if its copies would add more nodes than this.
pub const MAX_COPIED_NODES: usize = 2000;

/// A deeper value stays where it is. Each substitution adds its levels to those around the reference, without any recursion.
const MAX_SUBSTITUTED_LEVELS: usize = 4000;

/// A query without its columns and expressions takes about as much memory as this many expression nodes.
const QUERY_NODES: usize = 8;

impl Expr {
    /// Counts its nodes, including those of its subqueries.
    pub fn nodes(&self) -> usize {
        let mut nodes = 0;
        self.walk(&mut |e| {
            nodes += if let ExprKind::Subquery(subquery) = &e.kind { 1 + subquery.query.nodes() } else { 1 };
        });
        nodes
    }
}

impl Query {
    /// Counts its nodes, including those of the queries inside it. Each column of a FROM item is one.
    pub fn nodes(&self) -> usize {
        let mut nodes = 0;
        self.for_each_query(0, &mut |query, _| {
            nodes += QUERY_NODES + query.ranges.iter().map(|entry| entry.columns.len()).sum::<usize>();
            query.for_each_expr(&mut |e| e.walk(&mut |_| nodes += 1));
        });
        nodes
    }
}

/// Whether values may replace their references, given the number of references to each.
pub fn can_substitute<'e>(values: impl IntoIterator<Item = (&'e Expr, usize)>) -> bool {
    let mut copied = 0;
    values.into_iter().filter(|(_, uses)| *uses > 0).all(|(value, uses)| {
        if uses > 1 {
            copied += (uses - 1) * (value.nodes() - 1);
        }
        copied <= MAX_COPIED_NODES && value.size().0 <= MAX_SUBSTITUTED_LEVELS
    })
}
