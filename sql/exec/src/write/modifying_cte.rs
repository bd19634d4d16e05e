//! Statements with data-modifying CTEs: part after part, each one's rows handed to those behind it.
//! AFTER triggers and foreign keys wait for the last part.

use super::modify::{self, PartsContext};
use crate::query::{self, QueryState};
use futures::future::BoxFuture;
use sql_catalog::ir::GivenSlot;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{Part, PartsPlan, Plan, PlanKind};
use sql_runtime::access::{ExecContext, Progress, RowSink, StoreSink, send_stored};
use sql_runtime::resources::{RowStore, StoreReader};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

/// All parts run in the first call; the statement's rows then go out.
#[derive(Default)]
pub struct PartsState {
    done: Option<String>,
    rows: StoreReader,
}

pub fn run<'a>(
    state: &'a mut PartsState,
    plan: &'a Plan,
    parts: &'a PartsPlan,
    params: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &'a mut dyn RowSink,
) -> BoxFuture<'a, Result<Progress>> {
    Box::pin(async move {
        if !state.has_run() {
            state.done = Some(run_parts(state, plan, parts, params, cx).await?);
        }
        state.drain(max_rows, sink)
    })
}

impl PartsState {
    pub fn has_run(&self) -> bool {
        self.done.is_some()
    }

    pub fn finish(&mut self, tag: String, rows: RowStore) {
        (self.done, self.rows) = (Some(tag), StoreReader::new(rows));
    }

    /// Sends rows, once all parts have run.
    pub fn drain(&mut self, max_rows: Option<u64>, sink: &mut dyn RowSink) -> Result<Progress> {
        let progress = send_stored(&mut self.rows, max_rows, sink)?;
        Ok(progress.unwrap_or_else(|| Progress::Done(self.done.clone().unwrap_or_default())))
    }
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
    for modify in parts.modifications() {
        modify::hold_child_tables(plan, modify, params, cx).await?;
    }
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    let around = cx.txn.changing.len();
    cx.txn.changing.extend(parts.modifications().map(|modify| modify.codec.table.oid));
    let tag = run_in_order(state, parts, PartsContext::new(plan, parts, eval, cx), cx).await;
    cx.txn.changing.truncate(around);
    tag
}

async fn run_in_order(
    state: &mut PartsState,
    parts: &PartsPlan,
    mut shared: PartsContext<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<String> {
    let mut tag = String::new();
    for group in parts.parts.chunk_by(|_, next| next.piped.is_some()) {
        for reader in &group[0].begins {
            if let PlanKind::Modify(modify) = &parts.parts[*reader].kind {
                Box::pin(shared.begin(modify, cx)).await?;
            }
        }
        let results = run_part(&group[0], &group[1..], &mut shared, cx).await?;
        for (part, (done, rows)) in group.iter().zip(results) {
            match part.index {
                Some(index) => shared.given.set(GivenSlot::With(index), rows),
                None => (tag, state.rows) = (done, StoreReader::new(rows)),
            }
        }
    }
    shared.finish(cx).await?;
    Ok(tag)
}

/// The command tag and the rows of a part, and of each that it is `piped` through.
async fn run_part(
    part: &Part,
    piped: &[Part],
    shared: &mut PartsContext<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<(String, RowStore)>> {
    let query = match &part.kind {
        PlanKind::Modify(modify) => return Box::pin(shared.modify(modify, piped, cx)).await,
        PlanKind::Query(query) => query,
        _ => return Err(SqlError::internal("a part of a statement that is no query")),
    };
    let (mut state, mut rows) = (QueryState::Start(shared.given.clone()), RowStore::default());
    let mut sink = StoreSink::new(&mut rows, cx);
    let progress =
        query::run(&mut state, (shared.plan, query), shared.eval.params, cx, None, &mut sink).await?;
    match progress {
        Progress::Done(tag) => Ok(vec![(tag, rows)]),
        _ => Err(SqlError::internal("a part of a statement that did not end")),
    }
}
