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
use crate::change_log::{LogPosition, Lsn, LsnDemand, Stamp};
use crate::commit::Work;
use crate::injected::Bug;
use crate::reserved::span_of;
use crate::{Isolation, Result, TxnDb};

const MAX_BATCH: usize = 1024;
/// While LSNs are timestamps, each commit of a batch gets as many as the largest. One that needs more than this asks alone.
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

/// The spans that a commit wants closed, its LSNs, and where its timestamp goes.
type Queued = (Vec<Span>, Option<LsnDemand>, oneshot::Sender<Stamp>);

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
    pub(crate) async fn commit_timestamp(self: &Arc<Self>, work: &Work) -> Result<Stamp> {
        let demand = work.lsn_demand()?;
        if !self.peers.is_gateway() {
            let stamp =
                self.reserved.admit(work.isolation, || work.spans_written(), || self.next_stamp(demand))?;
            return self.await_lsn_limit(stamp.end_lsn).await.map(|()| stamp);
        }
        let stamp = self.batched_timestamp(work, demand).await?;
        let is_admitted =
            work.isolation != Isolation::Serializable || stamp.ts > self.peers.oracle.0.lock().reserved_at;
        if is_admitted || self.participant.injected.has(Bug::ReservedReadsUnchecked) {
            return Ok(stamp);
        }
        let serializable_writes = work.keys.iter().map(|key| wire::bytes(key)).collect();
        let request = Timestamp { serializable_writes, ..request(&[], &[demand]) };
        Box::pin(fetch(self, request)).await?.pop().ok_or_else(wire::malformed)
    }

    async fn batched_timestamp(self: &Arc<Self>, work: &Work, demand: Option<LsnDemand>) -> Result<Stamp> {
        let spans = self.unleased_at_meta_leader(work.required.iter().map(|(key, _)| key));
        let (queued, _turn) = {
            let mut state = self.peers.oracle.0.lock();
            if !state.is_near || demand.is_some_and(|demand| demand.timestamps > MAX_BATCHED_LSNS) {
                (None, None)
            } else if std::mem::replace(&mut state.is_in_flight, true) {
                let (sender, queued) = oneshot::channel();
                state.queue.push((spans.clone(), demand, sender));
                (Some(queued), None)
            } else {
                (None, Some(Turn(self)))
            }
        };
        // When a batch has failed, each of its commits gets the error by a request of its own.
        if let Some(queued) = queued
            && let Ok(stamp) = queued.await
        {
            return Ok(stamp);
        }
        let stamp = self.fetch_timestamp(&spans, demand).await?;
        if self.participant.injected.has(Bug::LateRequestsJoin) {
            std::mem::take(&mut self.peers.oracle.0.lock().queue)
                .into_iter()
                .for_each(|(.., late)| _ = late.send(stamp));
        }
        Ok(stamp)
    }

    /// At a gateway: a new timestamp. The spans are closed below it if that needs no wait.
    pub(crate) async fn fetch_timestamp(&self, spans: &[Span], demand: Option<LsnDemand>) -> Result<Stamp> {
        fetch(self, request(spans, &[demand])).await?.pop().ok_or_else(wire::malformed)
    }

    /// `log_end` at a gateway. A meta leader of the previous release answers with a snapshot, which is its LSN.
    pub(crate) async fn fetch_log_end(&self) -> Result<LogPosition> {
        self.participant.metrics.remote_requests.add(1);
        let request = || Kind::Timestamp(Timestamp { is_for_log_end: true, ..Timestamp::default() });
        let Closed { ts, end_lsns, .. } = self.ask_meta_leader(request).await?;
        self.observe(Ts(ts));
        Ok(LogPosition { ts: Ts(ts), lsn: Lsn(end_lsns.first().copied().unwrap_or(ts)) })
    }
}

