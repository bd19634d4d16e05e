//! What an exclusion constraint requires of two rows, and how its index is sorted.
//!
//! The index of a constraint has the columns that have to be equal, then the place where the range begins that must
//! not overlap. So the rows that may conflict with a new one lie together, as in `EXCLUDE USING gist (room WITH =,
//! during WITH &&)`: by room, and in each by the begin of `during`. What has no order is compared row by row.

use sql_bind::bind::bind_operator;
use sql_catalog::catalog::keys::plain_kind_of;
use sql_catalog::catalog::{CatalogSnapshot, IndexColumn, IndexDescriptor, TableDescriptor, key_kind};
use sql_types::quote::quote_identifier;
use sql_types::registry::Registry;
use sql_types::types::{self, Datum, RangeValue, TypeRef};
use sql_types::{Oid, Result, SqlError};

use super::index_expr::IndexExpr;
use crate::expr::{Compiled, EvalContext, compile};

/// The constraint, compiled.
#[derive(Clone, Debug)]
pub struct Exclusion {
    /// The constraint's columns over the table's row.
    columns: Vec<Compiled>,
    types: Vec<TypeRef>,
    /// By column: the operator over the value that is there, then the new one.
    operators: Vec<Compiled>,
    /// Parts of the index that have to be equal.
    pub equal: usize,
    /// Which column is the range whose begin follows them in the index.
    pub range: Option<usize>,
    /// Two rows that are both allowed never overlap in `range` where the rest is equal.
    pub is_disjoint: bool,
}

impl Exclusion {
    pub(super) fn new(
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<Exclusion> {
        let (mut columns, mut types, mut operators) = (vec![], vec![], vec![]);
        for (column, operator) in index.columns.iter().zip(&index.exclusion) {
            let text = text_of(column, table);
            let expr = IndexExpr::new(&text, None, table, catalog)?;
            let ty = catalog.base_type(expr.bound.ty);
            let compare = bind_operator(catalog, name_of(*operator)?, ty)?;
            operators.push(compile(&compare, &|column| usize::try_from(column.range.0).ok())?);
            types.push(ty);
            columns.push(expr.into_compiled());
        }
        let sorted = sorted(index, table, catalog)?;
        let all = index.columns.len();
        Ok(Exclusion {
            equal: sorted.equal,
            range: sorted.range,
            is_disjoint: sorted.range.is_some() && sorted.equal + 1 == all && !index.deferral.is_deferrable(),
            columns,
            types,
            operators,
        })
    }

    /// A row's values in the constraint's columns. `None`: one of them is null, the row conflicts with none.
    pub fn values(&self, eval: &EvalContext<'_>, row: &[Datum]) -> Result<Option<Vec<Datum>>> {
        let values = self.columns.iter().map(|column| column.eval(eval, row)).collect::<Result<Vec<_>>>()?;
        Ok((!values.iter().any(Datum::is_null)).then_some(values))
    }

    /// Whether two rows have different values in the constraint's columns.
    pub fn differ(&self, eval: &EvalContext<'_>, old: &[Datum], new: &[Datum]) -> Result<bool> {
        for (column, ty) in self.columns.iter().zip(&self.types) {
            let (old, new) = (column.eval(eval, old)?, column.eval(eval, new)?);
            if types::compare(ty.oid, &old, &new).is_ne() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether two rows with these values may not both be there.
    pub fn conflict(&self, eval: &EvalContext<'_>, there: &[Datum], new: &[Datum]) -> Result<bool> {
        for ((operator, there), new) in self.operators.iter().zip(there).zip(new) {
            if !operator.passes(eval, &[there.clone(), new.clone()])? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The range's ends among a row's values; `None`: it is empty and overlaps nothing.
    pub fn ends<'v>(&self, values: &'v [Datum]) -> Option<(Option<&'v Datum>, Option<&'v Datum>)> {
        let Some(Datum::Range(range)) = self.range.map(|at| &values[at]) else { return Some((None, None)) };
        match &**range {
            RangeValue::Empty => None,
            RangeValue::Span { lower, upper } => Some((lower.value.as_ref(), upper.value.as_ref())),
        }
    }

    /// `(1, [3,6))`, for error details.
    pub fn shown(&self, values: &[Datum]) -> String {
        let text = |(value, ty): (&Datum, &TypeRef)| {
            let mut text = vec![];
            types::output(ty.oid, value, &Default::default(), &mut text);
            String::from_utf8_lossy(&text).into_owned()
        };
        format!("({})", values.iter().zip(&self.types).map(text).collect::<Vec<_>>().join(", "))
    }
}

/// How the index of a constraint is sorted.
pub(super) struct Sorted {
    pub(super) columns: Vec<IndexColumn>,
    equal: usize,
    range: Option<usize>,
}

/// The columns that the index of a constraint has entries by.
pub(super) fn sorted(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<Sorted> {
    let (mut columns, mut range) = (vec![], None);
    for (at, (column, operator)) in index.columns.iter().zip(&index.exclusion).enumerate() {
        let ty = column.type_in(table);
        let ty = ty.map_or(Oid::NONE, |ty| catalog.base_type(ty).oid);
        match name_of(*operator)? {
            "=" if plain_kind_of(ty, catalog).is_some() => columns.push(column.clone()),
            "&&" if range.is_none() && begin_is_sorted(ty) => range = Some(at),
            _ => {}
        }
    }
    let equal = columns.len();
    if let Some(at) = range {
        let begin = format!("lower({})", text_of(&index.columns[at], table));
        columns.push(IndexColumn { expr: Some(begin), nulls_first: true, ..Default::default() });
    }
    Ok(Sorted { columns, equal, range })
}

fn begin_is_sorted(ty: Oid) -> bool {
    let range = Registry::get().range(ty).filter(|row| row.range == ty);
    range.is_some_and(|row| key_kind(row.element).is_some())
}

fn text_of(column: &IndexColumn, table: &TableDescriptor) -> String {
    match &column.expr {
        Some(text) => text.clone(),
        None => table.column(column.column).map_or_else(String::new, |c| quote_identifier(&c.name)),
    }
}

fn name_of(operator: Oid) -> Result<&'static str> {
    let row = Registry::get().operator(operator);
    row.map(|row| row.name).ok_or_else(|| SqlError::internal("unknown operator of an exclusion constraint"))
}
