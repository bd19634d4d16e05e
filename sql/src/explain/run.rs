//! Executes EXPLAIN: runs the plan when it is to be analyzed, makes the tree, prints.

use super::document::{self, Section};
use super::volume::{self, Serializer};
use super::{
    Explaining, actual, creation, follow, output, partition_tree, profile, query, row as point, text,
};
use sql_bind::bind::ParamTypes;
use sql_catalog::ir::CteBody;
use sql_exec::query::{QueryRun, query_planning};
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::advice::hypothetical;
use sql_plan::plan::explain::{ExplainPlan, Node, Options};
use sql_plan::plan::{PartsPlan, Plan, PlanContext, PlanKind, begins_in_batch};
use sql_runtime::access::instrument::Instrument;
use sql_runtime::access::{ExecContext, Progress, RowSink, is_for_follower};
use sql_syntax::{ExplainFormat, Statement};
use sql_system::pgcatalog::query_expression;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use std::time::{Duration, Instant};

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
    if matches!(explain.plan.kind, PlanKind::Ddl(_) | PlanKind::Procedure(_))
        && !options.functions
        && !options.trace
    {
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
    let (root, sections) = match options.analyze {
        true => analyzed(explain, params, cx).await?,
        false => planned(with_hypothetical(explain, cx)?.as_ref().unwrap_or(explain), params, cx).await?,
    };
    if options.format != ExplainFormat::Text {
        return Ok(vec![Datum::text(document::document(&root, options, sections))]);
    }
    let lines =
        text::lines(&root, options).into_iter().chain(sections.into_iter().flat_map(|section| section.lines));
    Ok(lines.map(Datum::text).collect())
}

/// The plan with the session's hypothetical indexes, if it has any.
fn with_hypothetical(explain: &ExplainPlan, cx: &ExecContext<'_>) -> Result<Option<ExplainPlan>> {
    let indexes = cx.info.objects.hypothetical_indexes.lock().clone();
    let Some((statement, types)) = explain.origin.as_deref().filter(|_| !indexes.is_empty()) else {
        return Ok(None);
    };
    let catalog = hypothetical::with_indexes(&explain.plan.catalog, &indexes);
    ExplainPlan::new(&PlanContext { catalog, info: cx.info.clone() }, statement, types.clone()).map(Some)
}

