//! `[NOT] IN (SELECT …)` and `[NOT] EXISTS` among the conjuncts of WHERE become items of FROM, so that the search for the join order
//! places them.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromEntry, FromIndex, Query, Rewrite};
use sql_types::Result;

use super::from::{ItemKind, Open};
use super::has_subplan;
use crate::plan::decorrelate::{Decorrelated, SemiJoin, not_null_range};
use crate::plan::{needs_guards, ranges_read};

/// Returns the item that a conjunct becomes as the next range of `query`, its kind, and its conditions. `open`: the other items.
pub(super) fn semi_join(
    conjunct: &Expr,
    query: &Query,
    open: &[Open],
    catalog: &CatalogSnapshot,
) -> Result<Option<(FromEntry, ItemKind, Vec<Expr>)>> {
    let is_inner = |range| open.iter().any(|(own, kind, _)| (*own, *kind) == (range, ItemKind::Inner));
    let is_not_null = |e: &Expr| not_null_range(e, query).is_some_and(is_inner);
    let Some(SemiJoin { mut inner, is_anti, .. }) = SemiJoin::of(conjunct, catalog, &is_not_null)? else {
        return Ok(None);
    };
    let kind = match inner.conditions.iter().all(|e| Decorrelated::is_key(e, catalog)) {
        _ if is_anti => ItemKind::Anti,
        true => ItemKind::Semi,
        false => ItemKind::FirstMatch,
    };
    if !may_join(&inner, kind, query, catalog) {
        return Ok(None);
    }
    if kind == ItemKind::Semi {
        inner.output_operands();
    }
    let range = FromIndex(query.ranges.len() as u32);
    let (item, conditions) = inner.into_item(range)?;
    // Otherwise the subquery has few distinct results, which a subplan remembers.
    let reads_item = conditions.iter().any(|e| ranges_read(e).contains(&range));
    Ok(reads_item.then(|| (named_entry(item), kind, conditions)))
}

/// For EXPLAIN, an output that is a column has its name, and a subquery of one item has that item's.
fn named_entry(mut query: Query) -> FromEntry {
    for target in &mut query.targets {
        if let ExprKind::Column(ColumnRef { levels_up: 0, range, column }) = target.expr.kind
            && let Some(item) = query.ranges.get(range.0 as usize)
            && let Some(own) = item.columns.iter().find(|own| own.number == column)
        {
            target.name.clone_from(&own.name);
        }
    }
    let alias = if let [only] = &query.ranges[..] { only.alias.clone() } else { String::new() };
    FromEntry { alias, ..FromEntry::of_query(query, false) }
}

/// A join reads rows of the subquery that no outer row asks for, and may see outer rows that a later join drops.
fn may_join(inner: &Decorrelated, kind: ItemKind, outer: &Query, catalog: &CatalogSnapshot) -> bool {
    let Decorrelated { query, conditions } = inner;
    let allows = |rewrite| query.properties(Some(catalog)).allows(rewrite);
    let cannot_fail = || allows(Rewrite::Unguard) && !conditions.iter().any(needs_guards);
    // IN has one condition for each output.
    let outputs = query.targets.iter().filter(|target| !target.junk).count();
    !conditions.iter().any(has_subplan)
        && match kind {
            // An uncorrelated IN, and an EXISTS: PostgreSQL makes joins of them as well.
            ItemKind::Semi if outputs == conditions.len() => true,
            ItemKind::Semi if outputs == 0 => allows(Rewrite::Move),
            // The subquery would have to run again for a row that changes before it is locked.
            _ => outer.locking.is_empty() && cannot_fail(),
        }
}
