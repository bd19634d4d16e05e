//! Statements with data-modifying CTEs: part after part, each one's rows handed to those behind it.

use super::modify::{self, ModifyState};
use crate::exec::access::{AllRows, ExecContext, Progress, RowSink};
use crate::exec::batch::{self as relational, BatchState, GivenRows};
use crate::ir::GivenSlot;
use crate::plan::{Part, PartsPlan, Plan, PlanKind};
use crate::types::Datum;
use crate::{Result, SqlError};
use std::collections::VecDeque;

/// All parts run in the first call; the statement's rows then go out.
#[derive(Default)]
pub(crate) struct PartsState {
    done: Option<String>,
    rows: VecDeque<Vec<Datum>>,
}

pub(crate) async fn run(
    state: &mut PartsState,
    plan: &Plan,
    parts: &PartsPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let tag = match &state.done {
        Some(tag) => tag.clone(),
        None => {
            let tag = run_parts(state, plan, parts, params, cx).await?;
            state.done.insert(tag).clone()
        }
    };
    let mut now = 0;
    while let Some(row) = state.rows.pop_front() {
        sink.row(&row)?;
        now += 1;
        if max_rows == Some(now) {
            return Ok(Progress::Suspended);
        }
        if sink.is_full() {
            return Ok(Progress::Paused);
        }
    }
    Ok(Progress::Done(tag))
}

async fn run_parts(
    state: &mut PartsState,
    plan: &Plan,
    parts: &PartsPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<String> {
    // One snapshot for all: the transaction opens before the first of them reads.
    cx.txn.write(cx.node, parts.command())?;
    for part in &parts.parts {
        if let PlanKind::Modify(modify) = &part.kind {
            modify::hold_members(plan, modify, params, cx).await?;
        }
    }
    let mut given = GivenRows::default();
    let mut tag = String::new();
    for part in &parts.parts {
        let mut rows = AllRows::default();
        let done = run_part(part, plan, params, cx, given.clone(), &mut rows).await?;
        match part.index {
            Some(index) => given.set(GivenSlot::With(index), rows.0),
            None => {
                tag = done;
                state.rows = rows.0.into();
            }
        }
    }
    Ok(tag)
}

async fn run_part(
    part: &Part,
    plan: &Plan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    given: GivenRows,
    rows: &mut AllRows,
) -> Result<String> {
    let progress = match &part.kind {
        PlanKind::Modify(modify) => {
            let mut state = ModifyState::part(given);
            Box::pin(modify::run(&mut state, plan, modify, params, cx, None, rows)).await?
        }
        PlanKind::Batch(query) => {
            let mut state = BatchState::over(given);
            Box::pin(relational::run(&mut state, plan, query, params, cx, None, rows)).await?
        }
        _ => return Err(SqlError::internal("a part of a statement that is no query")),
    };
    match progress {
        Progress::Done(tag) => Ok(tag),
        _ => Err(SqlError::internal("a part of a statement that did not end")),
    }
}
