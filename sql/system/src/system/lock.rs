//! Functions for advisory locks and blocking sessions.

use super::{SystemContext, Table};
use sql_catalog::txn_error::mode_name;
use sql_functions::args::{int4, int8};
use sql_state::info::effects::Effect;
use sql_state::info::locks::Advisory;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::LockObject;
use txn::LockScope::{self, Session, Transaction};
use txn::TableMode::{self, Exclusive, Share};

/// The lock that a call's arguments name: one key of 64 bits or two of 32.
fn named(cx: &SystemContext<'_>, args: &[Datum], mode: TableMode, scope: LockScope) -> Result<Advisory> {
    let database = cx.session.database.0;
    let object = match args {
        [one] => {
            let key = int8(one)? as u64;
            LockObject::Advisory { database, high: (key >> 32) as u32, low: key as u32, pair: false }
        }
        [high, low, ..] => {
            let (high, low) = (int4(high)? as u32, int4(low)? as u32);
            LockObject::Advisory { database, high, low, pair: true }
        }
        [] => return Err(SqlError::internal("an advisory lock without a key")),
    };
    Ok(Advisory { object, mode, scope })
}

fn lock(cx: &SystemContext<'_>, args: &[Datum], mode: TableMode, scope: LockScope) -> Result<Datum> {
    cx.session.locks.lock(named(cx, args, mode, scope)?)?;
    Ok(Datum::text(""))
}

fn try_lock(cx: &SystemContext<'_>, args: &[Datum], mode: TableMode, scope: LockScope) -> Result<Datum> {
    cx.session.locks.try_lock(named(cx, args, mode, scope)?).map(Datum::Bool)
}

fn unlock(cx: &SystemContext<'_>, args: &[Datum], mode: TableMode) -> Result<Datum> {
    let held = cx.session.locks.unlock(named(cx, args, mode, Session)?)?;
    if !held {
        let message = format!("you don't own a lock of type {}", mode_name(mode));
        cx.session.effects.request(Effect::Warning(SqlError::new(SqlState::WARNING, message)));
    }
    Ok(Datum::Bool(held))
}

fn unlock_all(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Datum> {
    cx.session.locks.table()?.unlock_all();
    Ok(Datum::text(""))
}

fn blocking_pids(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let pid = u64::try_from(int4(&args[0])?).unwrap_or_default();
    let blockers = cx.session.locks.table()?.blockers_of(pid);
    let pids = blockers.into_iter().map(|pid| Datum::Int4(i32::try_from(pid).unwrap_or_default()));
    Ok(Datum::array(Oid::INT4, pids.collect()))
}

/// Whether a session waits for one of some others.
fn is_blocked(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (Datum::Array(blockers), Datum::Array(others)) = (blocking_pids(cx, args)?, &args[1]) else {
        return Err(SqlError::internal("process IDs that are no array"));
    };
    let is_other = |pid: &Datum| {
        others.items.iter().any(|other| matches!((pid, other), (Datum::Int4(a), Datum::Int4(b)) if a == b))
    };
    Ok(Datum::Bool(blockers.items.iter().any(is_other)))
}

pub(crate) const TABLE: Table = &[
    ("pg_advisory_lock_int8", |cx, args| lock(cx, args, Exclusive, Session)),
    ("pg_advisory_lock_int4", |cx, args| lock(cx, args, Exclusive, Session)),
    ("pg_advisory_lock_shared_int8", |cx, args| lock(cx, args, Share, Session)),
    ("pg_advisory_lock_shared_int4", |cx, args| lock(cx, args, Share, Session)),
    ("pg_advisory_xact_lock_int8", |cx, args| lock(cx, args, Exclusive, Transaction)),
    ("pg_advisory_xact_lock_int4", |cx, args| lock(cx, args, Exclusive, Transaction)),
    ("pg_advisory_xact_lock_shared_int8", |cx, args| lock(cx, args, Share, Transaction)),
    ("pg_advisory_xact_lock_shared_int4", |cx, args| lock(cx, args, Share, Transaction)),
    ("pg_try_advisory_lock_int8", |cx, args| try_lock(cx, args, Exclusive, Session)),
    ("pg_try_advisory_lock_int4", |cx, args| try_lock(cx, args, Exclusive, Session)),
    ("pg_try_advisory_lock_shared_int8", |cx, args| try_lock(cx, args, Share, Session)),
    ("pg_try_advisory_lock_shared_int4", |cx, args| try_lock(cx, args, Share, Session)),
    ("pg_try_advisory_xact_lock_int8", |cx, args| try_lock(cx, args, Exclusive, Transaction)),
    ("pg_try_advisory_xact_lock_int4", |cx, args| try_lock(cx, args, Exclusive, Transaction)),
    ("pg_try_advisory_xact_lock_shared_int8", |cx, args| try_lock(cx, args, Share, Transaction)),
    ("pg_try_advisory_xact_lock_shared_int4", |cx, args| try_lock(cx, args, Share, Transaction)),
    ("pg_advisory_unlock_int8", |cx, args| unlock(cx, args, Exclusive)),
    ("pg_advisory_unlock_int4", |cx, args| unlock(cx, args, Exclusive)),
    ("pg_advisory_unlock_shared_int8", |cx, args| unlock(cx, args, Share)),
    ("pg_advisory_unlock_shared_int4", |cx, args| unlock(cx, args, Share)),
    ("pg_advisory_unlock_all", unlock_all),
    ("pg_blocking_pids", blocking_pids),
    ("pg_isolation_test_session_is_blocked", is_blocked),
];
