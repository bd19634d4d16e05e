//! Selectivity estimates: the fraction of a table's rows for which predicates are true.

use super::{Contents, EQUAL, OTHER, UNEQUAL, range_of};
use crate::expr::compile;
use crate::plan::table_read::{comparable, depends_on_rows, has_volatile};
use crate::table::{IndexPart, IndexSource};
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{CastKind, Expr, ExprKind, rewrite};
use sql_catalog::statistics::{ColumnStatistics, Equality};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::types::datetime::MICROS_PER_DAY;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Of a longer OR, so many arms represent all. ORMs write hundreds of one shape.
const MAX_ESTIMATED_ARMS: usize = 16;

/// What predicates say of one column's values.
struct ColumnRestrictions<'e> {
    /// The narrowest one.
    equal: Option<Equality>,
    lower: Bound<Datum>,
    upper: Bound<Datum>,
    others: Vec<&'e Expr>,
}

impl Contents<'_> {
    /// `predicates` are over the table alone. Those of one column are estimated together; columns count as independent, but for
    /// what CREATE STATISTICS has found.
    pub(crate) fn share_passing(&self, predicates: &[&Expr]) -> f64 {
        let (mut by_column, mut share) = (BTreeMap::<i16, Vec<&Expr>>::new(), 1.0);
        for predicate in predicates.iter().copied() {
            let own = self.share_by_index(predicate).or_else(|| self.share_of_arrays(predicate));
            if let Some(own) = own.or_else(|| self.share_by_terms(predicate)) {
                share *= own;
                continue;
            }
            match only_column(predicate).filter(|column| self.column(*column).is_some()) {
                Some(column) if !has_volatile(predicate) => {
                    by_column.entry(column).or_default().push(predicate)
                }
                _ => share *= self.share_by_shape(predicate),
            }
        }
        let mut equal = vec![];
        for (column, predicates) in by_column {
            let Some(known) = self.column(column) else { continue };
            let restrictions = self.restrictions(known, column, &predicates);
            match restrictions.equal {
                Some(own) => equal.push(own),
                None => share *= self.share_of_column(known, &restrictions),
            }
        }
        share * self.share_together(&equal)
    }

    /// Of a comparison with an expression that an index holds.
    fn share_by_index(&self, predicate: &Expr) -> Option<f64> {
        self.statistics.as_ref().filter(|known| !known.expressions.is_empty())?;
        let ExprKind::Call { operator, args, .. } = &predicate.kind else { return None };
        let [operand, value] = &args[..] else { return None };
        let range = range_of(operand)
            .filter(|_| !depends_on_rows(value) && comparable(operand.ty.oid, value.ty.oid))?;
        let known = self.codec.indexes.iter().find_map(|index| {
            let holds = |part: &IndexPart| matches!(&part.source, IndexSource::Expression(own) if own.is(operand, range));
            self.expression(index, index.parts.iter().position(holds)?)
        })?;
        match (operator_name(*operator), self.value_of(value)) {
            ("=", value) => Some(known.share_equal(value.as_ref(), self.rows)),
            ("<" | "<=", Some(value)) => {
                known.share_between(Bound::Unbounded, Bound::Included(&value), self.rows)
            }
            (">" | ">=", Some(value)) => {
                known.share_between(Bound::Included(&value), Bound::Unbounded, self.rows)
            }
            _ => None,
        }
    }

    fn restrictions<'e>(
        &self,
        known: &ColumnStatistics,
        column: i16,
        predicates: &[&'e Expr],
    ) -> ColumnRestrictions<'e> {
        let mut restrictions = ColumnRestrictions {
            equal: None,
            lower: Bound::Unbounded,
            upper: Bound::Unbounded,
            others: vec![],
        };
        let ty = self.codec.column_type(column as usize - 1).oid;
        for predicate in predicates.iter().copied() {
            let mut is_equal = |share: f64, value| {
                if restrictions.equal.as_ref().is_none_or(|own| share < own.share) {
                    restrictions.equal = Some(Equality { column, share, value });
                }
            };
            let has_lower = !matches!(restrictions.lower, Bound::Unbounded);
            let has_upper = !matches!(restrictions.upper, Bound::Unbounded);
            match comparison(predicate, ty)
                .map(|(op, value)| (op, self.value_of(value).map(|it| as_column(it, ty))))
            {
                Some(("=", value)) => is_equal(known.share_equal(value.as_ref(), self.rows), value),
                Some(("in", list)) => is_equal(self.share_listed(known, list.as_ref()), None),
                Some((">", Some(value))) if !has_lower => restrictions.lower = Bound::Excluded(value),
                Some((">=", Some(value))) if !has_lower => restrictions.lower = Bound::Included(value),
                Some(("<", Some(value))) if !has_upper => restrictions.upper = Bound::Excluded(value),
                Some(("<=", Some(value))) if !has_upper => restrictions.upper = Bound::Included(value),
                _ => restrictions.others.push(predicate),
            }
        }
        restrictions
    }

    fn share_of_column(&self, known: &ColumnStatistics, restrictions: &ColumnRestrictions<'_>) -> f64 {
        let between = match (restrictions.lower.as_ref(), restrictions.upper.as_ref()) {
            (Bound::Unbounded, Bound::Unbounded) => 1.0,
            (lower, upper) => known.share_between(lower, upper, self.rows).unwrap_or(UNEQUAL),
        };
        if restrictions.others.is_empty() {
            return between;
        }
        let equal_to = restrictions.others.iter().filter_map(|e| self.single_values(e)).min();
        let compiled =
            restrictions.others.iter().map(|e| compile(e, &|_| Some(0)).ok()).collect::<Option<Vec<_>>>();
        let tested = compiled.and_then(|all| {
            known.share_passing(self.rows, equal_to, |value| {
                let row = std::slice::from_ref(value);
                all.iter().try_fold(true, |passes, next| Ok(passes && next.passes(self.eval, row)?))
            })
        });
        between
            * tested.unwrap_or_else(|| restrictions.others.iter().map(|e| self.share_by_shape(e)).product())
    }

    fn share_by_shape(&self, predicate: &Expr) -> f64 {
        let of = |part: &Expr| self.share_passing(&conjuncts_of(part));
        if let Some(values) = self.single_values(predicate) {
            return (EQUAL * values as f64).min(1.0);
        }
        match &predicate.kind {
            ExprKind::And(_) => of(predicate),
            ExprKind::Or(any) => {
                let arms = any.iter().step_by(any.len().div_ceil(MAX_ESTIMATED_ARMS).max(1));
                let represented = any.len() as f64 / arms.len().max(1) as f64;
                1.0 - arms.map(|arm| 1.0 - of(arm)).product::<f64>().powf(represented)
            }
            ExprKind::Not(inner) => 1.0 - of(inner),
            ExprKind::Call { operator, .. } => match operator_name(*operator) {
                "<" | "<=" | ">" | ">=" => UNEQUAL,
                "<>" => 1.0 - EQUAL,
                _ => OTHER,
            },
            ExprKind::RowCompare { .. } => UNEQUAL,
            _ => OTHER,
        }
    }

    /// How many values an equality, or a list of them, names.
    fn single_values(&self, e: &Expr) -> Option<usize> {
        match &e.kind {
            ExprKind::Call { operator, .. } if operator_name(*operator) == "=" => Some(1),
            ExprKind::ArrayOp { operator, all: false, array, .. } if operator_name(*operator) == "=" => {
                match self.value_of(array) {
                    Some(Datum::Array(list)) => Some(list.items.len()),
                    _ => Some(1),
                }
            }
            _ => None,
        }
    }

    pub(super) fn value_of(&self, e: &Expr) -> Option<Datum> {
        if depends_on_rows(e) {
            return None;
        }
        self.value(&compile(e, &|_| None).ok()?)
    }
}

