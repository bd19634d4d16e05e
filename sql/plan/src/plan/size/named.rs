//! Estimates the rows that an access path reads, for the values of one execution. A value costs a binary search: statements
//! that take microseconds call this.

use super::{Contents, EQUAL, INDEXED, UNEQUAL, UNKNOWN_LIST};
use crate::expr::compile;
use crate::plan::TermSearch;
use crate::plan::access::{Access, Edge, Inclusive, KeyItems, KeyList, RangeBound};
use crate::plan::operand::{Bound, End};
use crate::plan::path_scan::{PathScan, are_points};
use crate::table::IndexSource;
use smallvec::SmallVec;
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{Expr, ExprKind, rewrite};
use sql_catalog::statistics::{ColumnStatistics, Equality};
use sql_functions::args::bytes;
use sql_functions::document::bounds::Interval;
use sql_types::types::Datum;
use std::ops;

#[derive(Clone, Copy, Debug)]
pub struct Named {
    pub rows: f64,
    /// It rests on statistics, not on assumptions.
    pub(crate) is_known: bool,
}

/// The share of the rows that values for the first columns of a key name.
struct Naming<'n> {
    of: &'n Contents<'n>,
    /// Position among the table's indexes; `None`: the primary key.
    index: Option<usize>,
    /// Leading columns of the key that have no values, or those of a list.
    skipped: usize,
    is_known: bool,
    /// The numbers of the columns that have values.
    bound: SmallVec<i16, 4>,
}

impl Contents<'_> {
    /// The distinct values in the first column of an index, or of the primary key. Without statistics, all may differ.
    pub(in crate::plan) fn first_values(&self, index: Option<usize>) -> f64 {
        let known = Naming::new(self, index, 0).column(0);
        known.map_or(self.rows, |(_, column)| column.distinct_of(self.rows))
    }

    /// The number of items in a list, combined with its further arrays.
    pub(in crate::plan) fn items(&self, list: &KeyList) -> f64 {
        let length = |array: &Bound| length(self.value(&array.value).as_ref());
        let items = match &list.items {
            KeyItems::Array { array, .. } => length(array),
            KeyItems::Each(items) => items.len() as f64,
            KeyItems::Tids(_) => 1.0,
        };
        items * list.further.iter().map(length).product::<f64>()
    }

    fn candidates(&self, search: &TermSearch) -> Named {
        let known = self.share_of_search(search);
        Named { rows: (self.rows * known.unwrap_or(INDEXED)).max(1.0), is_known: known.is_some() }
    }

    pub fn named(&self, access: &Access) -> Named {
        let skipped = usize::from(matches!(access, Access::Skip { .. }));
        let mut naming = Naming::new(self, access.index(), skipped);
        let share = match access {
            Access::Key(_) | Access::Current(_) => return Named { rows: 1.0, is_known: true },
            Access::Rows(range) | Access::Index { range, .. } | Access::Skip { range, .. } => {
                naming.range(range)
            }
            Access::List(list) => naming.list(list),
            Access::Sample(sample) => sample.share(),
            Access::Paths(scan) => naming.paths(scan),
            Access::Union(arms) => {
                let add = |all: Named, arm: Named| Named {
                    rows: all.rows + arm.rows,
                    is_known: all.is_known && arm.is_known,
                };
                return arms.iter().map(|arm| self.named(arm)).fold(Named { rows: 0.0, is_known: true }, add);
            }
            Access::Intersection(arms) => {
                let narrow = |all: Named, arm: Named| Named {
                    rows: (all.rows * arm.rows / self.rows).max(1.0),
                    is_known: all.is_known && arm.is_known,
                };
                return arms
                    .iter()
                    .map(|arm| self.named(arm))
                    .fold(Named { rows: self.rows, is_known: true }, narrow);
            }
            Access::Terms(search) => return self.candidates(search),
            Access::Distance(scan) => match &scan.filter {
                Some(search) => return self.candidates(search),
                None => 1.0,
            },
        };
        let rows = (self.rows * naming.in_index(share.min(1.0))).max(1.0);
        Named { rows, is_known: naming.is_known }
    }
}

fn length(array: Option<&Datum>) -> f64 {
    match array {
        Some(Datum::Array(array)) => array.items.len() as f64,
        _ => UNKNOWN_LIST,
    }
}

