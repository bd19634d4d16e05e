//! Access paths to the rows of one table, with the values that name them.

use super::cost::{FETCH, WORTH};
use super::nearest::Nearest;
use super::operand::{Bound, End};
use super::{BlockSample, DistanceScan, PathScan, TermSearch};
use crate::expr::{Compiled, EvalContext};
use crate::table::{TableCodec, Through};
use sql_catalog::ir::{Expr, FromIndex, SortKey};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::ops::RangeInclusive;
use std::sync::Arc;
use storage::engine::Direction;
use storage::key::ColumnOrder;

/// The rows that a statement reads of one table.
#[derive(Debug)]
pub struct TableRead {
    pub codec: Arc<TableCodec>,
    pub access: Access,
    pub direction: Direction,
    /// Conjuncts that the access does not already guarantee, over the table's row.
    pub filter: Option<Compiled>,
    /// Positions of the columns that `filter` reads. `None`: any of `wanted`. Whoever changes `filter` resets it, and `needed`.
    pub(super) filtered: Option<Vec<usize>>,
    /// The whole filter, when `filter` is only a part of it: for rows that changed since they were found.
    pub recheck: Option<Compiled>,
    /// Positions of the columns to decode.
    pub wanted: Vec<usize>,
    /// See `Wanted`. In an index-only scan the other columns may be null.
    pub(super) outputs: Vec<usize>,
    /// See `Wanted`. Their out-of-line values need not be fetched.
    pub null_tested: Vec<usize>,
    /// Those of `wanted` that are `outputs` or `filtered`, if that leaves any out.
    pub(super) needed: Option<Vec<usize>>,
    /// Whether rows come in the requested order.
    pub ordered: bool,
    /// A nested loop reads it through a vector index. `access` is then the access path of the filter alone.
    pub nearest: Option<Box<Nearest>>,
    /// The same read without the text searches in its filter, for the blocks of which `Cursor::is_exact` holds.
    pub(super) if_exact: Option<Box<TableRead>>,
    /// A LIMIT may end it.
    pub(super) limited: bool,
    /// Other access paths to the same rows: see `cost`.
    pub(super) rivals: Vec<TableRead>,
    /// An access path that a further predicate narrows was left out, because it lacks the requested order.
    pub(super) forgoes_index: bool,
    /// What it was chosen for, if the values of parameters may allow other access paths or a faster filter.
    pub(super) request: Option<Box<Request>>,
}

/// The rows that are wanted of a table.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) range: FromIndex,
    pub(super) filter: Expr,
    pub(super) order_by: Vec<SortKey>,
    /// Otherwise the values only make the filter faster.
    pub(super) may_narrow: bool,
    /// A call can be computed once, or the arms of a long OR may have equal values, which are then compared once.
    pub(super) may_simplify: bool,
    /// Nothing is known of the rows without those values, as with a filter of documents.
    pub(super) needs_values: bool,
}

/// Expressions see no row: constants, parameters, functions of them.
#[derive(Debug)]
pub enum Access {
    /// One row by its whole key.
    Key(Vec<Bound>),
    /// Rows whose key, or the beginning of it or of an index, is in a list.
    List(KeyList),
    /// The row where the cursor of that name is located.
    Current(String),
    /// A span of the primary index.
    Rows(RangeBound),
    /// A span of a secondary index, by position among the table's indexes.
    /// `is_covering`: its entries have all needed columns, so no row is fetched.
    Index { index: usize, range: RangeBound, is_covering: bool },
    /// For each value of the first column of an index (`None`: the primary key), a span by the columns behind it. The filter is
    /// evaluated on each row.
    Skip { index: Option<usize>, range: RangeBound },
    /// The candidates of an inverted index: the filter is evaluated on each.
    Terms(TermSearch),
    /// The rows of an inverted index in the order of a distance: the filter is evaluated on each.
    Distance(Arc<DistanceScan>),
    /// The candidates of a path index, each once: the filter is evaluated on each.
    Paths(Box<PathScan>),
    /// The rows of several access paths, each once and in key order: the filter is evaluated on each.
    Union(Vec<Access>),
    /// The same for the rows that all of them find. An arm that turns out to be much wider than another is left out.
    Intersection(Vec<Access>),
    /// The blocks of a sample: the filter is evaluated on each of their rows.
    Sample(BlockSample),
}

