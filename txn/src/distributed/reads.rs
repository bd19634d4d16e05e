//! Snapshots and reads, when some range is led by another node.
//!
//! Any timestamp that the oracle has issued is a consistent snapshot: a commit holds its latches, at the leaders of its keys,
//! before it takes its own. A node's newest timestamp is also *fresh* for the ranges that it leads, since it applies every
//! commit there before the client hears of it. For other ranges only the oracle's is (`refresh`).
//!
//! Rows are read from this node's replica, or from any if it has none. The leader of another range first *closes* the timestamp for a whole index: it
//! waits for the commits in progress, and says how far the reader has to apply. So a statement asks once an index and node,
//! however many rows it reads. A commit may be slow or undecided, because one of its ranges is sick. In its ranges the leader then closes
//! only the span that is being read, so that such a commit holds up nobody but the readers of its own keys.
//!
//! Order: a reader looks at the commits in progress first, and at the routing table second. If it leads the range then, a commit
//! that it has to see was latched here or is applied. It starts again if the routing table has changed in between, because a range
//! that arrives brings latches along.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cluster::keys::META;
use cluster::limits::UNAVAILABLE_TIMEOUT;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, Close, Closed, ClosedIndex, Read, SafePoints, Seal, Timestamp};
use cluster::snapshot::AppliedIndexes;
use cluster::{Descriptor, SpanSet};
use futures::future::{BoxFuture, Either, select};
use storage::Ts;
use storage::engine::{ApplyState, RangeId, Span, WriteBatch};
use txn_keys::Coverage;

use super::closed::ALL_INDEXES;
use super::epoch::{Epoch, safe_points};
use super::peer::Peer;
use super::read_lease::{self, Recalls};
use super::routing::Lead;
use super::{gateway, wire};
use crate::injected::Bug;
use crate::large::spill_area::{self, Layout};
use crate::outage::unavailable;
use crate::participant::cache::Newest;
use crate::participant::inflight::CommitSlot;
use crate::reserved::span_of;
use crate::{Error, Key, Result, TxnDb};

/// A leader waits this long for the commits of an index that lie outside the reader's span: far above what a commit takes.
const INDEX_WAIT: Duration = Duration::from_millis(100);

/// What one reader has learnt in its attempts to close one span at one timestamp.
#[derive(Default)]
pub(crate) struct Closing {
    /// When the first attempt failed.
    since: Option<Duration>,
    /// These ranges are closed for that span alone, and applied so far.
    span_ranges: Vec<proto::Applied>,
}

impl Closing {
    /// Whether the span is closed, although its index is not.
    pub(crate) fn covers(&self, db: &TxnDb, span: &Span, ts: Ts) -> bool {
        !self.span_ranges.is_empty() && self.open_range(db, span, ts).is_none()
    }

    fn open_range(&self, db: &TxnDb, span: &Span, ts: Ts) -> Option<Arc<Descriptor>> {
        let is_closed = |range: &Descriptor| {
            range.range == META
                || db.has_closed(prefix_of(span), range, ts)
                || self.span_ranges.iter().any(|of| (of.range, of.version) == (range.range.0, range.version))
        };
        db.ranges().overlapping(span).into_iter().find(|range| !is_closed(range))
    }
}

impl TxnDb {
    /// Whether a snapshot of this node may miss acknowledged commits, unless `refresh` comes first.
    pub fn needs_refresh(&self) -> bool {
        self.peers.has_remote_ranges()
    }

    /// Snapshots from now on see every commit that was acknowledged before this call, on any node.
    pub async fn refresh(&self) -> Result<()> {
        if self.needs_refresh() { Box::pin(self.fetch_snapshot(&[])).await } else { Ok(()) }
    }

    /// As `refresh`, for a statement that reads nothing but these spans. It sends no message if they are all fresh.
    pub async fn refresh_for(&self, spans: &[Span]) -> Result<()> {
        let is_fresh = spans.iter().all(|span| self.is_fresh(span));
        if is_fresh { Ok(()) } else { Box::pin(self.fetch_snapshot(spans)).await }
    }

