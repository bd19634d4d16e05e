//! A read-only view: a snapshot, and the own writes of a transaction as of one of its statements. `writer`: who wrote
//! what it shows.

mod writer;

pub use writer::Writer;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::RwLock;
use storage::Ts;
use storage::engine::{Direction, ReadMode, Span};
use txn_buffer::{Buffer, Position};

use crate::db::{disk_read, off_thread};
use crate::large::Large;
use crate::pins::Pin;
use crate::reads::ReadSet;
use crate::{Key, Lookup, Result, Scan, Stamp, TxnDb};

/// Reads at one snapshot. Cheap to clone, can be sent to other threads.
#[derive(Clone)]
pub struct ReadView {
    db: Arc<TxnDb>,
    ts: Ts,
    overlay: Option<Overlay>,
    /// Where a SERIALIZABLE transaction remembers what it read.
    reads: Option<Arc<ReadSet>>,
    pin: Option<Arc<Pin>>,
}

/// The writes of a transaction below one position.
#[derive(Clone)]
pub(crate) struct Overlay {
    pub(crate) buffer: Arc<RwLock<Buffer>>,
    pub(crate) limit: Position,
    /// Where writes have been spilled to, perhaps since the view was made.
    pub(crate) large: Arc<OnceLock<Arc<Large>>>,
}

impl Overlay {
    /// From memory only. `None`: not written; `Some(None)`: deleted.
    fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.buffer.read().get(key, self.limit).map(|write| write.row.clone())
    }

    /// What was spilled of a key; reads the engine.
    fn get_spilled(&self, db: &Arc<TxnDb>, key: &[u8]) -> Result<Option<Option<Bytes>>> {
        match self.large.get() {
            Some(large) => Ok(large.read(db, key, self.limit)?.map(|write| write.row)),
            None => Ok(None),
        }
    }

    pub(crate) fn touches(&self, span: &Span) -> bool {
        // The buffer first: what leaves it meanwhile is in the spill area.
        let buffered = !self.buffer.read().page(span, Direction::Forward, None, self.limit, 1).is_empty();
        buffered || self.large.get().is_some_and(|large| large.may_have_written_in(span))
    }

    pub(crate) fn ts_in_place(&self, span: &Span) -> Option<Ts> {
        self.large.get()?.ts_in_place(span, self.limit)
    }

    fn spilled(&self, key: &[u8]) -> bool {
        self.large.get().is_some_and(|large| large.may_have_written(key))
    }
}

impl ReadView {
    pub(crate) fn new(db: Arc<TxnDb>, ts: Ts, overlay: Option<Overlay>) -> ReadView {
        ReadView { pin: Some(Arc::new(db.btree_gc.hold(ts))), db, ts, overlay, reads: None }
    }

    /// About how many keys with a prefix its own transaction has written and still holds in memory.
    pub fn approx_own_keys(&self, prefix: &[u8]) -> usize {
        self.overlay.as_ref().map_or(0, |overlay| overlay.buffer.read().approx_keys(prefix))
    }

    pub(crate) fn recorded(mut self, reads: Option<Arc<ReadSet>>) -> ReadView {
        self.reads = reads;
        self
    }

    pub(crate) fn reads(&self) -> Option<&Arc<ReadSet>> {
        self.reads.as_ref()
    }

    /// Whether the commit of its transaction depends on what is read through it.
    pub fn remembers_reads(&self) -> bool {
        self.reads.is_some()
    }

    fn record(&self, key: &[u8]) {
        if let Some(reads) = &self.reads {
            reads.add_key(key);
        }
    }

    /// The same view, holding the versions that it sees until its last clone is dropped: for statements
    /// that begin to read some of their tables late.
    pub fn pinned(mut self) -> ReadView {
        self.pin = Some(Arc::new(self.db.pins.pin(self.ts)));
        self
    }

    pub fn ts(&self) -> Ts {
        self.ts
    }

    /// Whether a read of a span has to ask another node first.
    pub fn is_remote(&self, span: &Span) -> bool {
        !self.db.is_span_closed(span, self.ts)
    }

    /// Whether this node stores any part of a span. Otherwise each lookup in it takes a round trip.
    pub fn has_replica(&self, span: &Span) -> bool {
        self.db.ranges().has_local_part(span)
    }

    /// Whether the transaction has written to a span. No other node sees such rows.
    pub fn has_own_writes(&self, span: &Span) -> bool {
        self.overlay.as_ref().is_some_and(|overlay| overlay.touches(span))
    }