async fn planned(
    explain: &ExplainPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<(Node, Vec<Section>)> {
    let begun = Instant::now();
    let mut root = tree(&Explaining { of: explain, instrument: None }, params, cx).await?;
    if !explain.options.generic && is_for_follower(&explain.plan, params, cx)? {
        root = root.detail("Read From", "follower");
    }
    let planning =
        explain.options.summary.then(|| Section::time("Planning Time", explain.planning + begun.elapsed()));
    Ok((root, volume::planning(explain).into_iter().chain(planning).collect()))
}

/// What is analyzed runs on this node.
async fn analyzed(
    explain: &ExplainPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<(Node, Vec<Section>)> {
    let (options, info) = (&explain.options, cx.info.clone());
    let profiling =
        (options.functions || options.trace).then(|| info.objects.profiler.start(info.role, options.trace));
    let mut serializer = Serializer::new(explain, &info);
    let (instrument, taken) = measure(explain, params, cx, &mut serializer).await?;
    let profile = profiling.map(|profiling| profiling.finish()).unwrap_or_default();
    let root = tree(&Explaining { of: explain, instrument: Some(&instrument) }, params, cx).await?;
    let mut sections = vec![follow::section(&explain.follow, params, cx).await?];
    let (call, planning) = (cx.call(), query_planning(&instrument));
    sections.extend(options.functions.then(|| profile::functions(&profile, options, &call)));
    sections.push(profile::trace(&profile, &call));
    sections.extend(volume::planning(explain));
    sections.extend(options.summary.then(|| Section::time("Planning Time", explain.planning + planning)));
    sections.push(profile::triggers(&instrument.triggers, options, &call));
    sections.extend(serializer.section());
    sections.extend(options.summary.then(|| Section::time("Execution Time", taken.saturating_sub(planning))));
    Ok((root, sections))
}

/// Runs the statement.
async fn measure(
    explain: &ExplainPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<(Box<Instrument>, Duration)> {
    let mut instrument = Instrument::at_depth(cx.depth);
    (instrument.sample, instrument.plans_itself) = (explain.options.sample, explain.creation.is_some());
    let (outer, begun) = (cx.txn.instrument.replace(instrument), Instant::now());
    let plan = explain.creation.as_ref().unwrap_or(&explain.plan);
    let ran = cx.runner.run_plan(plan, params.to_vec(), cx, sink).await;
    let instrument = std::mem::replace(&mut cx.txn.instrument, outer);
    ran.map(|_| (instrument.unwrap_or_default(), begun.elapsed()))
}

/// The plan of a statement that has run with an instrument for so long, as `EXPLAIN (ANALYZE, FORMAT JSON)` prints it.
pub(crate) async fn captured(
    (statement, plan): (&Statement, &Arc<Plan>),
    params: &[Datum],
    (instrument, taken): (&Instrument, Duration),
    cx: &mut ExecContext<'_>,
) -> Result<String> {
    let options = Options { analyze: true, timing: true, format: ExplainFormat::Json, ..Options::PLAIN };
    let planning = PlanContext { catalog: plan.catalog.clone(), info: cx.info.clone() };
    let explain = ExplainPlan::of_plan(
        &planning,
        (statement, &ParamTypes::declared(&plan.params)),
        plan.clone(),
        options,
    )?;
    let root = tree(&Explaining { of: &explain, instrument: Some(instrument) }, params, cx).await?;
    let triggers = profile::triggers(&instrument.triggers, &options, &cx.call());
    Ok(document::document(&root, &options, vec![triggers, Section::time("Execution Time", taken)]))
}

async fn tree(explain: &Explaining<'_>, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<Node> {
    let of_query = if runs_as_query(explain, params, cx)? { explain.plan.query() } else { None };
    let mut root = match of_query {
        Some(query) => query::query(explain, query, params, cx).await?,
        None => steps(explain, &explain.plan.kind, params, cx).await?,
    };
    if explain.options.verbose
        && let Some(query) = explain.query.as_ref().or(of_query.map(|plan| &plan.query))
    {
        output::add(&mut root, query, &|value| {
            query_expression(&explain.plan.catalog, cx.info, query, value)
        });
    }
    Ok(root)
}

/// Whether a plan has run through its `QueryPlan`, or would.
fn runs_as_query(explain: &Explaining<'_>, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    let plan = &explain.plan;
    let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
    match (&plan.kind, plan.query(), explain.instrument) {
        (_, None, _) => Ok(false),
        (PlanKind::Query(_), ..) => Ok(true),
        (_, Some(query), Some(instrument)) => Ok(instrument.query::<QueryRun>(query).is_some()),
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

async fn steps(
    explain: &Explaining<'_>,
    kind: &PlanKind,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    match kind {
        PlanKind::Select(select) => point::select(explain, select, params, cx),
        PlanKind::PartitionTree(select) => partition_tree::select(explain, select, params, cx),
        PlanKind::Modify(modify) => point::modify(explain, modify, params, cx).await,
        PlanKind::Query(plan) => query::query(explain, plan, params, cx).await,
        PlanKind::Parts(plan) => Box::pin(parts(explain, plan, params, cx)).await,
        PlanKind::Rewritten(_) => Box::pin(rewritten(explain, params, cx)).await,
        PlanKind::Call(call) => Ok(actual::measured(Node::new("Result"), explain.result(&**call))),
        PlanKind::Ddl(_) | PlanKind::Procedure(_) => Ok(Node { is_unmeasured: true, ..Node::new("Result") }),
        PlanKind::Denied(error) => Err(error.clone()),
        PlanKind::Explain(_) => Err(SqlError::not_built("EXPLAIN of a statement of this kind")),
    }
}

/// The statements that rules have made, in the order in which they run.
async fn rewritten(explain: &Explaining<'_>, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<Node> {
    let mut children = vec![];
    for step in &explain.of.steps {
        children.push(tree(&Explaining { of: step, ..*explain }, params, cx).await?);
    }
    Ok(Node { children, is_unmeasured: true, ..Node::new("Rules") })
}

/// A statement over its data-modifying CTEs.
async fn parts(
    explain: &Explaining<'_>,
    plan: &PartsPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let (mut root, mut ctes) = (Node::default(), vec![]);
    for part in &plan.parts {
        let whole = explain.query.as_ref().filter(|_| matches!(part.kind, PlanKind::Modify(_)));
        let query = match whole.zip(part.index).map(|(whole, index)| &whole.ctes[index as usize].body) {
            Some(CteBody::Modify(modify)) => Some(&modify.query),
            _ => whole,
        };
        let alone = ExplainPlan { query: query.cloned(), source: None, creation: None, ..explain.of.clone() };
        let mut node = steps(&Explaining { of: &alone, ..*explain }, &part.kind, params, cx).await?;
        // Its rows come one by one from another part, and not from its query.
        node.children.iter_mut().filter(|_| part.piped.is_some()).for_each(actual::leave_unmeasured);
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
