//! The functions `pg_replication_origin_…`, and `pg_stat_reset_subscription_stats`.

use super::origin::{self, StoredOrigin, undefined};
use super::progress::{self, Progress};
use super::shown;
use crate::access::ExecContext;
use crate::node::require_format;
use crate::node::slots::Slot;
use futures::future::BoxFuture;
use sql_catalog::catalog::SubscriptionDescriptor;
use sql_catalog::txn_error;
use sql_state::info::locks::SessionOrigin;
use sql_types::registry::Registry;
use sql_types::types::money::{lsn, lsn_number};
use sql_types::types::{Datum, now};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::atomic::Ordering;
use std::time::Duration;
use txn::{LockMode, LockScope, LockSession, LockedThing, Lsn, TableMode, WaitPolicy};

/// This is the limit of PostgreSQL 18.
const MAX_NAME_BYTES: usize = 512;
/// A session waits this long for an origin that is in use, since the release by its last user may still be on its way.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs a function that `Oid::uses_origins`. Each row of the result is one value.
pub fn call<'c>(
    function: Oid,
    args: &'c [Datum],
    cx: &'c mut ExecContext<'_>,
) -> BoxFuture<'c, Result<Vec<Datum>>> {
    Box::pin(async move {
        let wrong = || SqlError::internal("a function of origins with other arguments");
        let row = Registry::get().proc(function).ok_or_else(wrong)?;
        if row.strict && args.iter().any(Datum::is_null) {
            return Ok(vec![Datum::Null]);
        }
        let void = |()| Datum::text("");
        let value = match (row.name.trim_start_matches("pg_replication_origin_"), args) {
            ("create", [Datum::Text(name)]) => Datum::Oid(create(name, cx).await?),
            ("drop", [Datum::Text(name)]) => remove(name, cx).await.map(void)?,
            ("oid", [Datum::Text(name)]) => find(name, cx).await?.map_or(Datum::Null, |it| Datum::Oid(it.id)),
            ("advance", [Datum::Text(name), to]) => advance(name, Lsn(lsn_number(to)), cx).await.map(void)?,
            // Each position that can be read is durable, whatever the argument `flush` asks for.
            ("progress", [Datum::Text(name), _]) => position(name, cx).await?,
            ("session_progress", [_]) => {
                let own = origin::of_session(&cx.info.locks).ok_or_else(not_configured)?;
                position(&own.name, cx).await?
            }
            ("session_setup", [Datum::Text(name)]) => select(name, cx).await.map(void)?,
            ("session_reset", []) => deselect(cx).map(void)?,
            ("session_is_setup", []) => Datum::Bool(cx.txn.origin.is_some()),
            ("xact_setup", [at, _]) => set_source_lsn(lsn_number(at), cx).map(void)?,
            ("xact_reset", []) if cx.info.locks.origin.lock().is_none() => void(()),
            ("xact_reset", []) => set_source_lsn(0, cx).map(void)?,
            ("pg_show_replication_origin_status", []) => return status(cx).await,
            ("pg_stat_reset_subscription_stats", [only]) => reset_counters(only, cx).await.map(void)?,
            _ => return Err(wrong()),
        };
        Ok(vec![value])
    })
}

fn not_configured() -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "no replication origin is configured")
}

async fn create(name: &str, cx: &mut ExecContext<'_>) -> Result<Oid> {
    require_format(&cx.node.db, "a replication origin")?;
    if name.starts_with("pg_") || ["any", "none"].iter().any(|word| name.eq_ignore_ascii_case(word)) {
        let message = format!("replication origin name \"{name}\" is reserved");
        return Err(SqlError::new(SqlState::RESERVED_NAME, message)
            .with_detail("Origin names \"any\", \"none\", and names starting with \"pg_\" are reserved."));
    }
    if name.len() > MAX_NAME_BYTES {
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "replication origin name is too long")
            .with_detail(format!(
                "Replication origin names must be no longer than {MAX_NAME_BYTES} bytes."
            )));
    }
    origin::create(cx.txn.write(cx.node, "pg_replication_origin_create()")?, name).await
}

fn subscriptions(cx: &ExecContext<'_>) -> Vec<SubscriptionDescriptor> {
    shown::of_all_databases(cx.node, cx.txn.catalog().snapshot())
}

fn subscription_of(name: &str, cx: &ExecContext<'_>) -> Option<SubscriptionDescriptor> {
    name.strip_prefix("pg_")?;
    subscriptions(cx).into_iter().find(|it| it.origin_name() == name)
}

fn in_use_by(subscription: &SubscriptionDescriptor) -> SqlError {
    let (origin, name) = (subscription.origin_name(), &subscription.name);
    SqlError::new(
        SqlState::OBJECT_IN_USE,
        format!("replication origin \"{origin}\" belongs to subscription \"{name}\""),
    )
}

/// Returns the newest state of an origin.
async fn find(name: &str, cx: &mut ExecContext<'_>) -> Result<Option<StoredOrigin>> {
    let view = cx.txn.fresh_view(cx.node).await?;
    match subscription_of(name, cx) {
        Some(it) => shown::origin_of(&view, &it).await,
        None => origin::read(cx.txn.open(cx.node), &view, name).await,
    }
}

async fn position(name: &str, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let found = find(name, cx).await?.ok_or_else(|| undefined(name))?;
    Ok(found.reached.filter(|it| it.0 > 0).map_or(Datum::Null, |it| lsn(it.0)))
}

