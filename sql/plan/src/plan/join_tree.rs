//! The joins of the batch executor, as a bushy tree. The two subtrees whose join gives the fewest rows come together first, then the
//! next two, until one is left.

use super::decorrelate::{Decorrelated, SemiJoin};
use super::key_subquery::comparison;
use super::size::join::{Edge, UNKNOWN_ROWS, edge, key_column, rows_of_item, selectivity, share_joined};
use super::{Estimator, ItemSizes, ranges_read};
use rustc_hash::FxHashMap;
use sql_catalog::ir::{ColumnRef, Expr, FromIndex, FromItem, Properties, Query, Rewrite};
use sql_types::Result;

/// Below so many rows an inner join keeps the order of the item that is written first.
const FEW_ROWS: f64 = 10_000.0;
/// An item is small beside one of so many times its rows.
const MIN_SIZE_RATIO: f64 = 5.0;

/// The joins of one FROM, each after its inputs. The items are the inputs from 0 on, and the nodes those behind them.
pub struct JoinTree {
    pub nodes: Vec<JoinNode>,
}

pub enum JoinNode {
    Semi {
        outer: usize,
        inner: Box<Decorrelated>,
    },
    Inner {
        build: usize,
        probe: usize,
        conditions: Vec<Expr>,
        /// The columns that its equalities compare, also those that are not among the `conditions`.
        keys: Vec<[ColumnRef; 2]>,
        rows: f64,
    },
}

/// An item, or several that are joined.
struct Subtree {
    input: usize,
    /// The position in FROM of its first item.
    first_item: usize,
    ranges: Vec<FromIndex>,
    rows: f64,
}

impl JoinTree {
    /// Joins `items`, and takes the conjuncts that become its conditions. `tables` has the sizes of the tables among them, whose own
    /// predicates are no longer among the conjuncts. `statement`: the properties of the outermost query.
    pub fn plan(
        estimator: &Estimator<'_>,
        (query, statement): (&Query, Properties),
        items: &[&FromItem],
        tables: &ItemSizes,
        conjuncts: &mut Vec<Expr>,
    ) -> Result<JoinTree> {
        let mut tree = JoinTree { nodes: vec![] };
        if items.len() < 2 {
            return Ok(tree);
        }
        let all = all_sizes(estimator, query, items, tables, conjuncts)?;
        let sizes = all.as_ref().unwrap_or(tables);
        let leaf = |(at, item)| Subtree::of_item(at, item, conjuncts, sizes, all.is_some());
        let mut subtrees: Vec<Subtree> = items.iter().copied().enumerate().map(leaf).collect();
        if all.is_some() {
            tree.add_semi_joins(estimator, statement, &mut subtrees, sizes, conjuncts)?;
        }
        let edges: Vec<Edge> = conjuncts.iter().enumerate().filter_map(|(at, e)| edge(at, e)).collect();
        let mut used = vec![];
        while let Some((rows, a, b)) = smallest_join(&subtrees, &edges, sizes) {
            sql_types::interrupt::check(subtrees.len() * subtrees.len() + conjuncts.len())?;
            let (right, left) = (subtrees.remove(b), subtrees.remove(a));
            let (build, probe) =
                if is_build_side(&left, &right, conjuncts) { (left, right) } else { (right, left) };
            let between: Vec<&Edge> = edges.iter().filter(|edge| connects(edge, &build, &probe)).collect();
            // One that may fail stays behind the conjuncts that guard it; DataFusion brings it down to this join.
            let cannot_fail = |at: &usize| {
                conjuncts[*at].properties(Some(estimator.eval.call.catalog)).allows(Rewrite::Unguard)
            };
            let own: Vec<usize> = between.iter().map(|edge| edge.conjunct).filter(cannot_fail).collect();
            tree.nodes.push(JoinNode::Inner {
                build: build.input,
                probe: probe.input,
                conditions: own.iter().map(|at| conjuncts[*at].clone()).collect(),
                keys: between.iter().map(|edge| [edge.left, edge.right]).collect(),
                rows,
            });
            used.extend(own);
            subtrees.push(Subtree {
                input: items.len() + tree.nodes.len() - 1,
                first_item: build.first_item.min(probe.first_item),
                ranges: [build.ranges, probe.ranges].concat(),
                rows,
            });
        }
        let mut positions = 0..;
        conjuncts.retain(|_| positions.next().is_some_and(|at| !used.contains(&at)));
        Ok(tree)
    }

