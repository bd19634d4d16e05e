//! The system columns of system catalogs, which are constants.

use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, FromKind, Query, TABLE_OID, XMIN, rewrite};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::from::{ItemKind, Open};

/// The rows of a system catalog have the catalog's number, and the first transaction's.
pub(super) fn settle_system_columns(query: &mut Query, open: &mut [Open]) -> Result<()> {
    struct Catalog {
        range: FromIndex,
        relation: Oid,
        /// A column that every row has, of an outer join: null where there is no row.
        null_marker: Option<(i16, TypeRef)>,
    }
    let is_full = open.iter().any(|(_, kind, _)| *kind == ItemKind::Full);
    let catalogs = open.iter().filter_map(|(range, kind, _)| {
        let entry = query.ranges.get(range.0 as usize)?;
        let FromKind::Virtual(relation) = entry.kind else { return None };
        let oid = || entry.columns.iter().find(|column| column.name == "oid");
        let null_marker = match is_full || *kind == ItemKind::Optional {
            true => Some(oid().map(|column| (column.number, column.ty))?),
            false => None,
        };
        Some(Catalog { range: *range, relation, null_marker })
    });
    let catalogs: Vec<Catalog> = catalogs.collect();
    if catalogs.is_empty() {
        return Ok(());
    }
    let settle = |e: &mut Expr, depth: u16, own: Option<FromIndex>| {
        let ExprKind::Column(c) = e.kind else { return Ok(()) };
        let catalog = catalogs.iter().find(|catalog| c.levels_up == depth && catalog.range == c.range);
        let Some(Catalog { relation, null_marker, .. }) = catalog else { return Ok(()) };
        let value = match c.column {
            TABLE_OID => ExprKind::Const(Datum::Oid(*relation)),
            XMIN => ExprKind::Const(Datum::Oid(Oid(1))),
            _ => return Ok(()),
        };
        e.kind = match null_marker.filter(|_| own != Some(c.range)) {
            None => value,
            Some((column, ty)) => {
                let arg = Box::new(Expr::new(ExprKind::Column(ColumnRef { column, ..c }), ty));
                let is_there = Expr::new(ExprKind::IsNull { arg, negated: true }, TypeRef::of(Oid::BOOL));
                let arms = vec![(is_there, Expr::new(value, e.ty))];
                ExprKind::Case { operand: None, arms, otherwise: None }
            }
        };
        Ok(())
    };
    rewrite::query(query, 0, &mut |e, depth| settle(e, depth, None))?;
    for (range, _, on) in open.iter_mut() {
        for predicate in on {
            rewrite::expr(predicate, 0, &mut |e, depth| settle(e, depth, Some(*range)))?;
        }
    }
    Ok(())
}
