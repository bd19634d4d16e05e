//! Greedy ordering of inner joins: the two items whose join gives the fewest rows come together first, then the next two, until
//! one is left. Predicates are used where both of their sides are there.
//!
//! `derived`: the sizes of items that are not tables.

mod derived;

use super::expr::{is_volatile, ranges};
use super::from::has_subquery;
use super::lateral::ranges_of;
use super::{Lowerer, Rel};
use crate::ir::{ColumnRef, Expr, ExprKind, FromIndex, FromItem, JoinKind, Query, Rewrite};
use crate::plan::TableSize;
use crate::plan::key_subquery::comparison;
use crate::registry::Registry;
use crate::types::TypeRef;
use crate::{Oid, Result};
use rustc_hash::FxHashMap;

/// Rows of an item that nothing is known of, such as a function.
const UNKNOWN_ROWS: f64 = 1000.0;

pub(super) type Sizes = FxHashMap<FromIndex, TableSize>;

/// Below so many rows an inner join keeps the order of the item that is written first.
const FEW_ROWS: f64 = 10_000.0;

/// An item is small beside one of so many times its rows.
const MIN_SIZE_RATIO: f64 = 5.0;

/// Items joined so far.
struct Part {
    /// The first of them in FROM.
    place: usize,
    rel: Rel,
    ranges: Vec<FromIndex>,
    rows: f64,
}

/// Distinct values of an expression over an item, as PostgreSQL assumes them.
const COMPUTED_VALUES: f64 = 200.0;
/// The column number that stands for such an expression.
const COMPUTED: i16 = 0;

/// An equality between a value of one item and a value of another.
struct Edge {
    conjunct: usize,
    left: ColumnRef,
    right: ColumnRef,
}

impl Lowerer {
    /// Joins all items; takes the conjuncts that became join conditions.
    pub(super) fn join_in_order(
        &mut self,
        items: Vec<(Rel, &FromItem)>,
        query: &Query,
        conjuncts: &mut Vec<Expr>,
        tables: &Sizes,
    ) -> Result<Option<Rel>> {
        let all = if items.len() > 1 { self.all_sizes(&items, query, conjuncts, tables)? } else { None };
        let sizes = all.as_ref().unwrap_or(tables);
        let part = |(place, (rel, item)): (usize, (Rel, &FromItem))| {
            let mut ranges = vec![];
            ranges_of(item, &mut ranges);
            let is_sized = all.is_some() || ranges.len() == 1;
            // The predicates of inner joins below an outer join are among the conjuncts.
            let within =
                conjuncts.iter().filter(|e| super::expr::ranges(e).iter().all(|it| ranges.contains(it)));
            let rows = match is_sized {
                true => (derived::rows_of_item(item, sizes) * derived::share_joined(within, sizes)).max(1.0),
                false => UNKNOWN_ROWS,
            };
            Part { place, rows, rel, ranges }
        };
        let mut parts: Vec<Part> = items.into_iter().enumerate().map(part).collect();
        if all.is_some() {
            self.semi_join_early(&mut parts, query, conjuncts, sizes)?;
        }
        let edges: Vec<Edge> = conjuncts.iter().enumerate().filter_map(|(i, e)| edge(i, e)).collect();
        let mut used = vec![];
        while parts.len() > 1 {
            let (a, b, rows) = cheapest(&parts, &edges, sizes);
            let right = parts.remove(b);
            let left = parts.remove(a);
            // The left side is the build side of the hash join: for large inputs, the smaller one.
            let keeps = match left.rows.max(right.rows) < FEW_ROWS {
                // Without a predicate there is no looking up: all rows of one side go with each of the other's.
                true => is_conditional(conjuncts, &left, &right) == (left.place > right.place),
                false => left.rows <= right.rows,
            };
            let (left, right) = if keeps { (left, right) } else { (right, left) };
            let place = left.place.min(right.place);
            let between = edges.iter().filter(|edge| connects(edge, &left, &right));
            let name = |c: ColumnRef| {
                Some(&left.rel.scope.get(c).or_else(|_| right.rel.scope.get(c)).ok()?.column.name)
            };
            for (a, b) in between.clone().filter_map(|edge| name(edge.left).zip(name(edge.right))) {
                self.env.notes.note_join(a, b, rows);
            }
            // One that may fail stays behind the conjuncts that guard it; DataFusion brings it down to this join.
            let cannot_fail = |at: &usize| self.properties(&conjuncts[*at]).allows(Rewrite::Unguard);
            let between: Vec<usize> = between.map(|edge| edge.conjunct).filter(cannot_fail).collect();
            let on: Vec<Expr> = between.iter().map(|at| conjuncts[*at].clone()).collect();
            let on = (!on.is_empty()).then(|| Expr::new(ExprKind::And(on), TypeRef::of(Oid::BOOL)));
            used.extend(between);
            let rel = self.join(left.rel, right.rel, JoinKind::Inner, on.as_ref())?;
            parts.push(Part { place, rel, ranges: [left.ranges, right.ranges].concat(), rows });
        }
        let mut at = 0;
        conjuncts.retain(|_| {
            at += 1;
            !used.contains(&(at - 1))
        });
        Ok(parts.pop().map(|part| part.rel))
    }