fn operator_name(operator: Oid) -> &'static str {
    Registry::get().operator(operator).map_or("", |row| row.name)
}

/// The column of the table that a predicate reads, if it reads no other.
fn only_column(predicate: &Expr) -> Option<i16> {
    let mut first = None;
    predicate.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind {
            first = first.or(Some(column.column));
        }
    });
    let is_other = |e: &Expr| matches!(&e.kind, ExprKind::Column(column) if Some(column.column) != first);
    first.filter(|_| !rewrite::any(predicate, &is_other))
}

/// `column op value` with a value that compares as those of the column's type `ty`; the op of `= ANY` is "in".
fn comparison(predicate: &Expr, ty: Oid) -> Option<(&'static str, &Expr)> {
    let (op, value, of_value) = match &predicate.kind {
        ExprKind::Call { operator, args, .. } => match (&args[..], operator_name(*operator)) {
            ([left, right], op) if is_column(left) => (op, right, right.ty.oid),
            ([left, right], op) if is_column(right) => {
                let sides = [("=", "="), ("<", ">"), ("<=", ">="), (">", "<"), (">=", "<=")];
                (sides.into_iter().find(|(own, _)| *own == op)?.1, left, left.ty.oid)
            }
            _ => return None,
        },
        ExprKind::ArrayOp { operator, all: false, left, array, .. }
            if operator_name(*operator) == "=" && is_column(left) =>
        {
            // An array of a user-defined type is compared with that type only.
            ("in", &**array, Registry::get().type_by_oid(array.ty.oid).map_or(ty, |row| row.elem))
        }
        _ => return None,
    };
    // As in `day < date '2025-01-01' + interval '1 month'`.
    let is_bound_of_day =
        (ty, of_value) == (Oid::DATE, Oid::TIMESTAMP) && matches!(op, "<" | "<=" | ">" | ">=");
    ((comparable(ty, of_value) || is_bound_of_day) && !depends_on_rows(value)).then_some((op, value))
}

/// A value that `comparison` has found, as the statistics of a column of type `ty` have it.
fn as_column(value: Datum, ty: Oid) -> Datum {
    match value {
        Datum::Timestamp(at) if ty == Oid::DATE => Datum::Date(at.div_euclid(MICROS_PER_DAY) as i32),
        other => other,
    }
}

fn is_column(e: &Expr) -> bool {
    match &e.kind {
        ExprKind::Column(_) => true,
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => is_column(arg),
        _ => false,
    }
}
