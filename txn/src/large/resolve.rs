//! Ends large transactions in the background, at the meta leader: has what is committed moved to the data space, and removes the
//! spill area. Each step waits for room on the disk. Until a transaction is resolved, its keys are neither collected nor backed up.
//! The writes for an unavailable range are moved last, so that backups can read all others meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::{Route, SpanSet};
use storage::cpu::Background;
use storage::engine::{Direction, Engine as _, RangeId, Space, Span, WriteBatch};
use storage::{Ts, mvcc};

use super::files::Files;
use super::spill::Pipeline;
use super::spill_area::{self, Kind, Layout};
use super::validate::net_write;
use super::{Large, record};
use crate::backend::QUEUE_PAUSE;
use crate::db::off_thread;
use crate::distributed::large::{self as gateways, Step};
use crate::outage::RangeSet;
use crate::{Error, Result, TxnDb};

/// Puts the end of a transaction onto the background: called when its record has been decided, or when it is aborted.
pub(crate) fn finish_later(db: &Arc<TxnDb>, large: &Arc<Large>) {
    let (db, large) = (db.clone(), large.clone());
    let backend = db.backend.clone();
    backend.spawn(Box::pin(async move {
        if let Err(error) = finish(&db, &large).await {
            tracing::warn!(%error, id = large.id, "a large transaction will be resolved by the next leader");
            if db.backend.is_over() {
                forget(&db, &large);
            }
        }
    }));
}

async fn finish(db: &Arc<TxnDb>, large: &Arc<Large>) -> Result<()> {
    // A barrier: proposals are applied in order, so behind this one the record is there, or never.
    let mut barrier = WriteBatch::new();
    // No transaction has this id. A tombstone among the spill areas would draw them into a compaction.
    record::delete(&mut barrier, Layout::Global, 0);
    send(db, &barrier).await?;
    let committed = large.committed();
    match committed {
        Some(ts) => move_all(db, large, ts).await?,
        None => give_up(db, large),
    }
    if large.layout == Layout::Global {
        remove_global(db, large.id).await?;
        let unused = large.storages().into_iter().filter(|(_, is_kept)| committed.is_none() || !is_kept);
        return db.erase(unused.map(|(span, _)| span).collect()).await;
    }
    match committed {
        Some(ts) => retire_everywhere(db, large, ts).await?,
        None => gateways::flush(db).await,
    }
    remove_in_ranges(db, large).await
}

/// At the meta leader: the transaction is aborted. Nobody waits for it any more; its spill area means nothing.
pub(crate) fn give_up(db: &TxnDb, large: &Large) {
    forget(db, large);
    gateways::notify_end(db, large);
}

/// The same on this node alone.
pub(crate) fn forget(db: &TxnDb, large: &Large) {
    db.participant.large.remove(large.id);
    large.unless_ended(|| large.slot.end());
}

async fn move_all(db: &Arc<TxnDb>, large: &Arc<Large>, ts: Ts) -> Result<()> {
    gateways::share(db, large).await;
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
    Ok(())
}

/// Moves the remaining writes to the data space. Returns the spans that it has skipped, because their ranges are unavailable.
async fn move_available(db: &Arc<TxnDb>, large: &Arc<Large>, ts: Ts) -> Result<Vec<Span>> {
    let mut skipped = vec![];
    for span in large.unmoved_spans() {
        let mut rest = Some(span);
        while let Some(span) = rest {
            let needed =
                |ranges: &RangeSet| db.ranges().id_of(&span.lo).filter(|range| ranges.contains(range));
            let step = Box::pin(db.backend.with_retries(|| Step::Move(ts).run(db, large, span.clone())));
            let (moved, (_, part)) =
                (db.unless_unavailable(&needed, step).await, db.backend.first_part(&span)?);
            rest = match moved {
                Ok(moved) => moved?,
                Err(_) => {
                    skipped.push(part.clone());
                    txn_keys::rest(span.clone(), part.hi.clone())
                }
            };
            if rest.as_ref().is_some_and(|rest| span.lo < rest.lo && part.contains(&rest.lo)) {
                // A range has more than a file, and the job has its thread to itself.
                Background::Steady.enter();
            }
        }
    }
    Ok(skipped)
}

/// Moves the first writes of a span to the range that holds them, as one file; returns the key to go on at. It reads from a
/// snapshot of its own: holding one for the whole walk would pin files.
pub(crate) async fn move_some(db: &Arc<TxnDb>, large: &Arc<Large>, span: Span, ts: Ts) -> Result<Vec<u8>> {
    let (route, part) = db.backend.first_part(&span)?;
    let (at, large) = (db.clone(), large.clone());
    let filled = off_thread(move || {
        let mut files = Files::new(&at, Space::Data).of_size(size_if_small(&at, &large, &part)?);
        Ok((fill(&mut files, &at, &large, &part, ts)?.unwrap_or(part.hi), files))
    });
    let (next, files) = filled.await?;
    Ok(if files.load(route).await? { next } else { span.lo })
}