    /// Takes the conjuncts `column IN (uncorrelated query)` that narrow a small item before it is joined with a large one.
    fn add_semi_joins(
        &mut self,
        estimator: &Estimator<'_>,
        statement: Properties,
        items: &mut [Subtree],
        sizes: &ItemSizes,
        conjuncts: &mut Vec<Expr>,
    ) -> Result<()> {
        let (catalog, count) = (estimator.eval.call.catalog, items.len());
        let largest = items.iter().map(|item| item.rows).fold(0.0, f64::max);
        for conjunct in std::mem::take(conjuncts) {
            if let Some((value, list, true)) = comparison(&conjunct)
                && let Some(column) = key_column(value).filter(|_| !list.query.is_correlated())
                && value.properties(Some(catalog)).allows(Rewrite::Unguard)
                && conjunct.properties(Some(catalog)).within(statement).allows(Rewrite::Move)
                && let Some(item) = items.iter_mut().find(|item| item.ranges.contains(&column.range))
                && item.rows * MIN_SIZE_RATIO <= largest
                && let Some(SemiJoin { inner, .. }) = SemiJoin::of(&conjunct, catalog, &|_| false)?
            {
                let distinct = sizes.get(&column.range).and_then(|size| size.distinct.get(&column.column));
                let listed = estimator.size_of_query(&list.query, 0)?;
                let share = listed.zip(distinct).map_or(1.0, |(list, all)| (list.all / all).min(1.0));
                let outer = std::mem::replace(&mut item.input, count + self.nodes.len());
                item.rows = (item.rows * share).max(1.0);
                self.nodes.push(JoinNode::Semi { outer, inner: Box::new(inner) });
            } else {
                conjuncts.push(conjunct);
            }
        }
        Ok(())
    }
}

/// The sizes of the tables with those of the other items. `None`: all have few rows, whose order counts for more than their time.
fn all_sizes(
    estimator: &Estimator<'_>,
    query: &Query,
    items: &[&FromItem],
    tables: &ItemSizes,
    conjuncts: &[Expr],
) -> Result<Option<ItemSizes>> {
    let (mut all, mut ranges) = (tables.clone(), vec![]);
    items.iter().for_each(|item| item.add_ranges(&mut ranges));
    for range in ranges.into_iter().filter(|range| !tables.contains_key(range)) {
        all.extend(estimator.size_of(range, query, conjuncts, 0)?.map(|size| (range, size)));
    }
    Ok(all.values().any(|size| size.all >= FEW_ROWS).then_some(all))
}

impl Subtree {
    /// An outer join is sized only if `sizes` is complete.
    fn of_item(
        at: usize,
        item: &FromItem,
        conjuncts: &[Expr],
        sizes: &ItemSizes,
        is_complete: bool,
    ) -> Subtree {
        let mut ranges = vec![];
        item.add_ranges(&mut ranges);
        // The predicates of inner joins below an outer join are among the conjuncts.
        let within = conjuncts.iter().filter(|e| ranges_read(e).iter().all(|range| ranges.contains(range)));
        let rows = match is_complete || ranges.len() == 1 {
            true => (rows_of_item(item, sizes) * share_joined(within, sizes)).max(1.0),
            false => UNKNOWN_ROWS,
        };
        Subtree { input: at, first_item: at, ranges, rows }
    }
}

/// Of large inputs, the smaller one is hashed.
fn is_build_side(own: &Subtree, other: &Subtree, conjuncts: &[Expr]) -> bool {
    if own.rows.max(other.rows) >= FEW_ROWS {
        return own.rows <= other.rows;
    }
    let reads_both = |conjunct: &Expr| {
        let reads = ranges_read(conjunct);
        let of = |side: &Subtree| reads.iter().filter(|range| side.ranges.contains(range)).count();
        of(own) > 0 && of(other) > 0 && of(own) + of(other) == reads.len()
    };
    // A join with a predicate keeps the order of its probe side, a cross join that of its build side.
    conjuncts.iter().any(reads_both) == (own.first_item > other.first_item)
}

fn connects(edge: &Edge, a: &Subtree, b: &Subtree) -> bool {
    let holds = |side: &Subtree, c: ColumnRef| side.ranges.contains(&c.range);
    holds(a, edge.left) && holds(b, edge.right) || holds(b, edge.left) && holds(a, edge.right)
}

/// Returns the rows of the next join, and the ascending positions of its sides. Pairs with an equality come before all others.
fn smallest_join(subtrees: &[Subtree], edges: &[Edge], sizes: &ItemSizes) -> Option<(f64, usize, usize)> {
    let ranges =
        subtrees.iter().enumerate().flat_map(|(at, it)| it.ranges.iter().map(move |range| (*range, at)));
    let positions: FxHashMap<FromIndex, usize> = ranges.collect();
    let mut pairs: FxHashMap<_, Vec<&Edge>> = FxHashMap::default();
    for edge in edges {
        if let (Some(&a), Some(&b)) = (positions.get(&edge.left.range), positions.get(&edge.right.range))
            && a != b
        {
            pairs.entry((a.min(b), a.max(b))).or_default().push(edge);
        }
    }
    let joined =
        |a: usize, b: usize, share: f64| ((subtrees[a].rows * subtrees[b].rows * share).max(1.0), a, b);
    let by_rows = |x: &(f64, usize, usize), y: &(f64, usize, usize)| {
        x.0.total_cmp(&y.0).then((x.2, x.1).cmp(&(y.2, y.1)))
    };
    let equijoins = pairs.iter().map(|((a, b), between)| joined(*a, *b, selectivity(between, sizes)));
    let cross_joins = (0..subtrees.len()).flat_map(|b| (0..b).map(move |a| joined(a, b, 1.0)));
    equijoins.min_by(by_rows).or_else(|| cross_joins.min_by(by_rows))
}
