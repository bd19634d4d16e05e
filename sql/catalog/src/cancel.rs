//! Cancellation of a running statement.

use parking_lot::Mutex;
use sql_types::memory::{self, Account, Charged, Statement, Supervisor};
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use tokio::time::Instant;

/// Why a statement has to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum CancelReason {
    UserRequest = 1,
    StatementTimeout = 2,
    LockTimeout = 3,
    Shutdown = 4,
    /// The client's end of the connection is closed.
    ClientGone = 5,
}

/// Set from outside (CancelRequest, timeouts, shutdown), checked between rows. Between statements, while the session waits for
/// its client, there is nothing to cancel: a request that comes then must not affect the next statement.
#[derive(Clone, Debug, Default)]
pub struct CancelToken(Arc<Cancel>, Option<QueryEnded>);

/// Whether the query that a token was made for has ended. The session forgets a cancel when its statement returns, perhaps
/// before a thread of the query has seen it; this flag stays set.
type QueryEnded = Arc<AtomicBool>;

/// Stops the threads of a query when it is dropped.
pub struct QueryGuard(QueryEnded);

impl Drop for QueryGuard {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct Cancel {
    /// A `CancelReason`, `RUNNING` or `IDLE`.
    reason: AtomicU8,
    /// Commits that are waited for.
    held: AtomicU32,
    /// When a procedure last ended its transaction, which restarts `transaction_timeout`.
    next_transaction: Mutex<Option<Instant>>,
    /// When `statement_timeout` ends the running statement.
    deadline: Mutex<Option<Instant>>,
    /// The memory of the running statement.
    account: Arc<Account>,
}

/// Defers cancellation while it exists: the client must learn the outcome of a commit in flight. PostgreSQL holds interrupts
/// off at the same place.
pub struct CancelHoldoff(CancelToken);

impl Drop for CancelHoldoff {
    fn drop(&mut self) {
        self.0.0.held.fetch_sub(1, Ordering::Release);
    }
}

/// What the token holds beside a `CancelReason`.
const RUNNING: u8 = 0;

const IDLE: u8 = u8::MAX;

impl CancelToken {
    /// A token that is cancelled with this one, and for good when the guard is dropped.
    pub fn for_query(&self) -> (CancelToken, QueryGuard) {
        let ended = QueryEnded::default();
        (CancelToken(self.0.clone(), Some(ended.clone())), QueryGuard(ended))
    }

    /// Cancels what runs, if anything does. The end of the session reaches it in any case.
    pub fn cancel(&self, reason: CancelReason) {
        match reason {
            CancelReason::Shutdown => self.0.reason.store(reason as u8, Ordering::Release),
            // The first reason wins.
            _ => {
                let order = (Ordering::AcqRel, Ordering::Relaxed);
                let _ = self.0.reason.compare_exchange(RUNNING, reason as u8, order.0, order.1);
            }
        }
    }

    /// Work begins that can be cancelled.
    pub fn begin(&self) {
        if self.0.reason.load(Ordering::Relaxed) == IDLE {
            self.0.account.reset();
            // The end of the session may have come in between: it stays.
            let _ = self.0.reason.compare_exchange(IDLE, RUNNING, Ordering::AcqRel, Ordering::Relaxed);
        }
    }

    /// The session waits for its client. Forgets a request that came too late for the statement it meant.
    pub fn set_idle(&self) {
        self.0.reason.store(IDLE, Ordering::Release);
        self.0.account.reset();
    }

    pub fn account(&self) -> &Arc<Account> {
        &self.0.account
    }

    /// Makes what `work` allocates count for the statement, which is cancelled if the node runs out of memory. Long calls
    /// inside it follow this token (`sql_types::interrupt`).
    pub fn charge<F>(&self, work: F) -> Charged<F> {
        Charged::new(self.statement(), work)
    }

    /// As `charge`, for a function and for the tasks that it spawns.
    pub fn charge_now<T>(&self, work: impl FnOnce() -> T) -> T {
        self.statement().enter(work)
    }

    fn statement(&self) -> Statement {
        Statement { account: self.0.account.clone(), supervisor: Some(Arc::new(self.clone())) }
    }

