//! Commit of a large transaction: one record makes all spilled writes visible at one timestamp.
//!
//! 1. Spill what is left in the buffer.
//! 2. Fence the keys: a commit that latches one of them from now on finds the fence and steps back. Then
//!    wait for those that latched before. (Writer: latch, then look for fences. Here: fence, then look
//!    for latches. All SeqCst, so one of the two sees the other.)
//! 3. Validate every write: nothing about these keys can change any more. Readers go on: the slot has
//!    no timestamp yet.
//! 4. Take the timestamp above every read served so far, validate the required reads of other keys at
//!    it, propose the record. Readers at or above the timestamp wait from here, for one raft round.
//!
//! Waits: small commits wait for a fence only without latches, so step 2 ends; step 4 waits only for
//! commits with smaller timestamps.

use std::borrow::Cow;
use std::sync::Arc;

use cluster::SpanSet;
use futures::future::BoxFuture;
use storage::Ts;
use storage::engine::{Direction, Span, WriteBatch};

use super::record::Record;
use super::{Large, record, resolve, spill, spill_area};
use crate::buffer::{Expect, Write};
use crate::change_log::PendingHead;
use crate::commit::{check_required, check_write, validate_reads};
use crate::db::off_thread;
use crate::distributed::read_lease;
use crate::gc::CoveredKeys;
use crate::injected::Bug;
use crate::key;
use crate::large::spill::Pipeline;
use crate::large::spill_area::{SpillAreaCursor, Spilled};
use crate::ordered::OrderedReads;
use crate::outage::unavailable;
use crate::participant::RANGE;
use crate::transaction::Require;
use crate::{Isolation, Key, Result, Transaction, TxnDb, key_changes};

