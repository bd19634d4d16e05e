//! A query as the executor shows it that would run it now.

use super::nested::nested;
use crate::Result;
use crate::exec::access::ExecContext;
use crate::exec::batch::{self as batch_exec, Explained, GivenRows};
use crate::exec::row::nested::{self as row_exec, Measurements, Outcome};
use crate::expr::{CallContext, EvalContext};
use crate::plan::explain::{ExplainPlan, Node, Options};
use crate::plan::{MixedPlan, QueryPlan, Sizes, mixed_plan};
use crate::types::Datum;
use std::time::Instant;

/// With `analyze` it runs.
pub(super) async fn query(
    explain: &ExplainPlan,
    query: &QueryPlan,
    analyze: bool,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Explained> {
    let (begun, view, store) = (Instant::now(), cx.txn.view(cx.node), &cx.node.statistics);
    let sizes = Sizes { store, view: &view };
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    let measurements = || if analyze { Measurements::on() } else { Measurements::default() };
    let chosen = query.choose(sizes, &eval, &|table| store.tries.is_small(table))?;
    let mut wasted = None;
    if let Some(run) = &chosen {
        let (planning, mut measured) = (begun.elapsed(), measurements());
        if analyze
            && !matches!(
                row_exec::run(run, eval, &GivenRows::default(), &mut measured, cx).await?,
                Outcome::Rows(_)
            )
        {
            wasted = Some(begun.elapsed() - planning);
        } else {
            let execution = analyze.then(|| begun.elapsed() - planning);
            let root = nested(explain, (&query.query, &run.plan.query), (params, &measured), cx)?;
            return Ok(Explained { root, planning, execution });
        }
    }
    let (options, mut given, mut ctes) =
        (Options { analyze, ..explain.options }, GivenRows::default(), vec![]);
    let mut mixed = if chosen.is_some() { None } else { mixed_plan(&query.query, sizes, &eval)? };
    let (planning, mut is_whole) = (begun.elapsed() - wasted.unwrap_or_default(), true);
    for part in mixed.iter().flat_map(|mixed| &mixed.parts) {
        let mut measured = measurements();
        match if analyze {
            Some(row_exec::run(&part.run, eval, &given, &mut measured, cx).await?)
        } else {
            None
        } {
            Some(Outcome::Rows(rows)) => given.set(part.slot, rows.collect()),
            Some(Outcome::TooMany | Outcome::Failed) => is_whole = false,
            None => given.set(part.slot, vec![]),
        }
        let node = nested(explain, (&part.query, &part.run.plan.query), (params, &measured), cx)?;
        ctes.push(Node { role: "InitPlan", name: Some(format!("CTE {}", part.name)), ..node });
    }
    if !is_whole {
        (mixed, ctes) = (None, vec![]);
    }
    let of_parts = begun.elapsed() - planning;
    let rest = mixed.as_ref().map_or(&query.query, |MixedPlan { query, .. }| query);
    let mut explained = batch_exec::explain(&explain.plan, (rest, given), params, &options, cx).await?;
    explained.root.children.splice(0..0, ctes);
    if wasted.is_some() {
        explained.root = explained.root.detail("Restarted From", "row executor");
    }
    explained.planning += planning;
    explained.execution = explained.execution.map(|time| time + of_parts);
    Ok(explained)
}
