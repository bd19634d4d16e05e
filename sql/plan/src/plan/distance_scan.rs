//! `ORDER BY a <-> b` through an index of bounding boxes. The order is exact, and includes the rows whose distance is null.

use super::select::{is_scalar, wanted_columns};
use super::table_read::{depends_on_rows, slot_of};
use super::terms::{Matcher, TermSearch};
use crate::expr::{Compiled, EvalContext, compile};
use crate::table::{Class, DistanceFunction, DistanceSearch, IndexSource, Search, Side, TableCodec};
use sql_catalog::ir::{Expr, ExprKind, FromIndex, SortKey};
use sql_types::Result;
use sql_types::registry::Registry;
use std::sync::Arc;

#[derive(Debug)]
pub struct DistanceScan {
    /// Position among the table's indexes.
    pub index: usize,
    /// Among the columns of the index.
    pub column: u8,
    /// The sort key, and the same over the table's row.
    pub(super) key: Expr,
    pub distance: Compiled,
    /// Rows without a value, which have no entry, may pass the filter.
    pub has_nulls: bool,
    /// The predicates on the column.
    pub(super) filter: Option<TermSearch>,
    function: DistanceFunction,
    operand: Compiled,
}

impl DistanceScan {
    /// `None`: the index does not give this order. The caller checks that it has all wanted rows.
    pub(super) fn of(
        codec: &TableCodec,
        index: usize,
        range: FromIndex,
        conjuncts: &[&Expr],
        key: &SortKey,
    ) -> Result<Option<Arc<DistanceScan>>> {
        let (own, width) = (&codec.indexes[index], codec.width());
        let (Some(inverted), Some((function, indexed, operand))) = (&own.inverted, distance_of(key)) else {
            return Ok(None);
        };
        let matcher = Matcher { columns: &inverted.columns, range, width };
        let mut boxes =
            inverted.columns.iter().filter(|column| matches!(column.class, Class::BoundingBox(_)));
        let Some(column) = boxes.find(|column| matcher.is(indexed, column)) else { return Ok(None) };
        if own.may_have_orphans
            || own.predicate.as_ref().is_some_and(|predicate| !is_scalar(&predicate.bound))
            || wanted_columns([indexed].into_iter(), range, width).is_none()
        {
            return Ok(None);
        }
        let matcher = Matcher { columns: std::slice::from_ref(column), ..matcher };
        let filter = matcher.search(index, conjuncts)?.map(|(search, _)| search);
        let excludes_nulls =
            |e: &&Expr| matches!(&e.kind, ExprKind::IsNull { arg, negated: true } if matcher.is(arg, column));
        let is_not_null =
            matches!(column.source, IndexSource::Column(at) if codec.table.columns[at].not_null);
        Ok(Some(Arc::new(DistanceScan {
            index,
            column: column.place,
            key: key.expr.clone(),
            distance: compile(&key.expr, &|column| slot_of(column, range, width))?,
            has_nulls: !(is_not_null || filter.is_some() || conjuncts.iter().any(excludes_nulls)),
            filter,
            function,
            operand: compile(operand, &|_| None)?,
        })))
    }

    /// With the values of one execution. `None`: the operand is null, so any order is right.
    pub fn search(&self, eval: &EvalContext<'_>) -> Result<Option<DistanceSearch>> {
        let operand = self.operand.eval(eval, &[])?;
        if operand.is_null() {
            return Ok(None);
        }
        let filter = self
            .filter
            .as_ref()
            .map_or(Ok(Search::Everything), |filter| filter.bind(eval).map(|bound| bound.terms))?;
        self.function.search(&operand, filter).map(Some)
    }
}

/// The function of an ascending distance, its argument that depends on the row, and its other one.
pub(super) fn distance_of(key: &SortKey) -> Option<(DistanceFunction, &Expr, &Expr)> {
    let ExprKind::Call { function, args, .. } = &key.expr.kind else { return None };
    let (indexed, side, operand) = match &args[..] {
        _ if key.descending || key.nulls_first || !is_scalar(&key.expr) => return None,
        [left, right] if !depends_on_rows(right) => (left, Side::Left, right),
        [left, right] if !depends_on_rows(left) => (right, Side::Right, left),
        _ => return None,
    };
    Some((DistanceFunction::of(Registry::get().proc(*function)?.src, side)?, indexed, operand))
}
