//! Commit of a large transaction, at the meta leader: one record makes all spilled writes visible at one timestamp.
//!
//! 1. Spill what is left in the buffer.
//! 2. Fence the keys on all nodes: a commit that latches one of them from now on finds the fence and steps back.
//! 3. The leader of each range waits for the commits that latched before, and validates the writes (`validate`). A writer latches
//!    and then looks for fences, so one of the two sees the other. Readers go on: the slot has no timestamp yet.
//! 4. Take the timestamp above every read served so far, validate the required reads of other keys at it, propose the record.
//!    Readers at or above the timestamp wait from here, for one raft round.
//!
//! Waits: small commits wait for a fence only without latches on any node, so step 3 ends; step 4 waits only for commits with
//! smaller timestamps.

use std::sync::Arc;

use cluster::SpanSet;
use futures::future::BoxFuture;
use storage::Ts;
use storage::engine::{Direction, Span, WriteBatch};
use storage::key::is_unlogged;

use super::spill::Pipeline;
use super::spill_area::{Kind, Layout};
use super::{Large, Phase, record, resolve, spill, validate};
use crate::change_log::{LsnDemand, PendingHead, Stamp};
use crate::commit::validate_reads;
use crate::distributed::large::{self as gateways, Step};
use crate::distributed::read_lease;
use crate::injected::Bug;
use crate::outage::unavailable;
use crate::{Key, Result, Transaction, TxnDb};

pub(crate) fn commit<'a>(txn: &'a mut Transaction) -> BoxFuture<'a, Result<Ts>> {
    Box::pin(async move {
        let head = PendingHead::take(txn);
        spill::spill(txn).await?;
        let (db, large) = (txn.db.clone(), spill::spill_area_of(txn).await?);
        if let Some(head) = &head {
            // Readers of the change log have to wait from the timestamp on, as those of the rows do.
            large.include(&db, Kind::Writes, [&head.key].into_iter());
            spill::announce(&db, &large).await?;
        }
        let _one_at_a_time = db.participant.large_commit.lock().await;
        validate_writes(txn, &large).await?;

        let stamp = stamp(txn, &large, head.as_ref().map(PendingHead::lsn_demand).transpose()?).await?;
        let ts = stamp.ts;
        validate_required(txn, &large, ts).await?;
        if let Some(head) = head {
            head.stamp(txn, stamp)?;
            spill::spill(txn).await?;
        }

        let mut batch = WriteBatch::new();
        record::put(&mut batch, &large, Some(ts));
        // From here the transaction is not aborted by dropping it: the record decides.
        txn.decided = true;
        let _deciding = Deciding { db: db.clone(), large: large.clone() };
        let mut pipeline = Pipeline::new(db.clone());
        pipeline.send(batch).await?;
        pipeline.drain().await?;
        gateways::share(&db, &large).await;
        db.participant.metrics.large_commits.add(1);
        Ok(ts)
    })
}

/// The record is in flight. However the wait for it ends, the background finishes the transaction: it resolves what is
/// committed and removes what is not.
struct Deciding {
    db: Arc<TxnDb>,
    large: Arc<Large>,
}

impl Drop for Deciding {
    fn drop(&mut self) {
        resolve::finish_later(&self.db, &self.large);
    }
}

/// Steps 2 and 3.
async fn validate_writes(txn: &Transaction, large: &Arc<Large>) -> Result<()> {
    let (db, snapshot) = (&txn.db, txn.options.isolation.keeps_snapshot().then(|| txn.statement_ts()));
    // An unavailable range may hold undecided parts that are not latched yet.
    check_available(db, large)?;
    db.unrestored.check_spans(&large.spans())?;
    if !db.participant.injected.has(Bug::LargeUnfenced) {
        large.set_phase(Phase::Fenced);
    }
    gateways::share(db, large).await;
    for span in large.spans() {
        match is_unlogged(&span.lo) {
            false => at_leaders(db, large, Step::ValidateWrites(snapshot), span).await?,
            true if is_own(db, large) => validate::writes(db, large, span, snapshot).await?,
            true => {}
        }
    }
    check_available(db, large)
}