pub(crate) fn commit<'a>(txn: &'a mut Transaction) -> BoxFuture<'a, Result<Ts>> {
    Box::pin(async move {
        let head = PendingHead::take(txn);
        spill::spill(txn).await?;
        let db = txn.db.clone();
        let large = spill::spill_area_of(txn).await?;
        // Readers of the change log have to wait from the timestamp on, as those of the rows do.
        large.include(head.iter().map(|head| &head.key));
        let _one_at_a_time = db.participant.large_commit.lock().await;
        // An unavailable range may hold undecided parts that are not latched yet.
        check_available(&db, &large)?;
        if !db.participant.injected.has(Bug::LargeUnfenced) {
            fence(&db, &large).await?;
        }
        let snapshot = txn.options.isolation.keeps_snapshot().then(|| txn.statement_ts());
        let (validated, checked) = (db.clone(), large.clone());
        let covered = off_thread(move || validate(&validated, &checked, snapshot)).await?;
        check_available(&db, &large)?;
        read_lease::recall_all(&db).await;
        db.keep_time().await;
        let ts = stamp(&db, &large, head.as_ref().map_or(Ok(0), PendingHead::reserved_lsns)?)?;
        let required = txn.take_required();
        let spans = std::mem::take(&mut txn.required_spans);
        let is_own = |key: &Key| -> Result<bool> {
            Ok(spill_area::holds(&db.backend.snapshot(), RANGE, large.id, key)?)
        };
        if txn.options.isolation == Isolation::Serializable {
            db.reserved.admit(|| large.spans())?;
        }
        validate_reads(&db, &large.slot, &required, &spans, ts, &is_own).await?;
        validate_spilled_reads(&db, &large, ts).await?;
        if let Some(head) = head {
            head.stamp(txn, ts)?;
            spill::spill(txn).await?;
        }
        let mut batch = WriteBatch::new();
        record::put(&mut batch, RANGE, large.id, &Record { ts, tag: large.tag, extent: large.extent() });
        // From here the transaction is not aborted by dropping it: the record decides.
        txn.decided = true;
        let deciding = Deciding { db: db.clone(), large: large.clone() };
        let mut pipeline = Pipeline::new(db.clone());
        pipeline.send(batch).await?;
        pipeline.drain().await?;
        // Not before: the collector would look for this garbage while there is none.
        db.participant.covered.add_all(covered);
        drop(deciding);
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

async fn fence(db: &Arc<TxnDb>, large: &Large) -> Result<()> {
    large.fence();
    for span in large.spans() {
        for commit in db.participant.inflight.slots_in(&span, key::coverage(&span)) {
            db.await_release(&commit, &|| !commit.is_done(), &|key| span.contains(key)).await?;
        }
    }
    Ok(())
}

/// Rows for an unavailable range could not be resolved, which would hold up garbage collection and leader transfers.
fn check_available(db: &TxnDb, large: &Large) -> Result<()> {
    for range in db.unavailable_ranges().into_iter().filter_map(|range| db.ranges().get(range)) {
        let (snapshot, written) = (db.backend.snapshot(), SpanSet::from_iter(large.spans()));
        for span in written.intersection(&range.spans).iter() {
            let writes = SpillAreaCursor::open(&snapshot, RANGE, large.id, span, Direction::Forward, None)?;
            if writes.current().is_some() {
                return Err(unavailable(range.range));
            }
        }
    }
    Ok(())
}

/// Step 3 at a gateway, for the writes to temporary tables.
pub(crate) async fn validate_temporary(txn: &Transaction) -> Result<()> {
    let (db, large) = (txn.db.clone(), spill::spill_area_of(txn).await?);
    off_thread(move || validate(&db, &large, None).map(drop)).await
}

/// Only a session's own node has the rows of its temporary tables.
fn is_validated_here(db: &TxnDb, large: &Large, span: &Span) -> bool {
    match storage::key::is_unlogged(&span.lo) {
        true => large.owner.epoch() == db.peers.epoch(),
        false => !db.peers.is_gateway(),
    }
}

/// Step 3. Returns what the writes will cover.
fn validate(db: &TxnDb, large: &Large, isolation: Option<Ts>) -> Result<CoveredKeys> {
    let covered = CoveredKeys::default();
    if db.participant.injected.has(Bug::LargeUnchecked) {
        return Ok(covered);
    }
    let unresolved = db.participant.large.unresolved(Ts::MAX);
    let snapshot = db.backend.snapshot();
    for span in large.spans().into_iter().filter(|span| is_validated_here(db, large, span)) {
        let mut committed = OrderedReads::open(&snapshot, &span, Ts::MAX)?;
        // New rows where nothing ever was: each key came once, and nothing can conflict with it.
        if large.only_loads(&span) && committed.is_empty() && !unresolved.iter().any(|l| l.touches(&span)) {
            continue;
        }
        let mut spill_area =
            SpillAreaCursor::open(&snapshot, RANGE, large.id, &span, Direction::Forward, None)?;
        while let Some((key, writes)) = spill_area.current() {
            if let Some((write, require)) = net_write(large, writes) {
                let newest = committed.newest(key)?;
                let newest = super::newest(&unresolved, &snapshot, key, Ts::MAX, newest)?;
                check_write(&Key::copy_from_slice(key), &newest, &write, require, isolation)?;
                covered.note(key, &newest, write.row.is_none());
            }
            spill_area.advance()?;
        }
    }
    Ok(covered)
}

/// Step 4 for what the spill area holds of keys that are not written: nobody may commit into the indexes below `ts` any more,
/// then one walk over the keys and the data compares.
async fn validate_spilled_reads(db: &Arc<TxnDb>, large: &Arc<Large>, ts: Ts) -> Result<()> {
    let reads = large.read_spans().into_iter().map(|span| (spill_area::READS, span));
    let locks = large.lock_spans().into_iter().map(|span| (spill_area::LOCKS, span));
    for (under, span) in reads.chain(locks).filter(|(_, span)| is_validated_here(db, large, span)) {
        db.close_span(&span, ts, Some(&large.slot)).await?;
        let (db, large) = (db.clone(), large.clone());
        off_thread(move || check_spilled_reads(&db, &large, under, &span, ts)).await?;
    }
    Ok(())
}

fn check_spilled_reads(db: &TxnDb, large: &Large, under: u8, span: &Span, ts: Ts) -> Result<()> {
    let unresolved = db.participant.large.unresolved(ts);
    let snapshot = db.backend.snapshot();
    let beside = |bound: &[u8]| [&[under], bound].concat();
    let all = Span { lo: beside(&span.lo), hi: beside(&span.hi) };
    let mut spill_area = SpillAreaCursor::open(&snapshot, RANGE, large.id, &all, Direction::Forward, None)?;
    let mut committed = OrderedReads::open(&snapshot, span, ts)?;
    // The client has seen what was read, also before a rollback to a savepoint. Locks go with it.
    let counts = |spilled: &&Spilled| under == spill_area::READS || large.keeps(spilled.write.at);
    while let Some((key, spilled)) = spill_area.current() {
        let key = &key[1..];
        let newest = super::newest(&unresolved, &snapshot, key, ts, committed.newest(key)?)?;
        let required = spilled.iter().filter(counts).filter_map(|spilled| spilled.require);
        if let Some(require) = required.reduce(Require::and) {
            check_required(&Key::copy_from_slice(key), &newest, require)?;
        }
        spill_area.advance()?;
    }
    Ok(())
}

/// What several spilled writes of a key come to: the newest row, the expectation that the first one
/// brought, and all required reads together. A second spill did not see what the first one held.
pub(crate) fn net_write<'w>(
    large: &Large,
    writes: &'w [Spilled],
) -> Option<(Cow<'w, Write>, Option<Require>)> {
    if let [only] = writes {
        return large.keeps(only.write.at).then_some((Cow::Borrowed(&only.write), only.require));
    }
    let retained = || writes.iter().filter(|spilled| large.keeps(spilled.write.at));
    let newest = retained().next()?;
    let mut write = newest.write.clone();
    let mut oldest_first: Vec<&Spilled> = retained().collect();
    oldest_first.reverse();
    write.expect = oldest_first[0].write.expect;
    for pair in oldest_first.windows(2) {
        let (before, after) = (&pair[0].write, &pair[1].write);
        let unaware = large.spilled_between(before.at, after.at);
        match after.expect {
            Expect::Never { .. } => write.expect = after.expect,
            Expect::Absent { constraint } if before.row.is_some() && unaware => {
                write.expect = Expect::Never { constraint };
            }
            _ => {}
        }
    }
    write.key_changes = key_changes::of(oldest_first.iter().map(|spilled| &spilled.write));
    let require = retained().filter_map(|spilled| spilled.require).reduce(Require::and);
    Some((Cow::Owned(write), require))
}

fn stamp(db: &TxnDb, large: &Large, reserved: u64) -> Result<Ts> {
    large.slot.stamp_above(|| db.participant.highwater.highest(), || db.backend.next_ts_reserving(reserved))
}

/// Whether a fence covers one of these keys exactly: the returned commit has to end first.
pub(crate) fn fenced(db: &TxnDb, keys: &[Key]) -> Result<Option<Arc<Large>>> {
    for large in db.participant.large.fenced() {
        let mut covered = keys.iter().filter(|key| large.covers(key)).peekable();
        if covered.peek().is_none() {
            continue;
        }
        let snapshot = db.backend.snapshot();
        for key in covered {
            if spill_area::holds(&snapshot, RANGE, large.id, key)? {
                return Ok(Some(large));
            }
        }
    }
    Ok(None)
}
