//! Expressions that can fail, taken apart into operators over columns. Each part is computed for exactly the rows for
//! which PostgreSQL computes it.

use super::expr::{columns_of, is_deep};
use super::{Lowerer, Scope};
use crate::column::arrow_type;
use crate::guarded::{Chain, guarded};
use crate::vector::Failure;
use datafusion::logical_expr::Expr as DfExpr;
use sql_catalog::ir::{BoolTest, Expr, ExprKind, rewrite};
use sql_plan::plan::has_volatile;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

impl Lowerer {
    /// `None`: it is to be computed row by row. So are calls with effects, which keep their order that way.
    pub(super) fn columnwise(&self, e: &Expr, scope: &Scope) -> Result<Option<DfExpr>> {
        if scope.is_one_row || is_deep(e) || has_volatile(e) || columns_of(e).is_empty() {
            return Ok(None);
        }
        match &e.kind {
            ExprKind::And(items) => self.chain(e, Chain::And, items, scope),
            ExprKind::Or(items) => self.chain(e, Chain::Or, items, scope),
            ExprKind::Coalesce(items) => self.chain(e, Chain::Coalesce, items, scope),
            ExprKind::Case { operand: None, arms, otherwise } => {
                let case = self.case(e.ty, arms, otherwise.as_deref(), scope, Failure::Possible)?;
                case.map(|case| unoptimized(e, Chain::Coalesce, &[case], scope)).transpose()
            }
            ExprKind::Case { .. } | ExprKind::NullIf { .. } => match as_searched_case(e)? {
                Some(case) => self.columnwise(&case, scope),
                None => Ok(None),
            },
            ExprKind::BoolTest { arg, test } => Ok(Some(tested(self.expr(arg, scope)?, *test))),
            ExprKind::ArrayOp { operator, all: true, left, array, .. } => {
                // The optimizer joins lists over one value without a thought for its being null.
                let registry = Registry::get();
                let equality = registry.operator(*operator).and_then(|row| registry.operator(row.negator));
                let list = self.in_list(equality, left, array, scope, Failure::Possible)?;
                list.map(|list| unoptimized(e, Chain::Coalesce, &[!list], scope)).transpose()
            }
            _ => self.operator(e, scope, Failure::Possible),
        }
    }

    fn chain(&self, whole: &Expr, chain: Chain, items: &[Expr], scope: &Scope) -> Result<Option<DfExpr>> {
        if items.iter().any(|item| arrow_type(item.ty.oid) != arrow_type(whole.ty.oid)) {
            return Ok(None);
        }
        let operands = items.iter().map(|item| self.expr(item, scope)).collect::<Result<Vec<_>>>()?;
        unoptimized(whole, chain, &operands, scope).map(Some)
    }
}

/// The operands of `whole`, computed as they are written.
fn unoptimized(whole: &Expr, chain: Chain, operands: &[DfExpr], scope: &Scope) -> Result<DfExpr> {
    let mut columns = vec![];
    for column in columns_of(whole) {
        let found = scope.get(column)?;
        let typed = (found.column.clone(), found.ty.oid);
        if !columns.contains(&typed) {
            columns.push(typed);
        }
    }
    guarded(chain, operands, columns, whole.ty.oid)
}

fn tested(value: DfExpr, test: BoolTest) -> DfExpr {
    match test {
        BoolTest::True => value.is_true(),
        BoolTest::NotTrue => value.is_not_true(),
        BoolTest::False => value.is_false(),
        BoolTest::NotFalse => value.is_not_false(),
        BoolTest::Unknown => value.is_null(),
        BoolTest::NotUnknown => value.is_not_null(),
    }
}

/// A simple CASE or a NULLIF with its operand written wherever it is read. Not of one inside another, where the copies would
/// multiply.
fn as_searched_case(e: &Expr) -> Result<Option<Expr>> {
    let repeats =
        |e: &Expr| matches!(e.kind, ExprKind::Case { operand: Some(_), .. } | ExprKind::NullIf { .. });
    let (arms, otherwise) = match &e.kind {
        ExprKind::Case { operand: Some(operand), arms, otherwise } if !rewrite::any(operand, &repeats) => {
            let mut arms = arms.clone();
            for (condition, _) in &mut arms {
                rewrite::replace(condition, &mut |part| {
                    Ok(match part.kind {
                        ExprKind::CaseOperand => Some((**operand).clone()),
                        ExprKind::Case { operand: Some(_), .. } => Some(part.clone()),
                        _ => None,
                    })
                })?;
            }
            (arms, otherwise.clone())
        }
        ExprKind::NullIf { function, left, right } if !rewrite::any(left, &repeats) => {
            let Some(equality) = Registry::get().equality(*function) else { return Ok(None) };
            let args = vec![(**left).clone(), (**right).clone()];
            let equal = ExprKind::Call { function: *function, operator: equality.oid, args };
            let arm = (Expr::new(equal, TypeRef::of(Oid::BOOL)), Expr::constant(Datum::Null, e.ty));
            (vec![arm], Some(left.clone()))
        }
        _ => return Ok(None),
    };
    Ok(Some(Expr::new(ExprKind::Case { operand: None, arms, otherwise }, e.ty)))
}
