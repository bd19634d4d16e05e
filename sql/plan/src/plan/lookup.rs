//! The access path of a lookup join: a table is read by the keys that the other side of a join turned out to have.

use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, rewrite};
use sql_types::registry::{OperatorRow, Registry};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

use super::cost::{FETCH, SEEK};
use super::in_list;
use crate::expr::compile;
use crate::plan::table_read::slot_of;
use crate::plan::{Access, Contents, KeyList, Reached, ReaderKind, TableRead, reach_cheapest};

/// A lookup that costs less, about a millisecond, is preferred to a scan of columns: those may not be in memory.
const SHORT: f64 = 10_000.0;
/// How many times cheaper a lookup has to be: one thread does it, and its rows are an estimate.
const MARGIN: f64 = 2.0;
/// With less to gain, a read is not worth planning again.
const MIN_BUDGET: f64 = 128.0;

/// A column number and its values, which are distinct and not null.
type KeyValues = (i16, Vec<Datum>);

impl Contents<'_> {
    /// With more keys than this, no lookup is cheaper than `planned`.
    pub fn max_lookup_keys(&self, planned: &Access, reader: ReaderKind) -> Option<usize> {
        let budget = self.lookup_budget(planned, reader);
        (budget >= MIN_BUDGET).then_some((budget / FETCH) as usize)
    }

    /// What a lookup in place of `planned` may cost.
    fn lookup_budget(&self, planned: &Access, reader: ReaderKind) -> f64 {
        let [by_reader, by_rows] = [reader, ReaderKind::Row].map(|it| self.cost(planned, it).0 / MARGIN);
        by_reader.max(by_rows.min(SHORT))
    }

    /// The cheapest read by `keys`, if it is cheaper than `planned`, and the number of keys that it searches for. Its filter
    /// is `bounds`, which `planned` guarantees; `rest` is left to the caller. Its own bounds are for EXPLAIN, and have the
    /// parameter `shown` in place of the keys.
    pub fn lookup(
        &self,
        planned: &TableRead,
        range: FromIndex,
        [bounds, rest]: [&[Expr]; 2],
        keys: &[KeyValues],
        shown: u16,
        reader: ReaderKind,
    ) -> Result<Option<(Reached, usize)>> {
        let column = |number: i16| {
            let column = ColumnRef { levels_up: 0, range, column: number };
            Expr::new(ExprKind::Column(column), planned.codec.column_type(number as usize - 1))
        };
        // An access has one list at most. Columns with one value, such as a tenant's, may come before it.
        let (single, lists): (Vec<_>, Vec<_>) = keys.iter().partition(|(_, values)| values.len() == 1);
        let mut common = [bounds, rest].concat();
        for (number, values) in &single {
            common.push(equals(column(*number), &values[0])?);
        }
        let (mut min, mut best) = (self.lookup_budget(&planned.access, reader), None);
        for list in [None].into_iter().chain(lists.into_iter().map(Some)) {
            let mut conjuncts = common.clone();
            if let Some((number, values)) = list {
                let array = |element| ExprKind::Const(Datum::array(element, values.clone()));
                conjuncts.push(is_any(&column(*number), array)?);
            }
            let reached = reach_cheapest(&planned.codec, range, &conjuncts, self, reader)?;
            let searches = list.map_or(1, |(_, values)| values.len());
            let search = match &reached.read.access {
                Access::Key(_) | Access::List(KeyList { whole: true, .. }) => FETCH,
                // `cost` counts its seeks.
                Access::List(list) if list.is_narrowed() => 0.0,
                _ => SEEK,
            };
            let cost = self.cost(&reached.read.access, ReaderKind::Row).0 + searches as f64 * search;
            let used = single.iter().copied().chain(list).map(|(number, _)| *number);
            let used: Vec<i16> = used.filter(|number| reads(&reached.bounds, *number)).collect();
            if cost < min && !used.is_empty() {
                (min, best) = (cost, Some((reached.read, used, searches)));
            }
        }
        let Some((mut read, used, searches)) = best else { return Ok(None) };
        let (filter, width) = (Expr::new(ExprKind::And(bounds.to_vec()), BOOLEAN), read.codec.width());
        read.filter = Some(compile(&filter, &|column| slot_of(column, range, width))?);
        read.wanted = (0..width).filter(|at| reads(bounds, *at as i16 + 1)).collect();
        let by_keys = used.into_iter().map(|number| is_any(&column(number), |_| ExprKind::Param(shown)));
        let (bounds, rest) = (by_keys.collect::<Result<_>>()?, [bounds, rest].concat());
        Ok(Some((Reached { read, bounds, rest }, searches)))
    }
}

const BOOLEAN: TypeRef = TypeRef::of(Oid::BOOL);

fn reads(conjuncts: &[Expr], number: i16) -> bool {
    let is_it = |e: &Expr| matches!(&e.kind, ExprKind::Column(column) if column.column == number);
    conjuncts.iter().any(|conjunct| rewrite::any(conjunct, &is_it))
}

/// The `=` of a type.
fn equality(ty: Oid) -> Result<&'static OperatorRow> {
    let ty = if ty == Oid::VARCHAR { Oid::TEXT } else { ty };
    let found = Registry::get().operators_named("=").iter().find(|row| row.left == ty && row.right == ty);
    found.copied().ok_or_else(|| SqlError::internal("a join key without equality"))
}

fn equals(column: Expr, value: &Datum) -> Result<Expr> {
    let row = equality(column.ty.oid)?;
    let args = vec![column, Expr::constant(value.clone(), TypeRef::of(row.right))];
    Ok(Expr::new(ExprKind::Call { function: row.function, operator: row.oid, args }, BOOLEAN))
}

/// `column = ANY (array)`; `array` gets the type of the elements.
fn is_any(column: &Expr, array: impl FnOnce(Oid) -> ExprKind) -> Result<Expr> {
    let row = equality(column.ty.oid)?;
    in_list(column, TypeRef::of(row.right), &[row.function], |ty| {
        Expr::new(array(row.right), TypeRef::of(ty))
    })
}
