//! Access paths for a system catalog: by the values of one column, or all of them.

use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::{CatalogSnapshot, virtual_table_by_oid};
use sql_catalog::ir::{CastKind, ColumnRef, Expr, ExprKind, FromIndex};
use sql_system::pgcatalog::{CatalogRows, KeyValues, source};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use crate::expr::{Compiled, EvalContext, compile};
use crate::plan::table_read::{depends_on_rows, slot_of};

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

/// A column, and the values that it has to be equal to one of.
#[derive(Debug)]
pub struct CatalogKey {
    pub position: usize,
    /// Each with whether it is an array of values.
    values: Vec<(Compiled, bool)>,
    /// What it comes from, as EXPLAIN shows it.
    pub predicate: Expr,
}

impl CatalogRead {
    /// The access path to rows that meet predicates over `range` alone.
    pub fn choose(relation: Oid, range: FromIndex, mut predicates: Vec<Expr>) -> Result<CatalogRead> {
        super::guards_first(&mut predicates);
        let slots = |column| slot_of(column, range, usize::from(u16::MAX));
        let key = |e: &Expr| {
            let (position, values) = alternatives(e, range)?;
            let values = values.into_iter().map(|(value, listed)| Ok((compile(value, &|_| None)?, listed)));
            let values = values.collect::<Result<_>>();
            Some(values.map(|values| CatalogKey { position, values, predicate: e.clone() }))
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
            let mut values = vec![];
            for (value, listed) in &key.values {
                match value.eval(eval, &[])? {
                    Datum::Array(list) if *listed => values.extend_from_slice(&list.items),
                    _ if *listed => {}
                    value => values.push(value),
                }
            }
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
pub(super) fn expected(
    relation: Oid,
    range: FromIndex,
    predicates: &[&Expr],
    catalog: &CatalogSnapshot,
) -> (f64, f64) {
    let Some(table) = virtual_table_by_oid(relation) else { return (1.0, 1.0) };
    let size = source::usual_size(table, catalog) as f64;
    let mut looks = size;
    let mut share = 1.0;
    for predicate in predicates {
        let Some((position, values)) = alternatives(predicate, range) else {
            share *= OTHER;
            continue;
        };
        let few = match table.row_columns.get(position) {
            Some(column) if UNIQUE_COLUMNS.contains(&column.name) => 1.0,
            Some(column) if matches!(column.ty.oid, Oid::OID | Oid::NAME | Oid::TEXT) => FEW,
            _ => size / FEW,
        };
        looks = looks.min(values.iter().map(|(_, listed)| if *listed { 2.0 * few } else { few }).sum());
    }
    (looks, (looks * share).max(0.1))
}

/// Rows of a catalog that have one name or belong to one object, and the share that another predicate lets through.
const FEW: f64 = 8.0;
const OTHER: f64 = 0.5;
/// Columns that few rows, if any, have the same value in.
const UNIQUE_COLUMNS: [&str; 9] =
    ["oid", "relname", "reltype", "nspname", "typname", "rolname", "indexrelid", "rngtypid", "rngmultitypid"];

/// An `equality`, or an OR whose arms each have one on the same column. These are evaluated unguarded, so they must be plain values.
fn alternatives(e: &Expr, range: FromIndex) -> Option<(usize, Vec<(&Expr, bool)>)> {
    let ExprKind::Or(arms) = &e.kind else {
        return equality(e, range).map(|(position, value, listed)| (position, vec![(value, listed)]));
    };
    let of_arm = |arm| {
        let mut equalities = conjuncts_of(arm).into_iter().filter_map(|e| equality(e, range));
        equalities.find(|(_, value, _)| matches!(value.kind, ExprKind::Const(_) | ExprKind::Param(_)))
    };
    let found: Vec<_> = arms.iter().map(of_arm).collect::<Option<_>>()?;
    let position =
        found.first().map(|first| first.0).filter(|first| found.iter().all(|it| it.0 == *first))?;
    Some((position, found.into_iter().map(|(_, value, listed)| (value, listed)).collect()))
}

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