/// The bytes of the writes of a span. It stops counting when they are worth a file.
fn size_if_small(db: &TxnDb, large: &Large, span: &Span) -> Result<usize> {
    let mut spill_area = large.writes().cursor(&db.backend.snapshot(), span, Direction::Forward, None)?;
    let mut bytes = 0;
    while bytes <= db.limits.logged_bytes()
        && let Some((key, [newest, ..])) = spill_area.current()
    {
        bytes += key.len() + newest.write.row.as_ref().map_or(0, |row| row.len());
        spill_area.advance()?;
    }
    Ok(bytes)
}

/// Writes a file of the first versions of a span; returns the key to go on at, if there is one.
fn fill(files: &mut Files, db: &TxnDb, large: &Large, span: &Span, ts: Ts) -> Result<Option<Vec<u8>>> {
    let snapshot = db.backend.snapshot();
    let mut spill_area = large.writes().cursor(&snapshot, span, Direction::Forward, None)?;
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

/// Removes a global spill area and its record at once. Readers have both in one snapshot.
pub(super) async fn remove_global(db: &Arc<TxnDb>, id: u64) -> Result<()> {
    let (span, mut batch) = (spill_area::whole(Layout::Global, id), WriteBatch::new());
    batch.delete_range(Space::Intent, &span.lo, &span.hi);
    record::delete(&mut batch, Layout::Global, id);
    send(db, &batch).await?;
    db.participant.large.remove(id);
    Ok(db.backend.engine().reclaim(Space::Intent, &span)?)
}

/// All writes are moved. Returns when no reader looks into the spill area any more, on any node or under a later lease.
async fn retire_everywhere(db: &Arc<TxnDb>, large: &Large, ts: Ts) -> Result<()> {
    // Until then a later tombstone has to stay, or the spilled write would show again.
    let _pin = db.pin_late_writes(&large.spans(), ts.prev());
    let mut batch = WriteBatch::new();
    record::put(&mut batch, large, None);
    send(db, &batch).await?;
    retire(db, large).await;
    db.backend.with_retries(|| gateways::retire(db, large)).await
}

/// This node's reads find all writes in the data space.
pub(crate) async fn retire(db: &TxnDb, large: &Large) {
    db.participant.large.remove(large.id);
    while large.has_readers() {
        db.backend.pause(QUEUE_PAUSE).await;
    }
}

/// Removes the entries range by range, and then the record that names their indexes.
async fn remove_in_ranges(db: &Arc<TxnDb>, large: &Large) -> Result<()> {
    let spans = |kind| large.spans_of(kind).into_iter().map(move |span| (kind, span));
    let mut rest = remove_available(db, large, Kind::ALL.into_iter().flat_map(spans).collect()).await?;
    while !rest.is_empty() {
        db.pause_for(&db.unavailable_ranges()).await;
        rest = remove_available(db, large, rest).await?;
    }
    let mut batch = WriteBatch::new();
    record::delete(&mut batch, Layout::InRanges, large.id);
    send(db, &batch).await?;
    Ok(db.backend.engine().reclaim(Space::Intent, &spill_area::whole(Layout::InRanges, large.id))?)
}

/// Returns what is left, in ranges that have split or take no writes now.
async fn remove_available(db: &TxnDb, large: &Large, spans: Vec<(Kind, Span)>) -> Result<Vec<(Kind, Span)>> {
    let (mut by_range, mut left) = (BTreeMap::<(RangeId, Option<u64>), Vec<(Kind, Span)>>::new(), vec![]);
    for (kind, span) in spans {
        let mut rest = Some(span);
        while let Some(span) = rest {
            let (route, part) = db.backend.first_part(&span)?;
            rest = txn_keys::rest(span, part.hi.clone());
            by_range.entry((route.range, route.version)).or_default().push((kind, part));
        }
    }
    for ((range, version), parts) in by_range {
        let mut batch = WriteBatch::new();
        for entries in parts.iter().map(|(kind, part)| large.area(*kind).entries_of(part)) {
            batch.delete_range(Space::Intent, &entries.lo, &entries.hi);
        }
        if db.unavailable_ranges().contains(&range) && !db.backend.is_over() {
            left.extend(parts);
            continue;
        }
        let removed = Box::pin(db.backend.replicate(Route { range, version }, || batch.clone()));
        match db.unless_unavailable(&|ranges| ranges.get(&range).copied(), removed).await.flatten() {
            Ok(true) => {}
            Err(error) if !error.passes() || db.backend.is_over() => return Err(error),
            Ok(false) | Err(_) => left.extend(parts),
        }
    }
    Ok(left)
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
