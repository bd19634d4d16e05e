//! Constant folding for one execution, and the constants that it lets scans compare with.

use sql_catalog::ir::{CastKind, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, rewrite};
use sql_plan::expr::{FoldScope, fold_value};
use sql_plan::plan::ZONE_CHANGE_DAYS;
use sql_types::registry::Registry;
use sql_types::types::datetime::{MICROS_PER_DAY, zone};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::Lowerer;

impl Lowerer {
    /// Unlike the row executor's folding, this keeps the operands of conditionals: `grouping_sets::keep_keys_apart` relies on that.
    pub(super) fn fold(&self, e: &mut Expr) {
        fold_value(e, &self.env.eval(&self.client), FoldScope::Execution(self.statement));
    }

    /// A constant date or timestamp as a timestamp of another type, if all values of that type compare with both alike.
    pub(super) fn as_timestamp(&self, constant: &Expr, ty: Oid) -> Option<Datum> {
        let ExprKind::Const(value) = &constant.kind else { return None };
        let is_exact = match (value, constant.ty.oid, ty) {
            (_, Oid::DATE, Oid::TIMESTAMP | Oid::TIMESTAMPTZ) | (_, Oid::TIMESTAMP, Oid::TIMESTAMPTZ) => true,
            // Near a change of the zone's offset, local times are not in the order of their instants.
            (Datum::Timestamp(at), Oid::TIMESTAMPTZ, Oid::TIMESTAMP) => {
                let (eval, margin) = (self.env.eval(&[]), ZONE_CHANGE_DAYS * MICROS_PER_DAY);
                let around = [at.checked_sub(margin)?, *at, at.checked_add(margin)?];
                let [before, now, after] = around.map(|at| zone::offset_at(&eval.call.fmt.time_zone, at));
                before == now && now == after
            }
            _ => false,
        };
        let kind =
            CastKind::Function(Registry::get().cast(constant.ty.oid, ty).filter(|_| is_exact)?.function);
        let mut cast = Expr::new(
            ExprKind::Cast { kind, arg: Box::new(constant.clone()), explicit: true },
            TypeRef::of(ty),
        );
        self.fold(&mut cast);
        if let ExprKind::Const(value) = cast.kind { Some(value) } else { None }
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
