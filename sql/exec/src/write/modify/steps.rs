//! Evaluates `plan::modify::steps` for one row. The session runs the calls itself, between two rows of the modification,
//! so a volatile function sees the rows before and none after.

use super::ModifyExecutor;
use crate::write::source::column_value;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::cancel::CancelToken;
use sql_catalog::ir::SubqueryId;
use sql_functions::set::Rows as Values;
use sql_plan::expr::routine::{BoundSql, Rows};
use sql_plan::expr::{CallContext, Compiled, EvalContext, UserFunctions};
use sql_plan::plan::{ColumnSource, RowSteps, StepWork};
use sql_runtime::access::sequence::{fetch_for_row, store_set};
use sql_syntax::Fragment;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

impl ModifyExecutor<'_, '_> {
    pub(super) async fn run_steps(&mut self, steps: &RowSteps, row: &[Datum]) -> Result<Vec<Datum>> {
        self.cx.cancel.check()?;
        let RowSteps { width, steps, results } = steps;
        let mut slots = Vec::with_capacity(width + steps.len());
        slots.extend_from_slice(&row[..*width]);
        slots.resize(width + steps.len(), Datum::Null);
        let (mut at, mut subqueries) = (0, FxHashMap::default());
        while let Some(step) = steps.get(at) {
            slots[width + at] = self.step_value(&step.work, &slots, &mut subqueries).await?;
            at = step.next(at, &slots[width + at]);
        }
        Ok(results.iter().map(|step| slots[width + step].clone()).collect())
    }

    /// `of_row` has the values of the correlated subqueries that have run for this row.
    async fn step_value(
        &mut self,
        work: &StepWork,
        slots: &[Datum],
        of_row: &mut FxHashMap<SubqueryId, Datum>,
    ) -> Result<Datum> {
        match work {
            StepWork::Value(expr) => expr.eval(&self.eval, slots),
            StepWork::Call(call) => self.call(call, slots).await,
            StepWork::NextValue { sequence, call } => {
                fetch_for_row(self.cx, &self.eval, std::slice::from_ref(sequence), slots).await?;
                call.eval(&self.eval, slots)
            }
            StepWork::Identity(sequence) => {
                let source = ColumnSource::Sequence { sequence: *sequence, ty: TypeRef::of(Oid::INT8) };
                column_value(self.cx, &self.eval, &source, &[], &[]).await
            }
            StepWork::Subquery { plan, columns, id } => {
                if let Some(known) = id.and_then(|id| of_row.get(&id).or(self.subqueries.get(&id))) {
                    return Ok(known.clone());
                }
                let value = Box::pin(self.query_row(plan, columns, slots)).await?.pop();
                let value = value.ok_or_else(|| SqlError::internal("a subquery without a value"))?;
                let known = if columns.is_empty() { &mut self.subqueries } else { of_row };
                known.extend(id.map(|id| (id, value.clone())));
                Ok(value)
            }
        }
    }

    /// Makes a call in place if its function only computes, otherwise in the session.
    async fn call(&mut self, call: &Compiled, slots: &[Datum]) -> Result<Datum> {
        let pending = PendingCall { call: Mutex::default(), cancel: self.cx.cancel };
        let eval = EvalContext { call: CallContext { users: Some(&pending), ..self.eval.call }, ..self.eval };
        let value = call.eval(&eval, slots);
        self.cx.take_notices();
        let Some(Call { function, types, args }) = pending.call.into_inner() else {
            self.cx.info.settle().await?;
            store_set(self.cx).await?;
            return value;
        };
        let mut values = self.cx.runner.call_function(function, &types, args, self.cx).await?;
        Ok(values.next().transpose()?.unwrap_or(Datum::Null))
    }
}

#[derive(Debug)]
struct Call {
    function: Oid,
    types: Vec<Oid>,
    args: Vec<Datum>,
}

/// Keeps a call that needs the session, which an expression cannot wait for.
#[derive(Debug)]
struct PendingCall<'c> {
    call: Mutex<Option<Call>>,
    cancel: &'c CancelToken,
}

impl UserFunctions for PendingCall<'_> {
    fn call(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Values> {
        *self.call.lock() = Some(Call { function, types: types.to_vec(), args: args.to_vec() });
        Err(SqlError::internal("a call that the session has not made"))
    }

    fn read(&self, _: Oid, _: &Fragment, _: &BoundSql, _: &[Datum], _: usize) -> Result<Option<Rows>> {
        Ok(None)
    }

    fn cancel(&self) -> &CancelToken {
        self.cancel
    }
}
