//! Bounded staleness at a gateway: a snapshot that all leaders have closed a while ago needs no message, and no leader.
//!
//! Readers renew it in the background when it has half the age that they accept, so none of them waits while they keep coming.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use storage::engine::Span;

use crate::pins::Pin;
use crate::{ReadView, TxnDb};

/// An older snapshot is not kept, whatever readers accept: it holds back garbage collection.
const MAX_AGE: Duration = Duration::from_secs(300);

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
    /// The greatest age that a reader of it has accepted.
    max_age: Duration,
}

impl StaleSnapshot {
    pub(super) fn expire(&self, now: Duration) {
        self.0.lock().closed.take_if(|closed| closed.asked_at + closed.max_age < now);
    }
}

impl TxnDb {
    /// A pinned view that lacks at most the commits of the last `max_age`. `None`: there is none yet, or this is no gateway.
    pub fn stale_view(self: &Arc<Self>, max_age: Duration) -> Option<ReadView> {
        let (channel, now, max_age) =
            (self.meta_leader()?, self.peers.member().ok()?.mono(), max_age.min(MAX_AGE));
        let mut state = self.peers.stale.0.lock();
        let is_due = state.closed.as_ref().is_none_or(|closed| closed.asked_at + max_age / 2 < now);
        if is_due && !std::mem::replace(&mut state.is_renewing, true) {
            channel.spawn(self.clone().renew_stale_snapshot(now, max_age));
        }
        let closed = state.closed.as_mut().filter(|closed| now <= closed.asked_at + max_age)?;
        closed.max_age = closed.max_age.max(max_age);
        Some(self.view(closed.pin.ts()).pinned())
    }

    /// A range that is not closed by this is asked for by its readers.
    async fn renew_stale_snapshot(self: Arc<Self>, asked_at: Duration, max_age: Duration) {
        let _held = self.pins.pin(self.snapshot_ts());
        let ts = self.snapshot_from_meta_leader(&[]).await;
        if let Ok(ts) = ts {
            drop(self.close_remote(&Span { lo: vec![], hi: vec![] }, ts, &mut None).await);
        }
        let mut state = self.peers.stale.0.lock();
        state.is_renewing = false;
        if let Ok(ts) = ts {
            state.closed = Some(ClosedSnapshot { pin: self.pins.pin(ts), asked_at, max_age });
        }
    }
}
