//! What all arms of an OR imply becomes a conjunct of its own, which can be a join key or an index bound:
//! `(k AND a) OR (k AND b)` is `k AND (a OR b)`, and `(t.x = 1 AND u.y = 2) OR (t.x = 3 AND u.y = 4)` implies `t.x = 1 OR t.x = 3`.

use sql_bind::bind::{conjuncts_of, same_expr};
use sql_catalog::ir::{Expr, ExprKind, FromIndex, FromItem, Query, Rewrite, rewrite};
use sql_types::Oid;
use sql_types::types::TypeRef;

use crate::plan::nested::all_of;

/// Conjuncts of the first arm that are looked for in the others.
const MAX_CANDIDATES: usize = 32;

pub(in crate::plan) fn factor_disjunctions(query: &mut Query) {
    factor(&mut query.filter);
    query.from.iter_mut().for_each(factor_joins);
}

fn factor_joins(item: &mut FromItem) {
    if let FromItem::Join { left, right, on, .. } = item {
        factor(on);
        factor_joins(left);
        factor_joins(right);
    }
}

pub(in crate::plan) fn factor(predicate: &mut Option<Expr>) {
    let written: Vec<&Expr> = predicate.iter().flat_map(conjuncts_of).collect();
    let factored: Vec<Option<Vec<Expr>>> = written.iter().map(|e| factors(e, &written)).collect();
    if factored.iter().any(Option::is_some) {
        let new = written.iter().zip(factored).flat_map(|(e, new)| new.unwrap_or_else(|| vec![(*e).clone()]));
        *predicate = all_of(new.collect());
    }
}

/// The conjuncts that replace one of `written`; `None`: it stays.
fn factors(e: &Expr, written: &[&Expr]) -> Option<Vec<Expr>> {
    let ExprKind::Or(arms) = &e.kind else { return None };
    let mut arms: Vec<Vec<&Expr>> = arms.iter().map(conjuncts_of).collect();
    let first = arms.first().filter(|_| arms.iter().any(|arm| arm.len() > 1))?;
    let candidates: Vec<&Expr> = first.iter().copied().filter(|e| can_move(e)).take(MAX_CANDIDATES).collect();
    let is_common = |e: &&Expr| arms.iter().all(|arm| arm.iter().any(|own| same_expr(own, e)));
    let mut found: Vec<Expr> = candidates.iter().copied().filter(is_common).cloned().collect();
    arms.iter_mut().for_each(|arm| arm.retain(|own| !found.iter().any(|common| same_expr(own, common))));
    // An arm with nothing left makes the OR true.
    let Some(rest) = any_of(&arms, &|_| true) else { return Some(found) };
    if only_range(&rest).is_none() {
        let mut ranges: Vec<FromIndex> = candidates.into_iter().filter_map(only_range).collect();
        ranges.sort_unstable();
        ranges.dedup();
        let of_range = |range| any_of(&arms, &|e| only_range(e) == Some(range) && can_move(e));
        let is_new = |new: &Expr| !written.iter().take(MAX_CANDIDATES).any(|e| same_expr(e, new));
        found.extend(ranges.into_iter().filter_map(of_range).filter(is_new));
    }
    (!found.is_empty()).then(|| found.into_iter().chain([rest]).collect())
}

/// The OR of the arms' conjuncts that are `kept`; `None`: an arm has none.
fn any_of(arms: &[Vec<&Expr>], kept: &dyn Fn(&Expr) -> bool) -> Option<Expr> {
    let arms = arms.iter().map(|arm| all_of(arm.iter().copied().filter(|e| kept(e)).cloned().collect()));
    Some(Expr::new(ExprKind::Or(arms.collect::<Option<_>>()?), TypeRef::of(Oid::BOOL)))
}

fn can_move(e: &Expr) -> bool {
    !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_)))
        && e.properties(None).allows(Rewrite::Unguard)
}

/// The one range of its query that an expression reads.
fn only_range(e: &Expr) -> Option<FromIndex> {
    let (mut first, mut is_only) = (None, true);
    e.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind
            && column.levels_up == 0
        {
            is_only &= *first.get_or_insert(column.range) == column.range;
        }
    });
    first.filter(|_| is_only)
}
