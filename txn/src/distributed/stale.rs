//! Bounded staleness at a gateway: a snapshot that all leaders have closed a while ago needs no message, and no leader.
//!
//! Readers renew it in the background, so none of them waits while they keep coming.
//!
//! It needs no epoch either, while it is younger than `Limits::gc_ttl`: no safe point has passed it then, whatever the other nodes
//! do. So a gateway that is cut off from the meta leader can go on reading it, except in the B+tree, whose safe point is ahead.

use std::sync::Arc;
use std::time::Duration;

use cluster::Lease;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::Span;

use super::reads::{Closing, try_close_here};
use crate::pins::Pin;
use crate::{Error, ReadView, Result, TxnDb};

/// An older snapshot is not kept, whatever readers accept: it holds back garbage collection.
const MAX_AGE: Duration = Duration::from_secs(300);
/// A snapshot is renewed at this age, or at half of what a reader accepts. The rest is how long reads outlast a partition.
const MAX_RENEW_INTERVAL: Duration = Duration::from_secs(10);
const ALL_KEYS: Span = Span { lo: vec![], hi: vec![] };

#[derive(Default)]
pub(super) struct StaleSnapshot(Mutex<State>);

#[derive(Default)]
struct State {
    closed: Option<ClosedSnapshot>,
    is_renewing: bool,
}

struct ClosedSnapshot {
    pin: Pin,
    /// It has every commit that was acknowledged before then.
    asked_at: Duration,
    /// The greatest age that a reader of it, or of those that it has replaced, has accepted.
    max_age: Duration,
    /// Of the routing table, when the ranges that this node leads were closed last.
    generation: Option<u64>,
}

impl StaleSnapshot {
    pub(super) fn expire(&self, now: Duration) {
        self.0.lock().closed.take_if(|closed| closed.asked_at + closed.max_age < now);
    }
}

impl TxnDb {
    /// A pinned view that lacks at most the commits of the last `max_age`, and none up to `oldest`. `None`: there is none yet, or
    /// this is no gateway.
    pub fn stale_view(self: &Arc<Self>, max_age: Duration, oldest: Ts) -> Option<ReadView> {
        let (channel, now) = (self.meta_leader()?, self.peers.member().ok()?.mono());
        let max_age = max_age.min(MAX_AGE).min(self.limits.gc_ttl);
        let mut state = self.peers.stale.0.lock();
        let interval = MAX_RENEW_INTERVAL.min(max_age / 2);
        let is_due =
            state.closed.as_ref().is_none_or(|it| it.asked_at + interval < now || it.pin.ts() < oldest);
        if is_due && !channel.is_closed() && !std::mem::replace(&mut state.is_renewing, true) {
            channel.spawn(self.clone().renew_stale_snapshot(now, max_age));
        }
        let closed = state.closed.as_mut().filter(|closed| now <= closed.asked_at + max_age)?;
        closed.max_age = closed.max_age.max(max_age);
        self.close_own_ranges(closed);
        (closed.pin.ts() >= oldest).then(|| self.view(closed.pin.ts()).pinned())
    }

    /// Their readers would not need that, were it not that a gateway loses its ranges with the meta leader.
    fn close_own_ranges(&self, closed: &mut ClosedSnapshot) {
        let (generation, ts) = (Some(self.peers.generation()), closed.pin.ts());
        if closed.generation != generation
            && let Some(index) = try_close_here(self, &ALL_KEYS, ts)
        {
            self.peers.closed.add(&index, ts);
            closed.generation = generation;
        }
    }

    /// The timestamp of `stale_view`, if what that has shown outside the B+tree is right even without a valid epoch.
    pub fn stale_ts(&self) -> Option<Ts> {
        self.stale_time_left().map(|(ts, _)| ts)
    }

    /// At a gateway whose epoch has ended: the right to go on answering from `stale_view`. It is valid for some seconds after each
    /// call. `None`: the snapshot is of no use any more.
    pub fn renew_stale_lease(&self) -> Option<Arc<Lease>> {
        let epoch = self.peers.own_epoch().ok().filter(|epoch| epoch.lease.is_over())?;
        self.btree_gc.raise_floor(Ts::MAX);
        epoch.stale_lease.renew(epoch.node.env().mono(), self.stale_time_left()?.1);
        Some(epoch.stale_lease.clone())
    }

    /// The snapshot, and how much longer it is good.
    fn stale_time_left(&self) -> Option<(Ts, Duration)> {
        let (epoch, state) = (self.peers.own_epoch().ok()?, self.peers.stale.0.lock());
        let ClosedSnapshot { pin, asked_at, max_age, .. } = state.closed.as_ref()?;
        let left = (*asked_at + *max_age).checked_sub(epoch.node.env().mono())?;
        // The others remove a spill area without waiting for a node whose epoch has ended.
        let is_whole = self.participant.large.unresolved(pin.ts()).is_empty() && !epoch.stale_lease.is_over();
        is_whole.then_some((pin.ts(), left))
    }

    async fn renew_stale_snapshot(self: Arc<Self>, asked_at: Duration, max_age: Duration) {
        let _held = self.pins.pin(self.snapshot_ts());
        let ts = self.close_new_snapshot().await;
        let mut state = self.peers.stale.0.lock();
        state.is_renewing = false;
        if let Ok(ts) = ts {
            let max_age = state.closed.as_ref().map_or(max_age, |last| last.max_age.max(max_age));
            let closed = ClosedSnapshot { pin: self.pins.pin(ts), asked_at, max_age, generation: None };
            self.close_own_ranges(state.closed.insert(closed));
        }
    }

    /// A range that is not closed by this is asked for by its readers.
    async fn close_new_snapshot(&self) -> Result<Ts> {
        let term = self.peers.own_epoch()?.term();
        let ts = self.snapshot_from_meta_leader(&[]).await?;
        drop(self.close_remote(&ALL_KEYS, ts, &mut Closing::default()).await);
        // Otherwise the last snapshot is closed in more ranges.
        if term.is_over() { Err(Error::LeadershipLost) } else { Ok(ts) }
    }
}
