//! How a nested loop reads one item of FROM.

use super::NestedQuery;
use super::deferred::Deferred;
use super::planner::Cost;
use crate::expr::{Compiled, SetFunction};
use crate::plan::PartitionTreeRead;
use crate::plan::access::TableRead;
use crate::plan::catalog_read::CatalogRead;
use crate::plan::order::CallOrder;
use sql_catalog::ir::{CTID, Expr, GivenSlot, Query, RowLock, XMIN};
use sql_types::Oid;
use std::sync::Arc;

/// Joins the rows so far with one more item.
#[derive(Debug)]
pub struct JoinStep {
    /// Finds the matches of one row.
    pub table: Arc<NestedTable>,
    pub hash: Option<Box<HashJoin>>,
    pub kind: StepKind,
    /// Predicates of WHERE that read an optional item, and no later one.
    pub after: Option<Compiled>,
    pub shown_after: Option<Box<Expr>>,
    pub lock: Option<RowLock>,
    /// In a query that locks rows: all that a match has to meet, for a row that has changed since.
    pub recheck: Option<Compiled>,
    /// Estimates for the join up to here.
    pub rows: f64,
    pub cost: Cost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    Inner,
    /// A row without a match gets nulls for the item's columns.
    Left,
    /// So does a row of the item without a match for the other columns. It has a `hash`, and is the second of two steps.
    Full,
    /// One match is enough.
    Semi,
    /// Only the rows without a match go on.
    Anti,
}

/// The other way to the matches: all rows of the item are read once.
#[derive(Debug)]
pub struct HashJoin {
    pub table: Arc<NestedTable>,
    /// Over the item's row, and over the one that looks for it. Without keys every row is a candidate.
    pub inner: Vec<(Compiled, Oid)>,
    pub outer: Vec<(Compiled, Oid)>,
    /// The predicates that read other items, those of the keys included.
    pub filter: Option<Compiled>,
    pub shown: Option<Expr>,
    /// The lookups that cost as much as the hash table: it is built after these. 0: the estimates expect more.
    pub after_lookups: u64,
}

#[derive(Debug)]
pub struct NestedTable {
    pub source: NestedSource,
    /// The place in the row of its first column.
    pub at: usize,
    /// Positions of the columns that anything reads, then the numbers of such system columns.
    pub wanted: Vec<usize>,
    pub system: Vec<i16>,
    pub deferred: Deferred,
    /// How its rows are locked, which decides the lock on each child table that is read.
    pub lock: Option<RowLock>,
    /// What the source does not guarantee, over the joined row.
    pub filter: Option<Compiled>,
    /// The rows of several child tables or queries are merged in this order.
    pub order: Vec<(Compiled, CallOrder)>,
    /// The item alone with its predicates, as EXPLAIN shows it.
    pub step: Query,
    /// Estimates for one read.
    pub rows: f64,
    pub cost: Cost,
}

#[derive(Debug)]
pub enum NestedSource {
    Stored(TableRead),
    PartitionTree(Box<PartitionTreeRead>),
    Catalog(CatalogRead),
    Functions {
        calls: Vec<SetFunction>,
        ordinality: bool,
    },
    Values(Vec<Vec<Compiled>>),
    /// The rows of one query, or of the sides of UNION ALL.
    Queries(Vec<Arc<InnerQuery>>),
    /// `next` runs over the rows of the round before, which are its `WorkTable`, until there are none.
    Recursive {
        first: Box<NestedQuery>,
        next: Box<NestedQuery>,
        distinct: bool,
    },
    WorkTable,
    Given(GivenSlot),
}

/// A query inside another.
#[derive(Debug)]
pub struct InnerQuery {
    pub query: NestedQuery,
    /// Places in the row around it: its rows are the same where they are. `None`: it reads a work table.
    pub reads: Option<Vec<usize>>,
}

impl NestedTable {
    /// Returns the place of a system column among the values that it adds to a row.
    pub fn place_of(&self, system: i16) -> Option<usize> {
        Some(self.wanted.len() + self.system.iter().position(|number| *number == system)?)
    }

    /// Whether it adds a system column that depends on the writer of the row's version.
    pub fn shows_writer(&self) -> bool {
        self.system.iter().any(|number| matches!(*number, CTID | XMIN))
    }

    /// Values that it adds to a row.
    pub fn width(&self) -> usize {
        self.wanted.len() + self.system.len()
    }
}

impl JoinStep {
    /// What is read unless the estimates are wrong.
    pub fn planned(&self) -> &NestedTable {
        self.hash.as_ref().filter(|hash| hash.after_lookups == 0).map_or(&self.table, |hash| &hash.table)
    }
}

impl NestedSource {
    /// A table's access, if the rows are stored.
    pub fn stored(&self) -> Option<&TableRead> {
        match self {
            NestedSource::Stored(read) => Some(read),
            _ => None,
        }
    }

    /// As `stored`, or the access that those of all partitions are like.
    pub fn model(&self) -> Option<&TableRead> {
        match self {
            NestedSource::PartitionTree(partition_tree) => {
                Some(&partition_tree.model).filter(|model| model.is_of_partitions())
            }
            _ => self.stored(),
        }
    }

    /// The queries that give its rows.
    pub fn queries(&self) -> Vec<&NestedQuery> {
        match self {
            NestedSource::Queries(queries) => queries.iter().map(|inner| &inner.query).collect(),
            NestedSource::Recursive { first, next, .. } => vec![first, next],
            _ => vec![],
        }
    }
}
