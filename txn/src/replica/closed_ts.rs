//! Closed timestamps, the leader's side of a follower read: how far a follower must have applied to see all of a snapshot.

use storage::Ts;
use storage::engine::{ApplyState, RangeId, Span};

use crate::{Result, TxnDb};

/// A snapshot that is complete on every node that has applied its logs up to the applied indexes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClosedTimestamp {
    pub ts: Ts,
    pub applied_indexes: Vec<(RangeId, ApplyState)>,
    /// Above every version within the applied indexes, also those that the snapshot does not see.
    pub horizon: Ts,
}

impl ClosedTimestamp {
    /// Whether all that these states hold lies within the applied indexes.
    pub(super) fn covers(&self, states: &[(RangeId, ApplyState)]) -> bool {
        states.iter().all(|(range, state)| {
            self.applied_indexes
                .iter()
                .any(|(range_id, required)| range_id == range && required.applied >= state.applied)
        })
    }
}

impl TxnDb {
    /// Closes `ts`, which the caller has pinned, for all keys. Waits for the commits in progress at or below it.
    ///
    /// `None`: a large transaction at or below it is still being moved. Its versions and the removal of its spill area are in
    /// the logs of different ranges, which a follower applies in any order. Or a placed range is between two leaders, or
    /// unavailable.
    pub async fn close_timestamp(&self, ts: Ts) -> Result<Option<ClosedTimestamp>> {
        match self.close_span(&Span { lo: vec![], hi: vec![] }, ts, None).await {
            Err(error) if error.is_unavailable() => return Ok(None),
            closed => closed?,
        }
        // Before the applied indexes: what has left the list is within them.
        if !self.participant.large.unresolved(ts).is_empty() {
            return Ok(None);
        }
        let Some(applied_indexes) = self.backend.known_states()? else { return Ok(None) };
        let horizon = self.issue_ts().await?;
        assert!(ts <= horizon, "the oracle has passed a closed timestamp, so no later commit lies below it");
        Ok(Some(ClosedTimestamp { ts, applied_indexes, horizon }))
    }
}