    /// Whether snapshots from now on see every acknowledged commit of a span, without a `refresh`.
    pub fn is_fresh(&self, span: &Span) -> bool {
        self.leads(span) || self.peers.read_leases.holds(prefix_of(span))
    }

    /// Raises this node's snapshot to a timestamp that the oracle has issued.
    pub fn observe(&self, ts: Ts) {
        self.participant.observe(ts);
    }

    async fn fetch_snapshot(&self, spans: &[Span]) -> Result<()> {
        if self.participant.injected.has(Bug::StaleSnapshots) {
            return Ok(());
        }
        if !self.peers.is_gateway() {
            return self.backend.next_ts().map(|ts| self.observe(ts));
        }
        let spans = Vec::from_iter(spans.iter().filter(|span| !self.is_fresh(span)).cloned());
        // The spans only bound what is read. So with several leaders, each is asked when a read needs it.
        let leader = self.sole_leader(&spans);
        if let Some(gateway) = leader.as_ref().filter(|leader| leader.epoch != 0) {
            self.participant.metrics.remote_requests.add(1);
            let close = Close { ts: self.snapshot_ts().0, spans: wire::put_spans(&spans), is_fresh: true };
            // The oracle's snapshot is fresh too, wherever the ranges are by now.
            if let Ok(Closed { ts, indexes, .. }) = gateway.call(Kind::Close(close)).await {
                return self.admit(&indexes, Ts(ts)).await.map(|()| self.observe(Ts(ts)));
            }
        }
        self.snapshot_from_meta_leader(if leader.is_some() { &spans } else { &[] }).await.map(drop)
    }

    /// The other node that leads all of these spans, if there is one.
    fn sole_leader(&self, spans: &[Span]) -> Option<Peer> {
        let table = self.peers.routing.table();
        let leader = table.of_key(self, &spans.first()?.lo).peer()?;
        let is_led = |range: &Descriptor| {
            table.of_range(range.range).peer().is_some_and(|it| it.epoch == leader.epoch)
        };
        spans.iter().all(|span| self.ranges().all_overlapping(span, is_led)).then(|| leader.clone())
    }

    /// At a gateway: a snapshot that is fresh for all ranges, and closed where the meta leader leads these spans.
    pub(super) async fn snapshot_from_meta_leader(&self, spans: &[Span]) -> Result<Ts> {
        let asked_at = self.peers.read_leases.recalls();
        self.participant.metrics.remote_requests.add(1);
        let request = || Kind::Timestamp(Timestamp { close: wire::put_spans(spans), ..Timestamp::default() });
        let closed: Closed = self.ask_meta_leader(request).await?;
        let ts = Ts(closed.ts);
        self.admit(&closed.indexes, ts).await?;
        self.hold_leases(&closed.indexes, ts, asked_at);
        self.observe(ts);
        Ok(ts)
    }

    /// Passes on the batches of the placed ranges that this gateway leads: the meta leader may have no replica of them.
    pub(super) fn begin_relay(&self) {
        // The participant holds the result, and the node holds the participant.
        let (peers, backend) = (Arc::downgrade(&self.peers), Arc::downgrade(&self.local_backend));
        let relay = move |range: RangeId, batch: &WriteBatch| {
            let Some((peers, backend)) = peers.upgrade().zip(backend.upgrade()) else { return };
            if backend.ranges().is_placed(range)
                && spill_area::written_by(batch).is_none()
                && matches!(peers.routing.of_range(range), Lead::Here | Lead::Leaving)
            {
                peers.meta_leader().inspect(|peer| peer.notify(Kind::Relay(wire::bytes(batch.as_bytes()))));
            }
        };
        self.participant.taps.relay.get_or_init(|| Box::new(relay));
    }

    /// At a gateway: `seal`.
    pub(crate) async fn seal_at_meta_leader(&self, ts: Ts) -> Result<()> {
        self.raise_safe_points(self.ask_meta_leader(|| Kind::Seal(Seal { ts: ts.0 })).await?);
        Ok(())
    }

