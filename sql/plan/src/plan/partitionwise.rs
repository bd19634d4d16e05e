//! Which queries can join and group one partition after the other: those in which rows of different partitions never meet.
//! That needs tables with the same bounds, joined on their whole keys, and groups by a whole key. And which can stop
//! after some partitions.

use super::prune::is_same_order;
use crate::table::{IndexSource, Partitions};
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, PartitionBound};
use sql_catalog::ir::{
    Aggregate, CastKind, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, Query, SortKey,
    rewrite,
};
use sql_state::info::SessionInfo;
use sql_types::registry::Registry;
use sql_types::{Oid, Result};
use std::sync::Arc;

#[derive(Debug)]
pub struct Partitionwise {
    /// Of the partitions directly below the tables of FROM. Those with the same bounds have the same.
    pub numbers: FxHashMap<Oid, usize>,
    /// The groups, too, lie within partitions.
    pub groups: bool,
}

/// The partitions of each range of FROM.
struct Keys<'c> {
    catalog: &'c CatalogSnapshot,
    of: FxHashMap<FromIndex, Arc<Partitions>>,
}

impl Partitionwise {
    /// `None`: the query cannot run so, or the session has not requested it. The columns of joins are expanded.
    pub fn of(query: &Query, catalog: &CatalogSnapshot, info: &SessionInfo) -> Result<Option<Partitionwise>> {
        if !query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::PartitionTree(_)))
            || !is_plain(query)
        {
            return Ok(None);
        }
        let is_on = |name: &str| info.settings.get(name).is_some_and(|value| value == "on");
        let ranges: Vec<FromIndex> =
            query.from.iter().flat_map(|item| ranges_of(item, |_| [true; 2])).collect();
        let is_join = ranges.len() > 1;
        if !is_on(if is_join { "enable_partitionwise_join" } else { "enable_partitionwise_aggregate" }) {
            return Ok(None);
        }
        let mut keys = Keys { catalog, of: FxHashMap::default() };
        for range in ranges {
            let FromKind::PartitionTree(table) = &query.ranges[range.0 as usize].kind else {
                return Ok(None);
            };
            if catalog.table(table.oid()).is_none_or(|table| table.partitioned.is_none()) {
                return Ok(None);
            }
            let partitions = Partitions::of(catalog, table.oid())?;
            if partitions.has_user_hash() {
                return Ok(None);
            }
            keys.of.insert(range, partitions);
        }
        let groups = is_on("enable_partitionwise_aggregate") && keys.part_groups(query);
        let fits =
            (is_join || groups) && keys.link(query.from.iter().collect(), query.filter.iter().collect());
        Ok(fits.then(|| keys.numbers()).flatten().map(|numbers| Partitionwise { numbers, groups }))
    }
}

/// A query over one partition tree that needs only its first rows in some order: for LIMIT, or for `min` or `max`.
pub struct FirstRows {
    pub range: FromIndex,
    pub table: Oid,
    pub order: Vec<SortKey>,
}

impl FirstRows {
    pub fn of(query: &Query) -> Option<FirstRows> {
        let [FromItem::Range(range)] = query.from[..] else { return None };
        let FromKind::PartitionTree(table) = &query.ranges[range.0 as usize].kind else { return None };
        let mut calls = vec![];
        let mut fits = is_plain(query)
            && query.group_by.is_empty()
            && query.grouping_sets.is_none()
            && query.windows.is_empty()
            && matches!(query.distinct, Distinct::No);
        query.for_each_expr(&mut |e| {
            e.walk(&mut |e| match &e.kind {
                ExprKind::Aggregate(call) => calls.push(&**call),
                // Values of a query around it rule partitions out in another way.
                ExprKind::SetCall { .. } | ExprKind::Param(_) => fits = false,
                _ => {}
            });
        });
        let order = match calls[..] {
            [] if !query.aggregated && query.having.is_none() => query.order_by.clone(),
            [call] if query.aggregated => vec![end_of(call)?],
            _ => return None,
        };
        (fits && !order.is_empty()).then(|| FirstRows { range, table: table.oid(), order })
    }
}

/// The order whose first value an aggregate is.
fn end_of(call: &Aggregate) -> Option<SortKey> {
    let ([value], None) = (&call.args[..], &call.filter) else { return None };
    let name = Registry::get().proc(call.function)?.name;
    matches!(name, "min" | "max").then(|| SortKey {
        expr: value.clone(),
        descending: name == "max",
        nulls_first: false,
    })
}

/// Whether nothing in it would be recomputed for each partition.
fn is_plain(query: &Query) -> bool {
    let mut plain = query.samples.is_empty() && query.locking.is_empty();
    query.for_each_expr(&mut |e| plain &= !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Subquery(_))));
    plain
}