impl<'n> Naming<'n> {
    fn new(of: &'n Contents<'n>, index: Option<usize>, skipped: usize) -> Naming<'n> {
        Naming { of, index, skipped, is_known: of.statistics.is_some(), bound: SmallVec::new() }
    }

    /// The column at a place of the key, with its statistics.
    fn column(&mut self, place: usize) -> Option<(i16, &'n ColumnStatistics)> {
        let (of, place) = (self.of, place + self.skipped);
        let position = match self.index {
            None => of.codec.key_columns().nth(place),
            Some(index) => match of.codec.indexes[index].parts.get(place).map(|part| &part.source) {
                Some(IndexSource::Column(position)) => Some(*position),
                _ => None,
            },
        };
        let found = match position.map(|at| at as i16 + 1) {
            Some(number) => of.column(number).map(|known| (number, known)),
            // No dependency between columns has the number 0.
            None => self
                .index
                .and_then(|index| of.expression(&of.codec.indexes[index], place))
                .map(|known| (0, known)),
        };
        self.is_known &= found.is_some();
        self.bound.extend(found.map(|(number, _)| number));
        found
    }

    /// Whether values for so many columns name one row at most.
    fn is_unique(&self, columns: usize) -> bool {
        match self.index.map(|index| &self.of.codec.indexes[index]) {
            Some(index) => index.unique && index.parts.len() == columns,
            None => columns > 0 && self.of.codec.key_columns().count() == columns,
        }
    }

    /// `list`: the values of the column behind them.
    fn equal(&mut self, bounds: &[Bound], list: Option<&Bound>) -> f64 {
        let (of, list) = (self.of, list.map(|list| self.of.value(&list.value)));
        let items = list.as_ref().map_or(1.0, |list| length(list.as_ref()));
        if self.is_unique(bounds.len() + usize::from(list.is_some())) && !bounds.iter().any(Bound::is_null) {
            return items / of.rows;
        }
        let (mut known, mut assumed) = (SmallVec::<Equality, 4>::new(), 1.0);
        for (place, bound) in bounds.iter().enumerate() {
            match self.column(place) {
                Some((number, column)) if bound.is_null() => {
                    known.push(Equality::any(number, column.null_fraction))
                }
                Some((number, column)) => {
                    let value = of.value(&bound.value);
                    known.push(Equality {
                        column: number,
                        share: column.share_equal(value.as_ref(), of.rows),
                        value,
                    });
                }
                None => assumed *= INDEXED,
            }
        }
        if let Some(list) = list {
            match self.column(bounds.len()) {
                Some((number, column)) => {
                    known.push(Equality::any(number, of.share_listed(column, list.as_ref())))
                }
                None => assumed *= items * INDEXED,
            }
        }
        assumed * of.share_together(&known)
    }

    fn range(&mut self, range: &RangeBound) -> f64 {
        let equal = self.equal(&range.equal, None);
        let ends = i32::from(range.lower.is_some()) + i32::from(range.upper.is_some());
        if ends == 0 && range.present.is_none() {
            return equal;
        }
        if let Some(between) = self.between_keys(range) {
            return equal * between;
        }
        let between = self.column(range.equal.len()).and_then(|(_, column)| {
            let ends = |end| {
                range
                    .edges(end)
                    .map(Some)
                    .chain(range.edges(end).next().is_none().then_some(None))
                    .map(|edge| self.end(edge))
                    .collect::<Option<Vec<_>>>()
            };
            let (lower, upper) = (ends(End::Lower)?, ends(End::Upper)?);
            let pairs = lower.iter().flat_map(|lower| upper.iter().map(move |upper| (lower, upper)));
            let shares = pairs
                .map(|(lower, upper)| column.share_between(lower.as_ref(), upper.as_ref(), self.of.rows));
            shares.reduce(|a, b| Some(a?.min(b?)))?
        });
        self.is_known &= between.is_some();
        equal * between.unwrap_or(if ends == 2 { EQUAL } else { UNEQUAL.powi(ends) })
    }

    /// Of a range over the collation keys of a column. Its statistics are in byte order, so each of their values is tested.
    fn between_keys(&self, range: &RangeBound) -> Option<f64> {
        let part = self.of.codec.indexes[self.index?].parts.get(self.skipped + range.equal.len())?;
        let IndexSource::Expression(key) = &part.source else { return None };
        let ExprKind::Column(column) = &key.bound.as_collation_key()?.0.kind else { return None };
        let key = compile(&key.bound, &|_| Some(0)).ok()?;
        let ends = [self.end(range.lower.as_ref())?, self.end(range.upper.as_ref())?];
        let [lower, upper] =
            ends.each_ref().map(|end| end.as_ref().map(|key| bytes(key).unwrap_or_default()));
        self.of.column(column.column)?.share_passing(self.of.rows, None, |text| {
            let key = key.eval(self.of.eval, std::slice::from_ref(text))?;
            Ok(!key.is_null() && ops::RangeBounds::<[u8]>::contains(&(lower, upper), bytes(&key)?))
        })
    }

    /// Of an end that compares several columns only the first counts.
    fn end(&self, edge: Option<&Edge>) -> Option<ops::Bound<Datum>> {
        let Some(edge) = edge else { return Some(ops::Bound::Unbounded) };
        let bound = edge.values.first()?;
        self.of.value(&bound.value)?;
        let Some(value) = bound.eval(self.of.eval).ok()? else { return Some(ops::Bound::Unbounded) };
        Some(match edge.inclusive == Inclusive::Yes || edge.values.len() > 1 {
            true => ops::Bound::Included(value),
            false => ops::Bound::Excluded(value),
        })
    }

    /// As if no path were multikey. The statistics are those of each row's first key.
    fn paths(&mut self, scan: &PathScan) -> f64 {
        let (bounded, rows) = (scan.intervals(&vec![false; scan.paths()]), self.of.rows);
        if self.is_unique(bounded.len()) && bounded.iter().all(|keys| are_points(keys)) {
            return bounded.iter().map(|keys| keys.len() as f64).product::<f64>() / rows;
        }
        let datum = |key: &[u8]| Datum::Bytes(bytes::Bytes::copy_from_slice(key));
        let mut share = 1.0;
        for (place, keys) in bounded.iter().enumerate() {
            let column = self.column(place).map(|(_, column)| column);
            let of = |keys: &Interval| match (column, keys.is_point()) {
                (Some(column), true) => column.share_equal(Some(&datum(&keys.lo)), rows),
                (Some(column), false) => {
                    let (lo, hi) = (datum(&keys.lo), datum(&keys.hi));
                    column
                        .share_between(ops::Bound::Included(&lo), ops::Bound::Excluded(&hi), rows)
                        .unwrap_or(EQUAL)
                }
                (None, true) => INDEXED,
                (None, false) => EQUAL,
            };
            share *= keys.iter().map(of).sum::<f64>().min(1.0);
        }
        share
    }

    fn list(&mut self, list: &KeyList) -> f64 {
        let mut listed = match &list.items {
            KeyItems::Array { before, array } => self.equal(before, Some(array)),
            KeyItems::Each(items) => items.iter().map(|bounds| self.equal(bounds, None)).sum(),
            KeyItems::Tids(_) => 1.0 / self.of.rows,
        };
        self.skipped = list.columns;
        let is_combined = || self.of.items(list) <= KeyList::MAX_COMBINATIONS as f64;
        if !list.further.is_empty() && is_combined() {
            for array in &list.further {
                listed *= self.equal(&[], Some(array));
                self.skipped += 1;
            }
        }
        listed * list.after.as_ref().map_or(1.0, |after| self.range(after))
    }

    /// The share of the table's rows that the index has among those that the bounds name.
    fn in_index(&self, named: f64) -> f64 {
        let of = self.of;
        let Some(index) = self.index.map(|index| &of.codec.indexes[index]) else { return named };
        let Some(predicate) = &index.predicate else { return named };
        let share = || of.share_passing(&conjuncts_of(&predicate.bound));
        let indexed = match &of.statistics {
            Some(statistics) => *statistics.in_indexes.lock().entry(index.oid).or_insert_with(share),
            None => share(),
        };
        // Bounds on the predicate's own columns are not independent of it: `state = 'new'` under `state IN ('new', 'paid')`.
        let is_free = |e: &Expr| matches!(e.kind, ExprKind::Column(it) if !self.bound.contains(&it.column));
        if rewrite::any(&predicate.bound, &is_free) { named * indexed } else { named.min(indexed) }
    }
}
