//! SELECT over one partition tree in the row executor: its child tables one after the other, each as `select` reads a table.

use super::select::{self, Running};
use futures::future::BoxFuture;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{PartitionTreeSelect, Plan, SelectPlan, TableUse};
use sql_runtime::access::{ExecContext, Progress, RowSink, child_tables};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use txn::ReadView;

/// A query between two calls.
#[derive(Default)]
pub struct PartitionTreeState(Option<Box<Reading>>);

struct Reading {
    /// Child tables that come later are read as they were when the query began.
    view: ReadView,
    later: std::vec::IntoIter<Oid>,
    child_table: Option<Arc<SelectPlan>>,
    running: Running,
}

impl PartitionTreeState {
    /// Rows since the portal was last suspended.
    pub fn sent(&self) -> u64 {
        self.0.as_ref().map_or(0, |reading| reading.running.sent)
    }
}

/// As `select::run_now`, where the key names one partition.
pub fn run_now(
    plan: &Plan,
    partition_tree: &PartitionTreeSelect,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Option<Result<Progress>> {
    if !plan.is_immediate() {
        return None;
    }
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    let [child_table] = partition_tree.pruning.child_tables(&eval).ok()?[..] else { return None };
    let select = partition_tree.child_table(child_table, &plan.catalog).ok()?;
    if !child_tables::try_enter(cx, &[child_tables::read_of(&plan.catalog, child_table, None)]) {
        return None;
    }
    select::run_now(plan, &select, params, cx, max_rows, sink)
}

/// Runs or goes on.
pub fn run<'a>(
    state: &'a mut PartitionTreeState,
    plan: &'a Plan,
    partition_tree: &'a PartitionTreeSelect,
    params: &'a [Datum],
    cx: &'a mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &'a mut dyn RowSink,
) -> BoxFuture<'a, Result<Progress>> {
    Box::pin(async move {
        let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
        let mut since = cx.now_if_measured();
        let reading = match &mut state.0 {
            Some(reading) => reading,
            none => none.insert(Box::new(open(plan, partition_tree, &eval, cx).await?)),
        };
        let Reading { view, later, child_table, running } = &mut **reading;
        let before = running.sent;
        loop {
            if let Some(select) = child_table {
                let read = select.read.as_ref().ok_or_else(without_read)?;
                let left = max_rows.map(|max| max - (running.sent - before));
                let progress = select::scan(running, read, select, &eval, cx, left, sink).await;
                running.report(partition_tree, Some(read), since, cx);
                since = cx.now_if_measured();
                match progress? {
                    Progress::Done(_) => {}
                    progress => return Ok(progress),
                }
            }
            let Some(next) = later.next().filter(|_| !running.has_enough()) else {
                running.report(partition_tree, None, since, cx);
                return Ok(Progress::Done(format!("SELECT {}", running.sent)));
            };
            let select = child_table.insert(partition_tree.child_table(next, &plan.catalog)?);
            let read = select.read.as_ref().ok_or_else(without_read)?;
            running.begin(read, &cx.node.statistics, view.clone(), &eval).await?;
        }
    })
}

async fn open(
    plan: &Plan,
    partition_tree: &PartitionTreeSelect,
    eval: &EvalContext<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Reading> {
    let running = Running::new(&partition_tree.model, eval)?;
    let found = partition_tree.pruning.child_tables(eval)?;
    let used = |child_table: &Oid| {
        child_tables::read_of(&plan.catalog, *child_table, partition_tree.model.lock.as_ref())
    };
    child_tables::enter(cx, &plan.catalog, &found.iter().map(used).collect::<Vec<TableUse>>()).await?;
    let view = cx.txn.view(cx.node);
    let view = if found.len() > 1 { view.pinned() } else { view };
    Ok(Reading { view, later: found.into_iter(), child_table: None, running })
}

fn without_read() -> SqlError {
    SqlError::internal("the plan of a child table reads no table")
}
