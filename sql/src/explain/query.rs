//! A query as it has run, or else as the executor shows it that would run it now.

use sql_batch::{self as batch_exec, GivenRows};
use sql_catalog::privilege::disclosure::Source;
use sql_exec::query::{QueryRun, call_first};
use sql_exec::row::nested::Measurements;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::explain::{Node, Options};
use sql_plan::plan::{QueryPlan, RowPart, Sizes, mixed_plan};
use sql_runtime::access::ExecContext;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

use super::Explaining;
use super::nested::nested;

pub(super) async fn query(
    explain: &Explaining<'_>,
    query: &QueryPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    let Some(calls) = query.stable_calls(&eval)?.filter(|_| !explain.options.generic) else {
        return steps(explain, query, params, cx).await;
    };
    let run: Option<&QueryRun> = explain.instrument.and_then(|it| it.query(query));
    let with_results = match run.and_then(|run| run.params.clone()) {
        None if explain.instrument.is_none() => call_first(calls, &explain.plan, params, cx).await?,
        known => known,
    };
    let Some(with_results) = with_results else {
        // A call has failed, or the statement has not reached this query.
        return steps(explain, query, params, cx).await;
    };
    let mut root = steps(explain, &calls.rest, &with_results, cx).await?;
    let viewer = cx.info.viewer(&explain.plan.catalog);
    if !calls.functions.iter().all(|function| viewer.may_see(Source::Results(*function))) {
        root.redact();
    }
    Ok(root)
}

async fn steps(
    explain: &Explaining<'_>,
    query: &QueryPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let Some(QueryRun { row, parts, batch, .. }) = explain.instrument.and_then(|it| it.query(query)) else {
        return planned(explain, query, params, cx).await;
    };
    match (batch.get(), row) {
        (Some(batch), _) => {
            let mut root = batch.steps(&explain.options, explain.shows_steps)?;
            for (part, measurements) in parts.iter().rev() {
                root.children.insert(0, cte(explain, part, (params, measurements), cx)?);
            }
            Ok(if row.is_some() { root.detail("Restarted From", "row executor") } else { root })
        }
        (None, Some((plan, measurements))) => {
            nested(explain, (&query.query, &plan.query), (params, measurements), cx)
        }
        // It has failed before it began.
        (None, None) => planned(explain, query, params, cx).await,
    }
}

async fn planned(
    explain: &Explaining<'_>,
    query: &QueryPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let (view, store, unmeasured) = (cx.txn.view(cx.node), &cx.node.statistics, Measurements::default());
    let sizes = Sizes { store, view: &view };
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    if explain.options.generic {
        let plan = query.generic_plan(sizes, &eval)?;
        let plan = plan
            .ok_or_else(|| SqlError::not_built("a generic plan of a query that needs the batch executor"))?;
        let root = nested(explain, (&query.query, &plan.query), (params, &unmeasured), cx)?;
        let is_cheapest = plan.min_cost() == plan.query.cost.total();
        return Ok(if is_cheapest { root } else { root.detail("Cheaper In", "batch executor") });
    }
    if let Some(run) = query.choose(sizes, &eval, &|table| store.tries.is_small(table))? {
        return nested(explain, (&query.query, &run.plan.query), (params, &unmeasured), cx);
    }
    let (mixed, mut given, mut ctes) =
        (mixed_plan(&query.query, sizes, &eval)?, GivenRows::default(), vec![]);
    for part in mixed.iter().flat_map(|mixed| &mixed.parts) {
        given.set(part.slot, Default::default());
        ctes.push(cte(explain, part, (params, &unmeasured), cx)?);
    }
    let rest = mixed.as_ref().map_or(&query.query, |mixed| &mixed.query);
    let batch = batch_exec::explain(&explain.plan, (rest, given), params, cx).await?;
    let mut root = batch.steps(&Options { analyze: false, ..explain.options }, explain.shows_steps)?;
    root.children.splice(0..0, ctes);
    Ok(root)
}

fn cte(
    explain: &Explaining<'_>,
    part: &RowPart,
    run: super::nested::Run<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let node = nested(explain, (&part.query, &part.run.plan.query), run, cx)?;
    Ok(Node { role: "InitPlan", name: Some(format!("CTE {}", part.name)), ..node })
}