    /// Whether a reader has to look for latches again, because the routing table has changed.
    #[inline]
    pub(crate) fn is_rerouted_since(&self, generation: u64) -> bool {
        self.peers.generation() != generation && !self.participant.injected.has(Bug::ArrivingLatchesMissed)
    }

    /// Whether this node's replica needs no word from another node to show a key at `ts`.
    pub(crate) fn is_closed(&self, key: &[u8], ts: Ts) -> bool {
        let is_closed = |range: Arc<Descriptor>| self.has_closed(txn_keys::index_prefix(key), &range, ts);
        !self.peers.has_remote_ranges()
            || storage::key::is_unlogged(key)
            || self.backend.ranges().find(key).is_some_and(is_closed)
    }

    /// The same of a span.
    pub(crate) fn is_span_closed(&self, span: &Span, ts: Ts) -> bool {
        !self.peers.has_remote_ranges() || storage::key::is_unlogged(&span.lo) || self.is_complete(span, ts)
    }

    fn is_complete(&self, span: &Span, ts: Ts) -> bool {
        let is_closed =
            |range: &Descriptor| range.range == META || self.has_closed(prefix_of(span), range, ts);
        self.backend.ranges().all_overlapping(span, is_closed)
    }

    fn has_closed(&self, prefix: &[u8], range: &Descriptor, ts: Ts) -> bool {
        self.peers.routing.table().of_range(range.range).is_here()
            || self.peers.closed.covers(prefix, range, ts)
            || self.peers.read_leases.holds(prefix)
            || self.participant.injected.has(Bug::RemoteRangesUnclosed)
    }

