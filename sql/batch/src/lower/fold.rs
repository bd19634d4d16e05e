//! Constant expressions become their values, so that scans and joins can compare with them. One that ends in an error stays:
//! the error is due only when a row requests it.

use super::Lowerer;
use crate::expr::compile;
use crate::ir::{
    Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite, SessionValue, rewrite,
};
use crate::{Oid, Result};

impl Lowerer {
    /// Replaces a call or cast of constants, and CURRENT_DATE and its like; operands come before what uses them.
    pub(super) fn fold(&self, e: &mut Expr) {
        let foldable = match &e.kind {
            ExprKind::Call { function, .. } => *function < Oid::FIRST_USER,
            ExprKind::Cast { .. } | ExprKind::Array { .. } => true,
            // An index may have been computed for another role, and has to be recognized by its expression.
            ExprKind::Session(value) => {
                !matches!(value, SessionValue::CurrentUser | SessionValue::CurrentRole | SessionValue::User)
            }
            _ => false,
        };
        let mut constant = foldable;
        e.for_each_child(&mut |child| constant &= matches!(child.kind, ExprKind::Const(_)));
        if !constant || !self.properties(e).before(self.statement).allows(Rewrite::Move) {
            return;
        }
        let value = compile(e, &|_| None).and_then(|c| c.eval(&self.env.eval(&self.client), &[]));
        if let Ok(value) = value {
            e.kind = ExprKind::Const(value);
        }
    }

    /// Gives predicates the values of the functions in FROM that have been folded. In `FROM t, to_tsquery('a') q WHERE words @@ q`,
    /// the scan can then use an index.
    pub(super) fn fold_function_items(&self, query: &mut Query) -> Result<()> {
        let (mut ranges, mut predicates) = (vec![], Vec::from_iter(&mut query.filter));
        for item in &mut query.from {
            add_inner_joined(item, &mut ranges, &mut predicates);
        }
        for range in ranges {
            let FromKind::Functions { calls, .. } = &query.ranges[range.0 as usize].kind else { continue };
            let [only] = &calls[..] else { continue };
            let (ExprKind::Const(value), false) = (&only.call.kind, only.spread) else { continue };
            for predicate in &mut predicates {
                rewrite::expr(predicate, 0, &mut |e, depth| {
                    if matches!(e.kind, ExprKind::Column(c) if (c.levels_up, c.range, c.column) == (depth, range, 1))
                    {
                        e.kind = ExprKind::Const(value.clone());
                    }
                    self.fold(e);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
}

/// Adds the ranges that every row of an item has a row of, and the conditions of their inner joins.
fn add_inner_joined<'q>(
    item: &'q mut FromItem,
    ranges: &mut Vec<FromIndex>,
    conditions: &mut Vec<&'q mut Expr>,
) {
    match item {
        FromItem::Range(range) => ranges.push(*range),
        FromItem::Join { kind: JoinKind::Inner | JoinKind::Cross, left, right, on, .. } => {
            conditions.extend(on);
            add_inner_joined(left, ranges, conditions);
            add_inner_joined(right, ranges, conditions);
        }
        FromItem::Join { kind: JoinKind::Left, left, .. } => add_inner_joined(left, ranges, conditions),
        FromItem::Join { .. } => {}
    }
}
