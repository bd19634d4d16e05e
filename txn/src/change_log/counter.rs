//! The meta leader's counter of LSNs.
//!
//! A commit with changes takes its timestamp and its LSNs under one lock, so both have the same order. Other commits never touch the
//! counter. It moves one step for all of them together when somebody next reads it.
//!
//! No LSN is stored or shown before the meta group has a limit at or above it, and the next leader counts on from that limit. The
//! wait for the limit needs no latch and no timestamp, so a commit may hold its own meanwhile.

use std::sync::Arc;

use cluster::{Format, keys};
use parking_lot::Mutex;
use storage::Ts;

use super::format::malformed;
use super::position::{LogPosition, Lsn, STEP};
use crate::participant::inflight::CommitSlot;
use crate::{Error, Result, TxnDb};

/// A new cluster begins where PostgreSQL does.
const FIRST: Lsn = Lsn(16 << 20);
/// A new limit lies so many bytes ahead, which is the most that a restart or a failover skips.
const ROOM: u64 = 4 << 20;

#[derive(Default)]
pub(crate) struct LsnCounter {
    /// `None`: LSNs are timestamps, or this is not the meta leader.
    count: Mutex<Option<Count>>,
    /// Limits are stored one at a time, so that they rise.
    storing: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy)]
struct Count {
    end: LogPosition,
    /// The next leader begins at or above it.
    limit: Lsn,
}

/// What a commit with changes asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LsnDemand {
    pub(crate) width: u64,
    /// While LSNs are timestamps, so many of those right below the commit's own must go to nobody else.
    pub(crate) timestamps: u64,
}

/// What a commit gets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) ts: Ts,
    /// `None`: it has no changes, or LSNs are timestamps.
    pub(crate) end_lsn: Option<Lsn>,
}

impl Count {
    /// The commits that end at or below the LSN must lie at or below the timestamp.
    fn at(ts: Ts, lsn: Lsn) -> Count {
        Count { end: LogPosition { ts, lsn }, limit: lsn }
    }

    /// Takes note of the commits without changes up to a timestamp that has been issued.
    fn pass(&mut self, ts: Ts) {
        if ts > self.end.ts {
            let step = if self.end.lsn < self.limit { STEP } else { 0 };
            self.end = LogPosition { ts, lsn: Lsn(self.end.lsn.0 + step) };
        }
    }
}

impl TxnDb {
    /// At the start of a meta leader's term.
    pub(crate) fn load_lsn_limit(&self) -> Result<()> {
        let limit = keys::stored_lsn_limit(&self.backend.snapshot())?;
        *self.lsns.count.lock() = limit.map(|limit| Count::at(self.snapshot_ts(), Lsn(limit)));
        Ok(())
    }

    /// Lets a new cluster count from a small LSN. It must come before the first commit.
    pub async fn start_lsns(&self) -> Result<()> {
        self.lsns.count.lock().get_or_insert(Count::at(Ts::ZERO, FIRST));
        self.store_lsn_limit().await
    }

    /// Leaves `last_lsn` room to move. The meta leader calls it periodically.
    pub async fn renew_lsn_limit(self: &Arc<Self>) -> Result<()> {
        // A restore brings the trimmed LSN but no limit, and a recovery may have put that LSN above the timestamps.
        let floor = Lsn(self.trimmed_lsn().await?.0.next_multiple_of(STEP));
        let raise = |count: &mut Count| {
            count.end.lsn = count.end.lsn.max(floor);
            count.end.lsn
        };
        let end = self.with_count(|count| Ok(count.map(raise)))?;
        self.await_lsn_limit(end).await
    }

    /// The end of the log. Its snapshot sees every commit that any node has acknowledged, and exactly those transactions of the log
    /// that end at or below its LSN.
    pub async fn log_end(&self) -> Result<LogPosition> {
        if self.peers.is_gateway() {
            return Box::pin(self.fetch_log_end()).await;
        }
        self.refresh().await?;
        let end = self.with_count(|count| {
            let ts = self.snapshot_ts();
            Ok(count.map_or(LogPosition { ts, lsn: Lsn(ts.0) }, |count| {
                count.pass(ts);
                count.end
            }))
        })?;
        // The snapshot may already have commits of the next leader, which this counter lacks.
        if self.backend.is_over() {
            return Err(Error::LeadershipLost);
        }
        self.observe(end.ts);
        self.await_lsn_limit(Some(end.lsn)).await.map(|()| end)
    }

