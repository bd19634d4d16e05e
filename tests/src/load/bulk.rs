//! A client that inserts many rows at once and truncates the table now and then: transactions that are too large
//! for one entry of a log, and storage that is given up.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use launcher::wire::{Target, Wire, WireError};

use super::worker::{End, ended};
use super::{RESPONSE_TIMEOUT, Stats, Verdict};

/// Rows of one batch.
const ROWS: i64 = 30_000;
/// Batches between two TRUNCATEs.
const BATCHES: i64 = 5;

pub(super) const TABLE: &str =
    "CREATE TABLE bank_bulk (batch int, n int, filler text NOT NULL, PRIMARY KEY (batch, n))";

/// A statement that was sent and not acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    Batch,
    Truncate,
}

/// What the client knows: the table holds batches `first..next`.
#[derive(Debug, Clone, Default)]
pub struct Bulk {
    first: i64,
    next: i64,
    open: Option<Sent>,
    /// Each TRUNCATE takes the table to the other store.
    pub(super) changes_store: bool,
}

pub(super) fn run(state: &mut Bulk, target: &Target, stop: &AtomicBool) -> Result<Stats, String> {
    let mut stats = Stats::default();
    let Ok(mut wire) = Wire::connect(target, RESPONSE_TIMEOUT) else { return Ok(stats) };
    while !stop.load(Ordering::SeqCst) {
        let truncates = state.next - state.first >= BATCHES;
        let sql = match truncates {
            true if state.changes_store => {
                let method = if state.next / BATCHES % 2 == 1 { "btree" } else { "heap" };
                format!("TRUNCATE bank_bulk; ALTER TABLE bank_bulk SET ACCESS METHOD {method}")
            }
            true => "TRUNCATE bank_bulk".to_owned(),
            false => format!(
                "INSERT INTO bank_bulk SELECT {}, g, 'a filler that makes the batch some megabytes long: ' || g * 7919 \
                 || ' and some more of it, since short rows prove little' FROM generate_series(1, {ROWS}) g",
                state.next
            ),
        };
        let end = wire.simple(&sql).map_or_else(|error| ended(error, true), |_| Ok(End::Done));
        match end.map_err(|error| format!("{sql}: {error}"))? {
            End::Done if truncates => state.first = state.next,
            End::Done => state.next += 1,
            End::Retry => {
                stats.retried += 1;
                continue;
            }
            End::Gone { .. } => {
                state.open = Some(if truncates { Sent::Truncate } else { Sent::Batch });
                stats.open += 1;
                return Ok(stats);
            }
        }
        stats.acknowledged += 1;
    }
    Ok(stats)
}

/// Every acknowledged batch is there wholly, the open one wholly or not at all.
pub(super) fn check(wire: &mut Wire, state: &mut Bulk, verdict: &mut Verdict) -> Result<(), WireError> {
    let rows = super::verify::pairs(wire, "SELECT batch, count(*) FROM bank_bulk GROUP BY batch")?;
    let full = |batches: std::ops::Range<i64>| batches.map(|batch| (batch, ROWS)).collect::<BTreeMap<_, _>>();
    let open = state.open.take();
    if rows == full(state.first..state.next) {
        return Ok(());
    }
    match open {
        Some(Sent::Batch) if rows == full(state.first..state.next + 1) => state.next += 1,
        Some(Sent::Truncate) if rows.is_empty() => state.first = state.next,
        _ => {
            let Bulk { first, next, .. } = state;
            verdict.faults.push(format!("bulk: found {rows:?}, acknowledged {first}..{next}, open {open:?}"));
            return Ok(());
        }
    }
    verdict.open_survived += 1;
    Ok(())
}
