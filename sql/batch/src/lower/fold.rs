//! Constant expressions become their values, so that scans and joins can compare with them. One that ends in an error stays:
//! the error is due only when a row requests it.

use sql_catalog::ir::{
    CastKind, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite, SessionValue, rewrite,
};
use sql_plan::expr::compile;
use sql_plan::plan::ZONE_CHANGE_DAYS;
use sql_types::registry::Registry;
use sql_types::types::datetime::{MICROS_PER_DAY, zone};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::Lowerer;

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