    /// Has the leaders of a span close `ts`. If one of them has just changed, the span is still open afterwards.
    pub(crate) fn close_remote<'a>(
        &'a self,
        span: &'a Span,
        ts: Ts,
        closing: &'a mut Closing,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let asked_at = self.peers.read_leases.recalls();
            let indexes = close_elsewhere(self, span, ts).await;
            self.admit(&indexes, ts).await?;
            self.hold_leases(&indexes, ts, asked_at);
            for index in indexes {
                self.reach(wire::applied_indexes(&index.span_ranges)).await?;
                closing.span_ranges.extend(index.span_ranges);
            }
            let Some(open) = closing.open_range(self, span, ts) else { return Ok(()) };
            self.await_closing(&open, &mut closing.since).await
        })
    }

    /// Waits before the next attempt to close a range. Fails if the first one has failed too long ago.
    pub(super) async fn await_closing(&self, range: &Descriptor, since: &mut Option<Duration>) -> Result<()> {
        let member = self.peers.member()?;
        let now = member.mono();
        if range.is_placed() && *since.get_or_insert(now) + member.scale(UNAVAILABLE_TIMEOUT) <= now {
            return Err(unavailable(range.range));
        }
        self.await_leader().await
    }

    /// Applies what the leaders have closed. A range needs nothing if the index has not changed since it was last closed.
    pub(super) async fn admit(&self, indexes: &[ClosedIndex], ts: Ts) -> Result<()> {
        let is_known = |index: &ClosedIndex, of: &proto::Applied| {
            self.backend.ranges().get(RangeId(of.range)).is_some_and(|own| {
                own.version >= of.version
                    && self.peers.closed.covers(&index.prefix, &own, Ts(index.last_change))
            })
        };
        let needed =
            indexes.iter().flat_map(|index| index.ranges.iter().filter(move |of| !is_known(index, of)));
        self.reach(wire::applied_indexes(needed)).await?;
        indexes.iter().for_each(|index| self.peers.closed.add(index, ts));
        Ok(())
    }

    /// The indexes have been admitted.
    fn hold_leases(&self, indexes: &[ClosedIndex], ts: Ts, asked_at: Recalls) {
        // A range that has just split off may be missing from the answer.
        let is_whole = |index: &ClosedIndex| self.is_complete(&txn_keys::span_of_prefix(&index.prefix), ts);
        for index in indexes.iter().filter(|index| index.is_leased && is_whole(index)) {
            self.observe(Ts(index.last_change));
            self.peers.read_leases.hold(&index.prefix, asked_at);
        }
    }

    /// Waits until this node has applied so far. A gateway that gets no closer during a whole attempt gives up its epoch.
    pub(super) async fn reach(&self, applied_indexes: AppliedIndexes) -> Result<()> {
        if applied_indexes.is_empty() {
            return Ok(());
        }
        let (member, lease, mut last_failure) = (self.peers.member()?, self.peers.lease()?, None);
        loop {
            match select(member.reach(applied_indexes.clone()), pin!(lease.ended())).await {
                Either::Left((Ok(_), _)) => return Ok(()),
                Either::Left((Err(_), _)) => {}
                // The loop may hang, and never answer.
                Either::Right(_) => return Err(Error::LeadershipLost),
            }
            let lacking = |(range, wanted): &(RangeId, ApplyState)| {
                wanted.applied.saturating_sub(member.apply_state(*range).unwrap_or_default().applied)
            };
            let failure = (lease.term(), applied_indexes.iter().map(lacking).sum::<u64>());
            if last_failure.replace(failure) == Some(failure) {
                gateway::give_up(self, "committed entries do not reach it");
            }
            self.await_leader().await?;
        }
    }

    /// The newest version of a key, from its leader. `None`: look again who that is.
    pub(crate) async fn read_remote(&self, key: &[u8]) -> Result<Option<Newest>> {
        let Some(peer) = self.lead_of(key).peer().cloned() else {
            return self.await_leader_of(key).await.map(|()| None);
        };
        self.participant.metrics.remote_requests.add(1);
        match peer.call(Kind::Read(Read { key: wire::bytes(key) })).await {
            Ok(version) => Ok(Some(self.observed(version))),
            Err(error) if error.asks_again() => self.await_leader_of(key).await.map(|()| None),
            Err(error) => Err(error),
        }
    }

    /// Whoever has seen a version finds it in later snapshots too.
    pub(super) fn observed(&self, version: proto::Version) -> Newest {
        self.observe(Ts(version.ts));
        wire::version(version)
    }

    /// How far this node has applied a range.
    pub(super) fn applied(&self, range: &Descriptor) -> Option<proto::Applied> {
        self.peers.member().ok()?.apply_state(range.range).map(|state| put_applied(range, state))
    }

    /// The same for a reader of one span, who need not wait for undecided commits in other keys of the range.
    fn applied_in(&self, range: &Descriptor, span: &Span) -> Option<proto::Applied> {
        let decided = || self.backend.leader()?.decided_state(range.range, span);
        self.applied(range).or_else(|| decided().map(|state| put_applied(range, state)))
    }

    /// One span for each index of these keys that the meta leader leads, and that this node stores but has no read lease of.
    pub(super) fn unleased_at_meta_leader<'k>(&self, keys: impl Iterator<Item = &'k Key>) -> Vec<Span> {
        let unleased = keys.filter(|key| !self.peers.read_leases.holds(txn_keys::index_prefix(key)));
        let is_led = |key: &Key| self.lead_of(key).peer().is_some_and(|peer| peer.epoch == 0);
        let mut remote: Vec<&Key> =
            unleased.filter(|key| is_led(key) && self.ranges().is_local(key)).collect();
        remote.dedup_by_key(|key| txn_keys::index_prefix(key));
        remote.into_iter().map(span_of).collect()
    }
}

fn put_applied(range: &Descriptor, state: ApplyState) -> proto::Applied {
    proto::Applied { range: range.range.0, index: state.applied, term: state.term, version: range.version }
}

/// The prefix of the index that holds a span, or that of all indexes.
fn prefix_of(span: &Span) -> &[u8] {
    match txn_keys::coverage(span) {
        Coverage::Index(_) => txn_keys::index_prefix(&span.lo),
        Coverage::All => ALL_INDEXES,
    }
}