/// The ranges of an item, on the `sides` of its joins.
fn ranges_of(item: &FromItem, sides: fn(JoinKind) -> [bool; 2]) -> Vec<FromIndex> {
    match item {
        FromItem::Range(range) => vec![*range],
        FromItem::Join { kind, left, right, .. } => {
            let wanted = [left, right].into_iter().zip(sides(*kind)).filter(|(_, is_wanted)| *is_wanted);
            wanted.flat_map(|(side, _)| ranges_of(side, sides)).collect()
        }
    }
}

impl Keys<'_> {
    /// `None`: the tables have different bounds.
    fn numbers(&self) -> Option<FxHashMap<Oid, usize>> {
        let bound = |partition: &Oid| {
            let mut bound = self.catalog.table(*partition)?.partition.as_ref()?.bound.clone();
            if let PartitionBound::List(values) = &mut bound {
                values.sort_unstable();
            }
            Some(bound)
        };
        let (mut numbers, mut first) = (FxHashMap::default(), None);
        for partitions in self.of.values().map(|partitions| partitions.in_order()) {
            let bounds = partitions.iter().map(bound).collect::<Option<Vec<_>>>()?;
            if *first.get_or_insert_with(|| bounds.clone()) != bounds {
                return None;
            }
            numbers.extend(partitions.into_iter().zip(0..));
        }
        Some(numbers)
    }

    /// Whether GROUP BY has the whole key of a table that every row has a part of.
    fn part_groups(&self, query: &Query) -> bool {
        let always_there = |kind| match kind {
            JoinKind::Inner | JoinKind::Cross => [true, true],
            JoinKind::Left => [true, false],
            JoinKind::Right => [false, true],
            JoinKind::Full => [false, false],
        };
        let is_grouped = |range: FromIndex| {
            (0..self.width(range)).all(|part| query.group_by.iter().any(|key| self.is(key, range, part)))
        };
        query.grouping_sets.is_none()
            && query.from.iter().flat_map(|item| ranges_of(item, always_there)).any(is_grouped)
    }

    /// Whether predicates that hold for all joined rows keep those of some items within one partition.
    fn link<'q>(&self, mut items: Vec<&'q FromItem>, mut predicates: Vec<&'q Expr>) -> bool {
        let mut apart = vec![];
        while let Some(item) = items.pop() {
            match item {
                FromItem::Join { kind: JoinKind::Inner | JoinKind::Cross, left, right, on, .. } => {
                    items.extend([&**left, &**right]);
                    predicates.extend(on);
                    continue;
                }
                FromItem::Join { left, right, on, .. } => {
                    let sides = [left, right].map(|side| ranges_of(side, |_| [true; 2]));
                    let is_whole = [left, right].into_iter().all(|side| self.link(vec![&**side], vec![]));
                    if !is_whole || !self.are_joined(&sides[0], &sides[1], &on.iter().collect::<Vec<_>>()) {
                        return false;
                    }
                }
                FromItem::Range(_) => {}
            }
            apart.push(ranges_of(item, |_| [true; 2]));
        }
        let mut joined = apart.pop().unwrap_or_default();
        while let Some(at) = apart.iter().position(|next| self.are_joined(&joined, next, &predicates)) {
            joined.extend(apart.swap_remove(at));
        }
        apart.is_empty()
    }

    /// Whether the key of one of some ranges equals that of one of others.
    fn are_joined(&self, some: &[FromIndex], others: &[FromIndex], predicates: &[&Expr]) -> bool {
        let equalities: Vec<_> =
            predicates.iter().copied().flat_map(conjuncts_of).filter_map(sides_of_equality).collect();
        let are_equal = |a: FromIndex, b: FromIndex, part: usize| {
            let joins = |x: &Expr, y: &Expr| self.is(x, a, part) && self.is(y, b, part);
            equalities.iter().any(|(x, y)| joins(x, y) || joins(y, x))
        };
        let same_key =
            |a, b| self.width(a) == self.width(b) && (0..self.width(a)).all(|part| are_equal(a, b, part));
        some.iter().any(|a| others.iter().any(|b| same_key(*a, *b)))
    }

    fn width(&self, range: FromIndex) -> usize {
        self.of[&range].parts.len()
    }

    /// Whether an expression is a column of a range's key, and is compared as that is.
    fn is(&self, e: &Expr, range: FromIndex, part: usize) -> bool {
        let part = &self.of[&range].parts[part];
        let column = match &e.kind {
            ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => &arg.kind,
            kind => kind,
        };
        let (ExprKind::Column(c), IndexSource::Column(at)) = (column, &part.source) else { return false };
        (c.levels_up, c.range, c.column) == (0, range, *at as i16 + 1) && is_same_order(e.ty.oid, part.ty.oid)
    }
}

fn sides_of_equality(e: &Expr) -> Option<(&Expr, &Expr)> {
    let ExprKind::Call { operator, args, .. } = &e.kind else { return None };
    let [left, right] = &args[..] else { return None };
    let is_equality = Registry::get().operator(*operator)?.name == "=";
    (is_equality && is_same_order(left.ty.oid, right.ty.oid)).then_some((left, right))
}
