//! The transactions of one node.

use crate::reserved::ReservedReads;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use cluster::latency::Latencies;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{Collected, Direction, Engine as _, Iter as _, ReadMode, Snapshot, Space, Span};
use storage::mvcc;
use txn_keys::Coverage;
use txn_keys::cursor::Cursor;

use crate::backend::Backend;
use crate::change_log::{LsnCounter, Registered, ShardRequests};
use crate::distributed::reads::Closing;
use crate::distributed::{Peers, Role, RoutedBackend, get, resumption};
use crate::gc::{BtreeGc, History, SpanPins};
use crate::injected::Bug;
use crate::large;
use crate::lock::TxnId;
use crate::metrics::TxnMetrics;
use crate::outage::StuckCommits;
use crate::parallel_commit::{self, Resolver};
use crate::participant::cache::Newest;
use crate::participant::changes::{Changes, Stamp};
use crate::participant::inflight::CommitSlot;
use crate::participant::{Participant, decode};
use crate::pins::Pins;
use crate::placer::Placer;
use crate::prepared::Unrestored;
use crate::reserved::span_of;
use crate::samples::Samples;
use crate::{Error, Key, Limits, ReadView, Result, Transaction, TxnOptions};

/// The result of the path that never waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup<R = Bytes> {
    Found(R),
    Absent,
    /// A commit at or below the snapshot is in progress, or the row is not in the cache: call `get`.
    Wait,
}

/// Begins transactions and reads. One per node.
pub struct TxnDb {
    /// Proposes wherever a range is led.
    pub(crate) backend: Arc<dyn Backend>,
    /// Proposes on this node alone.
    pub(crate) local_backend: Arc<dyn Backend>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) participant: Arc<Participant>,
    pub(crate) limits: Limits,
    pub(crate) pins: Pins,
    /// Each lies below the timestamp of an unfinished `Ingest`.
    pub(crate) ingests: Pins,
    pub(crate) span_pins: SpanPins,
    pub(crate) stuck_commits: StuckCommits,
    pub(crate) gc: Mutex<History>,
    pub(crate) btree_gc: BtreeGc,
    next_txn: AtomicU64,
    pub(crate) resolver: Resolver,
    pub(crate) reserved: ReservedReads,
    pub(crate) unrestored: Unrestored,
    pub(crate) samples: Samples,
    pub(crate) placer: Placer,
    pub(crate) shard_requests: ShardRequests,
    pub(crate) registered_shards: Registered,
    pub(crate) lsns: LsnCounter,
}

impl TxnDb {
    #[cfg(test)]
    pub(crate) fn with_backend(
        backend: Arc<dyn Backend>,
        participant: Arc<Participant>,
        limits: Limits,
    ) -> Result<Arc<TxnDb>> {
        cluster::rpc::block_on(TxnDb::with_role(backend, Role::Alone, participant, limits))
    }

    /// Of a node that leads every range now.
    pub(crate) async fn with_role(
        backend: Arc<dyn Backend>,
        role: Role,
        participant: Arc<Participant>,
        limits: Limits,
    ) -> Result<Arc<TxnDb>> {
        let db = TxnDb::unrecovered(backend, role, participant, limits);
        // Every batch of the log is applied: files that none has named are nobody's.
        db.backend.engine().unstage(None)?;
        db.restore_safe_point()?;
        db.load_lsn_limit()?;
        resumption::load(&db)?;
        // In this order: a commit that is rolled back leaves what was there before, also what a large one wrote.
        large::recover::recover(&db)?;
        parallel_commit::recover(&db).await?;
        db.close_gaps().await?;
        Ok(db)
    }

    /// Has not looked at the engine.
    pub(crate) fn unrecovered(
        local_backend: Arc<dyn Backend>,
        role: Role,
        participant: Arc<Participant>,
        limits: Limits,
    ) -> Arc<TxnDb> {
        let (is_alone, peers) = (matches!(role, Role::Alone), Peers::new(role));
        let backend = match is_alone {
            true => local_backend.clone(),
            false => Arc::new(RoutedBackend {
                local: local_backend.clone(),
                peers: peers.clone(),
                participant: participant.clone(),
            }),
        };
        Arc::new(TxnDb {
            next_txn: AtomicU64::new(TxnId::first_of(peers.epoch()).0),
            backend,
            local_backend,
            peers,
            participant,
            limits,
            pins: Pins::default(),
            ingests: Pins::default(),
            span_pins: SpanPins::default(),
            stuck_commits: StuckCommits::default(),
            gc: Mutex::default(),
            btree_gc: BtreeGc::default(),
            resolver: Resolver::default(),
            reserved: ReservedReads::default(),
            unrestored: Unrestored::default(),
            samples: Samples::default(),
            placer: Placer::default(),
            shard_requests: ShardRequests::default(),
            registered_shards: Registered::default(),
            lsns: LsnCounter::default(),
        })
    }

