//! Window functions over a sorted input. Its rows are stored, in a file if need be, until their partition is complete. Then
//! `sql_runtime::window` computes the calls. `ranking` needs no stored rows.

mod ranking;

use super::column::ColumnReader;
use super::leaf::BatchBuilder;
use super::store::BatchStore;
use super::unary::Recipe;
use datafusion::arrow::array::{BooleanBufferBuilder, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::kernels::cmp::distinct;
use datafusion::execution::TaskContext;
use ranking::Ranking;
use sql_plan::plan::window::WindowWork;
use sql_runtime::resources::error::from_df;
use sql_runtime::window::{PartitionRun, SortedRows, WindowInput, is_same};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::VecDeque;
use std::sync::Arc;

/// Rows of the input, and the columns that the calls add to them.
pub(super) type Done = Option<(RecordBatch, RecordBatch)>;

/// Whether the calls emit each row before they see the next.
pub(super) fn is_streaming(work: &WindowWork) -> bool {
    Ranking::suffices(work)
}

pub(super) struct WindowRun {
    stored: StoredRows,
    /// The partition key of the last row that has come.
    last_key: Option<Vec<Datum>>,
    /// The number of the next row to compute.
    current: usize,
    /// The ends of the complete partitions that have such rows.
    ends: VecDeque<usize>,
    /// The first of them, once it has begun.
    partition: Option<PartitionRun>,
    ranking: Ranking,
}

struct StoredRows {
    store: BatchStore,
    recipe: Arc<Recipe>,
}

impl SortedRows for StoredRows {
    fn value(&mut self, row: usize, read: usize) -> Result<Datum> {
        let ((column, ty), (batch, at)) = (self.recipe.reads[read], self.store.find(row).map_err(from_df)?);
        ColumnReader::new(batch.column(column), ty)?.get(at)
    }
}

impl WindowRun {
    pub(super) fn new(recipe: &Arc<Recipe>, context: &Arc<TaskContext>) -> WindowRun {
        WindowRun {
            stored: StoredRows { store: BatchStore::new(context), recipe: recipe.clone() },
            last_key: None,
            current: 0,
            ends: VecDeque::new(),
            partition: None,
            ranking: Ranking::default(),
        }
    }

    /// Takes a batch, and returns its rows if they need not wait for others.
    pub(super) fn push(&mut self, work: &WindowWork, batch: &RecordBatch) -> Result<Done> {
        let StoredRows { store, recipe } = &mut self.stored;
        let readers = recipe.reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let first_values = |row: usize, count: usize| {
            readers[..count].iter().map(|it| it.get(row)).collect::<Result<Vec<_>>>()
        };
        if Ranking::suffices(work) {
            let (mut added, mut values) = (BatchBuilder::new(&recipe.added), vec![]);
            let new_partitions = changes(batch, &recipe.reads[..work.partition.len()])?;
            for (row, is_new) in new_partitions.iter().enumerate() {
                if is_new {
                    self.ranking.enter(work, first_values(row, work.partition.len())?);
                }
                self.ranking.next(
                    work,
                    readers[work.partition.len()..].iter().map(|it| it.get(row)),
                    &mut values,
                )?;
                added.push(values.iter())?;
            }
            return Ok(Some((batch.clone(), added.finish()?)));
        }
        for row in changes(batch, &recipe.reads[..work.partition.len()])?.set_indices() {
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
        if self.ends.is_empty() {
            return Ok(None);
        }
        let Some(rows) = self.stored.store.batch_from(self.current).map_err(from_df)? else {
            return Ok(None);
        };
        let recipe = self.stored.recipe.clone();
        let (call, cancel, engine) =
            (recipe.env.eval(&[]).call, &recipe.env.cancel, &recipe.env.session.node.engine);
        let (mut added, mut values) = (BatchBuilder::new(&recipe.added), vec![]);
        while added.rows() < rows.num_rows()
            && !added.is_full()
            && let Some(end) = self.ends.front()
        {
            let input = &mut WindowInput { work, rows: &mut self.stored, call, cancel, engine };
            let partition = match &mut self.partition {
                Some(partition) => partition,
                none => none.insert(PartitionRun::new(self.current..*end, input)?),
            };
            values.clear();
            partition.push_next(input, &mut values)?;
            added.push(values.iter())?;
            self.current += 1;
            if partition.is_done() {
                self.partition = None;
                self.ends.pop_front();
                self.stored.store.release_before(self.current);
            }
        }
        Ok(Some((rows.slice(0, added.rows()), added.finish()?)))
    }
}

/// The rows whose bytes differ from those of the row before in one of the columns, and the first. Only these can begin a partition.
fn changes(batch: &RecordBatch, columns: &[(usize, Oid)]) -> Result<BooleanBuffer> {
    let Some(pairs) = batch.num_rows().checked_sub(1) else { return Ok(BooleanBuffer::new_unset(0)) };
    let mut differs = BooleanBuffer::new_unset(pairs);
    for column in columns.iter().map(|(at, _)| batch.column(*at)) {
        let own = distinct(&column.slice(0, pairs), &column.slice(1, pairs));
        differs |= own.map_err(|error| from_df(error.into()))?.values();
    }
    let mut all = BooleanBufferBuilder::new(batch.num_rows());
    all.append(true);
    all.append_buffer(&differs);
    Ok(all.finish())
}

fn same(types: &[Oid], a: &[Datum], b: &[Datum]) -> bool {
    types.iter().zip(a.iter().zip(b)).all(|(ty, (a, b))| is_same(*ty, a, b))
}
