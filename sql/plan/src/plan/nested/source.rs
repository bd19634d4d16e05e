//! How a nested loop reads one item of FROM.

use super::order::all_of;
use super::subplans::reads_of;
use super::{NestedQuery, constant, plan, union};
use crate::catalog::CatalogSnapshot;
use crate::expr::{Compiled, SetFunction, compile, table_function};
use crate::ir::{Expr, ExprKind, FromEntry, FromIndex, FromKind, Query, SortKey, rewrite};
use crate::plan::access::{Access, TableRead};
use crate::plan::catalog_read::{CatalogRead, expected, is_key};
use crate::plan::table_read::{Indexes, choose, reach, slot_of};
use crate::plan::{PartitionTreeRead, conjuncts_of};
use crate::table::TableCodec;
use crate::{Result, SqlError};
use std::sync::Arc;

#[derive(Debug)]
pub struct NestedTable {
    pub source: NestedSource,
    /// Positions of the columns that a row of it adds: those that anything reads.
    pub wanted: Vec<usize>,
    /// Of a LEFT JOIN: without a row its columns are null.
    pub optional: bool,
    /// The item alone with its predicates, as EXPLAIN shows it.
    pub step: Query,
}

#[derive(Debug)]
pub enum NestedSource {
    Stored(TableRead),
    PartitionTree(Box<PartitionTreeRead>),
    Catalog(CatalogRead),
    Functions {
        calls: Vec<SetFunction>,
        ordinality: bool,
        filter: Option<Compiled>,
    },
    Values {
        rows: Vec<Vec<Compiled>>,
        filter: Option<Compiled>,
    },
    /// The rows of one query, or of several after each other. `reads`: places in the row before it; the rows are the same
    /// where they are.
    Queries {
        queries: Vec<NestedQuery>,
        reads: Vec<usize>,
        filter: Option<Compiled>,
    },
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
}

/// An item with its predicates, which are over it as range 0.
#[derive(Clone)]
pub(super) struct Step {
    pub(super) query: Query,
    pub(super) optional: bool,
    pub(super) wanted: Vec<usize>,
    pub(super) limited: bool,
}

/// How narrow an access path to the rows of an item is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Everything is read, from the disk if need be.
    Stored,
    /// Everything is read, in memory.
    Memory,
    /// So many columns of a key or index are known.
    Columns(usize),
    /// One row for each of a list.
    List,
    /// One row at most.
    Key,
}

impl Step {
    fn entry(&self) -> Result<&FromEntry> {
        self.query.ranges.first().ok_or_else(|| SqlError::internal("a step over nothing"))
    }

    fn stored(&self, codec: &Arc<TableCodec>) -> Result<TableRead> {
        let Query { filter, order_by, .. } = &self.query;
        choose(codec, FromIndex(0), filter.as_ref(), order_by, self.limited, self.wanted.clone())
    }

    fn catalog(&self, relation: crate::Oid) -> Result<CatalogRead> {
        CatalogRead::choose(relation, FromIndex(0), self.predicates())
    }

    fn predicates(&self) -> Vec<Expr> {
        self.query.filter.iter().flat_map(conjuncts_of).cloned().collect()
    }

    /// Of a stored table: whether rows come in the requested order, and whether there is one at most.
    pub(super) fn stored_order(&self, catalog: &CatalogSnapshot) -> Result<Option<(bool, bool)>> {
        let table = match &self.entry()?.kind {
            FromKind::Table(table) => table,
            // See `NestedQuery::is_led`.
            FromKind::PartitionTree(_) => return Ok(Some((true, false))),
            _ => return Ok(None),
        };
        let read = self.stored(&TableCodec::of(catalog, table.oid())?)?;
        Ok(Some((read.ordered, matches!(read.access, Access::Key(_)))))
    }

    /// Whether it is a query without FROM.
    pub(super) fn is_one_row(&self) -> Result<bool> {
        Ok(is_one_row(self.entry()?))
    }

