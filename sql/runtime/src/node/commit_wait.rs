//! How long a session waits for the outcome of its commit.
//!
//! A commit in flight cannot be cancelled, and the client should learn its outcome. Leases bound that wait, except for a commit that
//! was sent to an unavailable range, or whose voters have no room for it. A client that has asked to stop is then disconnected with
//! 40003. Its session cannot go on, because the commit continues in the background with the session's locks.

use super::SqlNode;
use sql_catalog::txn_error;
use sql_state::shared::SessionHandle;
use sql_types::{Result, SqlError, SqlState};
use std::pin::{Pin, pin};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Every commit gets this long. By then a failover has ended, and so has a commit that can be rolled back without its range.
const MIN_WAIT: Duration = Duration::from_secs(10);
/// After that, the session looks this often whether it should stop waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl SqlNode {
    /// At a gateway: waits out a failover, before a statement sends the meta leader a request that cannot be cancelled.
    pub async fn await_failover(&self, session: &SessionHandle) -> Result<()> {
        if self.db.meta_leader().is_none() {
            return Ok(());
        }
        session.or_interrupt(pin!(self.db.await_resumption())).await?.map_err(txn_error)
    }

    /// Awaits a commit that goes on when its future is dropped. `limit` is the session's `statement_timeout`.
    pub async fn await_commit<T>(
        &self,
        session: &SessionHandle,
        limit: Option<Duration>,
        mut commit: Pin<&mut impl Future<Output = Result<T>>>,
    ) -> Result<T> {
        if !self.db.is_in_cluster() {
            return commit.await;
        }
        // Otherwise a cancel would interrupt the reads that the commit makes on other nodes.
        let _held_off = session.cancel.hold_off();
        let began = Instant::now();
        // Most commits need no timer.
        if limit.is_none()
            && let Some(outcome) = session.or_cancel_request(commit.as_mut()).await
        {
            return outcome;
        }
        loop {
            let interval = MIN_WAIT.saturating_sub(began.elapsed()).max(POLL_INTERVAL);
            if let Ok(outcome) = timeout(interval, commit.as_mut()).await {
                return outcome;
            }
            let waited = began.elapsed();
            let should_stop = session.cancel.is_requested() || limit.is_some_and(|limit| limit <= waited);
            if should_stop && self.db.may_hold_up_commit(session.pid.unsigned_abs().into()) {
                return Err(abandon(session));
            }
        }
    }
}

/// The front end replaces the returned 57P01 by the reason for the termination.
#[cold]
fn abandon(session: &SessionHandle) -> SqlError {
    let message = "terminating connection: the outcome of the commit is unknown";
    session.terminate_with(
        SqlError::new(SqlState::STATEMENT_COMPLETION_UNKNOWN, message)
            .with_detail("The commit was cancelled or timed out while it waited for an unavailable range or for disk space.")
            .with_hint("It may still take effect. Check before you repeat it."),
    );
    SqlError::new(SqlState::ADMIN_SHUTDOWN, message)
}