async fn send_batches(db: Arc<TxnDb>, first: Vec<Queued>) {
    let mut next = Some(first);
    while let Some(batch) = next {
        let demands = Vec::from_iter(batch.iter().map(|(_, demand, _)| *demand));
        let (spans, senders): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|(spans, _, sender)| (spans, sender)).unzip();
        let mut spans = Vec::from_iter(spans.into_iter().flatten());
        spans.sort_unstable_by(|a, b| a.lo.cmp(&b.lo));
        spans.dedup_by(|a, b| txn_keys::index_prefix(&a.lo) == txn_keys::index_prefix(&b.lo));
        for (stamp, sender) in fetch(&db, request(&spans, &demands)).await.into_iter().flatten().zip(senders)
        {
            // The commit may have been cancelled.
            let _ = sender.send(stamp);
        }
        next = db.peers.oracle.next_batch();
    }
}

/// Asks for one timestamp for each demand.
fn request(spans: &[Span], demands: &[Option<LsnDemand>]) -> Timestamp {
    let reserved_lsns = demands.iter().flatten().map(|demand| demand.timestamps).max();
    let widths = demands.iter().map(|demand| demand.map_or(0, |demand| demand.width));
    Timestamp {
        is_for_commit: true,
        close: wire::put_spans(spans),
        more: demands.len() as u32 - 1,
        reserved_lsns: reserved_lsns.unwrap_or(0),
        lsn_widths: reserved_lsns.map_or(vec![], |_| widths.collect()),
        ..Timestamp::default()
    }
}

/// The demand of one commit of a request. A gateway of the previous release sends no widths.
fn demand_at(request: &Timestamp, at: usize) -> Option<LsnDemand> {
    let (width, timestamps) = (request.lsn_widths.get(at).copied(), request.reserved_lsns);
    (timestamps > 0 && width != Some(0)).then(|| LsnDemand { width: width.unwrap_or(0), timestamps })
}

async fn fetch(db: &TxnDb, request: Timestamp) -> Result<Vec<Stamp>> {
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
    let mut end_lsns = closed.end_lsns.into_iter();
    let stamp = |ts| Stamp { ts: Ts(ts), end_lsn: end_lsns.next().filter(|lsn| *lsn > 0).map(Lsn) };
    Ok(closed.earlier.into_iter().chain([closed.ts]).map(stamp).collect())
}

/// The meta leader's half of `fetch`. It waits for no commit, since that one might wait for these timestamps.
pub(super) async fn serve(db: &TxnDb, request: Timestamp) -> Result<Closed> {
    if request.more as usize >= MAX_BATCH {
        return Err(wire::malformed());
    }
    db.keep_time().await;
    let issue = || (0..=request.more as usize).map(|at| db.next_stamp(demand_at(&request, at))).collect();
    let mut has_reserved_reads = false;
    let writes = || {
        has_reserved_reads = true;
        request.serializable_writes.iter().map(|key| span_of(&wire::key(key))).collect()
    };
    let stamps: Vec<Stamp> = db.reserved.admit(Isolation::Serializable, writes, issue)?;
    let last_lsn = stamps.iter().filter_map(|stamp| stamp.end_lsn).max();
    db.await_lsn_limit(last_lsn).await?;
    let end_lsns = stamps.iter().map(|stamp| stamp.end_lsn.map_or(0, |lsn| lsn.0));
    let end_lsns = last_lsn.map_or(vec![], |_| end_lsns.collect());
    let (Stamp { ts, .. }, earlier) = stamps.split_last().ok_or_else(wire::malformed)?;
    let earlier = earlier.iter().map(|stamp| stamp.ts.0).collect();
    let spans = request.close.into_iter().map(wire::span);
    let indexes = spans.filter_map(|span| reads::try_close_here(db, &span, ts.prev())).collect();
    let has_feed = db.participant.taps.is_open();
    Ok(Closed { ts: ts.0, earlier, indexes, has_feed, has_reserved_reads, end_lsns })
}
