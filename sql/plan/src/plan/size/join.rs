//! The sizes of joins, from the equalities between their items.

use super::{DISTINCT, TableSize};
use crate::plan::{has_subquery, has_volatile, ranges_read};
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, FromItem, JoinKind};
use sql_types::registry::Registry;
use std::collections::BTreeMap;

/// Rows of an item that nothing is known of.
pub(in crate::plan) const UNKNOWN_ROWS: f64 = 1000.0;
/// The column number that stands for an expression over an item.
const COMPUTED: i16 = 0;

pub type ItemSizes = FxHashMap<FromIndex, TableSize>;

/// An equality between a value of one item and a value of another.
pub(in crate::plan) struct Edge {
    /// Its position among the conjuncts.
    pub(in crate::plan) conjunct: usize,
    pub(in crate::plan) left: ColumnRef,
    pub(in crate::plan) right: ColumnRef,
}

/// The selectivity of join equalities: one in as many as the side with more values has. Equalities over a whole unique key
/// count together, as its rows are unique; so do those over columns whose combinations were counted.
pub(in crate::plan) fn selectivity(edges: &[&Edge], sizes: &ItemSizes) -> f64 {
    let distinct = |c: ColumnRef| {
        let of = |size: &TableSize| match c.column {
            COMPUTED => size.all.min(DISTINCT),
            column => size.distinct.get(&column).copied().unwrap_or(size.all),
        };
        sizes.get(&c.range).map_or(UNKNOWN_ROWS, of).max(1.0)
    };
    let of_edge = |e: &&Edge| 1.0 / distinct(e.left).max(distinct(e.right));
    let apart: f64 = edges.iter().map(of_edge).product();
    let by_key = sizes.iter().flat_map(|(range, size)| {
        let equal = |column: &i16| {
            let is = |c: ColumnRef| c.range == *range && c.column == *column;
            edges.iter().any(|e| is(e.left) || is(e.right))
        };
        let whole = size
            .keys
            .iter()
            .any(|key| !key.is_empty() && key.iter().all(|column| *column != COMPUTED && equal(column)));
        // An equality between other items still counts, unless it repeats one with this item.
        let with_item = || edges.iter().filter(|e| e.left.range == *range || e.right.range == *range);
        let is_apart = |e: &&&Edge| {
            !with_item().any(|own| [own.left, own.right].iter().any(|c| [e.left, e.right].contains(c)))
        };
        whole.then(|| edges.iter().filter(is_apart).map(of_edge).product::<f64>() / size.all.max(1.0))
    });
    let of_side = |(range, size): (&FromIndex, &TableSize)| {
        let own = edges.iter().flat_map(|e| [e.left, e.right]).filter(|c| c.range == *range);
        let own: Vec<i16> = own.map(|c| c.column).collect();
        (own.len() == edges.len() && own.len() > 1 && !size.groups.is_empty()).then(|| size.combinations(own))
    };
    let by_group = sizes.iter().filter_map(of_side).reduce(f64::max).map(|max| 1.0 / max);
    by_key.chain(by_group).fold(apart, f64::max)
}

pub(in crate::plan) fn edge(conjunct: usize, e: &Expr) -> Option<Edge> {
    let ExprKind::Call { operator, args, .. } = &e.kind else { return None };
    let [left, right] = &args[..] else { return None };
    if Registry::get().operator(*operator)?.name != "="
        || ranges_read(e).len() != 2
        || has_subquery(e)
        || has_volatile(e)
    {
        return None;
    }
    Some(Edge { conjunct, left: key_column(left)?, right: key_column(right)? })
}

/// The column whose statistics hold for a value of one item. Casts and collations are taken to keep values apart.
pub(in crate::plan) fn key_column(e: &Expr) -> Option<ColumnRef> {
    match (&e.kind, &ranges_read(e)[..]) {
        (ExprKind::Column(column), [_]) => Some(*column),
        (ExprKind::Cast { arg, .. } | ExprKind::Collate { arg }, _) => key_column(arg),
        (_, [range]) => Some(ColumnRef { levels_up: 0, range: *range, column: COMPUTED }),
        _ => None,
    }
}

/// The selectivity of the equalities between items.
pub(in crate::plan) fn share_joined<'e>(conjuncts: impl Iterator<Item = &'e Expr>, sizes: &ItemSizes) -> f64 {
    let edges: Vec<Edge> = conjuncts.filter_map(|e| edge(0, e)).collect();
    let mut pairs = BTreeMap::<(FromIndex, FromIndex), Vec<&Edge>>::new();
    for edge in &edges {
        let (a, b) = (edge.left.range, edge.right.range);
        pairs.entry((a.min(b), a.max(b))).or_default().push(edge);
    }
    pairs.values().map(|between| selectivity(between, sizes)).product()
}

/// An outer join gives at least the rows of the side that it keeps.
pub(in crate::plan) fn rows_of_item(item: &FromItem, sizes: &ItemSizes) -> f64 {
    match item {
        FromItem::Range(range) => sizes.get(range).map_or(UNKNOWN_ROWS, |size| size.passing.max(1.0)),
        FromItem::Join { kind, left, right, on, .. } => {
            let (left, right) = (rows_of_item(left, sizes), rows_of_item(right, sizes));
            let matching = left * right * share_joined(on.iter().flat_map(conjuncts_of), sizes);
            matching.max(match kind {
                JoinKind::Left => left,
                JoinKind::Right => right,
                JoinKind::Full => left.max(right),
                JoinKind::Inner | JoinKind::Cross => 1.0,
            })
        }
    }
}
