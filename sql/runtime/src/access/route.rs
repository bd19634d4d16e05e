//! Where a query is to run: here, or on a follower (`phantom.read_from`).

use sql_catalog::settings::ReadFrom;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{Plan, PlanKind, Sizes, rows_of};
use sql_types::Result;
use sql_types::types::Datum;

use super::ExecContext;

/// Rows of its tables from which a query counts as large: the round trip to a follower costs little compared with reading them.
const LARGE: f64 = 50_000.0;

/// Whether a query that is about to begin is one for a follower.
pub fn is_for_follower(plan: &Plan, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    let Some(follower_safe) =
        plan.follower_safe.as_ref().filter(|follower_safe| follower_safe.binds_alike(cx.info))
    else {
        return Ok(false);
    };
    // The transaction's own writes and DDL, and historical catalogs, exist only in this process.
    if !cx.txn.is_untouched() || plan.catalog.local_version != 0 || !cx.node.options.cluster.has_follower() {
        return Ok(false);
    }
    let (view, statistics) = (cx.txn.view(cx.node), &cx.node.statistics);
    if view.remembers_reads() || view.ts() < plan.catalog.version {
        return Ok(false);
    }
    match (cx.info.read_from, &plan.kind) {
        (ReadFrom::Follower, _) => Ok(true),
        (ReadFrom::Any, PlanKind::Query(query)) => {
            let eval = EvalContext { call: CallContext::new(cx.info, &plan.catalog), params };
            let run = query.choose(Sizes { store: statistics, view: &view }, &eval, &|table| {
                statistics.tries.is_small(table)
            })?;
            if run.is_some() {
                return Ok(false);
            }
            let rows = follower_safe.tables.iter().map(|table| rows_of(statistics, &view, table));
            Ok(rows.sum::<Result<f64>>()? >= LARGE)
        }
        (ReadFrom::Any | ReadFrom::Leader, _) => Ok(false),
    }
}