/// With the span of that index.
fn index_of(span: &Span) -> (&[u8], Span) {
    let prefix = prefix_of(span);
    (prefix, txn_keys::span_of_prefix(prefix))
}

/// The meta leader's half of `snapshot_from_meta_leader`.
pub(super) async fn snapshot(db: &TxnDb, request: Timestamp) -> Result<Closed> {
    if request.is_for_log_end {
        let end = Box::pin(db.log_end()).await?;
        return Ok(Closed { ts: end.ts.0, end_lsns: vec![end.lsn.0], ..Closed::default() });
    }
    db.refresh().await?;
    close(db, Close { ts: db.snapshot_ts().0, spans: request.close, is_fresh: false }).await
}

pub(super) async fn seal(db: &TxnDb, from: &Epoch, seal: Seal) -> Result<SafePoints> {
    from.pin(Ts(seal.ts));
    db.seal(Ts(seal.ts)).await.map(|()| safe_points(db))
}

/// Closes the indexes of some spans where this node leads them.
pub(super) async fn close(db: &TxnDb, request: Close) -> Result<Closed> {
    let (spans, mut ts) = (Vec::from_iter(request.spans.into_iter().map(wire::span)), Ts(request.ts));
    // In this order: a node's snapshot is fresh for what it has led before.
    if request.is_fresh && !spans.iter().all(|span| db.leads(span)) {
        return Err(Error::NotLeader);
    }
    if request.is_fresh && !db.participant.injected.has(Bug::DirectSnapshotsStale) {
        ts = ts.max(db.snapshot_ts());
    }
    let mut indexes = vec![];
    for span in &spans {
        let is_leased = !db.peers.is_gateway() && read_lease::grant(db, span, ts);
        indexes.push(ClosedIndex { is_leased, ..Box::pin(close_here(db, span, ts)).await? });
    }
    Ok(Closed { ts: ts.0, indexes, ..Closed::default() })
}

pub(super) async fn read(db: &Arc<TxnDb>, read: Read) -> Result<proto::Version> {
    if !db.leads_key(&read.key) {
        return Err(Error::NotLeader);
    }
    db.read_newest(&read.key).await.map(wire::put_version)
}

/// Asks the leaders of the ranges in which a span is still open. What fails is left out.
async fn close_elsewhere(db: &TxnDb, span: &Span, ts: Ts) -> Vec<ClosedIndex> {
    let mut open = db.backend.ranges().overlapping(span);
    open.retain(|range| range.range != META && !db.has_closed(prefix_of(span), range, ts));
    let leaders = open.iter().filter_map(|range| db.peers.routing.of_range(range.range).peer().cloned());
    let leaders = BTreeMap::from_iter(leaders.map(|peer| (peer.epoch, peer)));
    db.participant.metrics.remote_requests.add(leaders.len() as u64);
    let ask = |peer: Peer| {
        peer.call::<Closed>(Kind::Close(Close {
            ts: ts.0,
            spans: vec![wire::put_span(span)],
            is_fresh: false,
        }))
    };
    let answers = futures::future::join_all(leaders.into_values().map(ask)).await;
    answers.into_iter().flatten().flat_map(|closed| closed.indexes).collect()
}

async fn close_here(db: &TxnDb, span: &Span, ts: Ts) -> Result<ClosedIndex> {
    if let Some(closed) = try_close_here(db, span, ts) {
        return Ok(closed);
    }
    let (_, index) = index_of(span);
    let whole = Box::pin(close_after(db, span, &index, ts));
    if let Either::Left((closed, _)) = select(whole, db.backend.pause(INDEX_WAIT)).await {
        return closed;
    }
    close_after(db, span, span, ts).await
}