    /// Defers cancellation until the returned guard is dropped.
    pub fn hold_off(&self) -> CancelHoldoff {
        self.0.held.fetch_add(1, Ordering::Release);
        CancelHoldoff(self.clone())
    }

    /// The running statement has ended a transaction and goes on in the next one.
    pub fn begin_next_transaction(&self) {
        *self.0.next_transaction.lock() = Some(Instant::now());
    }

    pub fn next_transaction_began(&self) -> Option<Instant> {
        *self.0.next_transaction.lock()
    }

    /// Whether the statement has been asked to stop, even if that is deferred.
    pub fn is_requested(&self) -> bool {
        !matches!(self.0.reason.load(Ordering::Relaxed), RUNNING | IDLE)
    }

    pub fn is_held_off(&self) -> bool {
        self.0.held.load(Ordering::Acquire) > 0
    }

    pub fn set_deadline(&self, deadline: Option<Instant>) {
        *self.0.deadline.lock() = deadline;
    }

    /// As `check`, for work that no timer watches.
    pub fn check_with_deadline(&self) -> Result<()> {
        if self.0.deadline.lock().is_some_and(|deadline| deadline <= Instant::now()) {
            self.cancel(CancelReason::StatementTimeout);
        }
        self.check()
    }

    /// 57014, 57P01, 53200 or 08006 when cancelled, unless that is deferred.
    pub fn check(&self) -> Result<()> {
        if self.1.as_ref().is_some_and(|ended| ended.load(Ordering::Relaxed)) {
            return Err(SqlError::new(SqlState::QUERY_CANCELED, "the query has ended"));
        }
        match self.0.reason.load(Ordering::Relaxed) {
            RUNNING if self.0.account.is_cancelled() && !self.is_held_off() => Err(memory::cancelled()),
            RUNNING | IDLE => Ok(()),
            _ if self.is_held_off() => Ok(()),
            2 => Err(SqlError::new(SqlState::QUERY_CANCELED, "canceling statement due to statement timeout")),
            3 => Err(SqlError::new(SqlState::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout")),
            4 => Err(SqlError::new(
                SqlState::ADMIN_SHUTDOWN,
                "terminating connection due to administrator command",
            )),
            5 => Err(SqlError::new(SqlState::CONNECTION_FAILURE, "connection to client lost")),
            _ => Err(SqlError::new(SqlState::QUERY_CANCELED, "canceling statement due to user request")),
        }
    }
}

impl Supervisor for CancelToken {
    fn supervise(&self) -> std::result::Result<(), Box<dyn std::error::Error>> {
        Ok(self.check_with_deadline()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::interrupt;

    #[test]
    fn long_work_stops_when_its_query_has_ended() {
        let (query, guard) = CancelToken::default().for_query();
        let work = || query.charge_now(|| interrupt::check(usize::MAX)).map_err(|error| error.code());
        assert_eq!(work(), Ok(()));
        drop(guard);
        assert_eq!(work(), Err(SqlState::QUERY_CANCELED));
        assert!(interrupt::check(usize::MAX).is_ok(), "the thread works for no statement now");
    }

    #[test]
    fn a_checkpoint_ends_only_abortable_work_and_nothing_inside_can_ignore_it() {
        let token = CancelToken::default();
        let step = || {
            interrupt::checkpoint(usize::MAX);
            Ok(())
        };
        let ignoring = || Ok(interrupt::abortable(step).is_ok());
        let work = || token.charge_now(|| interrupt::abortable(ignoring)).map_err(|error| error.code());
        assert_eq!(work(), Ok(true));
        token.cancel(CancelReason::UserRequest);
        assert_eq!(work(), Err(SqlState::QUERY_CANCELED));
        assert!(token.charge_now(step).is_ok());
        let _commit = token.hold_off();
        assert_eq!(work(), Ok(true));
    }

    #[test]
    fn a_query_stays_cancelled_when_its_session_continues() {
        let session = CancelToken::default();
        let (query, guard) = session.for_query();
        assert!(query.check().is_ok());
        session.cancel(CancelReason::StatementTimeout);
        assert!(query.check().is_err());
        drop(guard);
        session.set_idle();
        session.begin();
        assert!(session.check().is_ok());
        assert!(query.check().is_err());
    }
}
