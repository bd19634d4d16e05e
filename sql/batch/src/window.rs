//! Window functions over a sorted input. Its rows are stored, in a file if need be, until their partition is complete. Then
//! `partition` finds the `frame` of one row after the other, and each `call` computes its value. `ranking` needs no stored rows.

mod call;
mod frame;
mod partition;
mod ranking;

pub(super) use frame::{Bound, FrameSpec, RangeLimits};

use super::column::ColumnReader;
use super::leaf::BatchBuilder;
use super::store::BatchStore;
use super::unary::Recipe;
use crate::plan::CallOrder;
use crate::resources::error::from_df;
use crate::types::{self, Datum};
use crate::{Oid, Result};
use call::{CallRun, CallState};
use datafusion::arrow::array::RecordBatch;
use datafusion::execution::TaskContext;
use partition::Partition;
use ranking::Ranking;
use sql_functions::AggregateKernel;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// The calls over one window. The operator reads, in this order: partition columns, order columns,
/// then each call's arguments and filter.
#[derive(Debug)]
pub(super) struct WindowWork {
    pub(super) partition: Vec<Oid>,
    pub(super) order: Vec<CallOrder>,
    pub(super) frame: FrameSpec,
    pub(super) calls: Vec<WindowFunction>,
}

pub(super) struct WindowFunction {
    pub(super) function: Oid,
    pub(super) what: What,
    /// Positions of its arguments among the columns read.
    pub(super) args: Vec<usize>,
    pub(super) filter: Option<usize>,
    /// The arguments' types and the result's.
    pub(super) types: Vec<Oid>,
    pub(super) returns: Oid,
}

impl std::fmt::Debug for WindowFunction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WindowFunction").field("args", &self.args).finish_non_exhaustive()
    }
}

#[derive(Clone)]
pub(super) enum What {
    Aggregate(Arc<dyn AggregateKernel>),
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
}

impl What {
    /// The window function of that name.
    pub(super) fn named(name: &str) -> Option<What> {
        Some(match name {
            "row_number" => What::RowNumber,
            "rank" => What::Rank,
            "dense_rank" => What::DenseRank,
            "percent_rank" => What::PercentRank,
            "cume_dist" => What::CumeDist,
            "ntile" => What::Ntile,
            "lag" => What::Lag,
            "lead" => What::Lead,
            "first_value" => What::FirstValue,
            "last_value" => What::LastValue,
            "nth_value" => What::NthValue,
            _ => return None,
        })
    }
}

/// Rows of the input, and the columns that the calls add to them.
pub(super) type Done = Option<(RecordBatch, RecordBatch)>;

pub(super) struct WindowRun {
    stored: StoredRows,
    /// The partition key of the last row that has come.
    last_key: Option<Vec<Datum>>,
    /// The ends of the complete partitions after the current one.
    ends: VecDeque<usize>,
    partition: Partition,
    states: Vec<CallState>,
    ranking: Ranking,
}

struct StoredRows {
    store: BatchStore,
    recipe: Arc<Recipe>,
    /// The positions of the sort keys among the columns read.
    order: Range<usize>,
}

impl StoredRows {
    /// `read` is a position among the columns read.
    fn value(&mut self, row: usize, read: usize) -> Result<Datum> {
        let ((column, ty), (batch, at)) = (self.recipe.reads[read], self.store.find(row).map_err(from_df)?);
        ColumnReader::new(batch.column(column), ty)?.get(at)
    }

    /// Returns where the peers of the first of the rows end.
    fn end_of_peers(&mut self, rows: Range<usize>) -> Result<usize> {
        if rows.len() < 2 || self.order.is_empty() {
            return Ok(rows.end);
        }
        let keys = self.order.clone().map(|read| self.value(rows.start, read)).collect::<Result<Vec<_>>>()?;
        for row in rows.start + 1..rows.end {
            self.recipe.env.cancel.check()?;
            for (read, key) in self.order.clone().zip(&keys) {
                if !is_same(self.recipe.reads[read].1, key, &self.value(row, read)?) {
                    return Ok(row);
                }
            }
        }
        Ok(rows.end)
    }
}

