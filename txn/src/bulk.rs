//! Writes in bulk: gathered in runs without order, written as sorted files bypassing the write buffer.
//!
//! A `Run` is an arena of keys and rows, with an entry each, by index. Once it is sorted its owner can look for duplicates;
//! then the `Load` writes it to the spill area of its transaction, on another thread, while the owner gathers the next one.
//! Others may want the same keys: `Load::bulk_lock` keeps them off before the look for duplicates. For everybody, the transaction
//! itself included, these are the same spilled writes as those of a buffer that ran over (`large`).
//!
//! A transaction that is aborted while a run is being written: the run checks whether its spill area
//! still counts, and proposes its files in the same step (`Large::unless_ended`). The removal of the spill area is proposed after that.

mod sort;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use storage::cpu;

use tokio::task::JoinHandle;

use crate::buffer::{Expect, Position};
use crate::db::off_thread;
use crate::key::{check_prefix_free, index_prefix};
use crate::large::bulk_locks::BulkLock;
use crate::large::files::Files;
use crate::large::spill_area::{Kind, Layout};
use crate::large::{Large, spill, spill_area};
use crate::memory::Share;
use crate::{Error, Key, LockMode, Result, Transaction, TxnDb, WaitPolicy};

/// Bytes of a run that goes through the write buffer if it is the only one.
const FEW_BYTES: usize = 4 << 20;

/// Bytes of the first run. Each one after it may be twice as long, up to what memory allows: writing begins
/// early, and input without order still gives few files.
const FIRST_RUN: usize = 8 << 20;

/// Bytes that a run grows by before the account of open transactions is notified of it.
const STEP: usize = 64 << 10;

/// Indexes of a run that is taken for one table's.
const FEW_INDEXES: usize = 32;

/// Writes that are worth a file. Indexes with fewer share one: a run may be of a thousand partitions.
const FILE_WRITES: usize = 16_384;

/// In writes. Those of a sorted run lie all over its arena.
const PREFETCH_DISTANCE: usize = 12;
/// Represents "any key may be written".
const NOT_UNIQUE: u32 = u32::MAX;

/// Keys to be written, with their rows.
#[derive(Default)]
pub struct Run {
    arena: Vec<u8>,
    /// By index, in the caller's numbering.
    entries: Vec<Vec<Entry>>,
    /// Of all indexes.
    writes: usize,
}

#[derive(Clone, Copy)]
struct Entry {
    at: u32,
    key: u32,
    row: u32,
    constraint: u32,
    mark: u64,
}

/// One write of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunWrite<'r> {
    pub key: &'r [u8],
    pub row: &'r [u8],
    /// The constraint that fails if the key exists; `None`: it may.
    pub unique: Option<u32>,
    /// What the caller gave: a line number.
    pub mark: u64,
}

impl Run {
    pub fn new(indexes: usize) -> Run {
        Run { arena: vec![], entries: vec![vec![]; indexes], writes: 0 }
    }

    /// Adds a write to an index, which may be a new one. The run must stay below 4 GiB.
    pub fn push(&mut self, index: usize, write: RunWrite<'_>) {
        if index >= self.entries.len() {
            self.entries.resize_with(index + 1, Vec::new);
        }
        self.writes += 1;
        let at = u32::try_from(self.arena.len()).expect("a run is far smaller than 4 GiB");
        self.arena.extend_from_slice(write.key);
        self.arena.extend_from_slice(write.row);
        self.entries[index].push(Entry {
            at,
            key: write.key.len() as u32,
            row: write.row.len() as u32,
            constraint: write.unique.unwrap_or(NOT_UNIQUE),
            mark: write.mark,
        });
    }

    pub fn is_empty(&self) -> bool {
        self.writes == 0
    }

    /// Memory that the run takes.
    pub fn bytes(&self) -> usize {
        self.arena.len() + self.writes * size_of::<Entry>()
    }

    /// Empties the run and keeps its memory.
    pub fn clear(&mut self) {
        self.arena.clear();
        // Of many tables the next run may fill others: each would keep the room of its fullest.
        match self.entries.len() > FEW_INDEXES {
            true => self.entries.fill_with(Vec::new),
            false => self.entries.iter_mut().for_each(Vec::clear),
        }
        self.writes = 0;
    }