    /// Whether this node has a network, and so may have peers.
    pub fn is_clustered(&self) -> bool {
        self.peers.is_meta_leader() || self.peers.is_gateway()
    }

    /// Whether the meta leader's lease is over, or a gateway's epoch.
    pub fn has_ended(&self) -> bool {
        self.backend.has_ended()
    }

    /// The snapshot of a statement that begins now: at or above every acknowledged commit of the ranges that this node
    /// leads, and after `refresh` of all.
    pub fn snapshot_ts(&self) -> Ts {
        self.participant.snapshot_ts()
    }

    /// A view without own writes: reads of an autocommit statement. It does not hold old versions back,
    /// except while a scan of it is open: it is good for `Limits::gc_ttl`, unless it is `pinned`.
    pub fn view(self: &Arc<Self>, ts: Ts) -> ReadView {
        ReadView::new(self.clone(), ts, None)
    }

    pub fn begin(self: &Arc<Self>, options: TxnOptions) -> Transaction {
        Transaction::new(self.clone(), self.next_id(), options)
    }

    pub(crate) fn next_id(&self) -> TxnId {
        TxnId(self.next_txn.fetch_add(1, Relaxed))
    }

    /// About how many bytes the keys of a span take on disk, old versions included. Costs up to a
    /// millisecond, and a round trip for each range that is not local.
    pub fn approx_bytes(&self, span: &Span) -> Result<u64> {
        self.backend.approx_bytes(span, cluster::spill::Count::Rows)
    }

    /// From which snapshot on a span holds what it holds now, as far as the safe point lets anybody look back. For a caller
    /// that knows of no commit in progress there; reads all of the span.
    pub async fn last_change(self: &Arc<Self>, span: Span) -> Result<Ts> {
        let db = self.clone();
        off_thread(move || {
            // List the large transactions before taking the snapshot: one that is resolved in between is then in the data space.
            let unresolved = db.participant.large.unresolved(Ts::MAX);
            let touching = unresolved.iter().filter(|large| large.touches(&span));
            let mut last = touching.filter_map(|large| large.committed()).max().unwrap_or(Ts::ZERO);
            let snapshot = db.backend.snapshot();
            let mut cursor =
                Cursor::open(&snapshot, &span, Direction::Forward, Ts::MAX, None, ReadMode::Block)?;
            while let Some((_, ts, _)) = cursor.current()? {
                last = last.max(ts);
                cursor.advance()?;
            }
            Ok(last)
        })
        .await
    }

    pub fn metrics(&self) -> TxnMetrics {
        self.participant.metrics.read()
    }

    /// How long the commits took that `metrics` counts.
    pub fn commit_latencies(&self) -> Latencies {
        self.participant.metrics.commit_times.read()
    }

    /// Bytes of the caches and of open transactions. It visits every part of the row cache in turn.
    pub fn held_bytes(&self) -> usize {
        self.participant.memory.held() + self.participant.cache.bytes() + self.participant.scan_cache.bytes()
    }

    /// Rows locked or waited for, transactions that wait, keys of commits in progress.
    pub fn gauges(&self) -> Gauges {
        let participant = &self.participant;
        Gauges {
            locked_keys: participant.locks.key_count(),
            waiting_txns: participant.locks.waiting(),
            inflight_keys: participant.inflight.len(),
            large_txns: participant.large.len(),
            held_bytes: participant.memory.held(),
            gc_safe_point: participant.gc_floor(),
            collected: self.backend.engine().collected(),
        }
    }

