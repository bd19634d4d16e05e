//! Volatile expressions, evaluated one row at a time and from left to right. DataFusion sees an operator that adds
//! columns and drops rows, but no expression that it could move, copy or remove. `lower::row_program` writes the programs.

use super::apply::glue;
use super::column::ColumnReader;
use super::env::QueryEnv;
use super::leaf::BatchBuilder;
use super::requests::Request;
use super::subplan::{Runner, SubPlan};
use super::unary::{Recipe, Work, take};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::StreamExt;
use rustc_hash::FxHashMap;
use sql_plan::expr::Compiled;
use sql_runtime::resources::error::from_df;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// Steps over slots, which are null when a row begins.
#[derive(Debug, Default)]
pub(super) struct RowProgram {
    pub(super) slots: usize,
    /// The slot of each column that the operator reads, and of each that it adds.
    pub(super) inputs: Vec<usize>,
    pub(super) outputs: Vec<usize>,
    pub(super) steps: Vec<Step>,
    pub(super) subplans: Vec<Arc<SubPlan>>,
    /// The statement has side effects: a row is evaluated only when it is requested.
    pub(super) is_lazy: bool,
}

#[derive(Debug)]
pub(super) enum Step {
    Compute {
        expr: Compiled,
        into: usize,
    },
    /// Drops the row unless the slot is true.
    Require(usize),
    /// Goes on at step `to` if the slot passes the test.
    Jump {
        slot: usize,
        test: fn(&Datum) -> bool,
        to: usize,
    },
    /// `outer`: the values that the subquery reads; `left`: those that its rows are compared with.
    Subquery {
        plan: usize,
        outer: Vec<usize>,
        left: Vec<usize>,
        into: usize,
    },
    /// Fetches a value of the sequence in the slot, for the `nextval` that follows.
    FetchSequence(usize),
    /// Finishes what the last call has left to its statement.
    Settle,
}

/// A program at work on one partition.
pub(super) struct ProgramRun {
    input: SendableRecordBatchStream,
    recipe: Arc<Recipe>,
    schema: SchemaRef,
    batch: RecordBatch,
    /// Next row of the batch.
    at: usize,
    /// It follows the rows before it.
    error: Option<SqlError>,
    row: RowState,
}

struct RowState {
    slots: Vec<Datum>,
    runners: Vec<Runner>,
    /// Copies of one subquery run once for a row.
    results: Vec<Option<Datum>>,
    /// Calls of `nextval` so far, by sequence.
    sequence_calls: FxHashMap<Oid, i64>,
}

impl ProgramRun {
    pub(super) fn new(
        input: SendableRecordBatchStream,
        recipe: &Arc<Recipe>,
        program: &RowProgram,
        schema: SchemaRef,
        context: &Arc<TaskContext>,
    ) -> ProgramRun {
        let row = RowState {
            slots: vec![Datum::Null; program.slots],
            runners: recipe.runners(context),
            results: vec![None; program.subplans.len()],
            sequence_calls: FxHashMap::default(),
        };
        let batch = RecordBatch::new_empty(input.schema());
        ProgramRun { input, recipe: recipe.clone(), schema, batch, at: 0, error: None, row }
    }

    pub(super) async fn next(mut self) -> Result<Option<(RecordBatch, ProgramRun)>> {
        loop {
            tokio::task::coop::consume_budget().await;
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            if self.at == self.batch.num_rows() {
                let Some(batch) = self.input.next().await else { return Ok(None) };
                (self.batch, self.at) = (batch.map_err(from_df)?, 0);
            }
            let rows = self.evaluate_batch().await?;
            if rows.num_rows() > 0 {
                return Ok(Some((rows, self)));
            }
        }
    }

    /// Goes on in the current batch until it ends, a row fails, or as many have passed as are requested.
    async fn evaluate_batch(&mut self) -> Result<RecordBatch> {
        let ProgramRun { recipe, batch, at, row, error, schema, .. } = self;
        let Work::RowProgram(program) = &*recipe.work else {
            return Err(SqlError::internal("an operator without its row program"));
        };
        let readers = recipe.reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let (mut added, mut selected) = (BatchBuilder::new(&recipe.added), vec![]);
        let (demand, params) = (recipe.demand(), recipe.env.params());
        while *at < batch.num_rows() && selected.len() < demand && error.is_none() && !added.is_full() {
            recipe.env.cancel.check()?;
            row.slots.fill(Datum::Null);
            row.results.fill(None);
            for (slot, reader) in program.inputs.iter().zip(&readers) {
                row.slots[*slot] = reader.get(*at)?;
            }
            match row.run(&program.steps, &recipe.env, &params).await {
                Ok(true) => {
                    added.push(program.outputs.iter().map(|slot| &row.slots[*slot]))?;
                    selected.push(*at as u32);
                }
                Ok(false) => {}
                Err(failure) => *error = Some(failure),
            }
            *at += 1;
        }
        let rows = if selected.len() == batch.num_rows() { batch.clone() } else { take(batch, selected)? };
        glue(schema, &rows, &added.finish()?)
    }
}

impl RowState {
    /// Whether the row passes.
    async fn run(&mut self, steps: &[Step], env: &QueryEnv, params: &[Datum]) -> Result<bool> {
        let mut next = 0;
        while let Some(step) = steps.get(next) {
            next += 1;
            match step {
                Step::Compute { expr, into } => {
                    self.slots[*into] = expr.eval(&env.eval(params), &self.slots)?
                }
                Step::Require(slot) if !is_true(&self.slots[*slot]) => return Ok(false),
                Step::Jump { slot, test, to } if test(&self.slots[*slot]) => next = *to,
                Step::Require(_) | Step::Jump { .. } => {}
                Step::Subquery { plan, outer, left, into } => {
                    self.slots[*into] = self.subquery(*plan, outer, left).await?
                }
                Step::FetchSequence(slot) => {
                    if let Datum::Oid(sequence) = self.slots[*slot] {
                        let calls = self.sequence_calls.entry(sequence).or_default();
                        env.fetch_sequence(sequence, *calls).await?;
                        *calls += 1;
                    }
                }
                Step::Settle => env.session.send_request(|reply| Request::Settle { reply }).await?,
            }
        }
        Ok(true)
    }

    async fn subquery(&mut self, plan: usize, outer: &[usize], left: &[usize]) -> Result<Datum> {
        if let Some(value) = &self.results[plan] {
            return Ok(value.clone());
        }
        let [outer, left] =
            [outer, left].map(|slots| slots.iter().map(|slot| self.slots[*slot].clone()).collect::<Vec<_>>());
        let value = self.runners[plan].value(&outer, &left).await?;
        Ok(self.results[plan].insert(value).clone())
    }
}

pub(super) fn is_true(value: &Datum) -> bool {
    matches!(value, Datum::Bool(true))
}
