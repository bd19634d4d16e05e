//! Moves what a transaction holds in memory to its spill area: the write buffer, row locks, and what it requires of keys that
//! it did not write.
//!
//! The spill area is filled by files, one an index and spill: so those of an index that grows at its end do not overlap.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::future::BoxFuture;
use rustc_hash::FxHashMap;
use storage::engine::{Space, WriteBatch};

use super::files::Files;
use super::spill_area::SpillAreaKeys;
use super::{Large, spill_area};
use crate::backend::{QUEUE_PAUSE, Rejected};
use crate::buffer::{Buffer, Expect, Position, Write};
use crate::db::off_thread;
use crate::participant::RANGE;
use crate::transaction::Hold;
use crate::{Key, Result, Transaction, TxnDb, distributed, key};

/// Proposals in flight at once.
const PIPELINE: usize = 4;

/// Spills everything that is buffered. The buffer keeps its writes until the spill area has them, so that views that are read
/// meanwhile miss nothing.
pub(crate) fn spill<'a>(txn: &'a mut Transaction) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let db = txn.db.clone();
        let large = spill_area_of(txn).await?;
        let spilled_locks = Arc::new(txn.spilled_locks());
        let at = {
            let buffer = txn.buffer.read();
            db.participant.metrics.spilled_bytes.add(buffer.bytes() as u64);
            large.include(buffer.iter().map(|(key, _)| key));
            large.include_changes(buffer.iter().map(|(key, _)| key));
            large.include_reads(spilled_locks.reads.iter().map(|(key, _)| key));
            large.include_locks(spilled_locks.locks.iter().map(|(key, _)| key));
            buffer.position()
        };
        large.reaches(Position(at.0 + 1));
        distributed::large::update(&db, &large);
        let (buffer, moved, own) = (txn.buffer.clone(), spilled_locks.clone(), large.clone());
        let mut files = Files::new(&db, Space::Intent);
        let files = off_thread(move || {
            write_beside(&mut files, &own, at, spill_area::READS, &moved.reads)?;
            write_beside(&mut files, &own, at, spill_area::LOCKS, &moved.locks)?;
            write_buffer(&mut files, &own, &buffer.read(), &moved.of_writes)?;
            Ok(files)
        });
        files.await?.load(RANGE.into(), Some(&large)).await?;
        large.spilled_up_to(txn.buffer.write().spilled());
        distributed::large::update(&db, &large);
        txn.have_moved(&spilled_locks);
        Ok(())
    })
}

/// The transaction's spill area, made when it is requested first. Only the meta leader knows of it as locks, and as rows that
/// are committed and not resolved: so it gathers all ranges, and gives none away until the spill area is gone.
pub(crate) async fn spill_area_of(txn: &Transaction) -> Result<Arc<Large>> {
    if let Some(large) = txn.large.get() {
        return Ok(large.clone());
    }
    let large = if txn.db.peers.is_gateway() {
        Large::new(Box::pin(distributed::large::begin(txn)).await?, txn.id, txn.tag())
    } else {
        let _gathered = txn.db.gather().await?;
        let large = Large::new(txn.db.backend.next_ts()?.0, txn.id, txn.tag());
        txn.db.participant.large.add(large.clone());
        large
    };
    Ok(txn.large.get_or_init(|| large).clone())
}

fn write_buffer(
    files: &mut Files,
    large: &Large,
    buffer: &Buffer,
    held: &FxHashMap<Key, Hold>,
) -> Result<()> {
    let mut keys = buffer.iter().peekable();
    let mut spill_area_keys = SpillAreaKeys::new(RANGE, large.id);
    let mut value = Vec::new();
    while let Some((first, _)) = keys.peek() {
        let index = key::index_prefix(first).to_vec();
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

/// What is held of keys that are not written lies in the spill area as well, under a byte that no user's key begins with.
fn write_beside(
    files: &mut Files,
    large: &Large,
    at: Position,
    under: u8,
    held: &[(Key, Hold)],
) -> Result<()> {
    let mut value = Vec::new();
    let nothing = Write { at, row: None, expect: Expect::Own, key_changes: None };
    files.write(&mut |file| {
        held.iter().try_for_each(|(key, hold)| {
            value.clear();
            spill_area::push_value(&mut value, &nothing, Some(*hold));
            file.add(&spill_area::key(RANGE, large.id, &[&[under], &key[..]].concat(), at), &value)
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
