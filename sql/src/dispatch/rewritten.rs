//! Runs the statements that rules have made of one.

use super::start;
use sql_catalog::ir::OutputColumn;
use sql_exec::write::constraint::pin_table;
use sql_exec::write::modifying_cte::PartsState;
use sql_plan::plan::{Plan, RewrittenPlan};
use sql_runtime::access::{Discard, ExecContext, Progress, RowSink, StoreSink};
use sql_runtime::resources::RowStore;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use txn::TableMode;

/// All steps run in the first call; the rows of RETURNING or of a SELECT action then go out.
pub(super) async fn run(
    state: &mut PartsState,
    plan: &Plan,
    rewritten: &RewrittenPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    if !state.has_run() {
        pin_targets(plan, cx).await?;
        let sent = sent_step(rewritten, sink.described())?;
        let (tag, rows) =
            run_steps(rewritten, sent, params, cx).await.map_err(|error| cx.txn.restart.passed_on(error))?;
        state.finish(tag, rows);
    }
    state.drain(max_rows, sink)
}

/// The step whose rows go out, to a client that expects these columns.
fn sent_step(plan: &RewrittenPlan, described: &[OutputColumn]) -> Result<Option<usize>> {
    let Some(selected) = plan.selected_columns().filter(|_| !described.is_empty()) else {
        return Ok(plan.returning);
    };
    match selected.iter().map(|it| it.ty).eq(described.iter().map(|it| it.ty)) {
        true => Ok(plan.selecting),
        false => {
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cached plan must not change result type"))
        }
    }
}

/// While the statement can still be planned again: a relation's descriptor changes with its rules.
async fn pin_targets(plan: &Plan, cx: &mut ExecContext<'_>) -> Result<()> {
    // One snapshot for all steps: the transaction opens before the first of them reads.
    cx.txn.open(cx.node);
    let targets = plan.locks.tables.iter().filter(|used| used.mode == TableMode::RowExclusive);
    let targets = Vec::from_iter(targets.filter_map(|used| plan.catalog.get(used.table)?.as_table()));
    for table in &targets {
        pin_table(&plan.catalog, table, cx).await?;
    }
    Ok(())
}

async fn run_steps(
    plan: &RewrittenPlan,
    sent: Option<usize>,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<(String, RowStore)> {
    let (mut tag, mut rows) = (plan.empty_tag(), RowStore::default());
    for (at, step) in plan.steps.iter().enumerate() {
        if at > 0 {
            cx.txn.start_next_step();
        }
        let mut kept = StoreSink::new(&mut rows, cx);
        let sink: &mut dyn RowSink = if sent == Some(at) { &mut kept } else { &mut Discard };
        match start(step, params.to_vec()).run(cx, None, sink).await? {
            Progress::Done(own) if plan.counted == Some(at) => tag = own,
            Progress::Done(_) => {}
            Progress::Paused | Progress::Suspended => return Err(SqlError::internal("a statement paused")),
        }
    }
    Ok((tag, rows))
}
