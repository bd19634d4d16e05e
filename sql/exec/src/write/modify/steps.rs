//! Evaluates `plan::modify::steps` for one row. The session runs the calls itself, between two rows of the modification,
//! so a volatile function sees the rows before and none after.

use super::ModifyExecutor;
use crate::write::source::column_value;
use parking_lot::Mutex;
use sql_catalog::cancel::CancelToken;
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
        let mut slots = Vec::with_capacity(steps.width + steps.steps.len());
        slots.extend_from_slice(&row[..steps.width]);
        for step in &steps.steps {
            let is_reached = step.guard.is_none_or(|guard| matches!(slots[guard], Datum::Bool(true)));
            slots.push(if is_reached { self.step_value(&step.work, &slots).await? } else { Datum::Null });
        }
        Ok(steps.results.iter().map(|slot| slots[*slot].clone()).collect())
    }

    async fn step_value(&mut self, work: &StepWork, slots: &[Datum]) -> Result<Datum> {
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
            StepWork::Subquery { plan, columns, uncorrelated } => {
                if let Some(known) = uncorrelated.and_then(|id| self.subqueries.get(&id)) {
                    return Ok(known.clone());
                }
                let value = Box::pin(self.query_row(plan, columns, slots)).await?.pop();
                let value = value.ok_or_else(|| SqlError::internal("a subquery without a value"))?;
                self.subqueries.extend(uncorrelated.map(|id| (id, value.clone())));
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
