//! Writes in bulk: gathered in runs without order, written as sorted files bypassing the write buffer.
//!
//! Once a `Run` is sorted its owner can look for duplicates. Then the `Load` writes it to the spill area of its transaction,
//! on another thread, while the owner gathers the next one.
//! Others may want the same keys: `Load::bulk_lock` keeps them off before the look for duplicates. For everybody, the transaction
//! itself included, these are the same spilled writes as those of a buffer that ran over (`large`).
//!
//! If the transaction has made the storage itself, the large indexes that come in key order skip the spill area (`large::in_place`).
//! Files of other input would overlap. The move out of the spill area merges those.
//!
//! A transaction that is aborted while a run is being written: the run checks whether its spill area
//! still counts, and proposes its files in the same step (`Large::unless_ended`). The removal of the spill area is proposed after that.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use txn_buffer::run::{Run, RunWrite};
use txn_buffer::{Expect, Position};
use txn_keys::{check_prefix_free, index_prefix, span_of_prefix};

use crate::db::off_thread;
use crate::large::bulk_locks::BulkLock;
use crate::large::files::Files;
use crate::large::spill_area::{Kind, Layout};
use crate::large::{Large, spill, spill_area};
use crate::memory::Share;
use crate::{Error, Key, LockMode, Result, Span, Transaction, TxnDb, WaitPolicy};

/// Bytes of a run that goes through the write buffer if it is the only one.
const FEW_BYTES: usize = 4 << 20;

/// Bytes of the first run. Each one after it may be twice as long, up to what memory allows: writing begins
/// early, and input without order still gives few files.
const FIRST_RUN: usize = 8 << 20;

/// The files of input in key order do not overlap, so its runs grow only to this fraction of what has been written. Short runs
/// reuse their memory, and the statement waits less for the last one.
const ORDERED_RUN_DIVISOR: usize = 16;

/// A file that is written in place stays as it is, so it must not be small: its index has this fraction of a run or more,
const IN_PLACE_DIVISOR: usize = 4;
/// and so many bytes.
const MIN_IN_PLACE_BYTES: usize = 1 << 20;

/// Bytes that a run grows by before the account of open transactions is notified of it.
const STEP: usize = 64 << 10;

/// A load of rows and index entries into one transaction, in sorted runs: `push` until `is_full`, `sort`, `bulk_lock` if
/// others may write the same keys, look for duplicates in `run`, `write`; at the end `finish`. Nothing else may be
/// written meanwhile. Needs a runtime.
pub struct Load {
    run: Run,
    /// In place of `run`, until it is written.
    bulk_lock: Option<BulkLock>,
    /// The run is written at the latest when it has so many bytes.
    max: usize,
    /// Bytes of the runs before it.
    written: usize,
    /// The last key of each index in those runs. `None`: they overlap.
    ends: Option<Vec<Key>>,
    memory: Share,
    /// What `memory` knows of, and what it returned.
    noted: usize,
    full: bool,
    /// Where the runs go, once there has been one.
    large: Option<Arc<Large>>,
    running: Option<JoinHandle<Result<Option<Run>>>>,
    /// A run whose memory can be used again.
    free: Option<Run>,
}

impl Load {
    pub fn new(db: &TxnDb, indexes: usize) -> Load {
        let memory = db.participant.memory.share();
        let (run, max) = (Run::new(indexes), FIRST_RUN);
        let (bulk_lock, large, running, free) = (None, None, None, None);
        Load {
            run,
            bulk_lock,
            max,
            written: 0,
            ends: Some(vec![]),
            memory,
            noted: 0,
            full: false,
            large,
            running,
            free,
        }
    }

    /// Adds a write to an index.
    pub fn push(&mut self, index: usize, write: RunWrite<'_>) {
        debug_assert!(self.bulk_lock.is_none(), "a run that is locked is written next");
        self.run.push(index, write);
    }

    /// Whether the run should be written.
    pub fn is_full(&mut self) -> bool {
        let bytes = self.run.bytes();
        if bytes >= self.noted + STEP {
            self.noted = bytes;
            // Another run of this size is being written, or will be.
            self.full = self.memory.set(2 * bytes) || bytes >= self.max;
        }
        self.full
    }

    /// Sorts the run. Views that are made afterwards show all runs before it.
    pub async fn sort(&mut self) -> Result<()> {
        self.run.sort();
        self.settle().await
    }