/// Step 3 at a gateway, for the writes to temporary tables.
pub(crate) async fn validate_temporary(txn: &Transaction) -> Result<()> {
    let large = spill::spill_area_of(txn).await?;
    for span in large.spans().into_iter().filter(|span| is_unlogged(&span.lo)) {
        validate::writes(&txn.db, &large, span, None).await?;
    }
    Ok(())
}

/// Only a session's own node has the rows of its temporary tables.
fn is_own(db: &TxnDb, large: &Large) -> bool {
    large.owner.epoch() == db.peers.epoch()
}

async fn at_leaders(db: &Arc<TxnDb>, large: &Arc<Large>, step: Step, span: Span) -> Result<()> {
    let mut rest = Some(span);
    while let Some(span) = rest {
        rest = step.run(db, large, span).await?;
    }
    Ok(())
}

/// Rows for an unavailable range could not be resolved, which would keep the old versions of all its keys.
fn check_available(db: &TxnDb, large: &Large) -> Result<()> {
    for range in db.unavailable_ranges().into_iter().filter_map(|range| db.ranges().get(range)) {
        for span in SpanSet::from_iter(large.spans()).intersection(&range.spans).iter() {
            let writes = || large.writes().cursor(&db.backend.snapshot(), span, Direction::Forward, None);
            if large.layout == Layout::InRanges || writes()?.current().is_some() {
                return Err(unavailable(range.range));
            }
        }
    }
    Ok(())
}

/// The gateways make their readers wait before the timestamp is taken, and get it before this commit waits for any other.
async fn stamp(txn: &Transaction, large: &Large, demand: Option<LsnDemand>) -> Result<Stamp> {
    let db = &txn.db;
    read_lease::recall_all(db).await;
    db.keep_time().await;
    if !db.participant.injected.has(Bug::LargeUnrequested) {
        large.set_phase(Phase::Requested(db.snapshot_ts()));
        gateways::share(db, large).await;
    }
    let issue = || db.stamp_slot(&large.slot, || db.participant.highwater.highest(), demand);
    let stamp = db.reserved.admit(txn.options.isolation, || large.spans(), issue)?;
    large.set_phase(Phase::Stamped(stamp.ts));
    gateways::notify(db, large);
    db.await_lsn_limit(stamp.end_lsn).await.map(|()| stamp)
}

/// Step 4, of what is in memory and of what is in the spill area.
async fn validate_required(txn: &mut Transaction, large: &Arc<Large>, ts: Ts) -> Result<()> {
    let (db, mut required, mut spans) =
        (txn.db.clone(), txn.take_required(), std::mem::take(&mut txn.required_spans));
    required.retain(|(key, _)| !large.is_only_writer_of(key));
    spans.retain(|required| !large.is_only_writer_of(&required.span.lo));
    let mut written = large.spans();
    written.retain(|span| spans.iter().any(|required| required.span.meets(span)));
    db.catch_up(&written).await?;
    let is_written = |key: &Key| Ok(large.covers(key) && large.writes().has(&db.backend.snapshot(), key)?);
    validate_reads(&db, &large.slot, &required, &spans, ts, &is_written).await?;
    for kind in [Kind::Reads, Kind::Locks] {
        for span in large.spans_of(kind) {
            match is_unlogged(&span.lo) {
                false => at_leaders(&db, large, Step::ValidateReads(kind, ts), span).await?,
                true if is_own(&db, large) => validate::reads(&db, large, kind, span, ts).await?,
                true => {}
            }
        }
    }
    Ok(())
}

/// Whether a fence covers one of these keys exactly: the returned commit has to end first. This node leads the keys.
pub(crate) async fn fenced(db: &TxnDb, keys: &[Key]) -> Result<Option<Arc<Large>>> {
    for large in db.participant.large.fenced() {
        for key in keys {
            if large.covers(key)
                && large
                    .look_up(db, key, |large, snapshot, key| Ok(large.writes().has(snapshot, key)?))
                    .await?
            {
                return Ok(Some(large));
            }
        }
    }
    Ok(None)
}
