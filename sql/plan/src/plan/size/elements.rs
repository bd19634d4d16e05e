//! Selectivity of `@>`, `&&` and `= ANY` on an array column, from the statistics of its elements.

use sql_catalog::ir::{Expr, ExprKind};
use sql_catalog::statistics::TARGET;
use sql_types::registry::Registry;
use sql_types::types::Datum;

use super::Contents;
use crate::table::Operator;

impl Contents<'_> {
    /// `None`: it is another predicate, or nothing is known.
    pub(super) fn share_of_arrays(&self, predicate: &Expr) -> Option<f64> {
        let position = |e: &Expr| match &e.kind {
            ExprKind::Column(column) => usize::try_from(column.column - 1).ok(),
            _ => None,
        };
        let registry = Registry::get();
        match &predicate.kind {
            ExprKind::Call { operator, args, .. } => {
                let [left, right] = &args[..] else { return None };
                let (column, test, operand) = match (registry.operator(*operator)?.name, position(left)) {
                    ("@>", Some(column)) => (column, Operator::Contains, right),
                    ("&&", Some(column)) => (column, Operator::Overlaps, right),
                    ("<@", None) => (position(right)?, Operator::Contains, left),
                    ("&&", None) => (position(right)?, Operator::Overlaps, left),
                    _ => return None,
                };
                self.share_by_elements(column, test, &self.value_of(operand)?)
            }
            ExprKind::ArrayOp { operator, all: false, left, array, .. }
                if registry.operator(*operator)?.name == "=" =>
            {
                let column = position(array)?;
                self.share_by_elements(
                    column,
                    Operator::Contains,
                    &Datum::array(left.ty.oid, vec![self.value_of(left)?]),
                )
            }
            _ => None,
        }
    }

    /// Of the column at a position. The operand's elements count as independent.
    pub(super) fn share_by_elements(&self, column: usize, test: Operator, operand: &Datum) -> Option<f64> {
        let known = self.statistics.as_ref()?.columns.get(&(column as i16 + 1))?.elements.as_ref()?;
        let Datum::Array(operand) = operand else { return None };
        if operand.element != known.values.ty.oid || operand.items.len() > TARGET {
            return None;
        }
        let shares = operand
            .items
            .iter()
            .filter(|item| !item.is_null())
            .map(|item| known.share_containing(item, self.rows));
        match test {
            Operator::Contains => Some(shares.product()),
            Operator::Overlaps => Some(1.0 - shares.map(|share| 1.0 - share).product::<f64>()),
            _ => None,
        }
    }
}
