//! Executes the single-input operators, batch by batch.

use super::{Recipe, SetCalls, Work, take};
use crate::column::ColumnReader;
use crate::expr::side_by_side;
use crate::leaf::{BATCH_ROWS, BatchBuilder};
use crate::limit::LimitRun;
use crate::plan::row_key;
use crate::resources::error::from_df;
use crate::subplan::Runner;
use crate::types::Datum;
use crate::window::{WindowRun, WindowWork};
use crate::{Result, SqlError, SqlState};
use datafusion::arrow::array::{
    BooleanArray, Int32Array, Int64Array, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::scalar::ScalarValue;
use futures::StreamExt;
use rustc_hash::FxHasher;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

pub(super) struct Running {
    input: Option<SendableRecordBatchStream>,
    recipe: Arc<Recipe>,
    schema: SchemaRef,
    /// Key of the row before, over batches.
    before: Option<Vec<u8>>,
    /// Whether there was a row at all.
    any: bool,
    numbered: i64,
    limit: LimitRun,
    /// The query of a limit's counts, until it has run.
    counts: Option<Runner>,
    window: Option<WindowRun>,
}

impl Running {
    pub(super) fn new(
        input: SendableRecordBatchStream,
        recipe: Arc<Recipe>,
        schema: SchemaRef,
        context: &Arc<TaskContext>,
    ) -> Running {
        Running {
            window: matches!(*recipe.work, Work::Window(_)).then(|| WindowRun::new(input.schema(), context)),
            counts: recipe.runners(context).pop(),
            input: Some(input),
            recipe,
            schema,
            before: None,
            any: false,
            numbered: 0,
            limit: LimitRun::default(),
        }
    }

    pub(super) async fn next(mut self) -> Result<Option<(RecordBatch, Running)>> {
        if let Some(counts) = self.counts.take()
            && !self.limit.start(counts).await?
        {
            return Ok(None);
        }
        while let Some(input) = &mut self.input {
            let batch = match input.next().await {
                Some(batch) => Some(batch.map_err(from_df)?),
                None => {
                    self.input = None;
                    None
                }
            };
            self.recipe.env.cancel.check()?;
            let out = match (self.recipe.work.clone().as_ref(), batch) {
                (Work::Window(work), batch) => self.window(work, batch)?,
                (Work::GroupingSets(sets), None) if !self.any => Some(self.groups_of_nothing(sets)?),
                (_, None) => None,
                (Work::GroupingSets(sets), Some(batch)) => {
                    self.any |= batch.num_rows() > 0;
                    Some(self.repeat_for_sets(sets, &batch)?)
                }
                (Work::FirstOfRun, Some(batch)) => Some(self.first_of_run(&batch)?),
                (Work::KeepOrder | Work::Barrier, batch) => batch,
                (Work::Repeat, Some(batch)) => Some(self.repeat(&batch)?),
                (Work::Sample, Some(batch)) => Some(self.sample(&batch)?),
                (Work::Limit(work), Some(batch)) => {
                    let recipe = &self.recipe;
                    let (selected, more) = self.limit.push(work, &recipe.reads, &batch)?;
                    if !more {
                        self.input = None;
                    }
                    Some(self.glue(&selected, None)?)
                }
                (Work::Number, Some(batch)) => Some(self.number(&batch)?),
                (Work::ProjectSet(calls), Some(batch)) => Some(self.project_set(calls, &batch)?),
                (Work::LockRows(_) | Work::PartitionRounds(_) | Work::RowProgram(_), Some(_)) => {
                    return Err(SqlError::internal("this operator has a run of its own"));
                }
            };
            if let Some(batch) = out
                && batch.num_rows() > 0
            {
                return Ok(Some((batch, self)));
            }
        }
        Ok(None)
    }

    fn readers<'b>(&self, batch: &'b RecordBatch) -> Result<Vec<ColumnReader<'b>>> {
        self.recipe.reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty)).collect()
    }

    fn window(&mut self, work: &WindowWork, batch: Option<RecordBatch>) -> Result<Option<RecordBatch>> {
        let Some(run) = &mut self.window else { return Err(SqlError::internal("window without a run")) };
        let done = match batch {
            Some(batch) => run.push(work, &self.recipe.reads, &self.recipe.env, batch)?,
            None => run.finish(work, &self.recipe.reads, &self.recipe.env)?,
        };
        let Some((rows, values)) = done else { return Ok(None) };
        let mut builder = BatchBuilder::new(&self.recipe.added);
        for row in &values {
            builder.push(row.iter())?;
        }
        let added = builder.finish()?;
        self.glue(&rows, Some(&added)).map(Some)
    }

    fn number(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let (mut columns, first) = (batch.columns().to_vec(), self.numbered);
        self.numbered += batch.num_rows() as i64;
        columns.push(Arc::new(Int64Array::from_iter_values(first..self.numbered)));
        RecordBatch::try_new(self.schema.clone(), columns).map_err(|e| from_df(e.into()))
    }

    fn first_of_run(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let mut selected = vec![];
        for row in 0..batch.num_rows() {
            let values = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
            let typed: Vec<_> = self.recipe.reads.iter().map(|(_, ty)| *ty).zip(&values).collect();
            let mut key = vec![];
            row_key(&typed, &mut key)?;
            if self.before.as_ref() != Some(&key) {
                selected.push(row as u32);
                self.before = Some(key);
            }
        }
        self.glue(&take(batch, selected)?, None)
    }

    fn repeat(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let mut rows = vec![];
        for row in 0..batch.num_rows() {
            let count = match readers.first().map(|r| r.get(row)).transpose()? {
                Some(Datum::Int8(count)) => count,
                _ => 0,
            };
            rows.extend((0..count).map(|_| row as u32));
        }
        self.glue(&take(batch, rows)?, None)
    }

    fn sample(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let mut selected = vec![];
        for row in 0..batch.num_rows() {
            let values = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
            let [Datum::Bytes(key), Datum::Float4(percent), Datum::Float8(seed)] = &values[..] else {
                let message = "TABLESAMPLE parameter cannot be null";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message));
            };
            if !(0.0..=100.0).contains(percent) {
                let message = "sample percentage must be between 0 and 100";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message));
            }
            let mut hasher = FxHasher::default();
            (seed.to_bits(), key).hash(&mut hasher);
            // The upper half of the hash is the well mixed one.
            let chance = (hasher.finish() >> 32) as f64 / f64::from(u32::MAX);
            if chance * 100.0 < f64::from(*percent) || *percent == 100.0 {
                selected.push(row as u32);
            }
        }
        self.glue(&take(batch, selected)?, None)
    }

    fn repeat_for_sets(&self, sets: &[Vec<bool>], batch: &RecordBatch) -> Result<RecordBatch> {
        let rows = batch.num_rows();
        let parts = sets.iter().enumerate().map(|(number, selected)| {
            let mut columns = batch.columns().to_vec();
            for ((at, _), keep) in self.recipe.reads.iter().zip(selected) {
                let key = batch.column(*at);
                columns.push(if *keep { key.clone() } else { new_null_array(key.data_type(), rows) });
            }
            columns.push(Arc::new(Int32Array::from(vec![number as i32; rows])));
            columns.push(Arc::new(BooleanArray::from(vec![true; rows])));
            RecordBatch::try_new(self.schema.clone(), columns)
        });
        let parts = parts.collect::<std::result::Result<Vec<_>, _>>().map_err(|e| from_df(e.into()))?;
        concat_batches(&self.schema, &parts).map_err(|e| from_df(e.into()))
    }

    /// One row for each set without keys; what is in its other columns is not looked at.
    fn groups_of_nothing(&self, sets: &[Vec<bool>]) -> Result<RecordBatch> {
        let empty: Vec<i32> = (0..)
            .zip(sets)
            .filter(|(_, selected)| !selected.contains(&true))
            .map(|(number, _)| number)
            .collect();
        let rows = empty.len();
        let width = self.schema.fields().len();
        let mut columns = Vec::with_capacity(width);
        for field in &self.schema.fields()[..width - 2] {
            columns.push(match field.is_nullable() {
                true => new_null_array(field.data_type(), rows),
                false => ScalarValue::new_default(field.data_type())
                    .and_then(|value| value.to_array_of_size(rows))
                    .map_err(from_df)?,
            });
        }
        columns.push(Arc::new(Int32Array::from(empty)));
        columns.push(Arc::new(BooleanArray::from(vec![false; rows])));
        RecordBatch::try_new(self.schema.clone(), columns).map_err(|e| from_df(e.into()))
    }

    fn project_set(&self, set: &SetCalls, batch: &RecordBatch) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let env = &self.recipe.env;
        let params = env.params();
        let mut builder = BatchBuilder::new(&self.recipe.added);
        let mut rows = vec![];
        for row in 0..batch.num_rows() {
            let slots = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
            let before = rows.len();
            for values in side_by_side(&set.calls, set.ordinality, &env.eval(&params), &slots)? {
                builder.push(values?.iter())?;
                rows.push(row as u32);
                if rows.len().is_multiple_of(BATCH_ROWS) {
                    env.cancel.check()?;
                }
            }
            if set.outer && rows.len() == before {
                builder.push(vec![Datum::Null; self.recipe.added.len()].iter())?;
                rows.push(row as u32);
            }
        }
        let added = builder.finish()?;
        self.glue(&take(batch, rows)?, Some(&added))
    }

    fn glue(&self, left: &RecordBatch, right: Option<&RecordBatch>) -> Result<RecordBatch> {
        let right = right.map(|r| r.columns()).unwrap_or_default();
        let columns = left.columns().iter().chain(right).cloned().collect();
        let options = RecordBatchOptions::new().with_row_count(Some(left.num_rows()));
        RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)
            .map_err(|e| from_df(e.into()))
    }
}