/// Waits for the commits in `awaited`, which is the span or its index, and then closes what it can.
async fn close_after(db: &TxnDb, span: &Span, awaited: &Span, ts: Ts) -> Result<ClosedIndex> {
    loop {
        if let Some(closed) = try_close(db, span, Some(awaited), ts) {
            return Ok(closed);
        }
        let (_, index) = index_of(span);
        let (commits, _) = blockers(db, &index, awaited, ts);
        if commits.is_empty() && unreadable_writes(db, &index, ts).is_none() {
            db.await_leader().await?;
        }
        for commit in commits {
            // It fails for a commit that is about to give up its keys in the available ranges.
            if db.await_commit(&commit, ts, &|key| awaited.contains(key)).await.is_err() {
                db.await_leader().await?;
            }
        }
    }
}

/// As `stuck_large_writes`, for the global spill areas, which other nodes do not know of.
fn unreadable_writes(db: &TxnDb, index: &Span, ts: Ts) -> Option<SpanSet> {
    let mut unresolved = db.participant.large.unresolved(ts);
    unresolved.retain(|large| large.layout == Layout::Global);
    db.stuck_large_writes(index, &unresolved)
}

/// The commits of an index that write in `awaited` and can end, and the keys that the others hold.
fn blockers(db: &TxnDb, index: &Span, awaited: &Span, ts: Ts) -> (Vec<Arc<CommitSlot>>, Vec<Span>) {
    let mut commits = db.participant.close_ts_for_span(index, txn_keys::coverage(index), ts);
    let (unavailable, mut held) = (db.unavailable_ranges(), vec![]);
    let is_awaited = |key: &Key| {
        awaited.contains(key) && db.ranges().id_of(key).is_none_or(|range| !unavailable.contains(&range))
    };
    if !unavailable.is_empty() || awaited != index {
        commits.retain(|commit| {
            let keys = db.participant.inflight.keys_of(commit, |key| index.contains(key));
            held.extend(keys.iter().map(span_of));
            // A large transaction has no latches, so it may have written any key.
            commit.stuck_on().is_none() && (keys.is_empty() || keys.iter().any(is_awaited))
        });
    }
    (commits, held)
}

/// Closes the whole index of a span, in all ranges that are led here and have no stuck commit. `None`: that takes a wait.
pub(crate) fn try_close_here(db: &TxnDb, span: &Span, ts: Ts) -> Option<ClosedIndex> {
    try_close(db, span, None, ts)
}

/// As `try_close_here`, but commits outside `awaited` count as stuck. A range with stuck commits is closed for the span, if they leave
/// that alone.
fn try_close(db: &TxnDb, span: &Span, awaited: Option<&Span>, ts: Ts) -> Option<ClosedIndex> {
    let (prefix, index) = index_of(span);
    let (coverage, generation) = (txn_keys::coverage(&index), db.peers.generation());
    let (commits, mut stuck) = blockers(db, &index, awaited.unwrap_or(&index), ts);
    if !commits.is_empty() {
        return None;
    }
    stuck.extend(unreadable_writes(db, &index, ts)?.iter().cloned());
    let (stuck, led) = (SpanSet::from_iter(stuck), led_here(db, &index));
    if db.is_rerouted_since(generation) {
        return None;
    }
    let closed_in = |range: &Descriptor, within: &Span| {
        let is_stuck = stuck.meets(within) && range.spans.intersection(&stuck).meets(within);
        if is_stuck { None } else { db.applied_in(range, within) }
    };
    let mut closed = ClosedIndex { prefix: wire::bytes(prefix), ..ClosedIndex::default() };
    for range in &led {
        match closed_in(range, &index) {
            Some(applied) => closed.ranges.push(applied),
            None if range.spans.meets(span) => closed.span_ranges.extend(closed_in(range, span)),
            None => {}
        }
    }
    Some(ClosedIndex { last_change: db.participant.changes.newest(coverage).0, ..closed })
}

fn led_here(db: &TxnDb, span: &Span) -> Vec<Arc<Descriptor>> {
    let (mut ranges, table) = (db.backend.ranges().overlapping(span), db.peers.routing.table());
    ranges.retain(|range| range.range != META && table.of_range(range.range).is_here());
    ranges
}
