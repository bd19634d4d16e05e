//! Reads the log's transactions in LSN order, on any node. Entries never change, so each step takes a new snapshot, and a reader
//! holds back no garbage collection.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures::future::select;
use futures::{StreamExt, TryStreamExt, stream};
use storage::engine::batch::get_varint;
use storage::engine::{Direction, Span};
use tokio::sync::watch;

use super::format::{Head, last_number, malformed, read_head};
use super::shards::{self, CONCURRENT_SCANS};
use super::{LoggedCommit, Lsn, registry};
use crate::injected::Bug;
use crate::{Error, KvBlock, ReadView, Result, TxnDb};

/// What one step reads of all shards together, and at least of each.
const PAGE_BYTES: usize = 1 << 20;
const MIN_SHARD_BYTES: usize = 16 << 10;
/// A reader that keeps up with a busy log lets commits gather for so long.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);
/// A node hears nothing of the shards that it does not store. It polls them, less often with each time that they had nothing.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);
const MAX_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeEvent {
    Begin(LoggedCommit),
    Change { lsn: Lsn, data: Bytes },
    Commit(LoggedCommit),
}

/// A position in the change log of one database.
pub struct ChangeReader {
    db: Arc<TxnDb>,
    database: u32,
    frontier: Lsn,
    /// The transactions between the frontier and this LSN are in the queue.
    scanned: Lsn,
    queue: VecDeque<Queued>,
    /// The last scan has found heads, and reached the end of the log.
    is_keeping_up: bool,
    /// Scans in a row that have found nothing.
    idle_scans: u32,
    appended: watch::Receiver<()>,
}

/// A transaction that has not been returned whole.
struct Queued {
    commit: LoggedCommit,
    head: Head,
    tail: Bytes,
    next_chunk: u64,
    next_change: u64,
    next_lsn: Lsn,
    /// What has been read of the list, and not returned.
    bytes: BytesMut,
}

/// Heads by their LSNs, or chunks by their numbers.
struct Entries {
    values: BTreeMap<u64, Bytes>,
    /// Entries above this one have not been read. `None`: there are no more.
    cut: Option<u64>,
}

impl TxnDb {
    /// A reader of the transactions whose `commit_lsn` is at or above an LSN.
    pub fn read_changes(self: &Arc<Self>, database: u32, after: Lsn) -> ChangeReader {
        ChangeReader {
            db: self.clone(),
            database,
            frontier: after,
            scanned: after,
            queue: VecDeque::new(),
            is_keeping_up: false,
            idle_scans: 0,
            appended: self.participant.log_appended.subscribe(),
        }
    }
}

impl ChangeReader {
    /// Every transaction that ends at or below it has been returned whole.
    pub fn frontier(&self) -> Lsn {
        self.frontier
    }

    /// The next events: about 1 MiB, or one larger change. A page is empty when all commits that were acknowledged before the call
    /// have been returned. A call that fails or is cancelled loses nothing.
    pub async fn next_page(&mut self) -> Result<Vec<ChangeEvent>> {
        let (mut events, mut is_at_end) = (vec![], false);
        while events.is_empty() && !(is_at_end && self.queue.is_empty()) {
            match self.queue.front() {
                None => is_at_end = self.read_heads().await?,
                Some(first) if first.next_chunk < first.head.chunks => self.read_chunks().await?,
                Some(_) => return Err(malformed()),
            }
            while let Some(whole) = self.queue.pop_front_if(|first| first.emit(&mut events)) {
                self.frontier = whole.commit.end_lsn();
            }
            if self.queue.is_empty() {
                self.frontier = self.scanned;
            }
        }
        Ok(events)
    }

    /// After an empty page: returns when there may be more, and after a second at the latest.
    pub async fn wait(&self) {
        let is_local = cluster::keys::change_log().iter().all(|span| self.db.ranges().is_span_local(span));
        let timeout = match is_local || !self.db.peers.has_remote_ranges() {
            true => MAX_WAIT,
            false => MAX_POLL_INTERVAL.min(BATCH_INTERVAL * self.idle_scans),
        };
        let mut appended = self.appended.clone();
        select(pin!(appended.changed()), self.db.backend.pause(timeout)).await;
    }

    /// Fills the queue, and returns whether that has reached the end of the log.
    async fn read_heads(&mut self) -> Result<bool> {
        if std::mem::take(&mut self.is_keeping_up) {
            self.db.backend.pause(BATCH_INTERVAL).await;
        }
        self.appended.mark_unchanged();
        let end = self.db.log_end().await?;
        let view = self.db.view(end.ts).pinned();
        let Entries { values, cut } = self.next_heads(&view).await?;
        self.queue =
            values.iter().map(|(lsn, value)| Queued::new(Lsn(*lsn), value)).collect::<Result<_>>()?;
        self.queue.retain(|it| it.head.database == self.database && it.commit.commit_lsn() >= self.frontier);
        self.scanned = cut.map_or(end.lsn, Lsn).max(self.scanned);
        self.is_keeping_up = cut.is_none() && !values.is_empty();
        self.idle_scans = if values.is_empty() { self.idle_scans.saturating_add(1) } else { 0 };
        Ok(cut.is_none())
    }