    /// The keys that the transaction has written in a span. `None`: they are more than `max`, or not all in memory.
    pub fn own_keys(&self, span: &Span, max: usize) -> Option<Vec<Key>> {
        let Some(overlay) = &self.overlay else { return Some(vec![]) };
        // The buffer first: what leaves it meanwhile is in the spill area.
        let writes = overlay.buffer.read().page(span, Direction::Forward, None, overlay.limit, max + 1);
        let is_spilled = overlay.large.get().is_some_and(|large| large.may_have_written_in(span));
        (writes.len() <= max && !is_spilled).then(|| writes.into_iter().map(|(key, _)| key).collect())
    }

    /// Never waits, costs a fraction of a microsecond: reads from own writes and the row cache.
    pub fn get_cached(&self, key: &[u8]) -> Result<Lookup> {
        Ok(self.read_cached(key, Bytes::copy_from_slice))
    }

    /// As `get_cached`, without a copy: `read` may run under a short lock.
    pub fn read_cached<R>(&self, key: &[u8], mut read: impl FnMut(&[u8]) -> R) -> Lookup<R> {
        if let Some(own) = self.overlay.as_ref().and_then(|overlay| overlay.get(key)) {
            return own.map_or(Lookup::Absent, |row| Lookup::Found(read(&row)));
        }
        if self.overlay.as_ref().is_some_and(|overlay| overlay.spilled(key)) {
            return Lookup::Wait;
        }
        self.record(key);
        self.db.read_cached(key, self.ts, read)
    }

    /// A hint that a read of this key would take no more than a lookup in the row cache.
    pub fn is_cached(&self, key: &[u8]) -> bool {
        let is_visible = || self.db.participant.cache.look(txn_keys::hash(key), key, |ts, _| ts <= self.ts);
        self.reads.is_none() && !self.db.peers.is_spread() && is_visible() == Some(true)
    }

    /// The row of a key. Waits for commits in progress and for the disk.
    pub async fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        if let Some(overlay) = &self.overlay {
            if let Some(own) = overlay.get(key) {
                return Ok(own);
            }
            if overlay.spilled(key) {
                let (db, overlay, key) = (self.db.clone(), overlay.clone(), key.to_vec());
                let spilled = disk_read(move || overlay.get_spilled(&db, &key));
                if let Some(own) = spilled.await? {
                    return Ok(own);
                }
            }
        }
        self.record(key);
        Ok(self.db.read(key, self.ts).await?.row)
    }

    /// Brings rows into memory, on a few threads at once. Reads that follow then need not wait for the disk one by one.
    pub async fn load_into_cache(&self, mut keys: Vec<Key>) {
        const MAX_THREADS: usize = 4;
        const MIN_KEYS: usize = 8;
        let is_cached =
            |key: &Key| self.db.participant.cache.look(txn_keys::hash(key), key, |_, _| ()).is_some();
        let may_be_own =
            |key: &Key| self.overlay.as_ref().is_some_and(|it| it.get(key).is_some() || it.spilled(key));
        keys.retain(|key| self.db.ranges().is_local(key) && !is_cached(key) && !may_be_own(key));
        keys.sort_unstable();
        let loads = keys.chunks(keys.len().div_ceil(MAX_THREADS).max(MIN_KEYS)).map(|keys| {
            let (db, keys, ts) = (self.db.clone(), keys.to_vec(), self.ts);
            off_thread(move || {
                keys.iter().try_for_each(|key| {
                    db.read_engine(txn_keys::hash(key), key, ts, ReadMode::Block).map(drop)
                })
            })
        });
        // The read of a row meets the same error again.
        join_all(loads).await;
    }

    /// The rows of several keys, in their order.
    #[cfg(test)]
    pub(crate) async fn get_many(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>> {
        let mut rows = Vec::with_capacity(keys.len());
        for key in keys {
            rows.push(self.get(key).await?);
        }
        Ok(rows)
    }

    /// Scans the half-open `span`. Its bounds are prefixes of keys, whole keys, or a whole key and a
    /// zero byte (just behind that key). The scan holds old versions back until it is dropped.
    pub fn scan(&self, span: Span, direction: Direction) -> Scan {
        Scan::new(self, span, direction)
    }

    /// Names what the span of one index holds in this view: views with the same stamp see the same rows. `None`: the view is
    /// not of the newest state, has writes of its own there, or has to remember what it reads. Waits for commits in progress,
    /// as a scan does.
    pub async fn stamp(&self, span: &Span) -> Option<Stamp> {
        if self.reads.is_some() || self.has_own_writes(span) {
            return None;
        }
        self.scan(span.clone(), Direction::Forward).close_timestamp().await.ok()?;
        let participant = &self.db.participant;
        if participant.large.unresolved(self.ts).iter().any(|large| large.touches(span)) {
            return None;
        }
        self.db.stamp(&participant.changes, span, self.ts)
    }

    pub(crate) fn db(&self) -> &Arc<TxnDb> {
        &self.db
    }

    pub(crate) fn overlay(&self) -> Option<&Overlay> {
        self.overlay.as_ref()
    }
}
