//! Ends large transactions in the background: moves what is committed to the data space, removes what
//! is not. Each step waits for room on the disk: garbage collection and backups cannot pass a transaction that is not resolved.
//! The writes for an unavailable range are moved last, so that gateways and backups can read all others meanwhile.

use std::sync::Arc;
use storage::cpu::Background;

use cluster::SpanSet;
use storage::Ts;
use storage::engine::{
    AnySnapshot, Direction, Engine as _, Iter, ReadMode, Snapshot, Space, Span, WriteBatch,
};
use storage::mvcc;

use super::commit::net_write;
use super::files::Files;
use super::spill::Pipeline;
use super::spill_area::SpillAreaCursor;
use super::{Large, record, spill_area};
use crate::injected::Bug;
use crate::outage::RangeSet;
use crate::participant::RANGE;
use crate::{Error, Result, TxnDb, key};

/// Puts the end of a transaction onto the background: called when its record has been decided, or when it is aborted.
pub(crate) fn finish_later(db: &Arc<TxnDb>, large: &Arc<Large>) {
    let (db, large) = (db.clone(), large.clone());
    let backend = db.backend.clone();
    backend.spawn(Box::pin(async move {
        if let Err(error) = finish(&db, &large).await {
            tracing::warn!(%error, id = large.id, "a large transaction will be resolved by the next leader");
            if db.backend.is_over() {
                give_up(&db, &large);
            }
        }
    }));
}

async fn finish(db: &Arc<TxnDb>, large: &Arc<Large>) -> Result<()> {
    // A barrier: proposals are applied in order, so behind this one the record is there, or never.
    let mut barrier = WriteBatch::new();
    // No transaction has this id. A tombstone among the spill areas would draw them into a compaction.
    barrier.delete(Space::Data, &record::engine_key(RANGE, 0));
    send(db, &barrier).await?;
    match large.committed() {
        Some(ts) => resolve(db, large, ts).await,
        None => {
            give_up(db, large);
            remove_spill_area(db, large.id).await
        }
    }
}

/// Nobody waits for the transaction any more; its spill area means nothing.
pub(crate) fn give_up(db: &TxnDb, large: &Large) {
    db.participant.large.remove(large.id);
    // Files in transit to the spill area are proposed before this, or never.
    let _loading = large.loading.lock();
    large.slot.end();
}

async fn resolve(db: &Arc<TxnDb>, large: &Arc<Large>, ts: Ts) -> Result<()> {
    let mut skipped = move_available(db, large, ts).await?;
    while !skipped.is_empty() {
        *large.skipped.write() = Some(skipped.clone());
        let awaited = SpanSet::from_iter(skipped);
        while awaited.difference(&db.unavailable_spans()).is_empty() && !db.backend.is_over() {
            db.pause_for(&db.unavailable_ranges()).await;
        }
        if db.backend.is_over() {
            return Err(Error::LeadershipLost);
        }
        skipped = move_available(db, large, ts).await?;
    }
    let mut batch = removal(large.id);
    batch.delete(Space::Data, &record::engine_key(RANGE, large.id));
    send(db, &batch).await?;
    db.participant.large.remove(large.id);
    reclaim(db, large.id)
}

/// Moves the remaining writes to the data space. Returns the spans that it has skipped, because their ranges are unavailable.
async fn move_available(db: &Arc<TxnDb>, large: &Large, ts: Ts) -> Result<Vec<Span>> {
    let mut skipped = vec![];
    for span in large.unmoved_spans() {
        let mut rest = Some(span);
        while let Some(span) = rest {
            let needed =
                |ranges: &RangeSet| db.ranges().id_of(&span.lo).filter(|range| ranges.contains(range));
            let step = Box::pin(db.backend.with_retries(|| move_some(db, large, span.clone(), ts)));
            rest = match db.unless_unavailable(&needed, step).await {
                Ok(moved) => moved?,
                Err(_) => {
                    let (_, part) = db.backend.first_part(&span)?;
                    skipped.push(part.clone());
                    key::rest(span.clone(), part.hi)
                }
            };
        }
    }
    Ok(skipped)
}

/// Removes a spill area that means nothing.
async fn remove_spill_area(db: &Arc<TxnDb>, id: u64) -> Result<()> {
    send(db, &removal(id)).await?;
    reclaim(db, id)
}

/// Gives the disk space of a removed spill area back.
fn reclaim(db: &TxnDb, id: u64) -> Result<()> {
    Ok(db.backend.engine().reclaim(Space::Intent, &spill_area::span(RANGE, id))?)
}

