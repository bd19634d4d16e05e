//! Access paths for a partition tree: which child tables are read, and each of them by its own access path.

use super::Pruning;
use super::access::TableRead;
use super::nearest::Nearest;
use super::table_read::{Wanted, choose};
use crate::table::TableCodec;
use parking_lot::RwLock;
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap};
use sql_catalog::ir::{Expr, ExprKind, FromIndex, SortKey, rewrite};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// What is planned for a child table when it is first read: a plan costs nothing for those that never are.
#[derive(Debug)]
pub(super) struct ByChildTable<T>(RwLock<FxHashMap<Oid, Arc<T>>>);

impl<T> ByChildTable<T> {
    pub(super) fn new() -> ByChildTable<T> {
        ByChildTable(RwLock::default())
    }

    pub(super) fn get(&self, child_table: Oid, plan: impl FnOnce() -> Result<T>) -> Result<Arc<T>> {
        if let Some(known) = self.0.read().get(&child_table) {
            return Ok(known.clone());
        }
        let planned = Arc::new(plan()?);
        self.0.write().insert(child_table, planned.clone());
        Ok(planned)
    }
}

/// The rows that a nested loop reads of a partition tree, which is range 0 of its predicates.
#[derive(Debug)]
pub struct PartitionTreeRead {
    /// How the named table itself would be read. Its partitions have its keys and indexes.
    pub model: TableRead,
    pub pruning: Pruning,
    filter: Option<Expr>,
    /// The order in which rows are wanted; child tables may have them so.
    pub order_by: Vec<SortKey>,
    limited: bool,
    /// The first key of `order_by` is a distance that vector indexes may supply.
    pub(super) is_by_distance: bool,
    child_tables: ByChildTable<ChildTableRead>,
}

#[derive(Debug)]
pub struct ChildTableRead {
    /// Its wanted columns are those of the model, in the same order.
    pub read: TableRead,
    /// The predicate over the child table's own columns.
    pub filter: Option<Expr>,
}

impl PartitionTreeRead {
    /// `model` was chosen for the same filter and order.
    pub(super) fn new(
        model: TableRead,
        filter: Option<&Expr>,
        order_by: &[SortKey],
        limited: bool,
        catalog: &CatalogSnapshot,
    ) -> Result<PartitionTreeRead> {
        let conjuncts = filter.map(conjuncts_of).unwrap_or_default();
        let pruning = Pruning::new(catalog, model.codec.table.oid, FromIndex(0), &conjuncts)?;
        let (filter, order_by) = (filter.cloned(), order_by.to_vec());
        Ok(PartitionTreeRead {
            model,
            pruning,
            filter,
            order_by,
            limited,
            is_by_distance: false,
            child_tables: ByChildTable::new(),
        })
    }

    pub fn child_table(&self, child_table: Oid, catalog: &CatalogSnapshot) -> Result<Arc<ChildTableRead>> {
        self.child_tables.get(child_table, || {
            let codec = TableCodec::of(catalog, child_table)?;
            let columns = ColumnMap::between(&self.model.codec.table, &codec.table)?;
            let own = |e: &Expr| in_child_table(e, FromIndex(0), &columns);
            let filter = self.filter.as_ref().map(own).transpose()?;
            let key = |key: &SortKey| Ok(SortKey { expr: own(&key.expr)?, ..*key });
            let order_by = self.order_by.iter().map(key).collect::<Result<Vec<_>>>()?;
            let positions = |of_model: &[usize]| -> Result<Vec<usize>> {
                of_model.iter().map(|at| columns.position(*at).ok_or_else(no_column)).collect()
            };
            let wanted = Wanted {
                all: positions(&self.model.wanted)?,
                outputs: positions(&self.model.outputs)?,
                null_tested: positions(&self.model.null_tested)?,
            };
            let mut read = choose(&codec, FromIndex(0), filter.as_ref(), &order_by, self.limited, wanted)?;
            if let Some(key) = order_by.first().filter(|_| self.is_by_distance) {
                read.nearest =
                    Nearest::of(&codec, &key.expr, &filter.as_ref().map(conjuncts_of).unwrap_or_default())?;
            }
            Ok(ChildTableRead { read, filter })
        })
    }
}

/// An expression over a range as one over a child table.
pub fn in_child_table(expr: &Expr, range: FromIndex, columns: &ColumnMap) -> Result<Expr> {
    let mut own = expr.clone();
    rewrite::expr(&mut own, 0, &mut |e, depth| renumber(e, depth, range, columns))?;
    Ok(own)
}

/// Gives a column of a range the number that it has in a child table.
pub(super) fn renumber(e: &mut Expr, depth: u16, range: FromIndex, columns: &ColumnMap) -> Result<()> {
    if let ExprKind::Column(c) = &mut e.kind
        && (c.levels_up, c.range) == (depth, range)
    {
        c.column = columns.number(c.column).ok_or_else(no_column)?;
    }
    Ok(())
}

fn no_column() -> SqlError {
    SqlError::internal("a dropped column is read from a child table")
}
