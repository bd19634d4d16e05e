//! New timestamps for a gateway, in batches.
//!
//! A lone request leaves at once. Those that come while it is in flight share the next one. Nobody joins a request that has left,
//! and no timestamp is kept for later: each must be issued after its commit has latched its keys.

use std::sync::Arc;
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Closed, Timestamp};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::Span;
use tokio::sync::oneshot;

use super::{reads, wire};
use crate::commit::Work;
use crate::injected::Bug;
use crate::reserved::span_of;
use crate::{Isolation, Result, TxnDb};

const MAX_BATCH: usize = 1024;
/// Each commit of a batch gets as many LSNs as the largest. One that needs more than this asks alone.
const MAX_BATCHED_LSNS: u64 = 256;
/// Requests to a meta leader that has never answered faster are not batched: the wait would cost more than it saves.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct OracleClient(Mutex<State>);

#[derive(Default)]
struct State {
    is_near: bool,
    is_in_flight: bool,
    /// The newest timestamp that was issued while a prepared transaction had reserved its reads.
    reserved_at: Ts,
    queue: Vec<Queued>,
}

/// The spans that a commit wants closed, its reserved LSNs, and where its timestamp goes.
type Queued = (Vec<Span>, u64, oneshot::Sender<Ts>);

/// The turn of the lone request. Its end, or its cancellation, starts the batches.
struct Turn<'d>(&'d Arc<TxnDb>);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if let Some((batch, channel)) = self.0.peers.oracle.next_batch().zip(self.0.meta_leader()) {
            channel.spawn(send_batches(self.0.clone(), batch));
        }
    }
}

impl OracleClient {
    /// The next meta leader may be in another region.
    pub(super) fn forget_distance(&self) {
        self.0.lock().is_near = false;
    }
    fn next_batch(&self) -> Option<Vec<Queued>> {
        let mut state = self.0.lock();
        let count = state.queue.len().min(MAX_BATCH);
        state.is_in_flight = count > 0;
        (count > 0).then(|| state.queue.drain(..count).collect())
    }
}

impl TxnDb {
    /// A timestamp for a commit that holds its latches. The answer usually closes what it has read of the catalog.
    pub(crate) async fn commit_timestamp(self: &Arc<Self>, work: &Work) -> Result<Ts> {
        let reserved = work.reserved_lsns()?;
        if !self.peers.is_gateway() {
            return self.reserved.admit(
                work.isolation,
                || work.spans_written(),
                || self.backend.next_ts_reserving(reserved),
            );
        }
        let ts = self.batched_timestamp(work, reserved).await?;
        let is_admitted =
            work.isolation != Isolation::Serializable || ts > self.peers.oracle.0.lock().reserved_at;
        if is_admitted || self.participant.injected.has(Bug::ReservedReadsUnchecked) {
            return Ok(ts);
        }
        let serializable_writes = work.keys.iter().map(|key| wire::bytes(key)).collect();
        let request = Timestamp { serializable_writes, ..request(&[], 1, reserved) };
        Box::pin(fetch(self, request)).await?.pop().ok_or_else(wire::malformed)
    }

    async fn batched_timestamp(self: &Arc<Self>, work: &Work, reserved: u64) -> Result<Ts> {
        let spans = self.unleased_at_meta_leader(work.required.iter().map(|(key, _)| key));
        let (queued, _turn) = {
            let mut state = self.peers.oracle.0.lock();
            if !state.is_near || reserved > MAX_BATCHED_LSNS {
                (None, None)
            } else if std::mem::replace(&mut state.is_in_flight, true) {
                let (sender, queued) = oneshot::channel();
                state.queue.push((spans.clone(), reserved, sender));
                (Some(queued), None)
            } else {
                (None, Some(Turn(self)))
            }
        };
        // When a batch has failed, each of its commits gets the error by a request of its own.
        if let Some(queued) = queued
            && let Ok(ts) = queued.await
        {
            return Ok(ts);
        }
        let ts = self.fetch_timestamp(&spans, reserved).await?;
        if self.participant.injected.has(Bug::LateRequestsJoin) {
            std::mem::take(&mut self.peers.oracle.0.lock().queue)
                .into_iter()
                .for_each(|(.., late)| _ = late.send(ts));
        }
        Ok(ts)
    }

