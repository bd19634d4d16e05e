//! A FULL JOIN is the whole FROM of its query, and each side is one item. No predicate can then move below it by mistake.

use sql_catalog::ir::{FromIndex, FromItem, JoinKind, Query};
use sql_types::Result;

use crate::plan::pull_up::enclose;

/// Makes subqueries of a query's full joins, or of the sides if there is nothing else in FROM. Returns whether that is so.
pub(super) fn isolate(query: &mut Query) -> Result<bool> {
    let is_whole = matches!(&query.from[..], [FromItem::Join { kind: JoinKind::Full, .. }]);
    loop {
        // The range of the new subquery is the next one.
        let next = FromItem::Range(FromIndex(query.ranges.len() as u32));
        let found = query.from.iter_mut().find_map(if is_whole { joined_side } else { full_join });
        let Some(item) = found else { return Ok(is_whole) };
        let from = vec![std::mem::replace(item, next)];
        enclose(query, Query { from, ..Query::default() })?;
    }
}

pub(super) fn has_full_join(query: &mut Query) -> bool {
    query.from.iter_mut().any(|item| full_join(item).is_some())
}

fn joined_side(item: &mut FromItem) -> Option<&mut FromItem> {
    let FromItem::Join { left, right, .. } = item else { return None };
    [&mut **left, &mut **right].into_iter().find(|side| matches!(side, FromItem::Join { .. }))
}

fn full_join(item: &mut FromItem) -> Option<&mut FromItem> {
    match item {
        FromItem::Range(_) => None,
        FromItem::Join { kind: JoinKind::Full, .. } => Some(item),
        FromItem::Join { left, right, .. } => full_join(left).or_else(|| full_join(right)),
    }
}
