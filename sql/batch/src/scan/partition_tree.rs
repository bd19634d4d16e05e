//! The child tables that one scan reads.

use crate::rounds::PartitionRounds;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap};
use sql_catalog::ir::Expr;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{Pruning, TableRead, TableSize};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

#[derive(Debug)]
pub(crate) struct PartitionTree {
    pub(crate) child_tables: Vec<ChildTable>,
    /// For predicates whose values change from run to run; with the position of each child table.
    pruning: Option<(Pruning, FxHashMap<Oid, usize>)>,
    /// Where partitions are read in rounds: the positions of the child tables of each.
    rounds: Option<(Arc<PartitionRounds>, FxHashMap<usize, Vec<usize>>)>,
    /// Rows of the child tables that are read in the order of their keys.
    pub(super) scanned: f64,
}

#[derive(Clone, Debug)]
pub(crate) struct ChildTable {
    pub(crate) read: Arc<TableRead>,
    /// From the named table to the child table.
    pub(crate) columns: ColumnMap,
    pub(crate) size: TableSize,
    /// Predicates that the access guarantees, and the others.
    pub(crate) bounds: Vec<Expr>,
    pub(crate) rest: Vec<Expr>,
    pub(crate) counts: Arc<Counts>,
}

/// Of all runs together.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) runs: AtomicU64,
    pub(crate) passed: AtomicU64,
    pub(crate) removed: AtomicU64,
}

impl PartitionTree {
    pub(crate) fn new(
        child_tables: Vec<ChildTable>,
        pruning: Option<Pruning>,
        scanned: f64,
    ) -> PartitionTree {
        let places =
            || child_tables.iter().map(|child_table| child_table.read.codec.table.oid).zip(0..).collect();
        PartitionTree {
            pruning: pruning.map(|pruning| (pruning, places())),
            child_tables,
            rounds: None,
            scanned,
        }
    }

    /// The same, read in rounds; `named` heads it.
    pub(crate) fn in_rounds(
        self,
        rounds: &Arc<PartitionRounds>,
        named: Oid,
        catalog: &CatalogSnapshot,
    ) -> Result<PartitionTree> {
        let mut places: FxHashMap<usize, Vec<usize>> = FxHashMap::default();
        for (at, child_table) in self.child_tables.iter().enumerate() {
            let round = rounds.take(&child_table.read.codec.table, named, catalog);
            places
                .entry(round.ok_or_else(|| SqlError::internal("a partition without a round"))?)
                .or_default()
                .push(at);
        }
        Ok(PartitionTree { rounds: Some((rounds.clone(), places)), ..self })
    }

    /// Whether every run reads all child tables.
    pub(super) fn is_fixed(&self) -> bool {
        self.pruning.is_none() && self.rounds.is_none()
    }

    /// Positions of the child tables that one run reads.
    pub(super) fn of_run(&self, eval: &EvalContext<'_>) -> Result<Vec<usize>> {
        if let Some((rounds, places)) = &self.rounds {
            return Ok(places.get(&rounds.current()).cloned().unwrap_or_default());
        }
        let Some((pruning, places)) = &self.pruning else {
            return Ok((0..self.child_tables.len()).collect());
        };
        Ok(pruning
            .child_tables(eval)?
            .iter()
            .filter_map(|child_table| places.get(child_table).copied())
            .collect())
    }
}

impl ChildTable {
    /// Where slots of the named table's row, which is `width` wide, are in the child table's.
    pub(super) fn positions(&self, above: &[usize], width: usize) -> Result<Vec<usize>> {
        let own = |at: &usize| match at.checked_sub(width) {
            Some(system) => Ok(self.read.codec.width() + system),
            None => self.columns.position(*at).ok_or_else(|| SqlError::internal("a dropped column is read")),
        };
        above.iter().map(own).collect()
    }
}