/// A list of values for the first columns of a key.
#[derive(Debug)]
pub struct KeyList {
    /// Position among the table's indexes; `None`: the primary key.
    pub index: Option<usize>,
    /// How many columns each item has values for.
    pub columns: usize,
    /// These are all columns of the primary key: an item names one row.
    pub whole: bool,
    pub items: KeyItems,
    /// What narrows each item by the columns behind it.
    pub after: Option<Box<RangeBound>>,
    /// Or else arrays for these columns, one after the other. They narrow it only while the combinations are few, so the filter is
    /// evaluated on each row.
    pub further: Vec<Bound>,
    /// The index has all wanted columns, so no row is fetched.
    pub is_covering: bool,
}

impl KeyList {
    /// Whether it is known to have so many items that another access path could cost less.
    pub(super) fn is_long(&self) -> bool {
        let items = match &self.items {
            KeyItems::Array { array, .. } => match array.value.as_const() {
                Some(Datum::Array(array)) => array.items.len(),
                _ => 0,
            },
            KeyItems::Each(items) => items.len(),
            KeyItems::Tids(_) => 0,
        };
        items as f64 * FETCH > 2.0 * WORTH
    }

    pub const MAX_COMBINATIONS: usize = 10_000;

    /// Whether the columns behind its items have predicates too.
    pub(super) fn is_narrowed(&self) -> bool {
        self.after.is_some() || !self.further.is_empty()
    }
}

#[derive(Debug)]
pub enum KeyItems {
    /// `column = ANY (array)`, the columns before it equal to one value each.
    Array { before: Vec<Bound>, array: Bound },
    /// `a = 1 AND b = 2 OR a = 3 AND b = 4`.
    Each(Vec<Vec<Bound>>),
    /// A `ctid` or an array of them, which are encoded keys. They name candidates: the predicate is still evaluated.
    Tids(Compiled),
}

/// Equality on a prefix of the columns, then at most one range on the columns behind it.
#[derive(Debug, Default)]
pub struct RangeBound {
    pub equal: Vec<Bound>,
    pub lower: Option<Edge>,
    pub upper: Option<Edge>,
    /// More ends on the same columns. Which are the narrowest depends on their values.
    pub further: Vec<(End, Edge)>,
    /// The column behind `equal` has a value: how its key column is sorted.
    pub present: Option<ColumnOrder>,
}

impl RangeBound {
    /// Of a range of the primary key whose last column is an integer between close ends: these ends, whether inclusive or not.
    pub fn few_integers(&self, codec: &TableCodec, params: &[Datum]) -> Option<RangeInclusive<i64>> {
        const FEW: u64 = 500;
        let integer = |edge: &Option<Edge>| {
            let bound = edge
                .as_ref()?
                .values
                .first()
                .filter(|bound| matches!(bound.ty, Oid::INT2 | Oid::INT4 | Oid::INT8))?;
            match bound.value.as_given(params)? {
                Datum::Int2(value) => Some(i64::from(*value)),
                Datum::Int4(value) => Some(i64::from(*value)),
                Datum::Int8(value) => Some(*value),
                _ => None,
            }
        };
        let (lower, upper) = (integer(&self.lower)?, integer(&self.upper)?);
        (self.equal.len() + 1 == codec.key_columns().len() && lower.abs_diff(upper) <= FEW)
            .then_some(lower..=upper)
    }

    pub fn edges(&self, end: End) -> impl Iterator<Item = &Edge> {
        let first = if end == End::Lower { &self.lower } else { &self.upper };
        first.iter().chain(self.further.iter().filter(move |(own, _)| *own == end).map(|(_, edge)| edge))
    }
}

/// An end of a range: one value, or those of several columns, compared one after the other.
#[derive(Debug)]
pub struct Edge {
    pub values: Vec<Bound>,
    pub inclusive: Inclusive,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inclusive {
    Yes,
    No,
}

impl Access {
    /// Whether every row of the table is read.
    pub fn is_whole(&self) -> bool {
        match self {
            Access::Rows(range) | Access::Index { range, .. } => {
                range.equal.is_empty()
                    && range.lower.is_none()
                    && range.upper.is_none()
                    && range.present.is_none()
            }
            _ => false,
        }
    }

    /// Whether it is a list with `further` arrays.
    pub(super) fn combines_lists(&self) -> bool {
        matches!(self, Access::List(list) if !list.further.is_empty())
    }

