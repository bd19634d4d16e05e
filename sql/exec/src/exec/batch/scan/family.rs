//! The child tables that one scan reads.

use crate::catalog::{CatalogSnapshot, ColumnMap};
use crate::exec::batch::turns::Turns;
use crate::expr::EvalContext;
use crate::ir::Expr;
use crate::plan::{Pruning, TableRead, TableSize};
use crate::{Oid, Result, SqlError};
use rustc_hash::FxHashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

#[derive(Debug)]
pub(in crate::exec::batch) struct Family {
    pub(in crate::exec::batch) members: Vec<Member>,
    /// For predicates whose values change from run to run; with the position of each child table.
    pruning: Option<(Pruning, FxHashMap<Oid, usize>)>,
    /// Where partitions are read in rounds: the positions of the child tables of each.
    turns: Option<(Arc<Turns>, FxHashMap<usize, Vec<usize>>)>,
    /// Rows of the child tables that are read in the order of their keys.
    pub(super) scanned: f64,
}

#[derive(Debug)]
pub(in crate::exec::batch) struct Member {
    pub(in crate::exec::batch) read: Arc<TableRead>,
    /// From the named table to the child table.
    pub(in crate::exec::batch) columns: ColumnMap,
    pub(in crate::exec::batch) size: TableSize,
    /// Predicates that the access guarantees, and the others.
    pub(in crate::exec::batch) bounds: Vec<Expr>,
    pub(in crate::exec::batch) rest: Vec<Expr>,
    pub(in crate::exec::batch) counts: Counts,
}

/// Of all runs together.
#[derive(Debug, Default)]
pub(in crate::exec::batch) struct Counts {
    pub(in crate::exec::batch) runs: AtomicU64,
    pub(in crate::exec::batch) passed: AtomicU64,
    pub(in crate::exec::batch) removed: AtomicU64,
}

impl Family {
    pub(in crate::exec::batch) fn new(
        members: Vec<Member>,
        pruning: Option<Pruning>,
        scanned: f64,
    ) -> Family {
        let places = || members.iter().map(|member| member.read.codec.table.oid).zip(0..).collect();
        Family { pruning: pruning.map(|pruning| (pruning, places())), members, turns: None, scanned }
    }

    /// The same, read in rounds; `named` heads it.
    pub(in crate::exec::batch) fn in_turns(
        self,
        turns: &Arc<Turns>,
        named: Oid,
        catalog: &CatalogSnapshot,
    ) -> Result<Family> {
        let mut places: FxHashMap<usize, Vec<usize>> = FxHashMap::default();
        for (at, member) in self.members.iter().enumerate() {
            let turn = turns.take(&member.read.codec.table, named, catalog);
            places
                .entry(turn.ok_or_else(|| SqlError::internal("a partition without a turn"))?)
                .or_default()
                .push(at);
        }
        Ok(Family { turns: Some((turns.clone(), places)), ..self })
    }

    /// Positions of the child tables that one run reads.
    pub(super) fn of_run(&self, eval: &EvalContext<'_>) -> Result<Vec<usize>> {
        if let Some((turns, places)) = &self.turns {
            return Ok(places.get(&turns.current()).cloned().unwrap_or_default());
        }
        let Some((pruning, places)) = &self.pruning else { return Ok((0..self.members.len()).collect()) };
        Ok(pruning.members(eval)?.iter().filter_map(|member| places.get(member).copied()).collect())
    }
}

impl Member {
    /// Where slots of the named table's row, which is `width` wide, are in the child table's.
    pub(super) fn positions(&self, above: &[usize], width: usize) -> Result<Vec<usize>> {
        let own = |at: &usize| match at.checked_sub(width) {
            Some(system) => Ok(self.read.codec.width() + system),
            None => self.columns.position(*at).ok_or_else(|| SqlError::internal("a dropped column is read")),
        };
        above.iter().map(own).collect()
    }
}