    /// Reads the row of a key that a snapshot at `ts` sees, where it lies in memory: in the row cache (then
    /// `read` runs under a short lock), or in the engine. Never waits.
    pub fn read_cached<R>(&self, key: &[u8], ts: Ts, mut read: impl FnMut(&[u8]) -> R) -> Lookup<R> {
        let (hash, generation) = (txn_keys::hash(key), self.peers.generation());
        if self.participant.close_ts_for_key(hash, key, ts).is_some()
            || !self.is_closed(key, ts)
            || self.is_rerouted_since(generation)
            || !self.is_heard(key)
            || self.participant.loaded.hides(key, ts)
        {
            return Lookup::Wait;
        }
        let cached = self.participant.cache.look(hash, key, |written, version| {
            (written <= ts && !self.btree_gc.has_lost(key, ts)).then(|| version.row.map(&mut read))
        });
        let found = match cached.flatten() {
            Some(row) => row,
            None => {
                self.participant.metrics.cache_misses.add(1);
                match self.read_engine(hash, key, ts, ReadMode::CacheOnly) {
                    Ok(newest) => newest.row.as_deref().map(read),
                    // It would wait for the disk, or fails: `read` meets the same again.
                    Err(_) => return Lookup::Wait,
                }
            }
        };
        found.map_or(Lookup::Absent, Lookup::Found)
    }

    /// The version of `key` that a snapshot at `ts` sees; waits for commits and for the disk.
    pub(crate) async fn read(self: &Arc<Self>, key: &[u8], ts: Ts) -> Result<Newest> {
        if self.participant.loaded.hides(key, ts) {
            return Ok(Newest::NEVER);
        }
        if self.peers.has_remote_ranges() && get::is_preferred(self, key, ts) {
            return get::row(self, key, ts).await;
        }
        let hash = txn_keys::hash(key);
        self.close_key(hash, key, ts, None).await?;
        self.read_closed(hash, key, ts).await
    }

    /// Waits until every commit of a key at or below `ts` is decided and applied here. `own` is the commit that has `ts` itself.
    pub(crate) async fn close_key(
        &self,
        hash: u64,
        key: &[u8],
        ts: Ts,
        own: Option<&Arc<CommitSlot>>,
    ) -> Result<()> {
        let (others, mut closing) = (if own.is_some() { ts.prev() } else { ts }, Closing::default());
        let span = || span_of(&Key::copy_from_slice(key));
        loop {
            let generation = self.peers.generation();
            match self.participant.close_ts_for_key(hash, key, ts) {
                Some(commit) if own.is_none_or(|own| !Arc::ptr_eq(&commit, own)) => {
                    self.await_commit(&commit, ts, &|held| held == key).await?;
                }
                _ if !self.is_closed(key, others) && !closing.covers(self, &span(), others) => {
                    self.close_remote(&span(), others, &mut closing).await?
                }
                _ if !self.is_rerouted_since(generation) => return Ok(()),
                _ => {}
            }
        }
    }

    /// The same for a span.
    pub(crate) async fn close_span(&self, span: &Span, ts: Ts, own: Option<&Arc<CommitSlot>>) -> Result<()> {
        let (coverage, others) = (txn_keys::coverage(span), if own.is_some() { ts.prev() } else { ts });
        let mut closing = Closing::default();
        loop {
            let generation = self.peers.generation();
            let mut commits = self.participant.close_ts_for_span(span, coverage, ts);
            commits.retain(|commit| own.is_none_or(|own| !Arc::ptr_eq(commit, own)));
            if commits.is_empty() {
                match self.is_span_closed(span, others) || closing.covers(self, span, others) {
                    true if !self.is_rerouted_since(generation) => return Ok(()),
                    true => {}
                    false => self.close_remote(span, others, &mut closing).await?,
                }
            }
            for commit in commits {
                self.await_commit(&commit, ts, &|held| span.contains(held)).await?;
            }
        }
    }

    /// The newest committed version of `key`, after every commit of it that is in progress now.
    pub(crate) async fn read_newest(self: &Arc<Self>, key: &[u8]) -> Result<Newest> {
        loop {
            if let Some(commit) = self.participant.inflight.holder(key)
                && commit.ts().is_some()
            {
                self.await_commit(&commit, Ts::MAX, &|held| held == key).await?;
            }
            while let Some(large) = self.participant.large.blocker(key, Ts::MAX) {
                self.await_commit(&large.slot, Ts::MAX, &|held| held == key).await?;
            }
            if self.leads_key(key) {
                let newest = self.read_closed(txn_keys::hash(key), key, Ts::MAX).await?;
                if !self.peers.is_spread() || self.is_decided(key, newest.ts) && self.leads_key(key) {
                    return Ok(newest);
                }
            } else if let Some(newest) = Box::pin(self.read_remote(key)).await? {
                return Ok(newest);
            }
        }
    }

