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
use sql_plan::expr::{Compiled, Step};
use sql_runtime::resources::error::from_df;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// Steps over slots, which are null when a row begins. Each step has the slot of its own number, and the columns that the operator
/// reads follow these.
#[derive(Debug)]
pub(super) struct RowProgram {
    pub(super) steps: Vec<Step<StepWork>>,
    /// The step of the last predicate. It is true only if the row has passed all of them.
    pub(super) filter: Option<usize>,
    /// The step of each column that the operator adds.
    pub(super) outputs: Vec<usize>,
    pub(super) subplans: Vec<Arc<SubPlan>>,
    /// The statement has side effects: a row is evaluated only when it is requested.
    pub(super) is_lazy: bool,
}

#[derive(Debug)]
pub(super) enum StepWork {
    Value(Compiled),
    /// A call that leaves a wait or a write to its statement.
    Deferring(Compiled),
    /// A call of `nextval` for the sequence in a slot.
    NextValue {
        sequence: usize,
        call: Compiled,
    },
    /// `outer` has the slots that the subquery reads, and `left` those that its rows are compared with.
    Subquery {
        plan: usize,
        outer: Vec<usize>,
        left: Vec<usize>,
    },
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
            slots: vec![],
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
            row.slots.clear();
            row.slots.resize(program.steps.len(), Datum::Null);
            row.results.fill(None);
            for reader in &readers {
                row.slots.push(reader.get(*at)?);
            }
            match row.run(program, &recipe.env, &params).await {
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
    /// Runs the steps for one row, and returns whether the row passes.
    async fn run(&mut self, program: &RowProgram, env: &QueryEnv, params: &[Datum]) -> Result<bool> {
        let mut at = 0;
        while let Some(step) = program.steps.get(at) {
            self.slots[at] = match &step.work {
                StepWork::Value(expr) => expr.eval(&env.eval(params), &self.slots)?,
                StepWork::Deferring(call) => {
                    let value = call.eval(&env.eval(params), &self.slots)?;
                    env.session.send_request(|reply| Request::Settle { reply }).await?;
                    value
                }
                StepWork::NextValue { sequence, call } => {
                    if let Datum::Oid(sequence) = self.slots[*sequence] {
                        let calls = self.sequence_calls.entry(sequence).or_default();
                        env.fetch_sequence(sequence, *calls).await?;
                        *calls += 1;
                    }
                    call.eval(&env.eval(params), &self.slots)?
                }
                StepWork::Subquery { plan, outer, left } => self.subquery(*plan, outer, left).await?,
            };
            at = step.next(at, &self.slots[at]);
        }
        Ok(program.filter.is_none_or(|step| matches!(self.slots[step], Datum::Bool(true))))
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
