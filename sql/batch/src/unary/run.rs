//! Executes the single-input operators, batch by batch.

use super::{Recipe, SetCalls, Work, take};
use crate::column::ColumnReader;
use crate::leaf::{BATCH_ROWS, BatchBuilder};
use crate::limit::LimitRun;
use crate::subplan::Runner;
use crate::window::{Done, WindowRun};
use datafusion::arrow::array::{
    BooleanArray, Int32Array, Int64Array, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::scalar::ScalarValue;
use futures::StreamExt;
use sql_plan::expr::set_function::SideBySide;
use sql_plan::expr::side_by_side;
use sql_plan::plan::{BlockSample, group_key};
use sql_runtime::resources::error::from_df;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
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
    expansion: Option<Expansion>,
}

/// A batch of the input that becomes several of the output.
struct Expansion {
    batch: RecordBatch,
    /// The current row, or the current grouping set.
    at: usize,
    /// The current row has given this many rows.
    given: usize,
    calls: Option<SideBySide>,
}

impl Expansion {
    fn next_row(&mut self) {
        (self.at, self.given, self.calls) = (self.at + 1, 0, None);
    }
}

impl Running {
    pub(super) fn new(
        input: SendableRecordBatchStream,
        recipe: Arc<Recipe>,
        schema: SchemaRef,
        context: &Arc<TaskContext>,
    ) -> Running {
        Running {
            window: match &*recipe.work {
                Work::Window(_) => Some(WindowRun::new(&recipe, context)),
                _ => None,
            },
            expansion: None,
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
        loop {
            if let Some(batch) = self.next_pending()? {
                tokio::task::coop::consume_budget().await;
                return Ok(Some((batch, self)));
            }
            let Some(input) = &mut self.input else { return Ok(None) };
            let batch = match input.next().await {
                Some(batch) => Some(batch.map_err(from_df)?),
                None => {
                    self.input = None;
                    None
                }
            };
            let out = match (self.recipe.work.clone().as_ref(), batch) {
                (Work::Window(work), Some(batch)) => self.window(|run| run.push(work, &batch))?,
                (Work::Window(_), None) => {
                    self.window.iter_mut().for_each(WindowRun::finish);
                    None
                }
                (Work::GroupingSets(sets), None) if !self.any => Some(self.groups_of_nothing(sets)?),
                (_, None) => None,
                (Work::GroupingSets(_) | Work::Repeat | Work::ProjectSet(_), Some(batch)) => {
                    self.any |= batch.num_rows() > 0;
                    self.expansion = Some(Expansion { batch, at: 0, given: 0, calls: None });
                    None
                }
                (Work::FirstOfRun, Some(batch)) => Some(self.first_of_run(&batch)?),
                (Work::KeepOrder | Work::Barrier, batch) => batch,
                (Work::Sample { block_keys }, Some(batch)) => Some(self.sample(&batch, *block_keys)?),
                (Work::Limit(work), Some(batch)) => {
                    let recipe = &self.recipe;
                    let (selected, more) = self.limit.push(work, &recipe.reads, &batch)?;
                    if !more {
                        self.input = None;
                    }
                    Some(self.glue(&selected, None)?)
                }
                (Work::Number, Some(batch)) => Some(self.number(&batch)?),
                (
                    Work::Driver | Work::LockRows(_) | Work::PartitionRounds(_) | Work::RowProgram(_),
                    Some(_),
                ) => {
                    return Err(SqlError::internal("this operator has a run of its own"));
                }
            };
            if let Some(batch) = out
                && batch.num_rows() > 0
            {
                return Ok(Some((batch, self)));
            }
        }
    }

    /// Returns more rows for the input that has been read.
    fn next_pending(&mut self) -> Result<Option<RecordBatch>> {
        self.recipe.env.cancel.check()?;
        let batch = match (&*self.recipe.work.clone(), self.expansion.take()) {
            (Work::Window(work), _) => return self.window(|run| run.next(work)),
            (_, None) => return Ok(None),
            (Work::GroupingSets(sets), Some(rest)) if rest.at == sets.len() => return Ok(None),
            (work, Some(mut rest)) => {
                let batch = match work {
                    Work::GroupingSets(sets) => self.next_set(sets, &mut rest),
                    Work::ProjectSet(calls) => self.project_set(calls, &mut rest),
                    _ => self.repeat(&mut rest),
                };
                self.expansion = Some(rest);
                batch?
            }
        };
        if batch.num_rows() == 0 {
            self.expansion = None;
            return Ok(None);
        }
        Ok(Some(batch))
    }

    fn readers<'b>(&self, batch: &'b RecordBatch) -> Result<Vec<ColumnReader<'b>>> {
        self.recipe.reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty)).collect()
    }

    fn window(&mut self, step: impl FnOnce(&mut WindowRun) -> Result<Done>) -> Result<Option<RecordBatch>> {
        let Some(run) = &mut self.window else { return Err(SqlError::internal("window without a run")) };
        step(run)?.map(|(rows, added)| self.glue(&rows, Some(&added))).transpose()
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
            group_key(&typed, &self.recipe.env.catalog, &mut key)?;
            if self.before.as_ref() != Some(&key) {
                selected.push(row as u32);
                self.before = Some(key);
            }
        }
        self.glue(&take(batch, selected)?, None)
    }

    fn repeat(&self, rest: &mut Expansion) -> Result<RecordBatch> {
        let batch = rest.batch.clone();
        let (readers, mut rows) = (self.readers(&batch)?, vec![]);
        while rest.at < batch.num_rows() && rows.len() < BATCH_ROWS {
            match readers.first().map(|r| r.get(rest.at)).transpose()? {
                Some(Datum::Int8(count)) if count > rest.given as i64 => {
                    rows.push(rest.at as u32);
                    rest.given += 1;
                }
                _ => rest.next_row(),
            }
        }
        self.glue(&take(&batch, rows)?, None)
    }

    fn sample(&self, batch: &RecordBatch, block_keys: u16) -> Result<RecordBatch> {
        let readers = self.readers(batch)?;
        let (mut selected, mut values) = (vec![], vec![Datum::Null; readers.len()]);
        for row in 0..batch.num_rows() {
            for (value, reader) in values.iter_mut().zip(&readers) {
                *value = reader.get(row)?;
            }
            if let [_, Datum::Float4(_), Datum::Null] = &values[..] {
                let message = "TABLESAMPLE REPEATABLE parameter cannot be null";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_REPEAT, message));
            }
            let [Datum::Bytes(key), Datum::Float4(percent), Datum::Float8(seed)] = &values[..] else {
                let message = "TABLESAMPLE parameter cannot be null";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message));
            };
            if !(0.0..=100.0).contains(percent) {
                let message = "sample percentage must be between 0 and 100";
                return Err(SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message));
            }
            let sample = BlockSample { percent: *percent, seed: Some(*seed), block_keys };
            if sample.contains(key) {
                selected.push(row as u32);
            }
        }
        self.glue(&take(batch, selected)?, None)
    }

    fn next_set(&self, sets: &[Vec<bool>], rest: &mut Expansion) -> Result<RecordBatch> {
        let (rows, mut columns) = (rest.batch.num_rows(), rest.batch.columns().to_vec());
        for ((at, _), keep) in self.recipe.reads.iter().zip(&sets[rest.at]) {
            let key = rest.batch.column(*at);
            columns.push(if *keep { key.clone() } else { new_null_array(key.data_type(), rows) });
        }
        columns.push(Arc::new(Int32Array::from(vec![rest.at as i32; rows])));
        columns.push(Arc::new(BooleanArray::from(vec![true; rows])));
        rest.at += 1;
        RecordBatch::try_new(self.schema.clone(), columns).map_err(|e| from_df(e.into()))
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

    fn project_set(&self, set: &SetCalls, rest: &mut Expansion) -> Result<RecordBatch> {
        let (batch, env) = (rest.batch.clone(), &self.recipe.env);
        let (readers, params) = (self.readers(&batch)?, env.params());
        let (mut builder, mut rows) = (BatchBuilder::new(&self.recipe.added), vec![]);
        while rest.at < batch.num_rows() && !builder.is_full() {
            let row = rest.at;
            if rest.calls.is_none() {
                let slots = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
                rest.calls = Some(side_by_side(&set.calls, set.ordinality, &env.eval(&params), &slots)?);
            }
            if let Some(values) = rest.calls.as_mut().and_then(Iterator::next) {
                builder.push(values?.iter())?;
                rest.given += 1;
            } else {
                if set.outer && rest.given == 0 {
                    builder.push(std::iter::repeat(&Datum::Null))?;
                }
                rest.next_row();
            }
            rows.resize(builder.rows(), row as u32);
        }
        self.glue(&take(&batch, rows)?, Some(&builder.finish()?))
    }

    fn glue(&self, left: &RecordBatch, right: Option<&RecordBatch>) -> Result<RecordBatch> {
        let right = right.map(|r| r.columns()).unwrap_or_default();
        let columns = left.columns().iter().chain(right).cloned().collect();
        let options = RecordBatchOptions::new().with_row_count(Some(left.num_rows()));
        RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)
            .map_err(|e| from_df(e.into()))
    }
}
