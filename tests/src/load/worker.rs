//! One client of the load.

use std::sync::atomic::{AtomicBool, Ordering};

use launcher::wire::{Target, Wire, WireError};
use rand::RngExt;

use super::{ACCOUNTS, Open, RESPONSE_TIMEOUT, Stats, Worker};
use crate::classify::{ErrorClass, classify, is_timeout};

/// How one action ended.
pub(super) enum End {
    Done,
    Retry,
    /// The server is gone; the commit was not sent, or was and is open.
    Gone {
        commit_sent: bool,
    },
}

/// Works until it is stopped or until the server goes.
pub(super) fn run(
    id: usize,
    state: &mut Worker,
    target: &Target,
    stop: &AtomicBool,
) -> Result<Stats, String> {
    let mut stats = Stats::default();
    let Ok(mut wire) = Wire::connect(target, RESPONSE_TIMEOUT) else { return Ok(stats) };
    let mut rng = rand::rng();
    while !stop.load(Ordering::SeqCst) {
        let kind = if rng.random_bool(0.5) { Open::Counter } else { Open::Transfer };
        let end = match kind {
            Open::Counter => count(id, &mut wire),
            Open::Transfer => transfer(id, state.seq + 1, &mut wire, &mut rng),
        };
        match end.map_err(|error| format!("worker {id}: {kind:?}: {error}"))? {
            End::Retry => stats.retried += 1,
            End::Done => {
                stats.acknowledged += 1;
                match kind {
                    Open::Counter => state.counter += 1,
                    Open::Transfer => state.seq += 1,
                }
            }
            End::Gone { commit_sent } => {
                if commit_sent {
                    state.open = Some(kind);
                    stats.open += 1;
                }
                break;
            }
        }
    }
    Ok(stats)
}

fn count(id: usize, wire: &mut Wire) -> Result<End, String> {
    let sql = format!("UPDATE bank_counter SET n = n + 1 WHERE id = {id}");
    match wire.simple(&sql) {
        Ok(results) if results.iter().any(|result| result.tag == "UPDATE 1") => Ok(End::Done),
        Ok(results) => {
            Err(format!("{sql}: returned {:?}", results.iter().map(|a| &a.tag).collect::<Vec<_>>()))
        }
        Err(error) => ended(error, true),
    }
}

fn transfer(id: usize, seq: i64, wire: &mut Wire, rng: &mut impl RngExt) -> Result<End, String> {
    let src = rng.random_range(0..ACCOUNTS);
    let dst = (src + rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
    let amount = rng.random_range(1..20);
    for step in &transfer_steps(id, seq, src, dst, amount) {
        if let Err(error) = wire.simple(step) {
            return retry_after_rollback(ended(error, false)?, wire);
        }
    }
    match wire.simple("COMMIT") {
        Ok(results) if results.iter().any(|result| result.tag == "COMMIT") => Ok(End::Done),
        Ok(_) => Err("COMMIT returned another command tag".into()),
        Err(error) => retry_after_rollback(ended(error, true)?, wire),
    }
}

/// A transfer up to its COMMIT.
pub(super) fn transfer_steps(id: usize, seq: i64, src: i64, dst: i64, amount: i64) -> [String; 4] {
    [
        "BEGIN".to_owned(),
        format!("UPDATE bank_account SET balance = balance - {amount} WHERE id = {src}"),
        format!("UPDATE bank_account SET balance = balance + {amount} WHERE id = {dst}"),
        format!("INSERT INTO bank_ledger VALUES ({id}, {seq}, {src}, {dst}, {amount})"),
    ]
}

pub(super) fn retry_after_rollback(end: End, wire: &mut Wire) -> Result<End, String> {
    if !matches!(end, End::Retry) {
        return Ok(end);
    }
    match wire.simple("ROLLBACK") {
        Ok(_) => Ok(End::Retry),
        Err(error) => ended(error, false),
    }
}

pub(super) fn ended(error: WireError, commit_sent: bool) -> Result<End, String> {
    match classify(&error) {
        ErrorClass::Retry => Ok(End::Retry),
        ErrorClass::Gone => Ok(End::Gone { commit_sent }),
        ErrorClass::Fault if is_timeout(&error) => Err(format!("no response within {RESPONSE_TIMEOUT:?}")),
        ErrorClass::Fault => Err(error.to_string()),
    }
}
