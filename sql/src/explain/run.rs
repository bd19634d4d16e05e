//! Executes EXPLAIN: makes the tree, runs the plan when it is to be analyzed, prints.

use super::actual::fill;
use super::{creation, document, output, partition_tree, query, row as point, text};
use crate::exec::access::{ExecContext, Progress, RowSink, is_for_follower};
use crate::expr::{CallContext, EvalContext};
use crate::pgcatalog::query_expression;
use crate::plan::explain::{Actual, ExplainPlan, Node, Options};
use crate::plan::{PartsPlan, Plan, PlanKind, begins_in_batch};
use crate::syntax::ExplainFormat;
use crate::types::Datum;
use crate::{Result, SqlError};
use std::time::Instant;

/// The lines that have not gone out.
#[derive(Default)]
pub(crate) struct ExplainState(Option<std::vec::IntoIter<Datum>>);

/// Runs or continues.
pub(crate) async fn run(
    state: &mut ExplainState,
    explain: &ExplainPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    if state.0.is_none() {
        state.0 = Some(lines(explain, params, cx).await?.into_iter());
    }
    let Some(lines) = &mut state.0 else { return Ok(Progress::Done("EXPLAIN".into())) };
    let mut sent = 0;
    for line in lines {
        sink.row(&[line])?;
        sent += 1;
        if max_rows == Some(sent) {
            return Ok(Progress::Suspended);
        }
        if sink.is_full() {
            return Ok(Progress::Paused);
        }
    }
    Ok(Progress::Done("EXPLAIN".into()))
}

async fn lines(explain: &ExplainPlan, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let options = &explain.options;
    if let PlanKind::Ddl(_) | PlanKind::Procedure(_) = explain.plan.kind {
        return Ok(without_plan(
            "Utility Statement",
            Some("Utility statements have no plan structure"),
            options,
        ));
    }
    if let Some(statement) = &explain.creation
        && let Some(name) = creation::skipped(statement, cx)?
    {
        return Ok(without_plan(name, None, options));
    }
    let begun = Instant::now();
    let mut planning = explain.planning;
    let mut execution = None;
    let of_query = if runs_as_query(&explain.plan, params, cx)? { explain.plan.query() } else { None };
    let mut root = match of_query {
        Some(query) => {
            let analyze = options.analyze && explain.creation.is_none();
            let explained = query::query(explain, query, analyze, params, cx).await?;
            execution = explained.execution;
            if execution.is_some() || !options.analyze {
                planning += explained.planning;
            }
            explained.root
        }
        None => steps(explain, &explain.plan.kind, params, cx).await?,
    };
    if options.verbose
        && let Some(query) = explain.query.as_ref().or(of_query.map(|plan| &plan.query))
    {
        output::add(&mut root, query, &|value| {
            query_expression(&explain.plan.catalog, cx.info, query, value)
        });
    }
    // What is analyzed runs here.
    if !options.analyze && is_for_follower(&explain.plan, params, cx)? {
        root = root.detail("Read From", "follower");
    }
    if options.analyze && execution.is_none() {
        planning += begun.elapsed();
        execution = Some(measure(explain, &mut root, params, cx).await?);
    }
    let millis = |time: std::time::Duration| time.as_secs_f64() * 1e3;
    let mut times = vec![];
    if options.summary {
        times.push(("Planning Time", millis(planning)));
        times.extend(execution.map(|time| ("Execution Time", millis(time))));
    }
    if options.format != ExplainFormat::Text {
        return Ok(vec![Datum::text(document::document(&root, options, &times))]);
    }
    let mut lines = text::lines(&root, options);
    lines.extend(times.iter().map(|(name, time)| format!("{name}: {time:.3} ms")));
    Ok(lines.into_iter().map(Datum::text).collect())
}

/// Whether a plan runs through its `QueryPlan`.
fn runs_as_query(plan: &Plan, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    match (&plan.kind, plan.query()) {
        (_, None) => Ok(false),
        (PlanKind::Query(_), _) => Ok(true),
        _ => begins_in_batch(plan, &cx.node.statistics, &cx.txn.view(cx.node), &eval, None),
    }
}

/// The output for a statement without a plan: `line` in the text format, else its name.
fn without_plan(name: &str, line: Option<&str>, options: &Options) -> Vec<Datum> {
    match options.format {
        ExplainFormat::Text => line.into_iter().map(Datum::text).collect(),
        format => vec![Datum::text(document::empty(name, format))],
    }
}

/// The steps of a plan that is measured as a whole.
async fn steps(
    explain: &ExplainPlan,
    kind: &PlanKind,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    match kind {
        PlanKind::Select(select) => point::select(explain, select, params, cx),
        PlanKind::PartitionTree(select) => partition_tree::select(explain, select, params, cx),
        PlanKind::Modify(modify) => point::modify(explain, modify, params, cx).await,
        PlanKind::Query(query) => point::planned(explain, query, params, cx).await,
        PlanKind::Parts(plan) => Box::pin(parts(explain, plan, params, cx)).await,
        PlanKind::Call(_) => Ok(Node::new("Result")),
        PlanKind::Denied(error) => Err(error.clone()),
        PlanKind::Ddl(_) | PlanKind::Explain(_) | PlanKind::Procedure(_) => {
            Err(SqlError::not_built("EXPLAIN of a statement of this kind"))
        }
    }
}

/// A statement over its data-modifying CTEs.
async fn parts(
    explain: &ExplainPlan,
    plan: &PartsPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let alone = ExplainPlan { plan: explain.plan.clone(), query: None, creation: None, ..*explain };
    let (mut root, mut ctes) = (Node::default(), vec![]);
    for part in &plan.parts {
        let node = steps(&alone, &part.kind, params, cx).await?;
        match &part.name {
            Some(name) => {
                ctes.push((part.index, Node { role: "InitPlan", name: Some(format!("CTE {name}")), ..node }));
            }
            None => root = node,
        }
    }
    ctes.sort_by_key(|(index, _)| *index);
    root.children.splice(0..0, ctes.into_iter().map(|(_, node)| node));
    Ok(root)
}

/// Runs a read of one table or a modification, whose steps share their statistics.
async fn measure(
    explain: &ExplainPlan,
    root: &mut Node,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<std::time::Duration> {
    let mut count = Count::default();
    let begun = Instant::now();
    match &explain.creation {
        Some(statement) => match creation::run(statement, cx).await? {
            Some(rows) => count.rows = rows,
            None => return Ok(begun.elapsed()),
        },
        None => drop(cx.runner.run_plan(&explain.plan, params.to_vec(), cx, &mut count).await?),
    }
    let taken = begun.elapsed();
    let first = count.first.map_or(taken, |at| at.duration_since(begun));
    let actual = Actual {
        startup: first.as_secs_f64() * 1e3,
        total: taken.as_secs_f64() * 1e3,
        rows: count.rows,
        loops: 1,
    };
    fill(root, actual);
    Ok(taken)
}

/// Counts rows instead of sending them.
#[derive(Default)]
struct Count {
    rows: u64,
    first: Option<Instant>,
}

impl RowSink for Count {
    fn row(&mut self, _: &[Datum]) -> Result<()> {
        self.rows += 1;
        self.first.get_or_insert_with(Instant::now);
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}
