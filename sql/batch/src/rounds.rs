//! Joins and groups partition by partition (`plan::partitionwise`): one plan runs once per round, and its scans read the
//! partitions of that round. So its hash tables hold the rows of one partition, and a query for the first rows in the order of
//! the key ends with the partition that has the last of them.

use super::env::QueryEnv;
use super::leaf::adapt_df;
use super::measure::rerun;
use datafusion::arrow::array::RecordBatch;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::execute_stream;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_types::Oid;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Debug)]
pub(super) struct PartitionRounds {
    /// Of partitions, and so of all below them.
    numbers: FxHashMap<Oid, usize>,
    /// No round begins once those behind number 0 have given so many rows.
    enough: usize,
    /// Those in which a scan has something to read.
    needed: Mutex<BTreeSet<usize>>,
    current: AtomicUsize,
}

impl PartitionRounds {
    pub(super) fn new(numbers: FxHashMap<Oid, usize>, enough: usize) -> Arc<PartitionRounds> {
        Arc::new(PartitionRounds { numbers, enough, needed: Mutex::default(), current: AtomicUsize::new(0) })
    }

    /// The round of a child table of `named`, which is needed from now on.
    pub(super) fn take(
        &self,
        child_table: &TableDescriptor,
        named: Oid,
        catalog: &CatalogSnapshot,
    ) -> Option<usize> {
        let line = std::iter::once(child_table).chain(catalog.partitioned_above(child_table));
        let round = *line
            .take_while(|table| table.oid != named)
            .filter_map(|table| self.numbers.get(&table.oid))
            .last()?;
        self.needed.lock().insert(round);
        Some(round)
    }

    pub(super) fn current(&self) -> usize {
        self.current.load(Ordering::Acquire)
    }

    /// The rows of all rounds. Each begins when the one before has ended, without the filters that joins made in it.
    pub(super) fn run(
        self: Arc<Self>,
        plan: Arc<dyn ExecutionPlan>,
        env: Arc<QueryEnv>,
        context: Arc<TaskContext>,
    ) -> SendableRecordBatchStream {
        let (schema, needed) = (plan.schema(), self.needed.lock().clone());
        let (found, enough) = (Arc::new(AtomicUsize::new(0)), self.enough);
        let seen = found.clone();
        let needed = needed.into_iter().take_while(move |_| seen.load(Ordering::Relaxed) < enough);
        let each = stream::iter(needed).map(move |round| {
            self.current.store(round, Ordering::Release);
            let found = found.clone();
            let count = move |batch: &RecordBatch| {
                found.fetch_add(if round == 0 { 0 } else { batch.num_rows() }, Ordering::Relaxed);
            };
            let rows = rerun(&plan, env.reruns.get()).and_then(|plan| execute_stream(plan, context.clone()));
            rows.map(|rows| rows.inspect_ok(count))
        });
        adapt_df(schema, each.try_flatten())
    }
}
