//! Comparisons of a filter with the first columns of a key.

use super::{Chooser, Part, comparable, depends_on_rows};
use crate::Result;
use crate::expr::compile;
use crate::ir::{Expr, ExprKind, RowCompareOp};
use crate::plan::access::{Bound, Edge, Inclusive, RangeBound};
use crate::registry::{Registry, TypeKind};

/// A conjunct `operand op value` with a value that needs no row.
#[derive(Clone)]
pub(super) struct Comparison<'e> {
    pub(super) conjunct: usize,
    operand: &'e Expr,
    op: Op,
    value: &'e Expr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Op {
    Eq,
    Lt,
    Le,
    Gt,
    Ge,
}

/// A conjunct `(operand, …) op (value, …)` with values that need no row.
struct RowComparison<'e> {
    operands: &'e [Expr],
    op: Op,
    values: &'e [Expr],
}

impl Op {
    /// As the other side sees it.
    fn flipped(self) -> Op {
        match self {
            Op::Eq => Op::Eq,
            Op::Lt => Op::Gt,
            Op::Le => Op::Ge,
            Op::Gt => Op::Lt,
            Op::Ge => Op::Le,
        }
    }

    fn inclusive(self) -> Inclusive {
        if matches!(self, Op::Le | Op::Ge) { Inclusive::Yes } else { Inclusive::No }
    }
}

impl RangeBound {
    /// The end that a comparison sets, if nothing has set it.
    fn free_end(&mut self, op: Op) -> Option<&mut Option<Edge>> {
        let end = match op {
            Op::Gt | Op::Ge => &mut self.lower,
            Op::Lt | Op::Le => &mut self.upper,
            Op::Eq => return None,
        };
        end.is_none().then_some(end)
    }
}

impl Chooser<'_> {
    pub(super) fn comparisons(&self) -> Vec<Comparison<'_>> {
        self.conjuncts.iter().enumerate().filter_map(|(i, e)| self.comparison(i, e)).collect()
    }

    pub(super) fn comparison<'e>(&self, conjunct: usize, expr: &'e Expr) -> Option<Comparison<'e>> {
        let ExprKind::Call { operator, args, .. } = &expr.kind else { return None };
        let [left, right] = &args[..] else { return None };
        let row = Registry::get().operator(*operator)?;
        let op = match row.name {
            "=" => Op::Eq,
            "<" => Op::Lt,
            "<=" => Op::Le,
            ">" => Op::Gt,
            ">=" => Op::Ge,
            _ => return None,
        };
        let (operand, op, value) = match (depends_on_rows(left), depends_on_rows(right)) {
            (true, false) => (left, op, right),
            (false, true) => (right, op.flipped(), left),
            _ => return None,
        };
        let fits = comparable(self.type_of(operand), value.ty.oid);
        fits.then_some(Comparison { conjunct, operand, op, value })
    }

    /// The longest equality prefix, then a range on the columns behind it; and the conjuncts that this guarantees,
    /// those of the prefix first, one per column.
    pub(super) fn range(
        &self,
        parts: &[Part<'_>],
        comparisons: &[Comparison<'_>],
    ) -> Result<(RangeBound, Vec<usize>)> {
        let mut range = RangeBound::default();
        let mut consumed = vec![];
        for (at, part) in parts.iter().enumerate() {
            if let Some(eq) = comparisons.iter().find(|c| c.op == Op::Eq && self.is(c.operand, part)) {
                range.equal.push(bound(eq.value, part)?);
                consumed.push(eq.conjunct);
                continue;
            }
            let mut equalities = comparisons.iter().filter(|c| c.op == Op::Eq);
            if let Some((eq, collation)) =
                equalities.find_map(|c| Some((c, self.collation_of(c.operand, part)?)))
            {
                range.equal.push(bound(&eq.value.clone().collation_key(collation), part)?);
                consumed.push(eq.conjunct);
                continue;
            }
            if !part.is_in_order() {
                break;
            }
            self.row_edges(&parts[at..], &mut range, &mut consumed)?;
            for c in comparisons.iter().filter(|c| self.is(c.operand, part)) {
                if let Some(end) = range.free_end(c.op) {
                    *end = Some(Edge { values: vec![bound(c.value, part)?], inclusive: c.op.inclusive() });
                    consumed.push(c.conjunct);
                }
            }
            for (conjunct, _) in
                self.conjuncts.iter().enumerate().filter(|(_, e)| self.restricts_to_value(e, part))
            {
                range.present = Some(part.order);
                consumed.push(conjunct);
            }
            break;
        }
        Ok((range, consumed))
    }

    /// Whether a conjunct is `column IS NOT NULL`; a composite value has a meaning of its own for that.
    fn restricts_to_value(&self, conjunct: &Expr, part: &Part<'_>) -> bool {
        let ExprKind::IsNull { arg, negated: true } = &conjunct.kind else { return false };
        let plain = Registry::get().type_by_oid(part.ty).is_some_and(|row| row.kind == TypeKind::Base);
        plain && !part.never_null && self.is(arg, part)
    }

    /// Ends of the range that comparisons of rows set: `(a, b) > (1, 2)` over columns that follow each other.
    fn row_edges(&self, parts: &[Part<'_>], range: &mut RangeBound, consumed: &mut Vec<usize>) -> Result<()> {
        for (conjunct, expr) in self.conjuncts.iter().enumerate() {
            let Some(RowComparison { operands, op, values }) = row_comparison(expr) else { continue };
            let fits = |((operand, value), part): &((&Expr, &Expr), &Part<'_>)| {
                self.is(operand, part)
                    && comparable(self.type_of(operand), value.ty.oid)
                    && part.is_in_order()
                    && part.order.sort == parts[0].order.sort
            };
            let fitting = operands.iter().zip(values).zip(parts).take_while(fits);
            let found = fitting.map(|((_, value), part)| bound(value, part)).collect::<Result<Vec<_>>>()?;
            if found.is_empty() {
                continue;
            }
            let Some(end) = range.free_end(op) else { continue };
            // Rows that are equal as far as the columns go may pass. Nulls behind the first column lie in the range,
            // and do not pass.
            let whole = found.len() == operands.len();
            if whole && parts[1..found.len()].iter().all(|part| part.never_null) {
                consumed.push(conjunct);
            }
            let inclusive = if whole { op.inclusive() } else { Inclusive::Yes };
            *end = Some(Edge { values: found, inclusive });
        }
        Ok(())
    }
}

fn row_comparison(expr: &Expr) -> Option<RowComparison<'_>> {
    let ExprKind::RowCompare { op, left, right, .. } = &expr.kind else { return None };
    let op = match op {
        RowCompareOp::Lt => Op::Lt,
        RowCompareOp::Le => Op::Le,
        RowCompareOp::Gt => Op::Gt,
        RowCompareOp::Ge => Op::Ge,
        RowCompareOp::Eq | RowCompareOp::Ne => return None,
    };
    match (left.iter().any(depends_on_rows), right.iter().any(depends_on_rows)) {
        (_, false) => Some(RowComparison { operands: left, op, values: right }),
        (false, true) => Some(RowComparison { operands: right, op: op.flipped(), values: left }),
        (true, true) => None,
    }
}

pub(super) fn bound(value: &Expr, part: &Part<'_>) -> Result<Bound> {
    Ok(Bound { value: compile(value, &|_| None)?, ty: part.ty, order: part.order })
}
