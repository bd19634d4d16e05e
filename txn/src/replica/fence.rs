//! The leader's half of a read elsewhere: how far a follower has to be to see all of a snapshot.

use storage::Ts;
use storage::engine::{ApplyState, Engine as _, RangeId, Span};

use crate::key::Coverage;
use crate::{Result, TxnDb};

/// A snapshot that is complete on every node that has applied its logs up to the marks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    pub ts: Ts,
    pub marks: Vec<(RangeId, ApplyState)>,
    /// Above every version within the marks, also those that the snapshot does not see.
    pub horizon: Ts,
}

impl Fence {
    /// Whether all that these states hold lies within the marks.
    pub(super) fn covers(&self, states: &[(RangeId, ApplyState)]) -> bool {
        states.iter().all(|(range, state)| {
            self.marks.iter().any(|(marked, mark)| marked == range && mark.applied >= state.applied)
        })
    }
}

impl TxnDb {
    /// Fences a read of everything at `ts`, which the caller has pinned. Waits for the commits under way at or below it.
    ///
    /// `None`: a large transaction at or below it is still being moved. Its versions and the removal of its area stand in
    /// the logs of different ranges, which a follower applies in any order.
    pub async fn fence(&self, ts: Ts) -> Result<Option<Fence>> {
        let everything = Span { lo: vec![], hi: vec![] };
        loop {
            let commits = self.participant.fence_span(&everything, Coverage::All, ts);
            if commits.is_empty() {
                break;
            }
            for commit in commits {
                self.await_commit(&commit).await;
            }
        }
        // Before the marks: what has left the list is within them.
        if !self.participant.large.unresolved(ts).is_empty() {
            return Ok(None);
        }
        let marks = self.backend.engine().ranges()?;
        Ok(Some(Fence { ts, marks, horizon: self.backend.next_ts()? }))
    }
}