    /// Whether its rows are made of index entries.
    pub fn is_covering(&self) -> bool {
        matches!(
            self,
            Access::Index { is_covering: true, .. } | Access::List(KeyList { is_covering: true, .. })
        )
    }

    /// As EXPLAIN shows it: a table lies in the order of its primary key, and only a read of all of it is sequential.
    pub fn through(&self) -> Through {
        match self.index() {
            Some(index) => Through::Index(index),
            None if self.is_whole() || matches!(self, Access::Sample(_)) => Through::Table,
            None => Through::PrimaryKey,
        }
    }

    pub(super) fn tids(&self) -> Option<&Compiled> {
        match self {
            Access::List(KeyList { items: KeyItems::Tids(tids), .. }) => Some(tids),
            _ => None,
        }
    }

    /// Returns the search of an inverted index that finds all its rows: itself, or an arm of an intersection.
    pub fn term_search(&self) -> Option<&Access> {
        match self {
            Access::Terms(_) => Some(self),
            Access::Intersection(arms) => arms.iter().find_map(Access::term_search),
            _ => None,
        }
    }

    /// The access paths that it combines.
    pub fn arms(&self) -> Option<&[Access]> {
        match self {
            Access::Union(arms) | Access::Intersection(arms) => Some(arms),
            _ => None,
        }
    }

    /// The secondary index that the rows are found by.
    pub fn index(&self) -> Option<usize> {
        match self {
            Access::Index { index, .. } => Some(*index),
            Access::List(KeyList { index, .. }) | Access::Skip { index, .. } => *index,
            Access::Terms(search) => Some(search.index),
            Access::Distance(scan) => Some(scan.index),
            Access::Paths(scan) => Some(scan.index),
            _ => None,
        }
    }
}

impl TableRead {
    /// The read whose filter the rows of a block have yet to pass.
    #[inline]
    pub fn of_block(&self, is_exact: bool) -> &TableRead {
        self.if_exact.as_deref().filter(|_| is_exact).unwrap_or(self)
    }

    /// Positions of the columns that have to be decoded before `filter` is evaluated.
    pub fn filter_columns(&self) -> &[usize] {
        self.filtered.as_ref().unwrap_or(&self.wanted)
    }

    /// The columns that `filter` or anything after it reads. The access path answers for the other `wanted` ones.
    pub fn needed_columns(&self) -> &[usize] {
        self.needed.as_ref().unwrap_or(&self.wanted)
    }

    /// Whether it is the model for a table's partitions, which have its keys and indexes. Tables that inherit need not.
    pub(crate) fn is_of_partitions(&self) -> bool {
        self.codec.table.partitioned.is_some()
    }

    /// For an access that guarantees none of the conjuncts.
    fn filter_by_whole_predicate(&mut self) {
        self.filter = self.recheck.take().or(self.filter.take());
        (self.filtered, self.needed) = (None, None);
    }

    /// Makes it the read of the row where a cursor is located.
    pub(crate) fn position_at(&mut self, cursor: &str) {
        self.filter_by_whole_predicate();
        self.access = Access::Current(cursor.to_owned());
        (self.rivals, self.request) = (vec![], None);
    }

    /// Makes it the read of the rows with some values of `ctid`.
    pub(super) fn find_by_tids(&mut self, tids: Compiled) {
        self.filter_by_whole_predicate();
        let columns = self.codec.key_columns().len();
        self.access = Access::List(KeyList {
            index: None,
            columns,
            whole: true,
            items: KeyItems::Tids(tids),
            after: None,
            further: vec![],
            is_covering: false,
        });
    }

    /// Whether it finds one row at most.
    pub fn is_single(&self) -> bool {
        match &self.access {
            Access::Key(_) | Access::Current(_) => true,
            Access::Index { index, range, .. } => {
                let index = &self.codec.indexes[*index];
                let is_whole =
                    range.equal.len() == index.parts.len() && !range.equal.iter().any(Bound::is_null);
                index.unique && !index.is_shared() && is_whole
            }
            _ => false,
        }
    }

    /// The whole predicate on a row that changed since it was found: an index access guaranteed some conjuncts of the old row
    /// only.
    pub fn fits(&self, eval: &EvalContext<'_>, values: &[Datum]) -> Result<bool> {
        let predicate = self.recheck.as_ref().or(self.filter.as_ref());
        predicate.map_or(Ok(true), |predicate| predicate.passes(eval, values))
    }
}