    /// Whether a version that was just read counts. Its range may have arrived meanwhile, with the latch of an undecided part.
    /// The caller checks afterwards that it has not left, without that latch.
    fn is_decided(&self, key: &[u8], ts: Ts) -> bool {
        self.participant.inflight.holder(key).is_none_or(|commit| commit.ts() != Some(ts) || commit.is_done())
    }

    /// As `read_newest`, but without a message: of a range that is led elsewhere, whatever this node has applied.
    pub(crate) async fn guess_newest(self: &Arc<Self>, key: &[u8]) -> Result<Newest> {
        match self.leads_key(key) {
            true => self.read_newest(key).await,
            false => Box::pin(self.read_closed(txn_keys::hash(key), key, Ts::MAX)).await,
        }
    }

    /// Whether the participant hears of every write of a key, so that what it remembers of it holds. The meta leader hears of its
    /// own proposals without a replica, and forgets the keys of a range when it recalls it.
    fn is_heard(&self, key: &[u8]) -> bool {
        self.backend.ranges().is_local(key) || self.peers.is_meta_leader() && self.leads_key(key)
    }

    /// Names what the index of a span holds for a snapshot that is closed there. `None`: it has changed since, or may have.
    pub(crate) fn stamp(&self, changes: &Changes, span: &Span, ts: Ts) -> Option<Stamp> {
        self.backend.ranges().is_span_local(span).then(|| changes.stamp(txn_keys::coverage(span), ts))?
    }

    /// Bounds the timestamps of the versions that the participant has not heard of. For one caller at a time.
    pub(crate) async fn close_gaps(&self) -> Result<()> {
        let all =
            [&self.participant.changes, &self.participant.breaks].map(|changes| (changes, changes.gaps()));
        if all.iter().any(|(_, gaps)| *gaps > 0) {
            let ts = Box::pin(self.issue_ts()).await?;
            self.observe(ts);
            all.into_iter().for_each(|(changes, gaps)| changes.close_gaps(gaps, ts));
        }
        Ok(())
    }

    /// Whether nobody can have changed a key since a snapshot that saw it; the caller has locked it. `false` says
    /// nothing.
    pub(crate) fn is_unchanged(&self, key: &[u8], since: Ts) -> bool {
        let index = Coverage::Index(txn_keys::hash(txn_keys::index_prefix(key)));
        // In this order: a commit is noted before it leaves the map.
        self.participant.inflight.holder(key).is_none()
            && self.leads_key(key)
            && self.participant.changes.stamp(index, since).is_some()
    }

    /// As `read`, for a caller that has closed its timestamp for the key, or holds its latch.
    pub(crate) async fn read_closed(self: &Arc<Self>, hash: u64, key: &[u8], ts: Ts) -> Result<Newest> {
        if self.is_heard(key)
            && let Some(newest) = self.participant.cache.get(hash, key)
            && newest.ts <= ts
            && !self.btree_gc.has_lost(key, ts)
        {
            return Ok(newest);
        }
        if storage::key::is_unlogged(key) && self.is_new(key)? {
            return Ok(Newest::NEVER);
        }
        self.participant.metrics.cache_misses.add(1);
        match self.read_engine(hash, key, ts, ReadMode::CacheOnly) {
            Err(Error::Storage(storage::Error::WouldBlock)) => {
                let (db, key) = (self.clone(), key.to_vec());
                disk_read(move || db.read_engine(hash, &key, ts, ReadMode::Block)).await
            }
            result => result,
        }
    }

    /// Whether `read_closed` would find a version in the row cache that passes a test of its timestamp and of whether it has a row.
    /// It does not copy the row.
    pub(crate) fn is_cached_as(&self, hash: u64, key: &[u8], ts: Ts, is: impl Fn(Ts, bool) -> bool) -> bool {
        let passes = |at: Ts, version: mvcc::Version<'_>| at <= ts && is(at, version.row.is_some());
        self.is_heard(key)
            && self.participant.cache.look(hash, key, passes) == Some(true)
            && !self.btree_gc.has_lost(key, ts)
    }