/// Keeps other sessions from an origin until the result is dropped. `in_use` words the error from the origin's id and its user.
async fn acquire(
    name: &str,
    in_use: fn(Oid, u64) -> String,
    cx: &mut ExecContext<'_>,
) -> Result<LockSession> {
    if let Some(subscription) = subscription_of(name, cx) {
        return Err(in_use_by(&subscription));
    }
    let owner = LockSession::new(cx.node.db.clone(), cx.info.pid.unsigned_abs().into());
    // No slot has a name with a space.
    let (object, mode) = (Slot::lock(&format!("origin {name}")), TableMode::Exclusive);
    let wait = WaitPolicy::Wait { timeout: Some(RELEASE_TIMEOUT) };
    let locked = owner.lock(object, mode, LockScope::Session, wait).await.map_err(txn_error);
    let id = find(name, cx).await?.ok_or_else(|| undefined(name))?.id;
    match locked {
        Err(error) if error.code() == SqlState::LOCK_NOT_AVAILABLE => {
            let mut locks = owner.all_locks().into_iter();
            let held = locks.find(|entry| entry.granted && entry.what == LockedThing::Object(object, mode));
            let pid = held.and_then(|entry| entry.session).unwrap_or_default();
            Err(SqlError::new(SqlState::OBJECT_IN_USE, in_use(id, pid)))
        }
        locked => locked.map(|_| owner),
    }
}

fn already_active(id: Oid, pid: u64) -> String {
    format!("replication origin with ID {id} is already active for PID {pid}")
}

async fn remove(name: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let in_use =
        |id: Oid, pid: u64| format!("could not drop replication origin with ID {id}, in use by PID {pid}");
    let _lock = acquire(name, in_use, cx).await?;
    origin::remove(cx.txn.write(cx.node, "pg_replication_origin_drop()")?, name).await
}

/// It also moves an origin backward.
async fn advance(name: &str, to: Lsn, cx: &mut ExecContext<'_>) -> Result<()> {
    if let Some(subscription) = subscription_of(name, cx) {
        if subscription.enabled {
            return Err(in_use_by(&subscription).with_hint("Disable the subscription first."));
        }
        // A worker that has started meanwhile must not commit its own position.
        let before = progress::lock(cx, subscription.oid, LockMode::Update).await?;
        let after = Progress { applied: Some(to), epoch: before.epoch + 1, failure: None, ..before };
        return progress::put(cx, subscription.oid, &after);
    }
    let _lock = acquire(name, already_active, cx).await?;
    let txn = cx.txn.write(cx.node, "pg_replication_origin_advance()")?;
    let stored = origin::lock(txn, name).await?.ok_or_else(|| undefined(name))?;
    origin::put(txn, &StoredOrigin { reached: Some(to), ..stored })
}

async fn select(name: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    if cx.txn.origin.is_some() {
        find(name, cx).await?.ok_or_else(|| undefined(name))?;
        let message = "cannot setup replication origin when one is already setup";
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    let lock = acquire(name, already_active, cx).await?;
    replace(Some(SessionOrigin { name: name.to_owned(), lsn: 0, lock }), cx)
}

fn deselect(cx: &mut ExecContext<'_>) -> Result<()> {
    origin::of_session(&cx.info.locks).ok_or_else(not_configured)?;
    replace(None, cx)
}

/// The change log names one origin for a whole transaction, so `origin = none` would leave out or send the wrong changes.
fn replace(new: Option<SessionOrigin>, cx: &mut ExecContext<'_>) -> Result<()> {
    if cx.txn.logged_ddl.is_some() {
        return Err(SqlError::not_built(
            "a change of the replication origin after a transaction has written for a slot",
        ));
    }
    cx.info.locks.has_used_slot.store(true, Ordering::Relaxed);
    *cx.info.locks.origin.lock() = new;
    cx.txn.origin = origin::of_session(&cx.info.locks);
    Ok(())
}

fn set_source_lsn(position: u64, cx: &mut ExecContext<'_>) -> Result<()> {
    cx.info.locks.origin.lock().as_mut().ok_or_else(not_configured)?.lsn = position;
    cx.txn.origin = origin::of_session(&cx.info.locks);
    // A transaction that is not open ends without a commit.
    cx.txn.open(cx.node);
    Ok(())
}

async fn status(cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let (view, subscriptions) = (cx.txn.fresh_view(cx.node).await?, subscriptions(cx));
    let row = |it: StoredOrigin| {
        Some(Datum::record(vec![
            (Oid::OID, Datum::Oid(it.id)),
            (Oid::TEXT, Datum::text(&it.name)),
            (Oid::PG_LSN, lsn(it.reached?.0)),
            (Oid::PG_LSN, Datum::Null),
        ]))
    };
    Ok(shown::origins(&view, &subscriptions).await?.into_iter().filter_map(row).collect())
}

/// NULL stands for all subscriptions.
async fn reset_counters(only: &Datum, cx: &mut ExecContext<'_>) -> Result<()> {
    let only = if let Datum::Oid(oid) = only { Some(*oid) } else { None };
    if only == Some(Oid::NONE) {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "invalid subscription OID 0"));
    }
    let mut chosen = subscriptions(cx);
    chosen.retain(|it| only.is_none_or(|only| only == it.oid));
    for it in chosen {
        let mut progress = progress::lock(cx, it.oid, LockMode::Update).await?;
        (progress.apply_errors, progress.copy_errors) = (0, 0);
        (progress.missing_updates, progress.missing_deletes) = (0, 0);
        progress.counters_reset = Some(now());
        progress::put(cx, it.oid, &progress)?;
    }
    Ok(())
}
