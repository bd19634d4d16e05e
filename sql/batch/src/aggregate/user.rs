//! User-defined aggregates: a value that a function folds the rows into.

use crate::env::QueryEnv;
use sql_bind::bind::{BindContext, ParamTypes, aggregate_steps};
use sql_catalog::ir::Expr;
use sql_functions::{self, AggregateKernel, AggregateState, KernelContext};
use sql_plan::expr::{Compiled, compile};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// What computes a call of an aggregate, PostgreSQL's or a user-defined one; `None` when it is not built.
pub(crate) fn kernel_of(
    function: Oid,
    args: &[Expr],
    env: &Arc<QueryEnv>,
) -> Result<Option<Arc<dyn AggregateKernel>>> {
    let own = env.catalog.function(function).and_then(|own| Some((own, &own.aggregate.as_ref()?.plain)));
    let Some((function, mode)) = own else { return Ok(sql_functions::aggregate(function).cloned()) };
    let types: Vec<TypeRef> = args.iter().map(|arg| arg.ty).collect();
    let (search_path, params) = (&env.info.search_path, &mut ParamTypes::default());
    let mut cx = BindContext { catalog: &env.catalog, search_path, session: &env.info, params };
    let bound = aggregate_steps(&mut cx, function, mode, &types)?;
    let state =
        mode.initial.as_ref().map(|text| env.eval(&[]).call.io().input(bound.state, text)).transpose()?;
    let steps = Steps {
        transition: compile(&bound.transition, &|_| None)?,
        strict: bound.strict,
        env: env.clone(),
        finish: compile(&bound.finish, &|_| None)?,
    };
    Ok(Some(Arc::new(Fold { steps: Arc::new(steps), state })))
}

/// `bind::AggregateSteps`, compiled.
struct Steps {
    transition: Compiled,
    strict: bool,
    finish: Compiled,
    env: Arc<QueryEnv>,
}

#[derive(Clone)]
struct Fold {
    steps: Arc<Steps>,
    /// `None` before the first row of an aggregate without an initial value.
    state: Option<Datum>,
}

impl AggregateKernel for Fold {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(self.clone())
    }
}

impl AggregateState for Fold {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        if self.steps.strict && args.iter().any(Datum::is_null) {
            return Ok(());
        }
        self.state = match self.state.take() {
            None if self.steps.strict => args.first().cloned(),
            state => {
                let params = [&[state.unwrap_or(Datum::Null)], args].concat();
                Some(self.steps.transition.eval(&self.steps.env.eval(&params), &[])?)
            }
        };
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        let params = [self.state.clone().unwrap_or(Datum::Null)];
        self.steps.finish.eval(&self.steps.env.eval(&params), &[])
    }

    fn bytes(&self) -> usize {
        match &self.state {
            Some(Datum::Text(text)) => text.len(),
            Some(Datum::Bytes(bytes)) => bytes.len(),
            Some(Datum::Array(array)) => size_of_val(&array.items[..]),
            _ => 0,
        }
    }
}
