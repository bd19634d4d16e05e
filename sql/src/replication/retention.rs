//! The meta leader's upkeep of slots: it removes those that have ended, invalidates those that cannot go on, trims the log, and
//! stops the capture that no slot needs. It also renews the limit of LSNs.

use super::slot::{adjust_capture, has_ended, log_end, needed_capture};
use sql_catalog::catalog::Capture;
use sql_catalog::txn_error;
use sql_runtime::capture;
use sql_runtime::node::SqlNode;
use sql_runtime::node::slots::{Invalidation, Slot, SlotUsage};
use sql_types::Result;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use txn::{LockSession, LogPosition, Lsn};

const INTERVAL: Duration = Duration::from_secs(2);
/// Trimming starts a compaction, so it is rare unless a slot has gone.
const TRIM_INTERVAL: Duration = Duration::from_secs(60);
/// Without slots, only a transaction that began before the last one was dropped can add to the log.
const IDLE_INTERVAL: Duration = Duration::from_secs(600);

/// Returns when no session can read a slot from before a data loss.
pub(crate) async fn start(node: &Arc<SqlNode>) -> Result<()> {
    renew_lsn_limit(node).await;
    let mut slots = node.slots().await?;
    for slot in &mut slots {
        check_data_loss(node, slot).await?;
    }
    let has_slots = !slots.is_empty();
    let (stops, node) = (node.stops(), Arc::downgrade(node));
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = stops => {}
            () = run(node, has_slots) => {}
        }
    });
    Ok(())
}

async fn run(node: Weak<SqlNode>, mut has_work: bool) {
    let mut trimmer = Trimmer { last_trim: Instant::now(), slots: 0, awaited: LogPosition::default() };
    loop {
        sleep(INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        renew_lsn_limit(&node).await;
        let captures = node.catalog.all().iter().any(|catalog| catalog.capture() != Capture::Off);
        if has_work || captures || trimmer.last_trim.elapsed() >= IDLE_INTERVAL {
            match round(&node, &mut trimmer).await {
                Ok(()) => has_work = captures || !node.slot_usage.lock().is_empty(),
                Err(error) => tracing::warn!(%error, "the change log was not trimmed"),
            }
        }
    }
}

/// After a failure, `pg_current_wal_lsn()` may stand still until the next call.
async fn renew_lsn_limit(node: &SqlNode) {
    if let Err(error) = node.db.renew_lsn_limit().await {
        tracing::debug!(%error, "the limit of LSNs was not renewed");
    }
}

async fn round(node: &SqlNode, trimmer: &mut Trimmer) -> Result<()> {
    // A slot from before an upgrade has not started it.
    node.db.track_log_shards().await.map_err(txn_error)?;
    // In this order: a slot that the list lacks will start after `end`.
    let end = log_end(node).await?;
    let mut slots = remaining(node).await?;
    let mut usage = vec![];
    for slot in &mut slots {
        let retained_bytes = enforce_limit(node, slot).await?;
        usage.push(SlotUsage { name: slot.name.clone(), retained_bytes });
    }
    *node.slot_usage.lock() = usage;

    slots.retain(|slot| slot.invalidation.is_none());
    trimmer.trim_if_due(node, &slots, end).await?;
    for catalog in node.catalog.all() {
        if catalog.capture() > needed_capture(&slots, catalog.database) {
            // An open transaction may have locked the database's descriptor. Then the next round tries again.
            timeout(INTERVAL, adjust_capture(node, catalog.database)).await.unwrap_or(Ok(()))?;
        }
    }
    Ok(())
}

struct Trimmer {
    last_trim: Instant,
    /// The highest number of valid slots since then.
    slots: usize,
    /// An earlier end of the log. When all slots have passed it, so has the DDL between the last logged commit and it.
    awaited: LogPosition,
}

impl Trimmer {
    async fn trim_if_due(&mut self, node: &SqlNode, slots: &[Slot], end: LogPosition) -> Result<()> {
        self.slots = self.slots.max(slots.len());
        if self.slots == slots.len() && self.last_trim.elapsed() < TRIM_INTERVAL {
            return Ok(());
        }
        let lsn = slots.iter().map(Slot::restart_lsn).fold(end.lsn, Lsn::min);
        let last_logged = node.db.log_position(lsn).await.map_err(txn_error)?.ts;
        let passed = [self.awaited, end].into_iter().filter(|known| known.lsn <= lsn);
        let ts = passed.map(|known| known.ts).fold(last_logged, Ord::max);
        node.db.trim_changes(LogPosition { ts, lsn }).await.map_err(txn_error)?;
        capture::trim_definitions(node, ts).await?;
        let awaited = if self.awaited.lsn <= lsn { end } else { self.awaited };
        *self = Trimmer { last_trim: Instant::now(), slots: slots.len(), awaited };
        Ok(())
    }
}

/// Removes the slots that have ended, and invalidates those whose log a recovery may have damaged.
async fn remaining(node: &SqlNode) -> Result<Vec<Slot>> {
    let mut kept = vec![];
    for mut slot in node.slots().await? {
        if has_ended(node, &LockSession::new(node.db.clone(), 0), &slot) {
            // The row differs if its creation has been completed meanwhile.
            let removed =
                node.change_slot(&slot.name, |stored| Ok(stored.take_if(|row| *row == slot))).await?;
            if removed.is_some() {
                continue;
            }
        }
        check_data_loss(node, &mut slot).await?;
        kept.push(slot);
    }
    Ok(kept)
}

async fn check_data_loss(node: &SqlNode, slot: &mut Slot) -> Result<()> {
    let data_loss = node.db.last_recovery().map_err(txn_error)?;
    if slot.invalidation.is_none() && data_loss.is_some_and(|ts| slot.created < ts.0) {
        invalidate(node, slot, Invalidation::DataLoss).await?;
    }
    Ok(())
}

/// Returns the bytes that the slot retains, unless it is lost.
async fn enforce_limit(node: &SqlNode, slot: &mut Slot) -> Result<Option<u64>> {
    if slot.invalidation.is_some() {
        return Ok(None);
    }
    let retained = node.retained_bytes(slot).await?;
    if node.max_slot_bytes().is_some_and(|limit| retained > limit) {
        invalidate(node, slot, Invalidation::RetainedTooMuch).await?;
        return Ok(None);
    }
    Ok(Some(retained))
}

async fn invalidate(node: &SqlNode, slot: &mut Slot, cause: Invalidation) -> Result<()> {
    let mark = |stored: &mut Option<Slot>| {
        stored
            .iter_mut()
            .filter(|row| row.created == slot.created)
            .for_each(|row| row.invalidation = Some(cause));
        Ok(())
    };
    node.change_slot(&slot.name, mark).await?;
    slot.invalidation = Some(cause);
    tracing::warn!(slot = %slot.name, ?cause, "a replication slot is lost");
    Ok(())
}