impl WindowRun {
    pub(super) fn new(work: &WindowWork, recipe: &Arc<Recipe>, context: &Arc<TaskContext>) -> WindowRun {
        let order = work.partition.len()..work.partition.len() + work.order.len();
        WindowRun {
            stored: StoredRows { store: BatchStore::new(context), recipe: recipe.clone(), order },
            last_key: None,
            ends: VecDeque::new(),
            partition: Partition::new(0..0, work.frame),
            states: vec![],
            ranking: Ranking::default(),
        }
    }

    /// Takes a batch, and returns its rows if they need not wait for others.
    pub(super) fn push(&mut self, work: &WindowWork, batch: &RecordBatch) -> Result<Done> {
        let StoredRows { store, recipe, .. } = &mut self.stored;
        let readers = recipe.reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let first_values = |row: usize, count: usize| {
            readers[..count].iter().map(|it| it.get(row)).collect::<Result<Vec<_>>>()
        };
        if Ranking::suffices(work) {
            let mut added = BatchBuilder::new(&recipe.added);
            for row in 0..batch.num_rows() {
                added.push(self.ranking.values(work, first_values(row, readers.len())?).iter())?;
            }
            return Ok(Some((batch.clone(), added.finish()?)));
        }
        for row in 0..batch.num_rows() {
            let key = first_values(row, work.partition.len())?;
            if self.last_key.as_ref().is_some_and(|last| !same(&work.partition, last, &key)) {
                self.ends.push_back(store.rows() + row);
            }
            self.last_key = Some(key);
        }
        store.push(batch).map(|()| None).map_err(from_df)
    }

    /// Completes the last partition.
    pub(super) fn finish(&mut self) {
        if self.last_key.take().is_some() {
            self.ends.push_back(self.stored.store.rows());
        }
    }

    /// Returns the next rows of complete partitions.
    pub(super) fn next(&mut self, work: &WindowWork) -> Result<Done> {
        if !self.has_row(work)? {
            return Ok(None);
        }
        let Some(rows) = self.stored.store.batch_from(self.partition.current).map_err(from_df)? else {
            return Ok(None);
        };
        let recipe = self.stored.recipe.clone();
        let (mut added, mut values) = (BatchBuilder::new(&recipe.added), vec![]);
        while added.rows() < rows.num_rows() && !added.is_full() && self.has_row(work)? {
            values.clear();
            for (call, state) in work.calls.iter().zip(&mut self.states) {
                let (partition, stored) = (&mut self.partition, &mut self.stored);
                values.push(CallRun { call, state, partition, stored, env: &recipe.env }.value()?);
            }
            added.push(values.iter())?;
            self.partition.current += 1;
        }
        Ok(Some((rows.slice(0, added.rows()), added.finish()?)))
    }

    /// Goes on to the next complete partition if the current one has ended.
    fn has_row(&mut self, work: &WindowWork) -> Result<bool> {
        let start = self.partition.current;
        if start < self.partition.rows.end {
            return Ok(true);
        }
        self.states.clear();
        self.stored.store.release_before(start);
        let Some(end) = self.ends.pop_front() else { return Ok(false) };
        let [from, to] = work.frame.offsets.map(|at| at.map(|at| self.stored.value(start, at)).transpose());
        self.partition = Partition::new(start..end, work.frame.with_offsets([from?.as_ref(), to?.as_ref()])?);
        self.states.resize_with(work.calls.len(), CallState::default);
        Ok(true)
    }
}

fn same(types: &[Oid], a: &[Datum], b: &[Datum]) -> bool {
    types.iter().zip(a.iter().zip(b)).all(|(ty, (a, b))| is_same(*ty, a, b))
}

fn is_same(ty: Oid, a: &Datum, b: &Datum) -> bool {
    match (a.is_null(), b.is_null()) {
        (false, false) => types::compare(ty, a, b).is_eq(),
        (a, b) => a == b,
    }
}
