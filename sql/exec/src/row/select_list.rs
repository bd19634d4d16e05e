//! Evaluates the select list of a `SelectPlan` for one row.

use sql_plan::expr::{Compiled, EvalContext};
use sql_plan::plan::SelectPlan;
use sql_runtime::access::ExecContext;
use sql_runtime::access::sequence::{fetch_for_row, store_set};
use sql_types::Result;
use sql_types::types::Datum;

use super::select::project;

/// Replaces the contents of `out` with the values of the targets.
#[inline]
pub(super) async fn select_list(
    select: &SelectPlan,
    cx: &ExecContext<'_>,
    eval: &EvalContext<'_>,
    row: &[Datum],
    out: &mut Vec<Datum>,
) -> Result<()> {
    match &select.sequences {
        None => {
            project(&select.targets, eval, row, out)?;
            cx.info.settle().await
        }
        // Boxed: most queries wait for nothing, and every caller's future would be as large.
        Some(sequences) => Box::pin(in_turn(&select.targets, sequences, cx, eval, row, out)).await,
    }
}

/// A target begins when the sleeps, locks and calls of `setval` in the one before it have ended.
async fn in_turn(
    targets: &[Compiled],
    sequences: &[Box<[Compiled]>],
    cx: &ExecContext<'_>,
    eval: &EvalContext<'_>,
    row: &[Datum],
    out: &mut Vec<Datum>,
) -> Result<()> {
    out.clear();
    for (target, sequences) in targets.iter().zip(sequences) {
        fetch_for_row(cx, eval, sequences, row).await?;
        out.push(target.eval(eval, row)?);
        cx.info.settle().await?;
        store_set(cx).await?;
    }
    Ok(())
}
