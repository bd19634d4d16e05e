//! Moves what a transaction holds in memory to its spill area: the write buffer, row locks, and what it requires of keys that
//! it did not write.
//!
//! The spill area is filled by files, one an index and spill: so those of an index that grows at its end do not overlap.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::future::BoxFuture;
use rustc_hash::FxHashMap;
use storage::engine::WriteBatch;
use txn_buffer::{Buffer, Expect, Position, Write};

use super::files::Files;
use super::spill_area::{Kind, Layout};
use super::{Large, Phase, record, spill_area};
use crate::backend::{QUEUE_PAUSE, Rejected};
use crate::db::off_thread;
use crate::participant::RANGE;
use crate::transaction::Hold;
use crate::{Error, Key, Result, Transaction, TxnDb, distributed};

/// Proposals in flight at once.
const PIPELINE: usize = 4;
/// The entry of a lock or a required read takes about so many bytes.
const HELD_BYTES: usize = 64;

/// Spills everything that is buffered. The buffer keeps its writes until the spill area has them, so that views that are read
/// meanwhile miss nothing.
pub(crate) fn spill<'a>(txn: &'a mut Transaction) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        txn.await_pinned_shards().await?;
        let db = txn.db.clone();
        let large = spill_area_of(txn).await?;
        let spilled_locks = Arc::new(txn.spilled_locks());
        let at = {
            let buffer = txn.buffer.read();
            db.participant.metrics.spilled_bytes.add(buffer.bytes() as u64);
            large.include(&db, Kind::Writes, buffer.iter().map(|(key, _)| key));
            large.contents.write().include_changes(buffer.iter().map(|(key, _)| &key[..]));
            large.include(&db, Kind::Reads, spilled_locks.reads.iter().map(|(key, _)| key));
            large.include(&db, Kind::Locks, spilled_locks.locks.iter().map(|(key, _)| key));
            buffer.position()
        };
        large.reaches(Position(at.0 + 1));
        announce(&db, &large).await?;
        let (buffer, moved, own) = (txn.buffer.clone(), spilled_locks.clone(), large.clone());
        let held = spilled_locks.reads.len() + spilled_locks.locks.len();
        let mut files = Files::for_spill_area(&db, &large).of_size(txn.buffered_bytes() + held * HELD_BYTES);
        let files = off_thread(move || {
            write_beside(&mut files, &own, at, Kind::Reads, &moved.reads)?;
            write_beside(&mut files, &own, at, Kind::Locks, &moved.locks)?;
            write_buffer(&mut files, &own, &buffer.read(), &moved.of_writes)?;
            Ok(files)
        });
        files.await?.spill().await?;
        let end = txn.buffer.write().spilled();
        large.contents.write().spills.push(end);
        txn.have_moved(&spilled_locks);
        Ok(())
    })
}

/// The transaction's spill area, made when it is requested first.
pub(crate) async fn spill_area_of(txn: &Transaction) -> Result<Arc<Large>> {
    if let Some(large) = txn.large.get() {
        return Ok(large.clone());
    }
    let large = match txn.db.peers.is_gateway() {
        true => Box::pin(distributed::large::begin(txn)).await?,
        false => Box::pin(begin(txn)).await?,
    };
    Ok(txn.large.get_or_init(|| large).clone())
}

async fn begin(txn: &Transaction) -> Result<Arc<Large>> {
    let (db, list) = (&txn.db, &txn.db.participant.large);
    let wants_ranges = db.has_gateways() || list.wants_ranges.get().is_some_and(|wanted| wanted());
    let id = db.backend.next_ts()?.0;
    if !wants_ranges {
        let large = Large::new(id, txn.id, txn.tag(), Layout::Global);
        list.add(large.clone());
        // A gateway joins, and then a move to it looks at the list. So one of the two sees the other.
        if !db.has_gateways() {
            return Ok(large);
        }
        list.remove(id);
    }
    let large = Large::new(id, txn.id, txn.tag(), Layout::InRanges);
    list.add(large.clone());
    distributed::large::notify(db, &large);
    Ok(large)
}

impl TxnDb {
    /// At the meta leader. A transaction that begins to spill while there is no gateway asks `wanted` whether its spill area is to
    /// lie in the ranges of its rows. Otherwise all nodes store it.
    pub fn spill_into_ranges_if(&self, wanted: impl Fn() -> bool + Send + Sync + 'static) {
        self.participant.large.wants_ranges.get_or_init(|| Box::new(wanted));
    }
}

