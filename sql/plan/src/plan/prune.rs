//! Pruning: which child tables may have rows that a predicate lets pass.
//!
//! `clause` keeps of a predicate what compares something with values, and makes a `Test` of it when these are known. For a
//! partitioned table, `level` finds the `slots` of its bounds in which the test may hold, with the values on the `scale` of the
//! key. Tables that inherit are ruled out by their `checks`. `carried`: what follows from joins.
//!
//! What is not understood rules out nothing, and the predicate is still evaluated on every row that is read.

mod carried;
mod checks;
mod clause;
mod level;
mod scale;
mod slots;

pub use carried::carried_to;
pub(super) use scale::is_same_order;

use crate::expr::EvalContext;
use clause::{ALWAYS, Predicate, Test, Values};
use level::Level;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, FromIndex, SortKey};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// Made when a statement is planned, evaluated each time that it runs: parameters and stable functions count.
#[derive(Debug)]
pub struct Pruning {
    table: Oid,
    predicate: Predicate,
    /// `None`: the table is not partitioned, others inherit from it.
    top: Option<Level>,
    /// Partitions that have partitions, as far as they were met.
    below: Mutex<FxHashMap<Oid, Arc<Level>>>,
}

impl Pruning {
    /// `conjuncts` are over `range`, which is the partition tree of `table`.
    pub fn new(
        catalog: &CatalogSnapshot,
        table: Oid,
        range: FromIndex,
        conjuncts: &[&Expr],
    ) -> Result<Pruning> {
        let named =
            catalog.table(table).ok_or_else(|| SqlError::internal("a partition tree without its root"))?;
        let predicate = Predicate::new(catalog, range, conjuncts);
        let top = named.partitioned.as_ref().map(|_| Level::new(catalog, table, table, &predicate));
        Ok(Pruning { table, top: top.transpose()?, predicate, below: Mutex::default() })
    }

    /// The child tables that store rows and are not ruled out, in the order in which they are read.
    pub fn child_tables(&self, eval: &EvalContext<'_>) -> Result<Vec<Oid>> {
        self.passing(&self.test(eval, Values::All), eval)
    }

    /// As `child_tables`, by constants alone: those that PostgreSQL would make a plan for.
    pub fn planned_child_tables(&self, eval: &EvalContext<'_>) -> Result<Vec<Oid>> {
        self.passing(&self.test(eval, Values::Constant), eval)
    }

    /// Whether the predicate says anything of the table's partition key.
    pub(crate) fn narrows(&self) -> bool {
        self.top.as_ref().is_some_and(Level::is_restricted)
    }

    /// `child_tables` in runs, for rows that are wanted in an order. The first run has those whose rows may appear anywhere. Of the
    /// others, each has only rows that come after those of the one before.
    pub fn runs(&self, order: &[SortKey], eval: &EvalContext<'_>) -> Result<Vec<Vec<Oid>>> {
        let test = self.test(eval, Values::All);
        let Some(top) = &self.top else { return Ok(vec![self.passing(&test, eval)?]) };
        let mut runs = vec![vec![]];
        self.add_runs(top, &test, order, eval, &mut runs)?;
        Ok(runs)
    }

    fn add_runs(
        &self,
        level: &Level,
        test: &Test,
        order: &[SortKey],
        eval: &EvalContext<'_>,
        runs: &mut Vec<Vec<Oid>>,
    ) -> Result<()> {
        sql_types::stack::check()?;
        let Some(descending) = level.sorts(order, &self.predicate, eval.call.catalog) else {
            let mut all = vec![];
            self.add_leaves(level, test, eval, &mut all)?;
            runs.push(all);
            return Ok(());
        };
        let mut partitions = level.partitions(test, eval)?;
        if descending {
            partitions.reverse();
        }
        for partition in partitions {
            match (self.level(partition, eval.call.catalog)?, level.is_default(partition)) {
                (Some(below), true) => self.add_leaves(&below, test, eval, &mut runs[0])?,
                (Some(below), false) => self.add_runs(&below, test, order, eval, runs)?,
                (None, true) => runs[0].push(partition),
                (None, false) => runs.push(vec![partition]),
            }
        }
        Ok(())
    }

    fn test(&self, eval: &EvalContext<'_>, values: Values) -> Test {
        let is_off =
            eval.call.session.settings.get("enable_partition_pruning").is_some_and(|value| value == "off");
        if is_off && self.top.is_some() { ALWAYS } else { self.predicate.test(eval, values) }
    }

    fn passing(&self, test: &Test, eval: &EvalContext<'_>) -> Result<Vec<Oid>> {
        let Some(top) = &self.top else {
            return checks::passing(eval, self.table, &self.predicate, test);
        };
        let mut found = vec![];
        self.add_leaves(top, test, eval, &mut found)?;
        Ok(found)
    }

    fn add_leaves(
        &self,
        level: &Level,
        test: &Test,
        eval: &EvalContext<'_>,
        found: &mut Vec<Oid>,
    ) -> Result<()> {
        for partition in level.partitions(test, eval)? {
            match self.level(partition, eval.call.catalog)? {
                Some(below) => self.add_leaves(&below, test, eval, found)?,
                None => found.push(partition),
            }
        }
        Ok(())
    }

    /// `None`: the partition stores rows.
    fn level(&self, partition: Oid, catalog: &CatalogSnapshot) -> Result<Option<Arc<Level>>> {
        if catalog.table(partition).is_none_or(|table| table.partitioned.is_none()) {
            return Ok(None);
        }
        if let Some(known) = self.below.lock().get(&partition) {
            return Ok(Some(known.clone()));
        }
        let level = Arc::new(Level::new(catalog, self.table, partition, &self.predicate)?);
        self.below.lock().insert(partition, level.clone());
        Ok(Some(level))
    }
}
