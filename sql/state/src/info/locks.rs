//! A session's name in the lock table, and the advisory locks that its statements request.
//!
//! Functions cannot wait. A lock that is free is taken at once; one that is not is queued here until the executor waits for it,
//! before the row goes out, where a cancel or a timeout reaches the wait.

use super::identity::TxnIdentity;
use crate::shared::PreparedTransactions;
use parking_lot::Mutex;
use sql_catalog::txn_error;
use sql_types::{Result, SqlError};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use txn::{
    LockEntry, LockObject, LockScope, LockSession, TableMode, Transaction, TxnDb, TxnOptions, WaitPolicy,
};

/// An advisory lock as a function names it.
#[derive(Clone, Copy, Debug)]
pub struct Advisory {
    pub object: LockObject,
    pub mode: TableMode,
    pub scope: LockScope,
}

/// The replication origin that a session has selected. No other session can use it until this value is dropped.
pub struct SessionOrigin {
    pub name: String,
    /// A commit moves the origin to this position of its source. It is 0 before `pg_replication_origin_xact_setup`.
    pub lsn: u64,
    pub lock: LockSession,
}

/// The locks of one session. The default represents no session: it holds and grants no locks.
#[derive(Default)]
pub struct SessionLocks {
    session: Option<LockSession>,
    /// The prepared transactions of other sessions, with their locks.
    prepared: Arc<PreparedTransactions>,
    /// Locks to wait for, in the order of the calls.
    wanted: Mutex<VecDeque<Advisory>>,
    must_wait: AtomicBool,
    /// Counts the attempts to take or release a session-level lock.
    pub(super) session_calls: AtomicU64,
    /// Whether advisory locks may be held for the transaction.
    in_transaction: AtomicBool,
    /// The transaction itself, as functions see it.
    pub identity: TxnIdentity,
    /// The locks of its temporary replication slots, by name.
    pub temporary_slots: Mutex<BTreeMap<String, Arc<LockSession>>>,
    pub origin: Mutex<Option<SessionOrigin>>,
    /// The statement must not be retried: it has consumed the changes of a slot, or changed `origin`.
    pub has_used_slot: AtomicBool,
    /// An UPDATE or DELETE outside all functions has skipped a row because of a concurrent change.
    pub has_skipped_row: AtomicBool,
}

impl std::fmt::Debug for SessionLocks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SessionLocks")
    }
}

impl SessionLocks {
    /// `pid` is what others see of the session.
    pub fn new(db: Arc<TxnDb>, prepared: Arc<PreparedTransactions>, pid: i32) -> Arc<SessionLocks> {
        let number = u64::try_from(pid).unwrap_or_default();
        let session = Some(LockSession::new(db, number));

        Arc::new(SessionLocks { session, prepared, ..SessionLocks::default() })
    }

    pub fn prepared(&self) -> &PreparedTransactions {
        &self.prepared
    }

    /// The lock table as this session sees it.
    pub fn table(&self) -> Result<&LockSession> {
        self.session.as_ref().ok_or_else(|| SqlError::internal("locks without a session"))
    }

    /// All locks of objects on this node.
    pub fn all(&self) -> Vec<LockEntry> {
        self.session.as_ref().map_or_else(Vec::new, LockSession::all_locks)
    }

    /// Begins the session's next transaction.
    pub fn begin(&self, db: &Arc<TxnDb>, options: TxnOptions) -> Transaction {
        match &self.session {
            Some(session) => session.begin(options),
            None => db.begin(options),
        }
    }

    /// Whether readers must lock their tables.
    pub fn must_lock_tables(&self) -> bool {
        self.session.as_ref().is_some_and(LockSession::must_lock_tables)
    }

    /// Takes a lock now, or leaves it for `settle` to wait for.
    pub fn lock(&self, lock: Advisory) -> Result<()> {
        // No request overtakes a queued one.
        if self.must_wait.load(Ordering::Relaxed) || !self.try_lock(lock)? {
            self.wanted.lock().push_back(lock);
            self.must_wait.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Locks a sequence until the transaction ends. Parallel workers call `nextval` without the transaction at hand.
    pub async fn lock_sequence(
        &self,
        object: LockObject,
        mode: TableMode,
        timeout: Option<Duration>,
    ) -> Result<()> {
        let (table, scope) = (self.table()?, LockScope::Transaction);
        if !table.holds(object, mode) && !self.try_lock(Advisory { object, mode, scope })? {
            Box::pin(table.lock(object, mode, scope, WaitPolicy::Wait { timeout }))
                .await
                .map_err(txn_error)?;
        }
        Ok(())
    }

    pub fn try_lock(&self, lock: Advisory) -> Result<bool> {
        self.note(lock);
        Ok(self.table()?.try_lock(lock.object, lock.mode, lock.scope))
    }

    /// Releases a session-level lock; `false`: it is not held.
    pub fn unlock(&self, lock: Advisory) -> Result<bool> {
        self.note(lock);
        Ok(self.table()?.unlock(lock.object, lock.mode))
    }

    /// Waits for what was requested so far.
    pub async fn settle(&self, timeout: Option<Duration>) -> Result<()> {
        if !self.must_wait.load(Ordering::Relaxed) {
            return Ok(());
        }
        loop {
            let next = self.wanted.lock().front().copied();
            let Some(lock) = next else {
                self.must_wait.store(false, Ordering::Relaxed);
                return Ok(());
            };
            self.note(lock);
            let wait = WaitPolicy::Wait { timeout };
            self.table()?.lock(lock.object, lock.mode, lock.scope, wait).await.map_err(txn_error)?;
            self.wanted.lock().pop_front();
        }
    }

    fn note(&self, lock: Advisory) {
        if lock.scope == LockScope::Transaction {
            self.in_transaction.store(true, Ordering::Relaxed);
        } else {
            self.session_calls.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Starts a statement and discards the pending requests of the previous one.
    pub fn clear(&self) {
        if self.must_wait.swap(false, Ordering::Relaxed) {
            self.wanted.lock().clear();
        }
    }

    /// A savepoint for `rollback_to`.
    pub fn mark(&self) -> usize {
        self.session.as_ref().map_or(0, LockSession::mark)
    }

    /// Releases what was locked for the transaction since the mark.
    pub fn rollback_to(&self, mark: usize) {
        if let Some(session) = &self.session
            && self.in_transaction.load(Ordering::Relaxed)
        {
            session.rollback_to(mark);
        }
    }

    /// Whether any advisory lock is held.
    pub fn holds_any(&self) -> bool {
        self.mark() > 0
    }

    /// Whether advisory locks are held for the transaction.
    pub fn has_transaction_locks(&self) -> bool {
        self.session.as_ref().is_some_and(LockSession::has_transaction_locks)
    }

    /// Releases everything that was locked for the transaction.
    pub fn end_transaction(&self) {
        self.rollback_to(0);
        self.in_transaction.store(false, Ordering::Relaxed);
        self.identity.end();
    }
}
