//! Runs of a load that go straight to the data space, and so are written once.
//!
//! Storage that a transaction has made for a table is known to nobody else before it commits. So a run for it is stored like that
//! of a backfill (`crate::ingest`), as versions at a timestamp of its own:
//!
//! | Who | Why it finds the right rows |
//! |---|---|
//! | the transaction | A view reads the storage at the timestamp of the last run below its position. |
//! | a snapshot from before the commit | It may learn of the storage from a newer catalog, and `LoadedStorage` hides the rows then. |
//! | backups and the archive | They take the runs as they come, after a record that marks the storage as unfinished. |
//!
//! The commit deletes that record. A rollback erases the storage, and after a crash the collector of the layer above finds the record.
//!
//! A run cannot be taken back, so no savepoint may lie between the making of the storage and the run. Above READ COMMITTED, the
//! transaction's later writes would conflict with its runs. In both cases the run is spilled, as it is in a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::RwLock;
use storage::Ts;
use storage::engine::{AnySnapshot, ReadMode, Snapshot as _, Span};
use txn_buffer::{Expect, Position, Write};

use super::Large;
use super::contents::Extent;
use super::spill_area::Layout;
use crate::participant::decode;
use crate::view::Overlay;
use crate::{Ingest, Key, Result, Transaction, TxnDb, TxnOptions};

/// The keys of a table that a transaction has just created, truncated or begun to rewrite.
#[derive(Clone)]
pub struct NewStorage {
    pub span: Span,
    /// The key of the record that marks it as unfinished. Its row is the end of the span.
    pub record: Key,
}

/// What one transaction has written in place.
#[derive(Default)]
pub(crate) struct InPlace {
    /// Each with the position of its first run.
    storages: Vec<(Span, Position)>,
    pub(super) extent: Extent,
    /// Ascending in both.
    runs: Vec<(Position, Ts)>,
}

impl InPlace {
    /// The timestamp of the last run below a position.
    fn ts_below(&self, limit: Position) -> Option<Ts> {
        self.runs[..self.runs.partition_point(|(at, _)| *at < limit)].last().map(|(_, ts)| *ts)
    }

    /// The write of a key below a position.
    pub(super) fn get(&self, snapshot: &AnySnapshot, key: &[u8], limit: Position) -> Result<Option<Write>> {
        let Some(ts) = self.ts_below(limit).filter(|_| self.extent.contains(key)) else { return Ok(None) };
        let Some((ts, value)) = snapshot.get_le_ts(key, ts, ReadMode::Block)? else { return Ok(None) };
        let (at, _) = self.runs[self.runs.partition_point(|(_, run)| *run < ts)];
        Ok(Some(Write { at, row: decode(ts, value)?.row, expect: Expect::Any, key_changes: None }))
    }
}

impl Large {
    /// The timestamp at which its view below `limit` has to scan a span, if that has runs in place.
    pub(crate) fn ts_in_place(&self, span: &Span, limit: Position) -> Option<Ts> {
        let in_place = self.in_place.read();
        in_place.ts_below(limit).filter(|_| in_place.extent.meets(span))
    }

    /// Whether a key lies in storage with runs in place. All versions there are its own, so no read of them needs validation.
    pub(super) fn is_only_writer_of(&self, key: &[u8]) -> bool {
        self.in_place.read().storages.iter().any(|(span, _)| span.contains(key))
    }

    /// The storages that have runs in place, and whether a commit of the transaction keeps each.
    pub(crate) fn storages(&self) -> Vec<(Span, bool)> {
        self.in_place.read().storages.iter().map(|(span, at)| (span.clone(), self.keeps(*at))).collect()
    }
}

impl Transaction {
    /// Declares that no other transaction can know of a storage until this one commits. Loads may then fill it in place.
    pub fn note_new_storage(&mut self, storage: NewStorage) {
        if self.db.backend.loads_files() {
            self.new_storages.push(storage);
        }
    }

    /// Whether the statement's snapshot is too old for a committed version. One that was written in place is older than its commit.
    pub fn is_after_snapshot(&self, key: &[u8], version: Ts) -> bool {
        version > self.statement_ts() || self.db.participant.loaded.hides(key, self.statement_ts())
    }

    /// Whether a run of keys from one index may be written in place.
    pub(crate) fn may_write_in_place(&self, large: &Large, keys: &Span) -> bool {
        // What it has written there would hide the run.
        let own =
            Overlay { buffer: self.buffer.clone(), limit: Position(u64::MAX), large: self.large.clone() };
        !self.isolation().keeps_snapshot()
            && large.layout == Layout::Global
            && self.storage_since_savepoint(&keys.lo).is_some()
            && !own.touches(keys)
    }

    /// Prepares a run at the position `at`, with keys in these spans, each of which `may_write_in_place`.
    pub(crate) async fn begin_in_place(
        &mut self,
        large: &Arc<Large>,
        spans: Vec<Span>,
        at: Position,
    ) -> Result<Ingest> {
        let mut records = self.db.begin(TxnOptions::default());
        for keys in &spans {
            let mut in_place = large.in_place.write();
            if in_place.storages.iter().all(|(span, _)| !span.contains(&keys.lo)) {
                let storage = self.storage_since_savepoint(&keys.lo).expect("the caller has checked it");
                let NewStorage { span, record } = storage.clone();
                // From here on the safe point stays below the record, which tells the collector that the load is alive.
                self.require_alive(record.clone());
                self.delete(record.clone());
                records.put_own(record, span.hi.clone().into());
                in_place.storages.push((span, at));
            }
        }
        records.commit().await?;
        let ingest = self.db.begin_ingest()?.owned_by(large);
        let mut in_place = large.in_place.write();
        in_place.runs.push((at, ingest.view().ts()));
        for keys in spans {
            let index = txn_keys::span_of_prefix(txn_keys::index_prefix(&keys.lo));
            in_place.extent.add(keys, &index);
        }
        Ok(ingest)
    }
}

impl TxnDb {
    /// The storage that open transactions are filling in place.
    pub fn unfinished_storage(&self) -> Vec<Span> {
        let open = self.participant.large.all().into_iter().filter(|large| !large.slot.is_done());
        open.flat_map(|large| large.storages()).map(|(span, _)| span).collect()
    }
}

/// Storage that was filled in place, with the timestamp of its commit. For a snapshot from before that, it is empty.
#[derive(Default)]
pub(crate) struct LoadedStorage {
    newest: AtomicU64,
    by_first_key: RwLock<BTreeMap<Vec<u8>, (Span, Ts)>>,
}

impl LoadedStorage {
    /// Adds the storages of a commit, and forgets those that no snapshot from `gc_floor` on is too old for.
    pub(crate) fn add(&self, large: &Large, ts: Ts, gc_floor: Ts) {
        for (span, _) in large.storages() {
            self.by_first_key.write().insert(span.lo.clone(), (span, ts));
            self.newest.fetch_max(ts.0, SeqCst);
        }
        self.by_first_key.write().retain(|_, (_, committed)| *committed > gc_floor);
    }

    /// Whether a snapshot must find no committed row in the storage that has `key`.
    #[inline]
    pub(crate) fn hides(&self, key: &[u8], ts: Ts) -> bool {
        ts.0 < self.newest.load(SeqCst) && self.committed(key).is_some_and(|committed| ts < committed)
    }

    #[cold]
    fn committed(&self, key: &[u8]) -> Option<Ts> {
        use std::ops::Bound::{Included, Unbounded};
        let all = self.by_first_key.read();
        let (_, (span, ts)) = all.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        span.contains(key).then_some(*ts)
    }
}