    /// Reads all shards, or during an outage those that the database has used.
    async fn next_heads(&self, view: &ReadView) -> Result<Entries> {
        let [_, all] = cluster::keys::change_log();
        if !self.db.unavailable_spans().meets(&all) {
            match self.heads_in(view, vec![all.clone()]).await {
                Err(error) if error.is_unavailable() => {}
                read => return read,
            }
        }
        let used = registry::shards_of(view, self.database, self.scanned).await?;
        let used = used.filter(|_| !self.db.participant.injected.has(Bug::StreamsWaitForLostRanges));
        let spans = used.map_or(vec![all], |used| used.into_iter().map(|shard| shard.span()).collect());
        self.heads_in(view, spans).await
    }

    async fn heads_in(&self, view: &ReadView, spans: Vec<Span>) -> Result<Entries> {
        let shards = shards::close(view, &spans).await?;
        self.read(view, shards.iter().map(|shard| shard.heads_after(self.scanned)).collect()).await
    }

    /// Reads on in the list of the first transaction.
    async fn read_chunks(&mut self) -> Result<()> {
        let (view, Queued { head, next_chunk, .. }) = (self.db.log_view().await?, &self.queue[0]);
        let spans = Vec::from_iter(head.shards.iter().map(|shard| shard.chunks(head.list, *next_chunk)));
        let chunks = self.read(&view, spans).await?.values;
        let first = &mut self.queue[0];
        let end = first.next_chunk + chunks.len() as u64;
        if chunks.is_empty() || !chunks.keys().copied().eq(first.next_chunk..end) {
            return Err(malformed());
        }
        chunks.values().for_each(|chunk| first.bytes.extend_from_slice(chunk));
        first.next_chunk = end;
        Ok(())
    }

    /// Merges the first entries of some spans, as far as all of them have been read.
    async fn read(&self, view: &ReadView, spans: Vec<Span>) -> Result<Entries> {
        let max_bytes = MIN_SHARD_BYTES.max(PAGE_BYTES / spans.len().max(1));
        let scans = Vec::from_iter(spans.into_iter().map(|span| scan(view, span, max_bytes)));
        let parts: Vec<Entries> = stream::iter(scans).buffered(CONCURRENT_SCANS).try_collect().await?;
        // After the scans, because trimming stores its LSN before it removes anything.
        if self.db.trimmed_lsn().await? > self.frontier {
            return Err(Error::ChangesTrimmed);
        }
        let cut = parts.iter().filter_map(|part| part.cut).min();
        let values = parts.into_iter().flat_map(|part| part.values);
        Ok(Entries { values: values.filter(|(at, _)| cut.is_none_or(|cut| *at <= cut)).collect(), cut })
    }
}

async fn scan(view: &ReadView, span: Span, max_bytes: usize) -> Result<Entries> {
    let (mut scan, mut block) = (view.scan(span, Direction::Forward), KvBlock::new());
    let (mut values, mut bytes) = (BTreeMap::new(), 0);
    while bytes < max_bytes && scan.next_block(usize::MAX, max_bytes - bytes, &mut block).await? {
        bytes += block.bytes();
        for (key, value) in block.iter() {
            values.insert(last_number(key)?, Bytes::copy_from_slice(value));
        }
    }
    Ok(Entries { cut: values.keys().next_back().copied().filter(|_| bytes >= max_bytes), values })
}

impl Queued {
    fn new(end: Lsn, value: &Bytes) -> Result<Queued> {
        let (commit, head, tail) = read_head(end, value)?;
        let (tail, next_lsn) = (value.slice_ref(tail), commit.first_lsn());
        Ok(Queued { commit, head, tail, next_chunk: 0, next_change: 0, next_lsn, bytes: BytesMut::new() })
    }

    /// Appends the events that have been read, and returns whether the commit is among them.
    fn emit(&mut self, events: &mut Vec<ChangeEvent>) -> bool {
        let commit = self.commit;
        if self.next_chunk == self.head.chunks {
            self.bytes.extend_from_slice(&std::mem::take(&mut self.tail));
        }
        while let Some(data) = self.take_change() {
            events.extend((self.next_change == 0).then_some(ChangeEvent::Begin(commit)));
            let lsn = self.next_lsn;
            self.next_lsn = commit.lsn_after(lsn, data.len());
            debug_assert!(
                self.next_lsn <= commit.commit_lsn(),
                "a change lies within its transaction's LSNs"
            );
            events.push(ChangeEvent::Change { lsn, data });
            self.next_change += 1;
        }
        let is_whole = self.next_change == commit.changes && self.bytes.is_empty();
        events.extend(is_whole.then_some(ChangeEvent::Commit(commit)));
        is_whole
    }

    fn take_change(&mut self) -> Option<Bytes> {
        let mut rest = &self.bytes[..];
        let length = usize::try_from(get_varint(&mut rest)?).ok().filter(|length| *length <= rest.len())?;
        let prefix = self.bytes.len() - rest.len();
        self.bytes.advance(prefix);
        Some(self.bytes.split_to(length).freeze())
    }
}