    /// At a gateway: a new timestamp. The spans are closed below it if that needs no wait.
    pub(crate) async fn fetch_timestamp(&self, spans: &[Span], reserved: u64) -> Result<Ts> {
        fetch(self, request(spans, 1, reserved)).await?.pop().ok_or_else(wire::malformed)
    }
}

async fn send_batches(db: Arc<TxnDb>, first: Vec<Queued>) {
    let mut next = Some(first);
    while let Some(batch) = next {
        let reserved = batch.iter().map(|(_, reserved, _)| *reserved).max().unwrap_or(0);
        let (spans, senders): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|(spans, _, sender)| (spans, sender)).unzip();
        let mut spans = Vec::from_iter(spans.into_iter().flatten());
        spans.sort_unstable_by(|a, b| a.lo.cmp(&b.lo));
        spans.dedup_by(|a, b| txn_keys::index_prefix(&a.lo) == txn_keys::index_prefix(&b.lo));
        for (ts, sender) in
            fetch(&db, request(&spans, senders.len(), reserved)).await.into_iter().flatten().zip(senders)
        {
            // The commit may have been cancelled.
            let _ = sender.send(ts);
        }
        next = db.peers.oracle.next_batch();
    }
}

fn request(spans: &[Span], count: usize, reserved_lsns: u64) -> Timestamp {
    Timestamp {
        is_for_commit: true,
        close: wire::put_spans(spans),
        more: count as u32 - 1,
        reserved_lsns,
        serializable_writes: vec![],
    }
}

async fn fetch(db: &TxnDb, request: Timestamp) -> Result<Vec<Ts>> {
    let member = db.peers.member()?;
    let sent = member.mono();
    let closed: Closed = db.ask_meta_leader(|| Kind::Timestamp(request.clone())).await?;
    {
        let mut state = db.peers.oracle.0.lock();
        state.is_near |= member.mono() <= sent + MAX_ROUND_TRIP;
        if closed.has_reserved_reads {
            state.reserved_at = state.reserved_at.max(Ts(closed.ts));
        }
    }
    if closed.has_feed {
        db.begin_relay();
    }
    db.admit(&closed.indexes, Ts(closed.ts).prev()).await?;
    debug_assert!(
        closed.earlier.iter().chain([&closed.ts]).is_sorted_by(|a, b| a < b),
        "each commit of a batch gets a timestamp of its own"
    );
    Ok(closed.earlier.into_iter().chain([closed.ts]).map(Ts).collect())
}

/// The meta leader's half of `fetch`. It waits for no commit, since that one might wait for these timestamps.
pub(super) async fn serve(db: &TxnDb, request: Timestamp) -> Result<Closed> {
    if request.more as usize >= MAX_BATCH {
        return Err(wire::malformed());
    }
    db.keep_time().await;
    let next = || db.backend.next_ts_reserving(request.reserved_lsns);
    let issue = || Ok(((0..request.more).map(|_| Ok(next()?.0)).collect::<Result<_>>()?, next()?));
    let mut has_reserved_reads = false;
    let writes = || {
        has_reserved_reads = true;
        request.serializable_writes.iter().map(|key| span_of(&wire::key(key))).collect()
    };
    let (earlier, ts) = db.reserved.admit(Isolation::Serializable, writes, issue)?;
    let spans = request.close.into_iter().map(wire::span);
    let indexes = spans.filter_map(|span| reads::try_close_here(db, &span, ts.prev())).collect();
    Ok(Closed { ts: ts.0, earlier, indexes, has_feed: db.participant.taps.is_open(), has_reserved_reads })
}