    /// Brings every index into key order; writes of one key stay in the order of their adding.
    pub fn sort(&mut self) {
        let arena = &self.arena;
        let key = |entry: &Entry| &arena[entry.at as usize..][..entry.key as usize];
        for entries in &mut self.entries {
            sort::by_bytes(entries, &key);
        }
    }

    /// The writes of one index.
    pub fn index(&self, index: usize) -> impl DoubleEndedIterator<Item = RunWrite<'_>> + Clone {
        let entries = &self.entries[index];
        entries.iter().enumerate().map(move |(at, entry)| {
            if let Some(soon) = entries.get(at + PREFETCH_DISTANCE) {
                cpu::prefetch(&self.arena[soon.at as usize..]);
                cpu::prefetch(&self.arena[soon.at as usize + soon.key as usize..]);
            }
            let (key, rest) = self.arena[entry.at as usize..].split_at(entry.key as usize);
            RunWrite {
                key,
                row: &rest[..entry.row as usize],
                unique: (entry.constraint != NOT_UNIQUE).then_some(entry.constraint),
                mark: entry.mark,
            }
        })
    }

    pub fn indexes(&self) -> Range<usize> {
        0..self.entries.len()
    }

    /// The indexes of a sorted run that have writes, in key order, by the file that they go to.
    fn files(&self) -> Vec<Vec<usize>> {
        let first = |index| Some((self.index(index).next()?.key, index));
        let mut all: Vec<(&[u8], usize)> = self.indexes().filter_map(first).collect();
        all.sort_unstable();
        let (mut files, mut writes) = (Vec::<Vec<usize>>::new(), 0);
        for (_, index) in all {
            let own = self.entries[index].len();
            writes += own;
            match files.last_mut().filter(|_| writes <= FILE_WRITES) {
                Some(file) => file.push(index),
                None => {
                    files.push(vec![index]);
                    writes = own;
                }
            }
        }
        files
    }

    /// The keys of one index that have to be new.
    pub(crate) fn new_keys(&self, index: usize) -> impl Iterator<Item = &[u8]> {
        self.index(index).filter(|write| write.unique.is_some()).map(|write| write.key)
    }

    /// Whether a sorted run writes the key, as a new one.
    pub(crate) fn makes(&self, key: &[u8]) -> bool {
        let of = |entry: &Entry| &self.arena[entry.at as usize..][..entry.key as usize];
        self.entries.iter().any(|entries| {
            let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return false };
            key >= of(first)
                && key <= of(last)
                && entries
                    .binary_search_by(|entry| of(entry).cmp(key))
                    .is_ok_and(|at| entries[at].constraint != NOT_UNIQUE)
        })
    }
}

/// A load of rows and index entries into one transaction, in sorted runs: `push` until `is_full`, `sort`, `bulk_lock` if
/// others may write the same keys, look for duplicates in `run`, `write`; at the end `finish`. Nothing else may be
/// written meanwhile. Needs a runtime.
pub struct Load {
    run: Run,
    /// In place of `run`, until it is written.
    bulk_lock: Option<BulkLock>,
    /// The run is written at the latest when it has so many bytes.
    max: usize,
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
        Load { run, bulk_lock, max, memory, noted: 0, full: false, large, running, free }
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
        (self.max, self.noted, self.full) = (self.max.saturating_mul(2), 0, false);
        let indexes = self.run().entries.len();
        let next = self.free.take().unwrap_or_else(|| Run::new(indexes));
        let run = Sorted { bulk_lock: self.bulk_lock.take(), run: std::mem::replace(&mut self.run, next) };
        let at = txn.buffer.write().spilled_run();
        for index in run.get().indexes() {
            let mut writes = run.get().index(index);
            let ends = [writes.next(), writes.next_back()].map(|end| end.map(|write| write.key));
            if let [Some(first), Some(last)] = ends {
                // What lies between the ends of two indexes would not be committed.
                assert_eq!(index_prefix(first), index_prefix(last), "each index of a run has its own number");
            }
            match large.layout {
                Layout::Global => large.include(&txn.db, Kind::Writes, ends.into_iter().flatten()),
                Layout::InRanges => {
                    large.include(&txn.db, Kind::Writes, run.get().index(index).map(|write| write.key))
                }
            }
        }
        let end = txn.buffer.read().position();
        large.reaches(end);
        large.contents.write().spills.push(end);
        spill::announce(&txn.db, &large).await?;
        let db = txn.db.clone();
        self.running = Some(tokio::spawn(async move {
            let (files, run) = off_thread(move || Ok((stage(&db, &large, run.get(), at)?, run))).await?;
            files.spill().await?;
            Ok(run.end())
        }));
        Ok(())
    }

    /// Writes the last run, sorted as the others, and waits for all of them. Few writes go through the
    /// transaction's buffer, and commit in one round.
    pub async fn finish(mut self, txn: &mut Transaction) -> Result<()> {
        if self.bulk_lock.is_none() && self.is_small() {
            txn.write_run(&self.run);
            return Ok(());
        }
        self.write(txn).await?;
        self.settle().await
    }

    async fn settle(&mut self) -> Result<()> {
        if let Some(running) = self.running.take() {
            self.free = running.await.map_err(|failed| Error::Cluster(Box::new(failed)))??;
            self.free.iter_mut().for_each(Run::clear);
        }
        Ok(())
    }
}