    /// Takes the conjuncts `column IN (uncorrelated query)` that narrow a small item before it is joined with a large one.
    fn semi_join_early(
        &mut self,
        parts: &mut [Part],
        query: &Query,
        conjuncts: &mut Vec<Expr>,
        sizes: &Sizes,
    ) -> Result<()> {
        let largest = parts.iter().map(|part| part.rows).fold(0.0, f64::max);
        for conjunct in std::mem::take(conjuncts) {
            if let Some((value, list, true)) = comparison(&conjunct)
                && let Some(column) = key_column(value).filter(|_| !list.query.is_correlated())
                && self.properties(value).allows(Rewrite::Unguard)
                && !self.is_pinned(&conjunct)
                && let Some(part) = parts.iter_mut().find(|part| part.ranges.contains(&column.range))
                && part.rows * MIN_SIZE_RATIO <= largest
                && let Some(narrowed) = self.unnest_filter(&part.rel, &conjunct, query)?
            {
                let distinct = sizes.get(&column.range).and_then(|size| size.distinct.get(&column.column));
                let share =
                    self.size_of_query(&list.query, 0)?.zip(distinct).map(|(list, all)| list.all / all);
                (part.rel, part.rows) =
                    (narrowed, (part.rows * share.map_or(1.0, |it| it.min(1.0))).max(1.0));
            } else {
                conjuncts.push(conjunct);
            }
        }
        Ok(())
    }

    /// The sizes of the tables with those of the other items. `None`: all have few rows, whose order counts for more than their time.
    fn all_sizes(
        &self,
        items: &[(Rel, &FromItem)],
        query: &Query,
        conjuncts: &[Expr],
        tables: &Sizes,
    ) -> Result<Option<Sizes>> {
        let (mut all, mut ranges) = (tables.clone(), vec![]);
        items.iter().for_each(|(_, item)| ranges_of(item, &mut ranges));
        for range in ranges.into_iter().filter(|range| !tables.contains_key(range)) {
            all.extend(self.size_of(range, query, conjuncts, 0)?.map(|size| (range, size)));
        }
        Ok(all.values().any(|size| size.all >= FEW_ROWS).then_some(all))
    }
}

/// Whether a predicate references two parts and nothing else.
fn is_conditional(conjuncts: &[Expr], a: &Part, b: &Part) -> bool {
    conjuncts.iter().any(|conjunct| {
        let reads = ranges(conjunct);
        let of = |part: &Part| reads.iter().filter(|range| part.ranges.contains(range)).count();
        of(a) > 0 && of(b) > 0 && of(a) + of(b) == reads.len()
    })
}

fn connects(edge: &Edge, a: &Part, b: &Part) -> bool {
    let holds = |part: &Part, c: ColumnRef| part.ranges.contains(&c.range);
    holds(a, edge.left) && holds(b, edge.right) || holds(b, edge.left) && holds(a, edge.right)
}

