//! `min` and `max` of values that a key or an index has in order: its first or last row has the result.

use super::calls::has_call;
use super::{all_of, has_subplan};
use crate::plan::select::wanted_columns;
use crate::plan::table_read::{choose, slot_of};
use crate::table::TableCodec;
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_catalog::ir::{
    Aggregate, CastKind, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, SortKey, Subquery,
    SubqueryId, SubqueryKind, Target, rewrite,
};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// Puts subqueries for single rows in place of such calls, if a query over one table calls nothing else.
pub(super) fn look_at_ends(query: &mut Query, catalog: &CatalogSnapshot) -> Result<()> {
    let Some(codec) = table_of(query, catalog)? else { return Ok(()) };
    let mut targets = query.targets.clone();
    let mut all = true;
    for target in &mut targets {
        rewrite::replace(&mut target.expr, &mut |e| {
            let ExprKind::Aggregate(call) = &e.kind else { return Ok(None) };
            let end = end_of(query, &codec, call)?;
            all &= end.is_some();
            let Some(found) = end else { return Ok(None) };
            let subquery = Subquery { id: SubqueryId::next(), kind: SubqueryKind::Scalar, query: found };
            Ok(Some(Expr { kind: ExprKind::Subquery(Box::new(subquery)), ..e.clone() }))
        })?;
    }
    if all {
        *query =
            Query { targets, limit: query.limit.take(), offset: query.offset.take(), ..Query::default() };
    }
    Ok(())
}

/// The table, if the query only aggregates its rows.
fn table_of(query: &Query, catalog: &CatalogSnapshot) -> Result<Option<Arc<TableCodec>>> {
    let is_correlated = |e: &Expr| matches!(&e.kind, ExprKind::Subquery(it) if it.query.is_correlated());
    let plain = query.aggregated
        && query.group_by.is_empty()
        && query.grouping_sets.is_none()
        && query.having.is_none()
        && query.windows.is_empty()
        && matches!(query.distinct, Distinct::No)
        && query.order_by.is_empty()
        && query.set_op.is_none()
        && query.ctes.is_empty()
        && query.samples.is_empty()
        && !query.filter.as_ref().is_some_and(has_subplan)
        && !query
            .targets
            .iter()
            .any(|target| has_call(&target.expr) || rewrite::any(&target.expr, &is_correlated));
    let (true, [entry], [FromItem::Range(FromIndex(0))]) = (plain, &query.ranges[..], &query.from[..]) else {
        return Ok(None);
    };
    match &entry.kind {
        FromKind::Table(table) | FromKind::PartitionTree(table)
            if matches!(**table, Descriptor::Table(_)) =>
        {
            TableCodec::of(catalog, table.oid()).map(Some)
        }
        _ => Ok(None),
    }
}

/// The query for the first row that passes from one end of an index, if the predicates have no narrower access path.
fn end_of(query: &Query, codec: &Arc<TableCodec>, call: &Aggregate) -> Result<Option<Query>> {
    let descending = match Registry::get().proc(call.function).map(|row| row.name) {
        Some("min" | "collated_min") => false,
        Some("max" | "collated_max") => true,
        _ => return Ok(None),
    };
    let ([value], None) = (&call.args[..], &call.filter) else { return Ok(None) };
    if has_subplan(value) {
        return Ok(None);
    }
    let column = value.as_collation_key().map_or(value, |(text, _)| text);
    let stored = column_of(column, codec.width()).and_then(|slot| codec.table.columns.get(slot));
    let read_by = std::iter::once(value).chain(&query.filter);
    let Some(wanted) = wanted_columns(read_by, FromIndex(0), codec.width()) else { return Ok(None) };
    let mut predicates: Vec<Expr> = query.filter.iter().flat_map(conjuncts_of).cloned().collect();
    let is_tree = matches!(query.ranges[0].kind, FromKind::PartitionTree(_));
    // A table that inherits may have given up its parent's NOT NULL.
    let has_children = is_tree && codec.table.partitioned.is_none();
    if has_children || stored.is_none_or(|column| !column.not_null) {
        let arg = Box::new(value.clone());
        predicates.push(Expr::new(ExprKind::IsNull { arg, negated: true }, TypeRef::of(Oid::BOOL)));
    }
    let filter = all_of(predicates);
    // Nulls are left out: it does not matter where the index has them.
    for nulls_first in [descending, !descending] {
        let order_by = vec![SortKey { expr: value.clone(), descending, nulls_first }];
        let read = choose(codec, FromIndex(0), filter.as_ref(), &order_by, true, wanted.clone())?;
        let is_narrowest = read.filter.is_none() || !(is_tree || read.forgoes_index || read.is_single());
        if read.ordered && is_narrowest {
            return Ok(Some(Query {
                ranges: query.ranges.clone(),
                from: query.from.clone(),
                filter,
                targets: vec![Target::of(value.clone())],
                order_by,
                limit: Some(Expr::constant(Datum::Int8(1), TypeRef::of(Oid::INT8))),
                ..Query::default()
            }));
        }
    }
    Ok(None)
}

/// The slot of a plain column, also behind a relabelling cast or COLLATE.
fn column_of(value: &Expr, width: usize) -> Option<usize> {
    match &value.kind {
        ExprKind::Column(column) => slot_of(*column, FromIndex(0), width),
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } | ExprKind::Collate { arg } => {
            column_of(arg, width)
        }
        _ => None,
    }
}
