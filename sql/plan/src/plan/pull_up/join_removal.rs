//! Join removal: a LEFT JOIN changes nothing if no column of its right side is read, and a row has one match at most.

use sql_bind::bind::{conjuncts_of, same_expr};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    CastKind, Distinct, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Query, Rewrite,
    rewrite,
};
use sql_types::Result;

use super::{CancelCheck, count, expand_joins, for_each_reference};
use crate::plan::nested::sides;
use crate::plan::table_read::comparable;

/// Returns the ranges that have left FROM.
pub(super) fn remove_joins(
    query: &mut Query,
    catalog: &CatalogSnapshot,
    cancel: &CancelCheck<'_>,
) -> Result<Vec<FromIndex>> {
    let mut candidates = vec![];
    query.from.iter().rev().for_each(|item| add_candidates(query, item, catalog, &mut candidates));
    // The entry of a join names all columns of its sides, whether they are read or not.
    if !candidates.is_empty() && query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::Join { .. }))
    {
        let mut expanded = query.clone();
        expand_joins(&mut expanded)?;
        let removed = remove_joins(&mut expanded, catalog, cancel)?;
        if !removed.is_empty() {
            *query = expanded;
        }
        return Ok(removed);
    }
    let mut removed = vec![];
    for (range, in_condition) in candidates {
        cancel.step()?;
        let mut references = 0;
        for_each_reference(query, range, &mut |_| references += 1);
        if references == in_condition {
            query.from.iter_mut().for_each(|item| remove(item, range));
            query.ranges[range.0 as usize] = FromEntry::vacant();
            removed.push(range);
        }
    }
    Ok(removed)
}

/// Adds the right sides that give one match at most, each with the number of references to it in its ON. The last comes first,
/// because its ON may be all that reads an earlier one.
fn add_candidates(
    query: &Query,
    item: &FromItem,
    catalog: &CatalogSnapshot,
    out: &mut Vec<(FromIndex, usize)>,
) {
    let FromItem::Join { kind, left, right, on, .. } = item else { return };
    if let (JoinKind::Left, FromItem::Range(range), Some(on)) = (kind, &**right, on)
        && query.lock_on(*range).is_none()
        && on.properties(Some(catalog)).allows(Rewrite::Move)
        && is_unique(&query.ranges[range.0 as usize].kind, &equated(on, *range, catalog), catalog)
    {
        let mut references = 0;
        on.walk_deep(&mut |e, depth| {
            references += usize::from(
                matches!(e.kind, ExprKind::Column(c) if c.levels_up == depth && c.range == *range),
            );
        });
        out.push((*range, references));
    }
    add_candidates(query, right, catalog, out);
    add_candidates(query, left, catalog, out);
}

/// Whether a query finds one row at most, by a unique key of its only item.
pub(in crate::plan) fn is_unique_lookup(query: &Query, catalog: &CatalogSnapshot) -> bool {
    let ([FromItem::Range(range)], Some(filter)) = (&query.from[..], &query.filter) else { return false };
    query.properties(Some(catalog)).allows(Rewrite::Merge)
        && !query.targets.iter().any(|target| target.expr.returns_set())
        && is_unique(&query.ranges[range.0 as usize].kind, &equated(filter, *range, catalog), catalog)
}

/// Returns the columns of a range that a condition makes equal to values from elsewhere.
fn equated(on: &Expr, range: FromIndex, catalog: &CatalogSnapshot) -> Vec<i16> {
    let may_read_range = |e: &Expr| matches!(e.kind, ExprKind::Subquery(_)) || column_of(e, range).is_some();
    let equalities = conjuncts_of(on).into_iter().filter_map(|e| sides(e, catalog));
    equalities
        .flat_map(|(a, b)| [(a, b), (b, a)])
        .filter(|(_, value)| !rewrite::any(value, &may_read_range))
        .filter_map(|(column, _)| column_of(column, range))
        .collect()
}

/// Returns the column that an expression is, also as another type with the same equality.
fn column_of(e: &Expr, range: FromIndex) -> Option<i16> {
    match &e.kind {
        ExprKind::Column(c) if c.levels_up == 0 && c.range == range => Some(c.column),
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } if comparable(arg.ty.oid, e.ty.oid) => {
            column_of(arg, range)
        }
        _ => None,
    }
}

/// Whether no two rows of an item are equal in some columns, and reading it has no effect.
fn is_unique(kind: &FromKind, columns: &[i16], catalog: &CatalogSnapshot) -> bool {
    let table = match kind {
        FromKind::Table(table) => table.oid(),
        // The indexes of a table do not cover the tables that inherit from it.
        FromKind::PartitionTree(table)
            if catalog.table(table.oid()).is_some_and(|it| it.partitioned.is_some()) =>
        {
            table.oid()
        }
        FromKind::Subquery { query, .. } => return has_unique_rows(query, columns, catalog),
        _ => return false,
    };
    catalog.indexes_of(table).any(|index| {
        let is_enforced = index.unique
            && catalog.is_index_readable(index)
            && index.predicate.is_none()
            && !index.deferral.is_deferrable();
        is_enforced
            && index.columns.iter().all(|own| own.expr.is_none() && columns.contains(&own.column))
            && !catalog.has_stale_part(index)
    })
}

fn has_unique_rows(query: &Query, columns: &[i16], catalog: &CatalogSnapshot) -> bool {
    let mut computed =
        query.targets.iter().map(|target| &target.expr).chain(query.order_by.iter().map(|key| &key.expr));
    let mut reads_cte = false;
    query.for_each_query(0, &mut |inner, _| {
        reads_cte |= inner
            .ranges
            .iter()
            .any(|entry| matches!(entry.kind, FromKind::Cte { .. } | FromKind::WorkTable { .. }));
    });
    if reads_cte || computed.any(Expr::returns_set) || !query.properties(Some(catalog)).allows(Rewrite::Move)
    {
        return false;
    }
    let outputs = || {
        query
            .targets
            .iter()
            .zip(1_i16..)
            .filter(|(_, number)| columns.contains(number))
            .map(|(target, _)| &target.expr)
    };
    let is_equated = |key: &Expr| outputs().any(|output| same_expr(output, key));
    match (&query.distinct, &query.from[..]) {
        _ if query.limit.as_ref().and_then(count) == Some(1) && !query.with_ties => true,
        (Distinct::All, _) => query.targets.iter().all(|target| is_equated(&target.expr)),
        (Distinct::On(keys), _) => keys.iter().all(is_equated),
        _ if query.is_grouped() => query.grouping_sets.is_none() && query.group_by.iter().all(is_equated),
        (Distinct::No, [FromItem::Range(range)]) if query.set_op.is_none() => {
            let columns: Vec<i16> = outputs().filter_map(|output| column_of(output, *range)).collect();
            is_unique(&query.ranges[range.0 as usize].kind, &columns, catalog)
        }
        (Distinct::No, _) => false,
    }
}

fn remove(item: &mut FromItem, range: FromIndex) {
    let FromItem::Join { left, right, .. } = item else { return };
    if matches!(**right, FromItem::Range(own) if own == range) {
        *item = std::mem::replace(&mut **left, FromItem::Range(range));
    } else {
        remove(left, range);
        remove(right, range);
    }
}
