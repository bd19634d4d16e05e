//! Joins and groups partition by partition (`plan::partitionwise`): one plan runs again and again, and each time its scans
//! read the partitions whose turn it is. So its hash tables hold the rows of one partition.

use super::leaf::adapt_df;
use crate::Oid;
use crate::catalog::{CatalogSnapshot, TableDescriptor};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::{execute_stream, reset_plan_states};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Debug)]
pub(super) struct Turns {
    /// Of the partitions directly below the tables that are named.
    numbers: FxHashMap<Oid, usize>,
    /// Those in which a scan has something to read.
    needed: Mutex<BTreeSet<usize>>,
    current: AtomicUsize,
}

impl Turns {
    pub(super) fn new(numbers: FxHashMap<Oid, usize>) -> Arc<Turns> {
        Arc::new(Turns { numbers, needed: Mutex::default(), current: AtomicUsize::new(0) })
    }

    /// The turn of a member of the family of `named`, which is needed from now on.
    pub(super) fn take(
        &self,
        member: &TableDescriptor,
        named: Oid,
        catalog: &CatalogSnapshot,
    ) -> Option<usize> {
        let line = std::iter::once(member).chain(catalog.partitioned_above(member));
        let turn = *self.numbers.get(&line.take_while(|table| table.oid != named).last()?.oid)?;
        self.needed.lock().insert(turn);
        Some(turn)
    }

    pub(super) fn current(&self) -> usize {
        self.current.load(Ordering::Acquire)
    }

    /// The rows of all turns. Each begins when the one before has ended, without the filters that joins made in it.
    pub(super) fn run(
        self: Arc<Self>,
        plan: Arc<dyn ExecutionPlan>,
        context: Arc<TaskContext>,
    ) -> SendableRecordBatchStream {
        let (schema, needed) = (plan.schema(), self.needed.lock().clone());
        let each = stream::iter(needed).map(move |turn| {
            self.current.store(turn, Ordering::Release);
            reset_plan_states(plan.clone()).and_then(|plan| execute_stream(plan, context.clone()))
        });
        adapt_df(schema, each.try_flatten())
    }
}