    /// An LSN at or above the end of every commit that any node has acknowledged.
    pub async fn current_lsn(&self) -> Result<Lsn> {
        self.log_end().await.map(|end| end.lsn)
    }

    /// As `current_lsn`, at the meta leader. It takes no timestamp, so it stands still in an idle cluster.
    pub fn last_lsn(&self) -> Lsn {
        if let Some(leader) = self.backend.leader().filter(|_| self.peers.is_spread()) {
            leader.last_ts().inspect(|ts| self.observe(*ts));
        }
        let (mut count, ts) = (self.lsns.count.lock(), self.snapshot_ts());
        count.as_mut().map_or(Lsn(ts.0), |count| {
            count.pass(ts);
            count.end.lsn.min(count.limit)
        })
    }

    /// At the meta leader: a new timestamp, and the LSNs of its changes. `await_lsn_limit` must follow.
    #[inline]
    pub(crate) fn next_stamp(&self, demand: Option<LsnDemand>) -> Result<Stamp> {
        let Some(demand) = demand else { return Ok(Stamp { ts: self.backend.next_ts()?, end_lsn: None }) };
        self.with_count(|count| {
            let Some(count) = count else {
                return Ok(Stamp { ts: self.backend.next_ts_reserving(demand.timestamps)?, end_lsn: None });
            };
            let is_valid = demand.width > 0 && demand.width.is_multiple_of(STEP);
            let lsn = count.end.lsn.0.checked_add(demand.width).filter(|_| is_valid).ok_or_else(malformed)?;
            let ts = self.backend.next_ts()?;
            debug_assert!(ts > count.end.ts, "LSNs have the order of timestamps");
            count.end = LogPosition { ts, lsn: Lsn(lsn) };
            Ok(Stamp { ts, end_lsn: Some(Lsn(lsn)) })
        })
    }

    /// As `next_stamp`, for `CommitSlot::stamp_above`.
    #[inline]
    pub(crate) fn stamp_slot(
        &self,
        slot: &CommitSlot,
        served: impl Fn() -> Ts,
        demand: Option<LsnDemand>,
    ) -> Result<Stamp> {
        let mut end_lsn = None;
        let next = || self.next_stamp(demand).inspect(|stamp| end_lsn = stamp.end_lsn).map(|stamp| stamp.ts);
        let ts = slot.stamp_above(served, next)?;
        Ok(Stamp { ts, end_lsn })
    }

    /// Returns when no later leader can issue an LSN again. The first caller to come near the limit raises it, so that the others
    /// need not wait.
    #[inline]
    pub(crate) async fn await_lsn_limit(&self, lsn: Option<Lsn>) -> Result<()> {
        let Some(lsn) = lsn else { return Ok(()) };
        let lacks = |room: u64| self.lsns.count.lock().is_some_and(|count| count.limit.0 < lsn.0 + room);
        if !lacks(ROOM / 2) {
            return Ok(());
        }
        Box::pin(async {
            let _turn = match self.lsns.storing.try_lock() {
                Ok(turn) => turn,
                Err(_) if lacks(0) => self.lsns.storing.lock().await,
                Err(_) => return Ok(()),
            };
            let stored = if lacks(ROOM / 2) { self.store_lsn_limit().await } else { Ok(()) };
            if lacks(0) { stored } else { Ok(()) }
        })
        .await
    }

    async fn store_lsn_limit(&self) -> Result<()> {
        let Some(count) = *self.lsns.count.lock() else { return Ok(()) };
        let limit = Lsn(count.end.lsn.0 + ROOM);
        assert!(limit >= count.limit, "the limit of LSNs never goes back");
        match self.backend.replicate(keys::META.into(), || keys::store_lsn_limit(limit.0)).await {
            // The caller's own commit has not been sent.
            Err(Error::OutcomeUnknown) => return Err(Error::LeadershipLost),
            stored => stored?,
        };
        self.lsns.count.lock().iter_mut().for_each(|count| count.limit = limit);
        Ok(())
    }

    /// Begins to count if an upgrade has ended. That needs no stored limit: a leader without one begins at a later timestamp.
    fn with_count<T>(&self, step: impl FnOnce(Option<&mut Count>) -> Result<T>) -> Result<T> {
        let mut count = self.lsns.count.lock();
        if count.is_none() && self.format() >= Format::CURRENT {
            let ts = self.backend.next_ts_reserving(STEP)?;
            *count = Some(Count::at(ts, Lsn(ts.0 - ts.0 % STEP)));
        }
        step(count.as_mut())
    }
}