/// Moves the first writes of a span to the range that holds them, as one file; returns what is left. It reads from a snapshot
/// of its own: holding one for the whole walk would pin files.
async fn move_some(db: &Arc<TxnDb>, large: &Large, span: Span, ts: Ts) -> Result<Option<Span>> {
    let (route, part) = db.backend.first_part(&span)?;
    let mut file = Files::new(db, Space::Data);
    let next = match fill(&mut file, db, large, &part, ts)? {
        Some(next) => {
            // More than a file is left to do, and the job has its thread to itself.
            Background::Steady.enter();
            next
        }
        None => part.hi,
    };
    if !file.load(route, None).await? {
        return Ok(Some(span));
    }
    Ok(key::rest(span, next))
}

/// Writes a file of the first versions of a span; returns the key to go on at, if there is one.
fn fill(files: &mut Files, db: &TxnDb, large: &Large, span: &Span, ts: Ts) -> Result<Option<Vec<u8>>> {
    let snapshot = db.backend.snapshot();
    let mut spill_area = SpillAreaCursor::open(&snapshot, RANGE, large.id, span, Direction::Forward, None)?;
    let (mut version_key, mut value, mut bytes) = (Vec::new(), Vec::new(), 0);
    files.write(&mut |file| {
        while bytes < db.limits.file_bytes
            && let Some((key, writes)) = spill_area.current()
        {
            let net = net_write(large, writes).map(|(write, _)| write);
            if let Some(write) = net.filter(|write| !write.is_nothing()) {
                version_key.clear();
                version_key.extend_from_slice(key);
                mvcc::push_suffix(&mut version_key, ts);
                value.clear();
                write.push_version(&mut value, large.tag);
                file.add(&version_key, &value)?;
                bytes += version_key.len() + value.len();
            }
            spill_area.advance()?;
        }
        Ok(())
    })?;
    Ok(spill_area.current().map(|(key, _)| key.to_vec()))
}

fn removal(id: u64) -> WriteBatch {
    let span = spill_area::span(RANGE, id);
    let mut batch = WriteBatch::new();
    batch.delete_range(Space::Intent, &span.lo, &span.hi);
    batch
}

async fn send(db: &Arc<TxnDb>, batch: &WriteBatch) -> Result<()> {
    db.backend
        .with_retries(|| async {
            let mut pipeline = Pipeline::new(db.clone());
            pipeline.send(batch.clone()).await?;
            pipeline.drain().await
        })
        .await
}

/// What large transactions left behind when the node stopped: committed ones are resolved, the spill areas of others are
/// removed. Returns when reads are right; the work goes on in the background.
pub(crate) fn recover(db: &Arc<TxnDb>) -> Result<()> {
    let snapshot = db.backend.snapshot();
    for (id, record) in record::all(&snapshot, RANGE)? {
        let large = Large::restored(id, record.tag, record.ts, record.extent);
        db.participant.large.add(large.clone());
        finish_later(db, &large);
    }
    if db.participant.injected.has(Bug::LeftoversSoughtLate) {
        let late = db.clone();
        db.backend.spawn(Box::pin(async move { drop(remove_lost(&late, &late.backend.snapshot())) }));
        return Ok(());
    }
    remove_lost(db, &snapshot)
}

/// Removes the spill areas that have no record in `snapshot`. It has to be from before this lease's first transaction: an open
/// one has no record either.
fn remove_lost(db: &Arc<TxnDb>, snapshot: &AnySnapshot) -> Result<()> {
    let committed: Vec<u64> = record::all(snapshot, RANGE)?.into_iter().map(|(id, _)| id).collect();
    let span = spill_area::all(RANGE);
    let mut iter = snapshot.iter(Space::Intent, &span, ReadMode::Block)?;
    let mut valid = iter.seek_ge(&span.lo)?;
    while valid {
        let Some(id) = spill_area::owner(RANGE, iter.key()) else { break };
        if !committed.contains(&id) {
            let db = db.clone();
            let backend = db.backend.clone();
            backend.spawn(Box::pin(async move {
                if let Err(error) = remove_spill_area(&db, id).await {
                    tracing::warn!(%error, id, "the spilled intents of a lost transaction stay until the next start");
                }
            }));
        }
        valid = iter.seek_ge(&spill_area::span(RANGE, id).hi)?;
    }
    Ok(())
}