    /// Keeps others off the keys of the sorted run that have to be new: whoever holds one is waited for, who wants one will
    /// wait. `last`: `finish` comes next.
    pub async fn bulk_lock(
        &mut self,
        txn: &mut Transaction,
        last: bool,
        timeout: Option<Duration>,
    ) -> Result<()> {
        if last && self.is_small() {
            let keys = self.run.indexes().flat_map(|index| self.run.new_keys(index));
            let keys: Vec<Key> = keys.map(Key::copy_from_slice).collect();
            for (at, key) in keys.iter().enumerate() {
                txn.prefetch_ahead(&keys[at..], LockMode::Update).await?;
                txn.hold(key, LockMode::Update, WaitPolicy::Wait { timeout }).await?;
            }
            txn.end_prefetch();
            return Ok(());
        }
        let large = spill::spill_area_of(txn).await?;
        let run = Arc::new(std::mem::take(&mut self.run));
        self.bulk_lock = Some(BulkLock::acquire(&txn.db, &large, run, timeout).await?);
        Ok(())
    }

    /// What has been pushed since the last write.
    pub fn run(&self) -> &Run {
        self.bulk_lock.as_ref().map_or(&self.run, |lock| &lock.run)
    }

    /// Whether all there is goes through the transaction's buffer.
    fn is_small(&self) -> bool {
        self.large.is_none() && self.run.bytes() <= FEW_BYTES
    }

    /// Writes the run, which is sorted and holds no key twice, in the background.
    pub async fn write(&mut self, txn: &mut Transaction) -> Result<()> {
        self.write_run(txn, false).await
    }

    async fn write_run(&mut self, txn: &mut Transaction, is_last: bool) -> Result<()> {
        let large = match &self.large {
            Some(large) => large.clone(),
            None => {
                txn.check_prefix_free()?;
                // The buffer's writes are taken for newer than those of the spill area: they go there first.
                spill::spill(txn).await?;
                txn.note_write();
                self.large.insert(spill::spill_area_of(txn).await?).clone()
            }
        };
        self.settle().await?;
        self.size_next_run();
        let indexes = self.run().indexes().len();
        let next = self.free.take().unwrap_or_else(|| Run::new(indexes));
        let (gathered, bulk_lock) = (std::mem::replace(&mut self.run, next), self.bulk_lock.take());
        let run = bulk_lock.as_ref().map_or_else(|| Arc::new(gathered), |lock| lock.run.clone());
        let (in_place, spans): (Vec<usize>, Vec<Span>) =
            in_place(txn, &large, &run, is_last).into_iter().unzip();
        let at = txn.buffer.write().spilled_run();
        let end = txn.buffer.read().position();
        large.reaches(end);
        large.contents.write().spills.push(end);
        run.indexes()
            .filter(|index| !in_place.contains(index))
            .for_each(|index| include(&txn.db, &large, &run, index));
        spill::announce(&txn.db, &large).await?;
        let ingest = match spans.is_empty() {
            true => None,
            false => Some(Box::pin(txn.begin_in_place(&large, spans, at)).await?),
        };
        let db = txn.db.clone();
        self.running = Some(tokio::spawn(async move {
            if let Some(ingest) = ingest {
                ingest.store(&run, &in_place).await?;
                let bytes = in_place.iter().map(|index| run.bytes_of(*index) as u64).sum();
                db.participant.metrics.in_place_bytes.add(bytes);
            }
            let (files, run) =
                off_thread(move || Ok((stage(&db, &large, (&run, &in_place), at)?, run))).await?;
            files.spill().await?;
            drop(bulk_lock);
            // Its memory is free unless another load is looking at the bulk lock.
            Ok(Arc::into_inner(run))
        }));
        Ok(())
    }

    /// Writes the last run, sorted as the others, and waits for all of them. Few writes go through the
    /// transaction's buffer, and commit in one round.
    pub async fn finish(mut self, txn: &mut Transaction) -> Result<()> {
        if self.bulk_lock.is_none() && self.is_small() {
            txn.buffer_run(&self.run);
            return Ok(());
        }
        self.write_run(txn, true).await?;
        self.settle().await
    }

    fn size_next_run(&mut self) {
        self.written += self.run().bytes();
        self.ends = self.ends.take().and_then(|ends| ends_behind(self.run(), ends));
        self.max = match self.ends {
            Some(_) => FIRST_RUN.max(self.written / ORDERED_RUN_DIVISOR),
            None => self.max.saturating_mul(2),
        };
        (self.noted, self.full) = (0, false);
    }

    /// Waits until views show all runs that were written.
    pub async fn settle(&mut self) -> Result<()> {
        if let Some(running) = self.running.take() {
            self.free = running.await.map_err(|failed| Error::Cluster(Box::new(failed)))??;
            self.free.iter_mut().for_each(Run::clear);
        }
        Ok(())
    }
}

