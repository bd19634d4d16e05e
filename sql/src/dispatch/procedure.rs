//! CALL.

use sql_exec::query::{self, QueryState};
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{Plan, ProcedureArgs, ProcedurePlan};
use sql_runtime::access::{AllRows, ExecContext, Progress, RowSink};
use sql_types::Result;
use sql_types::types::Datum;

use super::function::call_function;

pub(super) async fn run(
    plan: &Plan,
    call: &ProcedurePlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let info = cx.info.clone();
    let eval = EvalContext { call: CallContext::new(&info, &plan.catalog), params };
    let args = match &call.args {
        ProcedureArgs::Compiled(args) => {
            args.iter().map(|arg| arg.eval(&eval, &[])).collect::<Result<_>>()?
        }
        ProcedureArgs::Query(args) => {
            let (mut state, mut rows) = (QueryState::default(), AllRows::default());
            query::run(&mut state, (plan, &**args), params, cx, None, &mut rows).await?;
            rows.0.concat()
        }
    };
    let result = call_function(call.procedure, &call.types, args, cx).await?.next().transpose()?;
    match (call.results.len(), result) {
        (0, _) => {}
        (1, Some(value)) => sink.row(&[value])?,
        (_, Some(Datum::Record(row))) => {
            sink.row(&row.iter().map(|(_, value)| value.clone()).collect::<Vec<_>>())?;
        }
        (count, _) => sink.row(&vec![Datum::Null; count])?,
    }
    Ok(Progress::Done("CALL".to_owned()))
}
