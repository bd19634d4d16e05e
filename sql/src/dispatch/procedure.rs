//! CALL.

use super::function::call_function;
use crate::Result;
use crate::access::{ExecContext, Progress, RowSink};
use crate::expr::{CallContext, EvalContext};
use crate::plan::{Plan, ProcedurePlan};
use crate::types::Datum;

pub(super) async fn run(
    plan: &Plan,
    call: &ProcedurePlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let info = cx.info.clone();
    let eval = EvalContext { call: CallContext::new(&info, &plan.catalog), params };
    let args = call.args.iter().map(|arg| arg.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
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
