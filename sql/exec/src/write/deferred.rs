//! Checks deferred constraints.

use sql_plan::expr::CallContext;
use sql_plan::expr::EvalContext;
use sql_runtime::access::deferred::keys::{Missing, WaitingKeys};
use sql_runtime::access::{ExecContext, Timing};
use sql_types::Result;

use super::{exclusion, foreign_key, referenced_locks, shared_key, trigger};

/// Checks the pending constraints that are no longer deferred; with `all`, everything: the transaction commits.
pub async fn check_waiting(cx: &mut ExecContext<'_>, all: bool) -> Result<()> {
    check_due(cx, all).await?;
    if all { exclusion::require(cx).await } else { Ok(()) }
}

/// Checks everything, for a transaction that is about to be prepared.
pub async fn check_for_prepare(cx: &mut ExecContext<'_>) -> Result<()> {
    check_due(cx, true).await?;
    exclusion::claim_rows(cx).await
}

async fn check_due(cx: &mut ExecContext<'_>, all: bool) -> Result<()> {
    check_keys(cx, all).await?;
    if !cx.txn.constraints.has_waiting_triggers() {
        return Ok(());
    }
    // A trigger function that is not volatile takes no snapshot of its own. As in PostgreSQL, all of them share a new one.
    let outer = cx.txn.outer_statement();
    cx.txn.start_fresh_statement(cx.node).await?;
    let fired = fire_triggers(cx, all).await;
    cx.txn.resume(outer);
    fired
}

/// What triggers change is checked too, and may fire others.
async fn fire_triggers(cx: &mut ExecContext<'_>, all: bool) -> Result<()> {
    while trigger::run_waiting(cx, all).await? {
        check_keys(cx, all).await?;
    }
    Ok(())
}

async fn check_keys(cx: &mut ExecContext<'_>, all: bool) -> Result<()> {
    let waiting = std::mem::take(&mut cx.txn.constraints.waiting);
    let mut remaining = WaitingKeys::default();
    let mut due = Vec::new();
    for missing in waiting.iter() {
        let missing = missing?;
        let key = &missing.reference.key;
        match all || cx.txn.constraints.timing(key.oid, key.deferral()) == Timing::Immediate {
            true => due.push(missing),
            false => remaining.push(&missing),
        }
        if due.len() == txn::MAX_PREFETCH {
            settle_keys(cx, &std::mem::take(&mut due)).await?;
        }
    }
    if !due.is_empty() {
        settle_keys(cx, &due).await?;
    }
    cx.txn.constraints.waiting = remaining;
    shared_key::settle(cx, 0, all).await?;
    exclusion::check_deferrable(cx, 0, all).await
}

async fn settle_keys(cx: &mut ExecContext<'_>, keys: &[Missing]) -> Result<()> {
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    for (at, missing) in keys.iter().enumerate() {
        cx.cancel.check()?;
        if let Some(window) = referenced_locks::window(cx, missing)? {
            let upcoming: Vec<&Missing> = keys[at..].iter().take(window).collect();
            referenced_locks::prefetch(cx, &upcoming).await?;
        }
        foreign_key::settle(missing, &eval, cx).await?;
    }
    cx.txn.open(cx.node).end_prefetch();
    Ok(())
}
