//! Columns that only the select list reads are decoded last: after the joins, the subqueries, the sort and the limit have dropped
//! most rows. Large values that are only tested for null are not fetched at all.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Distinct, Expr, ExprKind, Query};
use sql_types::Result;

use super::equality::slot;
use super::from::{ItemKind, Join};
use super::has_subplan;
use crate::plan::null_test::for_each_null_tested;
use crate::table::TableCodec;

/// The columns of a table that are needed only for the rows of the result, by their places in `NestedTable::wanted`.
#[derive(Clone, Debug, Default)]
pub struct Deferred {
    /// The first is of a type that can be out of line.
    pub columns: Vec<usize>,
    pub others: Vec<usize>,
    /// They cost more to decode than their row does to copy, also if they are in line.
    pub is_wide: bool,
}

/// Sets `Item::null_tested`.
pub(super) fn find_null_tested(join: &mut Join, query: &Query) {
    let predicates = join.predicates.iter().map(|predicate| &predicate.expr).chain(&join.late);
    let outputs = query.targets.iter().map(|target| &target.expr).chain(&query.having);
    let keys = query.order_by.iter().map(|key| &key.expr).chain(&query.group_by);
    let mut tested: Vec<usize> = vec![];
    for e in predicates.chain(outputs).chain(keys) {
        for_each_null_tested(e, &mut |operand| tested.extend(slot(operand)));
    }
    tested.sort_unstable();
    for tests in tested.chunk_by(|a, b| a == b) {
        let Some(item) = join.item_of(tests[0]) else { continue };
        let item = &mut join.items[item];
        let at = tests[0] - item.at;
        if item.columns[at].0 > 0 && item.references[at] == tests.len() {
            item.null_tested.push(at);
        }
    }
}

/// Sets `Item::deferred`. `defers_inner`: the subplans of the select list run last too.
pub(super) fn defer_columns(
    join: &mut Join,
    query: &Query,
    defers_inner: bool,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let drops_rows = match query.distinct {
        Distinct::No => query.limit.is_some() || query.offset.is_some() || is_filtered_by_subqueries(join),
        Distinct::On(_) => true,
        Distinct::All => false,
    };
    if !drops_rows || query.is_grouped() {
        return Ok(());
    }
    let mut uses = vec![0; join.width];
    for target in query.targets.iter().filter(|it| !it.junk && (defers_inner || !has_subplan(&it.expr))) {
        count_uses(&target.expr, &mut uses);
    }
    for item in &mut join.items {
        let Some(table) = item.entry.kind.table() else { continue };
        let codec = TableCodec::of(catalog, table.oid())?;
        let stored = (0..item.columns.len()).filter(|at| item.columns[*at].0 > 0);
        let is_deferred = |at: &usize| uses[item.at + at] == item.references[*at];
        let is_large = |at: &usize| codec.large_columns().contains(&(item.columns[*at].0 as usize - 1));
        let large = stored.clone().filter(|at| is_deferred(at) && is_large(at)).count();
        if large > 0 {
            let (mut columns, others): (Vec<usize>, Vec<usize>) = stored.partition(is_deferred);
            columns.sort_by_key(|at| !is_large(at));
            let is_wide = large > 1 && 2 * large >= codec.large_columns().len();
            item.deferred = Deferred { columns, others, is_wide };
        }
    }
    Ok(())
}

/// Whether subqueries drop rows of the only item. A join could repeat a row, which would then be decoded again.
fn is_filtered_by_subqueries(join: &Join) -> bool {
    let is_subquery = |kind| matches!(kind, ItemKind::Semi | ItemKind::FirstMatch | ItemKind::Anti);
    let subqueries = join.items.iter().filter(|item| is_subquery(item.kind)).count();
    join.items.len() == subqueries + 1 && (subqueries > 0 || join.late.is_some())
}

/// Counts by places in the row. Window functions read their arguments before the limit.
fn count_uses(e: &Expr, uses: &mut [usize]) {
    match e.kind {
        ExprKind::Param(number) => uses[usize::from(number) - 1] += 1,
        ExprKind::Window(_) => {}
        _ => e.for_each_child(&mut |child| count_uses(child, uses)),
    }
}