    /// The access path to its rows, for a row that has `known` values. `None`: a query in it needs the batch executor.
    pub(super) fn source(&self, catalog: &CatalogSnapshot, known: usize) -> Result<Option<NestedSource>> {
        let slots = |column| slot_of(column, FromIndex(0), usize::from(u16::MAX));
        let filter = || all_of(self.predicates()).map(|e| compile(&e, &slots)).transpose();
        Ok(Some(match &self.entry()?.kind {
            FromKind::Table(table) => {
                NestedSource::Stored(self.stored(&TableCodec::of(catalog, table.oid())?)?)
            }
            FromKind::PartitionTree(table) => {
                let Query { filter, order_by, .. } = &self.query;
                let model = self.stored(&TableCodec::of(catalog, table.oid())?)?;
                let partition_tree =
                    PartitionTreeRead::new(model, filter.as_ref(), order_by, self.limited, catalog)?;
                NestedSource::PartitionTree(Box::new(partition_tree))
            }
            FromKind::Virtual(relation) => NestedSource::Catalog(self.catalog(*relation)?),
            FromKind::Functions { calls, ordinality } => NestedSource::Functions {
                calls: calls.iter().map(|call| table_function(call, &|_| None)).collect::<Result<_>>()?,
                ordinality: *ordinality,
                filter: filter()?,
            },
            FromKind::Values(rows) => {
                let row = |row: &Vec<Expr>| row.iter().map(constant).collect::<Result<Vec<_>>>();
                NestedSource::Values { rows: rows.iter().map(row).collect::<Result<_>>()?, filter: filter()? }
            }
            FromKind::Subquery { query, .. } => {
                let mut queries = vec![];
                for part in union::parts(query) {
                    let Some(planned) = plan(part, catalog, known)? else { return Ok(None) };
                    queries.push(planned);
                }
                NestedSource::Queries { queries, reads: reads_of(query, known)?, filter: filter()? }
            }
            _ => return Ok(None),
        }))
    }
}

/// How an item with predicates over it alone is found, the rows that have to be looked at, and those that are left.
pub(super) fn rank(
    entry: &FromEntry,
    range: FromIndex,
    predicates: &[&Expr],
    catalog: &CatalogSnapshot,
) -> Result<(Rank, f64, f64)> {
    /// Of a function or a query in FROM; of a table that is read whole; with one value of a key or index.
    const FUNCTION: f64 = 4.0;
    const TABLE: f64 = 1000.0;
    const FEW: f64 = 8.0;
    Ok(match &entry.kind {
        FromKind::Table(table) | FromKind::PartitionTree(table) => {
            let predicates: Vec<Expr> = predicates.iter().copied().cloned().collect();
            match reach(&TableCodec::of(catalog, table.oid())?, range, &predicates, Indexes::All)?.read.access
            {
                Access::Key(_) => (Rank::Key, 1.0, 1.0),
                Access::List(list) if list.whole => (Rank::List, FEW, FEW),
                Access::List(list) => (Rank::Columns(list.columns), FEW, FEW),
                Access::Terms(_) => (Rank::Columns(1), FEW, FEW),
                Access::Rows(range) | Access::Index { range, .. } if !range.equal.is_empty() => {
                    (Rank::Columns(range.equal.len()), FEW, FEW)
                }
                Access::Rows(_) | Access::Index { .. } | Access::Current(_) => (Rank::Stored, TABLE, TABLE),
            }
        }
        FromKind::Virtual(relation) => {
            let (looks, found) = expected(*relation, range, predicates);
            let rank = match looks {
                1.0 => Rank::Key,
                _ if predicates.iter().any(|e| is_key(e, range)) => Rank::Columns(1),
                _ => Rank::Memory,
            };
            (rank, looks, found)
        }
        _ if is_one_row(entry) => (Rank::Key, 1.0, 1.0),
        _ => (Rank::Memory, FUNCTION, FUNCTION),
    })
}

fn is_one_row(entry: &FromEntry) -> bool {
    let FromKind::Subquery { query, .. } = &entry.kind else { return false };
    let gives_sets = |e: &Expr| rewrite::any(e, &|e| matches!(e.kind, ExprKind::SetCall { .. }));
    query.from.is_empty()
        && query.set_op.is_none()
        && !query.targets.iter().any(|target| gives_sets(&target.expr))
}

/// Whether an item reads columns of others in FROM that have not been read.
pub(super) fn waits(entry: &FromEntry) -> Result<bool> {
    let mut waits = false;
    let mut visit = |e: &mut Expr, depth: u16| {
        waits |= matches!(&e.kind, ExprKind::Column(column) if column.levels_up == depth);
        Ok(())
    };
    match &entry.kind {
        FromKind::Functions { calls, .. } => {
            calls.iter().try_for_each(|call| rewrite::expr(&mut call.call.clone(), 0, &mut visit))?;
        }
        FromKind::Values(rows) => {
            rows.iter().flatten().try_for_each(|value| rewrite::expr(&mut value.clone(), 0, &mut visit))?;
        }
        FromKind::Subquery { query, .. } => rewrite::query(&mut (**query).clone(), 1, &mut visit)?,
        _ => {}
    }
    Ok(waits)
}

/// The sort keys that a step could give its rows in.
pub(super) fn own_keys(keys: &[SortKey], is_own: impl Fn(&Expr) -> bool) -> Vec<SortKey> {
    if keys.iter().all(|key| is_own(&key.expr)) { keys.to_vec() } else { vec![] }
}