/// Moves the `ends` of the indexes to the last keys of a sorted run. `None`: it has a key that does not lie behind them.
fn ends_behind(run: &Run, mut ends: Vec<Key>) -> Option<Vec<Key>> {
    ends.resize(run.indexes().len().max(ends.len()), Key::copy_from_slice(&[]));
    for (index, end) in run.indexes().zip(&mut ends) {
        let (Some(first), Some(last)) = (run.index(index).next(), run.index(index).next_back()) else {
            continue;
        };
        if first.key <= &end[..] {
            return None;
        }
        *end = Key::copy_from_slice(last.key);
    }
    Some(ends)
}

/// The indexes of a sorted run that skip the spill area, with the span of their keys.
fn in_place(txn: &Transaction, large: &Large, run: &Run, is_last: bool) -> Vec<(usize, Span)> {
    let is_worth = |index: usize, keys: &Span| {
        let is_large = run.bytes_of(index) >= MIN_IN_PLACE_BYTES.max(run.bytes() / IN_PLACE_DIVISOR);
        let has_begun =
            || large.ts_in_place(&span_of_prefix(index_prefix(&keys.lo)), Position(u64::MAX)).is_some();
        if is_last { is_large || has_begun() } else { is_large && run.came_in_order(index) }
    };
    if txn.new_storages.is_empty() {
        return vec![];
    }
    let indexes = run.indexes().filter_map(|index| Some((index, run.span_of(index)?)));
    indexes.filter(|(index, keys)| is_worth(*index, keys) && txn.may_write_in_place(large, keys)).collect()
}

/// Notes that an index of a sorted run may come to the spill area.
fn include(db: &TxnDb, large: &Large, run: &Run, index: usize) {
    let keys = || run.index(index).map(|write| write.key);
    let Some((first, last)) = keys().next().zip(keys().next_back()) else { return };
    // What lies between the ends of two indexes would not be committed.
    assert_eq!(index_prefix(first), index_prefix(last), "each index of a run has its own number");
    match large.layout {
        Layout::Global => large.include(db, Kind::Writes, [first, last].into_iter()),
        Layout::InRanges => large.include(db, Kind::Writes, keys()),
    }
}

impl TxnDb {
    /// Bytes that a statement should hold beside its transaction's own.
    pub fn run_bytes(&self) -> usize {
        self.limits.buffer_bytes / 2
    }
}

impl Transaction {
    /// Fails if one buffered key is a prefix of another. It walks the whole buffer, so only DDL and loads call it.
    pub fn check_prefix_free(&self) -> Result<()> {
        Ok(check_prefix_free(self.buffer.read().iter().map(|(key, _)| &key[..]))?)
    }

    fn buffer_run(&mut self, run: &Run) {
        for write in run.indexes().flat_map(|index| run.index(index)) {
            let (key, row) = (Key::copy_from_slice(write.key), write.row.to_vec().into());
            match write.unique {
                Some(constraint) => self.insert(key, row, constraint),
                None => self.put(key, row),
            }
        }
    }
}

/// Writes the files of a run, without the indexes that are `in_place`.
fn stage(
    db: &Arc<TxnDb>,
    large: &Arc<Large>,
    (run, in_place): (&Run, &[usize]),
    at: Position,
) -> Result<Files> {
    let bytes = run.bytes() - in_place.iter().map(|index| run.bytes_of(*index)).sum::<usize>();
    let mut files = Files::for_spill_area(db, large).of_size(bytes);
    let mut keys = large.writes().keys();
    let mut value = vec![];
    for mut indexes in run.files() {
        indexes.retain(|index| !in_place.contains(index));
        if indexes.is_empty() {
            continue;
        }
        indexes.iter().try_for_each(|index| check_prefix_free(run.index(*index).map(|write| write.key)))?;
        files.write(&mut |file| {
            indexes.iter().flat_map(|index| run.index(*index)).try_for_each(|write| {
                let expect = match write.unique {
                    Some(constraint) => Expect::Absent { constraint },
                    None => Expect::Any,
                };
                value.clear();
                spill_area::push_row(&mut value, expect, write.row);
                file.add(keys.key(write.key, at), &value)
            })
        })?;
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_in_order_until_one_index_overlaps() {
        let after = |ends: Vec<Key>, keys: &[(usize, &str)]| {
            let mut run = Run::new(0);
            for (index, key) in keys {
                run.push(*index, RunWrite { key: key.as_bytes(), row: b"", unique: None, mark: 0 });
            }
            ends_behind(&run, ends)
        };
        let ends = after(vec![], &[(0, "a"), (0, "c"), (1, "x")]).unwrap();
        let ends = after(ends, &[(0, "d")]).unwrap();
        assert!(after(ends.clone(), &[(0, "e"), (1, "y"), (2, "b")]).is_some());
        assert!(after(ends.clone(), &[(0, "e"), (1, "w"), (1, "y")]).is_none());
        assert!(after(ends, &[(0, "d")]).is_none());
    }
}
