//! A WITH query with several readers computes only the rows that one of them can use: if each has a predicate on a column, the
//! OR of these is pushed into it. The readers keep their own.

use super::push_down::{predicates_of, push_into, push_predicates};
use super::{FromPosition, place_of};
use crate::plan::nested::all_of;
use sql_bind::bind::same_expr;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{CteBody, Expr, ExprKind, FromIndex, FromKind, Query, Rewrite, rewrite};
use sql_state::info::SessionInfo;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};
use std::collections::BTreeMap;

/// The predicates of one reader by their column, over range 0.
type Needs = BTreeMap<i16, Vec<Expr>>;

/// Narrows the WITH queries of this query, but not those of the queries in it.
pub fn narrow_shared_ctes(query: &mut Query, catalog: &CatalogSnapshot, session: &SessionInfo) -> Result<()> {
    let cancel = super::CancelCheck::new(session);
    // A later WITH query may read an earlier one.
    for index in (0..query.ctes.len()).rev() {
        let cte = &query.ctes[index];
        if cte.recursive || cte.materialized.is_some() {
            continue;
        }
        cancel.step()?;
        let readers = readers(query, index as u32, catalog)?;
        let ([first, _, ..], CteBody::Query(body)) = (&readers[..], &mut query.ctes[index].body) else {
            continue;
        };
        if !body.properties(Some(catalog)).allows(Rewrite::Move) {
            continue;
        }
        for predicate in first.keys().filter_map(|column| any_of(&readers, *column)) {
            push_into(&predicate, FromIndex(0), body, catalog)?;
        }
        push_predicates(body, catalog, &cancel)?;
    }
    Ok(())
}

fn readers(query: &Query, wanted: u32, catalog: &CatalogSnapshot) -> Result<Vec<Needs>> {
    let mut found = vec![];
    query.for_each_query(0, &mut |reader, depth| {
        for (entry, range) in reader.ranges.iter().zip((0..).map(FromIndex)) {
            if matches!(entry.kind, FromKind::Cte { levels_up, index } if (levels_up, index) == (depth, wanted)) {
                found.push(needs(reader, range, catalog));
            }
        }
    });
    found.into_iter().collect()
}

fn needs(reader: &Query, range: FromIndex, catalog: &CatalogSnapshot) -> Result<Needs> {
    let mut needs = Needs::new();
    if reader.from.iter().find_map(|item| place_of(item, range, true)) != Some(FromPosition::Free) {
        return Ok(needs);
    }
    for predicate in predicates_of(reader.filter.as_ref(), &reader.from) {
        let Some(column) = only_column(predicate, range) else { continue };
        if predicate.properties(Some(catalog)).allows(Rewrite::Unguard) {
            let mut own = predicate.clone();
            let moved = |e: &Expr| {
                matches!(e.kind, ExprKind::Column(_)).then(|| Expr::column(FromIndex(0), column, e.ty))
            };
            rewrite::replace(&mut own, &mut |e| Ok(moved(e)))?;
            needs.entry(column).or_default().push(own);
        }
    }
    Ok(needs)
}

/// The column of `range` that a predicate reads, if it reads nothing else.
fn only_column(predicate: &Expr, range: FromIndex) -> Option<i16> {
    let mut columns = vec![];
    predicate.walk(&mut |e| match &e.kind {
        ExprKind::Column(c) if !columns.contains(c) => columns.push(*c),
        _ => {}
    });
    let [only] = columns[..] else { return None };
    (only.levels_up == 0 && only.range == range && only.column > 0).then_some(only.column)
}

/// `None`: a reader has no predicate on the column.
fn any_of(readers: &[Needs], column: i16) -> Option<Expr> {
    let mut arms: Vec<Expr> = vec![];
    for reader in readers {
        let arm = all_of(reader.get(&column)?.clone())?;
        if !arms.iter().any(|known| same_expr(known, &arm)) {
            arms.push(arm);
        }
    }
    if arms.len() == 1 { arms.pop() } else { Some(Expr::new(ExprKind::Or(arms), TypeRef::of(Oid::BOOL))) }
}
