//! Outer joins that DataFusion's joins cannot express become lateral subqueries: `a LEFT JOIN b ON p` is
//! `a LEFT JOIN LATERAL (SELECT … FROM b WHERE p) ON true`.

use super::lateral::is_lateral;
use sql_catalog::ir::{Expr, ExprKind, FromIndex, FromItem, JoinKind, Query, rewrite};
use sql_plan::plan::{enclose, expand_joins, waits};
use sql_types::Result;
use std::mem::{replace, swap};

/// Rewrites the joins whose nullable side is a join with a lateral reference, or whose condition has a subquery over both sides
/// or a call that waits.
pub(super) fn enclose_dependent_joins(query: &mut Query) -> Result<()> {
    for at in 0..query.from.len() {
        while let Some(side) = dependent_side(&query.from[at], query)? {
            expand_joins(query)?;
            let next = FromIndex(query.ranges.len() as u32);
            let inner = take_side(&mut query.from[at], &side, next).expect("the side was found in this item");
            enclose(query, inner)?;
        }
    }
    Ok(())
}

/// The ranges of the nullable side of the outermost such join.
fn dependent_side(item: &FromItem, query: &Query) -> Result<Option<Vec<FromIndex>>> {
    let FromItem::Join { kind, left, right, on, .. } = item else { return Ok(None) };
    if matches!(kind, JoinKind::Left | JoinKind::Right) {
        let side: &FromItem = if *kind == JoinKind::Left { right } else { left };
        let is_lateral_join = matches!(side, FromItem::Join { .. }) && is_lateral(side, query)?;
        let stays = |range: &FromIndex| {
            query.lock_on(*range).is_some() || query.samples.iter().any(|sample| sample.range == *range)
        };
        let is_dependent = is_lateral_join
            || on.iter().any(waits)
            || has_subquery_over_both(item)
            || has_subquery_over_both(side);
        if is_dependent && !ranges(side).iter().any(stays) {
            return Ok(Some(ranges(side)));
        }
    }
    Ok(dependent_side(left, query)?.or(dependent_side(right, query)?))
}

fn has_subquery_over_both(item: &FromItem) -> bool {
    let FromItem::Join { left, right, on: Some(on), .. } = item else { return false };
    rewrite::any(on, &|e| matches!(e.kind, ExprKind::Subquery(_)) && reads(e, left) && reads(e, right))
}

fn reads(e: &Expr, item: &FromItem) -> bool {
    let (ranges, mut found) = (ranges(item), false);
    e.walk_deep(&mut |e, depth| {
        found |= matches!(e.kind, ExprKind::Column(c) if c.levels_up == depth && ranges.contains(&c.range));
    });
    found
}

/// Puts the range `next` in place of the side with these ranges. Returns that side, filtered by its join's condition.
fn take_side(item: &mut FromItem, side: &[FromIndex], next: FromIndex) -> Option<Query> {
    let FromItem::Join { kind, left, right, on, .. } = item else { return None };
    if ranges(left) == side {
        *kind = JoinKind::Left;
        swap(left, right);
    }
    if ranges(right) != side {
        return take_side(left, side, next).or_else(|| take_side(right, side, next));
    }
    let from = vec![replace(&mut **right, FromItem::Range(next))];
    Some(Query { from, filter: on.take(), ..Query::default() })
}

fn ranges(item: &FromItem) -> Vec<FromIndex> {
    let mut all = vec![];
    item.add_ranges(&mut all);
    all
}
