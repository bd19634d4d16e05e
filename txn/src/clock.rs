//! Timestamps as wall-clock times, for AS OF reads.
//!
//! The oracle follows the clock only below a limit that is in the log, and an idle node stores none. So after a pause its next
//! value lies where the pause began, and requesting that value is what makes it store a new limit. Both a reader at a timestamp
//! within the pause and the commit that ends the pause wait for that.

use std::sync::Arc;

use cluster::Timeline;
use storage::Ts;
use storage::engine::WriteBatch;

use crate::{Error, Result, TxnDb};

/// How far a commit's timestamp may lie behind the clock. A node that commits more often than this requests nothing.
const MAX_LAG_MILLIS: u64 = 10;
/// Limits that a reader waits for. One is enough unless the clock steps back or the log takes seconds.
const MAX_LIMITS: usize = 4;

impl TxnDb {
    /// The value that timestamps follow. It never steps while the cluster runs, so its difference from a timestamp is a true age.
    /// Timestamps are ahead of it for a short time after a start.
    pub fn clock(&self) -> Ts {
        self.backend.clock()
    }

    /// The newest timestamp that does not lie in the future.
    pub fn present(&self) -> Ts {
        self.timeline().issued_at(self.clock()).max(self.snapshot_ts())
    }

    /// Converts between timestamps and wall-clock times.
    pub fn timeline(&self) -> Arc<Timeline> {
        self.backend.node().map(|node| node.cluster_clock().timeline()).unwrap_or_default()
    }

    /// From now on no commit takes a timestamp at or below `ts`, under whichever lease and clock. It must not lie above
    /// `present`. May wait for the log.
    pub async fn seal(&self, ts: Ts) -> Result<()> {
        if self.peers.is_gateway() {
            return self.seal_at_meta_leader(ts).await;
        }
        for _ in 0..MAX_LIMITS {
            if self.has_passed(ts)? {
                return Ok(());
            }
            self.await_limit().await?;
        }
        Err(Error::Cluster(Box::new(cluster::Error::TimestampsExhausted)))
    }

    /// A sealed timestamp above every one issued before, which follows `clock`. May wait for the log.
    pub async fn now(&self) -> Result<Ts> {
        self.keep_time().await;
        self.issue_ts().await
    }

    /// A timestamp above every one issued before, on any node.
    pub(crate) async fn issue_ts(&self) -> Result<Ts> {
        match self.peers.is_gateway() {
            true => Box::pin(self.fetch_timestamp(&[], None)).await.map(|stamp| stamp.ts),
            false => self.backend.next_ts(),
        }
    }

    /// Before a commit takes its timestamp: one from before a pause would show it to readers at times when it had not happened.
    /// The meta leader does that for a gateway.
    pub(crate) async fn keep_time(&self) {
        if self.peers.is_gateway() {
            return;
        }
        let recent = Ts::from_millis(self.clock().millis().saturating_sub(MAX_LAG_MILLIS));
        if matches!(self.has_passed(recent), Ok(false)) {
            // What fails here fails the commit's own proposal too, which knows what that means for it.
            let _ = self.await_limit().await;
        }
    }

    fn has_passed(&self, ts: Ts) -> Result<bool> {
        Ok(self.snapshot_ts() >= ts || self.backend.next_ts()? >= ts)
    }

    /// The limit that the oracle has requested is in the same log, before this empty batch.
    async fn await_limit(&self) -> Result<()> {
        match self.backend.replicate(cluster::keys::META.into(), WriteBatch::new).await {
            Err(Error::OutcomeUnknown) => Err(Error::LeadershipLost),
            ended => ended.map(drop),
        }
    }
}