/// A run in flight, bulk-locked or not.
struct Sorted {
    bulk_lock: Option<BulkLock>,
    run: Run,
}

impl Sorted {
    fn get(&self) -> &Run {
        self.bulk_lock.as_ref().map_or(&self.run, |lock| &lock.run)
    }

    /// The spill area has it; its memory, if that is free.
    fn end(self) -> Option<Run> {
        match self.bulk_lock {
            Some(bulk_lock) => bulk_lock.end(),
            None => Some(self.run),
        }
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

    fn write_run(&mut self, run: &Run) {
        for write in (0..run.entries.len()).flat_map(|index| run.index(index)) {
            let (key, row) = (Key::copy_from_slice(write.key), write.row.to_vec().into());
            match write.unique {
                Some(constraint) => self.insert(key, row, constraint),
                None => self.put(key, row),
            }
        }
    }
}

/// Writes the files of a run.
fn stage(db: &Arc<TxnDb>, large: &Arc<Large>, run: &Run, at: Position) -> Result<Files> {
    run.indexes().try_for_each(|index| check_prefix_free(run.index(index).map(|write| write.key)))?;
    let mut files = Files::for_spill_area(db, large);
    let mut keys = large.writes().keys();
    let mut value = vec![];
    for indexes in run.files() {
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
    fn a_run_gives_its_writes_back_in_key_order() {
        let mut run = Run::new(2);
        for (index, key, mark) in [(0, "b", 1), (1, "y", 1), (0, "a", 2), (1, "x", 2), (0, "b", 3)] {
            let unique = (index == 0).then_some(7);
            run.push(index, RunWrite { key: key.as_bytes(), row: b"row", unique, mark });
        }
        run.sort();
        let marks = |index| run.index(index).map(|write| (write.key[0], write.mark)).collect::<Vec<_>>();
        assert_eq!(marks(0), [(b'a', 2), (b'b', 1), (b'b', 3)]);
        assert_eq!(marks(1), [(b'x', 2), (b'y', 1)]);
        let last = run.index(0).next_back().unwrap();
        assert_eq!(last, RunWrite { key: b"b", row: b"row", unique: Some(7), mark: 3 });
        run.clear();
        assert!(run.is_empty() && run.bytes() == 0);
    }

    #[test]
    fn small_indexes_share_a_file_in_key_order() {
        let mut run = Run::new(0);
        for (index, key, writes) in
            [(0, "c", 1), (1, "b", FILE_WRITES), (3, "e", 2), (4, "a", 1), (5, "d", 1)]
        {
            let write = RunWrite { key: key.as_bytes(), row: b"", unique: None, mark: 0 };
            (0..writes).for_each(|_| run.push(index, write));
        }
        assert_eq!(run.files(), [vec![4], vec![1], vec![0, 5, 3]]);
    }
}
