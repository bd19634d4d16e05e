//! The commits of this node's transactions that wait for an unavailable range.
//!
//! Such a commit keeps its table locks until the range returns. A statement that waited for one of them would keep its snapshot for as
//! long, which stops garbage collection, and all readers of the table would queue behind it. So it fails instead.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use cluster::limits::UNAVAILABLE_TIMEOUT;
use futures::future::{Either, select};
use parking_lot::Mutex;
use storage::engine::RangeId;
use tokio::sync::Notify;

use super::{RangeSet, unavailable};
use crate::lock::{Modes, TxnId};
use crate::{Key, LockObject, Result, TxnDb};

/// A commit that had not been sent when its range became unavailable has failed by then, and its locks are worth the wait.
const OVERDUE_AFTER: Duration = UNAVAILABLE_TIMEOUT.saturating_mul(2);

#[derive(Default)]
pub(crate) struct StuckCommits {
    by_owner: Mutex<BTreeMap<TxnId, StuckCommit>>,
    became_overdue: Notify,
}

struct StuckCommit {
    range: RangeId,
    is_overdue: bool,
}

/// Takes a commit off the list when it ends.
struct Listed<'s>(&'s StuckCommits, TxnId);

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.by_owner.lock().remove(&self.1);
    }
}

impl TxnDb {
    /// Awaits a commit, and lists it if the range of one of its keys is unavailable. Any key will do, because a commit that also writes
    /// to an available range is rolled back.
    pub(crate) async fn watch_commit<T>(
        &self,
        owner: TxnId,
        key: Key,
        mut commit: impl Future<Output = T> + Unpin,
    ) -> T {
        let needed = |ranges: &RangeSet| self.range_among(ranges, std::slice::from_ref(&key));
        let range = match select(&mut commit, Box::pin(self.await_unavailable(&needed))).await {
            Either::Left((outcome, _)) => return outcome,
            Either::Right((range, _)) => range,
        };
        let (stuck, _listed) = (&self.stuck_commits, Listed(&self.stuck_commits, owner));
        stuck.by_owner.lock().insert(owner, StuckCommit { range, is_overdue: false });
        if let Either::Left((outcome, _)) = select(&mut commit, self.backend.pause(OVERDUE_AFTER)).await {
            return outcome;
        }
        stuck.by_owner.lock().insert(owner, StuckCommit { range, is_overdue: true });
        stuck.became_overdue.notify_waiters();
        commit.await
    }

    /// Whether the commit of the session with this number needs a range that is unavailable.
    pub(crate) fn has_stuck_commit(&self, session: u64) -> bool {
        let owners = Vec::from_iter(self.stuck_commits.by_owner.lock().keys().copied());
        owners.into_iter().any(|owner| self.participant.locks.number_of(owner) == Some(session))
    }

    /// Awaits a request for an object in this node's lock table. Fails if that is a table which an overdue commit holds. It needs no
    /// timer, so a thread may block on it.
    pub(crate) async fn unless_table_is_stuck<T>(
        &self,
        key: &Key,
        modes: Modes,
        request: impl Future<Output = T> + Unpin,
    ) -> Result<T> {
        if !matches!(LockObject::of_key(key), Some(LockObject::Table { .. })) {
            return Ok(request.await);
        }
        let stuck = async {
            loop {
                let became_overdue = self.stuck_commits.became_overdue.notified();
                if let Some(range) = self.range_of_overdue_holder(key, modes) {
                    return range;
                }
                became_overdue.await;
            }
        };
        match select(request, pin!(stuck)).await {
            Either::Left((granted, _)) => Ok(granted),
            Either::Right((range, _)) => Err(unavailable(range)),
        }
    }

    fn range_of_overdue_holder(&self, key: &Key, modes: Modes) -> Option<RangeId> {
        let by_owner = self.stuck_commits.by_owner.lock();
        let holds = |owner: TxnId| self.participant.locks.held(owner, key).conflicts(modes);
        by_owner.iter().find(|(owner, it)| it.is_overdue && holds(**owner)).map(|(_, it)| it.range)
    }
}
