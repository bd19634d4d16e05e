//! Access paths for a system catalog: by the values of one column, or all of them.

use crate::catalog::builtin::Row;
use crate::catalog::virtual_table_by_oid;
use crate::expr::{Compiled, EvalContext, compile};
use crate::ir::{CastKind, ColumnRef, Expr, ExprKind, FromIndex};
use crate::pgcatalog::{CatalogRows, KeyValues};
use crate::plan::table_read::{depends_on_rows, slot_of};
use crate::registry::Registry;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result};

/// The rows that a query reads of a relation without stored rows.
#[derive(Debug)]
pub struct CatalogRead {
    /// A system catalog or a sequence.
    pub relation: Oid,
    /// The narrowest of them chooses the rows.
    pub keys: Vec<CatalogKey>,
    /// All predicates, over the whole row.
    pub filter: Option<Compiled>,
}

/// A column, and what it has to be equal to: one value, or one of an array's.
#[derive(Debug)]
pub struct CatalogKey {
    pub position: usize,
    pub value: Compiled,
    pub listed: bool,
    /// What it comes from, as EXPLAIN shows it.
    pub predicate: Expr,
}

impl CatalogRead {
    /// The access path to rows that meet predicates over `range` alone.
    pub fn choose(relation: Oid, range: FromIndex, predicates: Vec<Expr>) -> Result<CatalogRead> {
        let slots = |column| slot_of(column, range, usize::from(u16::MAX));
        let key = |e: &Expr| {
            let (position, value, listed) = equality(e, range)?;
            let value = compile(value, &|_| None);
            Some(value.map(|value| CatalogKey { position, value, listed, predicate: e.clone() }))
        };
        let keys = predicates.iter().filter_map(key).collect::<Result<_>>()?;
        let filter = match predicates.is_empty() {
            true => None,
            false => Some(compile(&Expr::new(ExprKind::And(predicates), TypeRef::of(Oid::BOOL)), &slots)?),
        };
        Ok(CatalogRead { relation, keys, filter })
    }

    /// What the key columns may be equal to.
    pub fn values(&self, eval: &EvalContext<'_>) -> Result<Vec<KeyValues>> {
        let values = |key: &CatalogKey| {
            let values = match key.value.eval(eval, &[])? {
                Datum::Array(list) if key.listed => list.items.clone(),
                _ if key.listed => vec![],
                value => vec![value],
            };
            Ok(KeyValues { position: key.position, values })
        };
        self.keys.iter().map(values).collect()
    }

    /// Calls `visit` for the rows that meet the predicates; returns how many were looked at.
    pub fn each(
        &self,
        rows: &CatalogRows,
        keys: &[KeyValues],
        eval: &EvalContext<'_>,
        visit: &mut dyn FnMut(&Row) -> Result<()>,
    ) -> Result<usize> {
        let mut seen = 0;
        let mut look = |row: &Row| {
            seen += 1;
            match self.filter.as_ref().map_or(Ok(true), |filter| filter.passes(eval, row))? {
                true => visit(row),
                false => Ok(()),
            }
        };
        match keys.is_empty() {
            true => rows.all().iter().try_for_each(look)?,
            false => rows.each(keys, &mut look)?,
        }
        Ok(seen)
    }
}

/// How many rows of a system catalog predicates over it alone may let through, and how many have to be looked at.
pub(super) fn expected(relation: Oid, range: FromIndex, predicates: &[&Expr]) -> (f64, f64) {
    let Some(table) = virtual_table_by_oid(relation) else { return (1.0, 1.0) };
    let size = table.usual_size() as f64;
    let mut looks = size;
    let mut share = 1.0;
    for predicate in predicates {
        let Some((position, _, listed)) = equality(predicate, range) else {
            share *= OTHER;
            continue;
        };
        let few = match table.columns.get(position) {
            Some(column) if column.name == "oid" => 1.0,
            Some(column) if matches!(column.ty.oid, Oid::OID | Oid::NAME | Oid::TEXT) => FEW,
            _ => size / FEW,
        };
        looks = looks.min(if listed { 2.0 * few } else { few });
    }
    (looks, (looks * share).max(0.1))
}

/// Rows of a catalog that have one name or belong to one object, and the share that another predicate lets through.
const FEW: f64 = 8.0;
const OTHER: f64 = 0.5;

/// `column = value`, `value = column` and `column = ANY (array)`, with values that need no row.
fn equality(e: &Expr, range: FromIndex) -> Option<(usize, &Expr, bool)> {
    let is_equality = |operator| Registry::get().operator(operator).is_some_and(|row| row.name == "=");
    match &e.kind {
        ExprKind::Call { operator, args, .. } if is_equality(*operator) => {
            let [left, right] = &args[..] else { return None };
            let sides = [(left, right), (right, left)];
            sides.into_iter().find_map(|(column, value)| {
                let position = position_of(column, range)?;
                (!depends_on_rows(value)).then_some((position, value, false))
            })
        }
        ExprKind::ArrayOp { operator, all: false, left, array, .. } if is_equality(*operator) => {
            let position = position_of(left, range)?;
            (!depends_on_rows(array)).then_some((position, &**array, true))
        }
        _ => None,
    }
}

fn position_of(e: &Expr, range: FromIndex) -> Option<usize> {
    match &e.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => position_of(arg, range),
        ExprKind::Column(ColumnRef { levels_up: 0, range: of, column }) if *of == range => {
            usize::try_from(column - 1).ok()
        }
        _ => None,
    }
}
