//! The loop's part in the cluster's time (`clock`): it stores and loads the timeline, and takes the lease from a node whose clock is wrong.

use std::time::Duration;

use storage::engine::{Engine as _, WriteBatch};

use super::{Driver, LeaseState};
use crate::driver::InjectedBug;
use crate::{Format, NodeId, Result, Timeline, keys};

/// How long a leader that has just started waits for a majority of the clocks to agree.
const CLOCKS_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a leader's clock is wrong before it hands over. The other clocks may be about to make the same step.
const WRONG_CLOCK_TRANSFER_DELAY: Duration = Duration::from_secs(3);

impl<W> Driver<W> {
    /// Must be called when the stored timeline or the cluster's format have changed.
    pub(in crate::driver) fn load_timeline(&self) -> Result<()> {
        let stored = keys::get(&self.engine.snapshot(), &keys::timeline())?;
        let stored = stored.map(|json| serde_json::from_slice::<Timeline>(&json)).transpose();
        let stored = stored.map_err(|_| storage::Error::Malformed { what: "timeline" })?;
        let is_current = self.network.is_none() || self.shared.members.format() >= Format::CURRENT;
        let is_supported = is_current && self.injected != Some(InjectedBug::OwnClockTrusted);
        let step = self.tso.cluster_clock().load(stored.unwrap_or_default(), is_supported);
        if step != 0 {
            let what = "the clock has been set; some times around that are refused by a restore and by AS OF SYSTEM TIME";
            tracing::warn!(seconds = step / 1000, "{what}");
        }
        Ok(())
    }

    /// Adds a changed timeline to the batch that stores a limit of the oracle.
    pub(super) fn with_timeline(&self, mut batch: WriteBatch) -> WriteBatch {
        if let Some(timeline) = self.tso.cluster_clock().unstored_timeline() {
            let json = serde_json::to_vec(&*timeline).expect("a timeline is plain data");
            keys::put(&mut batch, keys::timeline(), &json);
        }
        batch
    }

    /// Whether the opening has to wait for readings of the other voters' clocks.
    pub(super) fn awaits_clocks(&self) -> bool {
        !self.shared.liveness.has_compared_clocks()
            && self.env.mono() < self.timers.elected_at + self.shared.scale(CLOCKS_TIMEOUT)
    }

    /// Must be called with every tick.
    pub(in crate::driver) fn watch_clock(&mut self, now: Duration) {
        if matches!(self.lease_state, LeaseState::Gathering)
            && let Err(error) = self.open_when_gathered()
        {
            self.work.fault = Some(error);
        }
        let serves = self.lease().is_some();
        // The gateways need a step before anybody asks for a timestamp.
        if serves && self.tso.cluster_clock().unstored_timeline().is_some() {
            self.tso.request_once();
        }
        let is_wrong = serves && self.shared.liveness.has_wrong_clock(self.node);
        let since = is_wrong.then(|| self.timers.wrong_clock_since.unwrap_or(now));
        self.timers.wrong_clock_since = since;
        if since.is_some_and(|since| since + WRONG_CLOCK_TRANSFER_DELAY <= now)
            && let Some(successor) = self.successors().find(|node| self.can_keep_time(*node))
        {
            tracing::warn!("this node gives up leadership: its clock disagrees with the majority");
            self.hand_over_to(Some(successor));
        }
    }

    fn can_keep_time(&self, node: NodeId) -> bool {
        let liveness = &self.shared.liveness;
        liveness.clock_offset_millis(node).is_some()
            && !liveness.has_wrong_clock(node)
            && self.shared.followers.load().get(&node).is_some_and(|follower| follower.is_caught_up())
    }
}