    /// Whether a key of a temporary table lies behind all that its index has; `false` says nothing. For a caller that has
    /// closed its timestamp for the key, or holds its latch.
    fn is_new(&self, key: &[u8]) -> Result<bool> {
        let ends = &self.participant.ends;
        if let Some(behind) = ends.is_behind(key) {
            return Ok(behind);
        }
        let since = ends.now();
        if self.participant.large.len() > 0 {
            return Ok(false);
        }
        let index = txn_keys::index_prefix(key);
        let span = txn_keys::span_of_prefix(index);
        let mut iter = self.backend.snapshot().iter(Space::Data, &span, ReadMode::CacheOnly)?;
        let end = match iter.seek_lt(&span.hi) {
            Ok(true) => mvcc::split(iter.key())?.0,
            Ok(false) => index,
            Err(storage::Error::WouldBlock) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        ends.learn(since, index, end);
        Ok(key > end)
    }

    /// Reads the engine, and remembers the key's newest version.
    pub(crate) fn read_engine(&self, hash: u64, key: &[u8], ts: Ts, mode: ReadMode) -> Result<Newest> {
        let ticket = self.participant.cache.ticket(hash);
        // List the large transactions before taking the snapshot: one that is resolved in between is then in the data space.
        let mut unresolved = self.participant.large.unresolved(Ts::MAX);
        unresolved.retain(|_| !self.participant.injected.has(Bug::LargeUnseen));
        let snapshot = self.backend.snapshot();
        let read = |at| {
            let newest = match snapshot.get_le_ts(key, at, mode)? {
                Some((ts, value)) => decode(ts, value)?,
                None => Newest::NEVER,
            };
            large::newest(&unresolved, &snapshot, (key, at), mode, newest)
        };
        let newest = read(Ts::MAX)?;
        self.participant.cache.fill(hash, key, ticket, &newest);
        let seen = if newest.ts <= ts { newest } else { read(ts)? };
        self.check_age(ts)?;
        if self.btree_gc.has_lost(key, ts) { Err(Error::TooOldForBtree) } else { Ok(seen) }
    }

    /// Fails if versions that a snapshot at `ts` needs may have been removed before now, or if the engine has become
    /// another leader's.
    pub(crate) fn check_age(&self, ts: Ts) -> Result<()> {
        if self.backend.has_ended() && self.stale_ts() != Some(ts) {
            return Err(Error::LeadershipLost);
        }
        if ts < self.participant.gc_floor() { Err(Error::SnapshotTooOld) } else { Ok(()) }
    }

    /// Waits until a commit has ended for the `wanted` keys, or is known to lie above `ts`. Fails if that needs an unavailable range.
    pub(crate) async fn await_commit(
        &self,
        commit: &Arc<CommitSlot>,
        ts: Ts,
        wanted: &(dyn Fn(&[u8]) -> bool + Sync),
    ) -> Result<()> {
        self.participant.metrics.read_waits.add(1);
        self.await_release(commit, &|| commit.matters_at(ts), wanted).await
    }
}

/// Numbers that rise and fall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gauges {
    pub locked_keys: usize,
    pub waiting_txns: usize,
    pub inflight_keys: usize,
    /// Large transactions that are open, or committed and not resolved.
    pub large_txns: usize,
    /// Bytes that open transactions hold in memory.
    pub held_bytes: usize,
    /// Snapshots below it cannot be read any more.
    pub gc_safe_point: Ts,
    /// Old versions removed since the start.
    pub collected: Collected,
}

/// As `off_thread`, for a short read. A thread that may block does it itself, which saves waking three others.
pub(crate) async fn disk_read<T: Send + 'static>(
    f: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    if ReadMode::of_thread() == ReadMode::Block { f() } else { off_thread(f).await }
}

/// Runs work that may wait for the disk away from the threads of the network. Without a runtime (a
/// thread of its own drives the future) it runs here.
pub(crate) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    match tokio::runtime::Handle::try_current() {
        Ok(runtime) => match runtime.spawn_blocking(work).await {
            Ok(result) => result,
            Err(failed) => Err(Error::Cluster(Box::new(failed))),
        },
        Err(_) => work(),
    }
}