/// Must come between a change of the contents and the entries that it names: all nodes know of them then, and so does the next lease.
pub(crate) async fn announce(db: &TxnDb, large: &Large) -> Result<()> {
    if db.peers.is_gateway() {
        return distributed::large::announce(db, large).await;
    }
    if large.layout == Layout::InRanges {
        distributed::large::notify(db, large);
        record_indexes(db, large).await?;
        distributed::large::flush(db).await;
    }
    Ok(())
}

async fn record_indexes(db: &TxnDb, large: &Large) -> Result<()> {
    loop {
        let indexes = large.contents.read().indexes();
        // From the fence on, this could overwrite the record of the commit. No index is added then.
        let propose = || {
            let mut batch = WriteBatch::new();
            let is_due = *large.phase.lock() == Phase::Open && *large.recorded.lock() != indexes;
            is_due
                .then(|| record::put(&mut batch, large, None))
                .map(|()| db.backend.propose(RANGE.into(), batch))
        };
        let Some(proposed) = large.unless_ended(propose).flatten() else { return Ok(()) };
        match proposed.await {
            Ok(()) => large.recorded.lock().extend(indexes),
            Err(Rejected::Busy | Rejected::Moved) => db.backend.pause(QUEUE_PAUSE).await,
            Err(Rejected::Not(error)) => return Err(error),
            Err(Rejected::Unknown(_)) => return Err(Error::LeadershipLost),
        }
    }
}

fn write_buffer(
    files: &mut Files,
    large: &Large,
    buffer: &Buffer,
    held: &FxHashMap<Key, Hold>,
) -> Result<()> {
    let mut keys = buffer.iter().peekable();
    let mut spill_area_keys = large.writes().keys();
    let mut value = Vec::new();
    while let Some((first, _)) = keys.peek() {
        let index = txn_keys::index_prefix(first).to_vec();
        files.write(&mut |file| {
            while let Some((key, writes)) = keys.next_if(|(key, _)| key.starts_with(&index)) {
                // Newest first: so the spill area's keys ascend.
                for write in writes.iter().rev() {
                    value.clear();
                    spill_area::push_value(&mut value, write, held.get(key).copied());
                    file.add(spill_area_keys.key(key, write.at), &value)?;
                }
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// What is held of keys that are not written lies in the spill area as well.
fn write_beside(
    files: &mut Files,
    large: &Large,
    at: Position,
    kind: Kind,
    held: &[(Key, Hold)],
) -> Result<()> {
    let (mut keys, mut value) = (large.area(kind).keys(), Vec::new());
    let nothing = Write { at, row: None, expect: Expect::Own, key_changes: None };
    files.write(&mut |file| {
        held.iter().try_for_each(|(key, hold)| {
            value.clear();
            spill_area::push_value(&mut value, &nothing, Some(*hold));
            file.add(keys.key(key, at), &value)
        })
    })
}

/// Proposals of range-local entries in order, a few at a time.
pub(crate) struct Pipeline {
    db: Arc<TxnDb>,
    sent: VecDeque<(WriteBatch, BoxFuture<'static, Result<(), Rejected>>)>,
}

impl Pipeline {
    pub(crate) fn new(db: Arc<TxnDb>) -> Pipeline {
        Pipeline { db, sent: VecDeque::new() }
    }

    pub(crate) async fn send(&mut self, batch: WriteBatch) -> Result<()> {
        if self.sent.len() >= PIPELINE {
            self.finish_oldest().await?;
        }
        let proposed = self.db.backend.propose(RANGE.into(), batch.clone());
        self.sent.push_back((batch, proposed));
        Ok(())
    }

    pub(crate) async fn drain(&mut self) -> Result<()> {
        while !self.sent.is_empty() {
            self.finish_oldest().await?;
        }
        Ok(())
    }

    async fn finish_oldest(&mut self) -> Result<()> {
        let Some((batch, proposed)) = self.sent.front_mut() else { return Ok(()) };
        loop {
            match (&mut *proposed).await {
                Ok(()) => break,
                Err(Rejected::Busy | Rejected::Moved) => {
                    self.db.backend.pause(QUEUE_PAUSE).await;
                    *proposed = self.db.backend.propose(RANGE.into(), batch.clone());
                }
                Err(Rejected::Not(error) | Rejected::Unknown(error)) => return Err(error),
            }
        }
        self.sent.pop_front();
        Ok(())
    }
}