/// Groups the edges by the ascending positions of the parts that they connect.
fn edges_by_pair<'e>(parts: &[Part], edges: &'e [Edge]) -> FxHashMap<(usize, usize), Vec<&'e Edge>> {
    let places: FxHashMap<FromIndex, usize> = parts
        .iter()
        .enumerate()
        .flat_map(|(at, part)| part.ranges.iter().map(move |range| (*range, at)))
        .collect();
    let mut pairs: FxHashMap<_, Vec<_>> = FxHashMap::default();
    for edge in edges {
        if let (Some(&a), Some(&b)) = (places.get(&edge.left.range), places.get(&edge.right.range)) {
            pairs.entry((a.min(b), a.max(b))).or_default().push(edge);
        }
    }
    pairs
}

/// Positions of the pair to join next (ascending), and the rows that it gives. Pairs with a predicate between them come before
/// all others.
fn cheapest(parts: &[Part], edges: &[Edge], sizes: &Sizes) -> (usize, usize, f64) {
    let (links, mut best) = (edges_by_pair(parts, edges), None::<(bool, f64, usize, usize)>);
    for b in 1..parts.len() {
        for a in 0..b {
            let share = links.get(&(a, b)).map(|between| selectivity(between, sizes));
            let rows = (parts[a].rows * parts[b].rows * share.unwrap_or(1.0)).max(1.0);
            let candidate = (share.is_none(), rows, a, b);
            if best.is_none_or(|best| (candidate.0, candidate.1) < (best.0, best.1)) {
                best = Some(candidate);
            }
        }
    }
    best.map_or((0, 1, UNKNOWN_ROWS), |(_, rows, a, b)| (a, b, rows))
}

/// The selectivity of join equalities: one in as many as the side with more values has. Equalities over a whole unique key
/// count together, as its rows are unique; so do those over columns whose combinations were counted.
fn selectivity(edges: &[&Edge], sizes: &Sizes) -> f64 {
    let distinct = |c: ColumnRef| {
        let of = |size: &TableSize| match c.column {
            COMPUTED => size.all.min(COMPUTED_VALUES),
            column => size.distinct.get(&column).copied().unwrap_or(size.all),
        };
        sizes.get(&c.range).map_or(UNKNOWN_ROWS, of).max(1.0)
    };
    let apart: f64 = edges.iter().map(|e| 1.0 / distinct(e.left).max(distinct(e.right))).product();
    let by_key = sizes.iter().flat_map(|(range, size)| {
        let equal = |column: &i16| {
            let is = |c: ColumnRef| c.range == *range && c.column == *column;
            edges.iter().any(|e| is(e.left) || is(e.right))
        };
        let whole = size
            .keys
            .iter()
            .any(|key| !key.is_empty() && key.iter().all(|column| *column != COMPUTED && equal(column)));
        whole.then(|| 1.0 / size.all.max(1.0))
    });
    let of_side = |(range, size): (&FromIndex, &TableSize)| {
        let own = edges.iter().flat_map(|e| [e.left, e.right]).filter(|c| c.range == *range);
        let own: Vec<i16> = own.map(|c| c.column).collect();
        (own.len() == edges.len() && own.len() > 1 && !size.groups.is_empty()).then(|| size.combinations(own))
    };
    let by_group = sizes.iter().filter_map(of_side).reduce(f64::max).map(|max| 1.0 / max);
    by_key.chain(by_group).fold(apart, f64::max)
}

fn edge(conjunct: usize, e: &Expr) -> Option<Edge> {
    let ExprKind::Call { operator, args, .. } = &e.kind else { return None };
    let [left, right] = &args[..] else { return None };
    if Registry::get().operator(*operator)?.name != "="
        || ranges(e).len() != 2
        || has_subquery(e)
        || is_volatile(e)
    {
        return None;
    }
    Some(Edge { conjunct, left: key_column(left)?, right: key_column(right)? })
}

/// The column whose statistics hold for a value of one item. Casts and collations are taken to keep values apart.
fn key_column(e: &Expr) -> Option<ColumnRef> {
    match (&e.kind, &ranges(e)[..]) {
        (ExprKind::Column(column), [_]) => Some(*column),
        (ExprKind::Cast { arg, .. } | ExprKind::Collate { arg }, _) => key_column(arg),
        (_, [range]) => Some(ColumnRef { levels_up: 0, range: *range, column: COMPUTED }),
        _ => None,
    }
}
