//! A request for a lock: granted now, rejected, skipped or waited for.

use std::time::Duration;

use super::table::{Acquired, IsPending, LockTable, Watched};
use super::{Modes, TxnId, WaitPolicy};
use crate::metrics::Metrics;
use crate::{Error, Key, Result};

pub(crate) struct Request<'a> {
    pub(crate) table: &'a LockTable,
    pub(crate) metrics: &'a Metrics,
    pub(crate) txn: TxnId,
    pub(crate) key: &'a Key,
    pub(crate) mode: Modes,
}

impl Request<'_> {
    /// Takes the lock; returns what was held before, or `None` if it was skipped. Dropping the future leaves the queue.
    pub(crate) async fn acquire(&self, wait: WaitPolicy) -> Result<Option<Modes>> {
        if let Some(granted) = self.table.try_acquire(self.txn, self.key, self.mode) {
            return Ok(Some(granted.before));
        }
        match wait {
            WaitPolicy::Skip => Ok(None),
            WaitPolicy::NoWait => Err(Error::LockNotAvailable { key: self.key.clone() }),
            WaitPolicy::Wait { timeout: None } => self.queue_up().await.map(Some),
            WaitPolicy::Wait { timeout: Some(limit) } => self.queue_up_for(limit).await.map(Some),
        }
    }

    async fn queue_up_for(&self, limit: Duration) -> Result<Modes> {
        match tokio::time::timeout(limit, self.queue_up()).await {
            Ok(result) => result,
            Err(_) => Err(Error::LockTimeout { key: self.key.clone() }),
        }
    }

    async fn queue_up(&self) -> Result<Modes> {
        self.metrics.lock_waits.add(1);
        loop {
            let before = self.table.held(self.txn, self.key);
            let granted = match self.table.acquire(self.txn, self.key, self.mode) {
                Ok(Acquired::Now(granted)) => return Ok(granted.before),
                Ok(Acquired::Later(granted)) => granted,
                Err(error) => {
                    self.metrics.deadlocks.add(1);
                    return Err(error.into());
                }
            };
            let mut place = QueueGuard { request: self, before, granted: false };
            place.granted = granted.await.is_ok();
            if place.granted {
                return Ok(before);
            }
            // The table was emptied (the lease was lost): retry.
        }
    }
}

/// A place in a lock's queue; left when dropped before the grant.
struct QueueGuard<'a> {
    request: &'a Request<'a>,
    before: Modes,
    granted: bool,
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        let Request { table, txn, key, .. } = self.request;
        if self.granted {
            table.end_wait(*txn);
        } else {
            table.cancel(*txn, key, self.before);
        }
    }
}

/// A wait for somebody's end, in the graph that shows deadlocks.
pub(crate) struct Waiting<'a> {
    table: &'a LockTable,
    owner: TxnId,
}

impl<'a> Waiting<'a> {
    /// Fails if it closes a cycle.
    pub(crate) fn begin(
        table: &'a LockTable,
        owner: TxnId,
        on: TxnId,
        is_pending: IsPending,
    ) -> Result<Waiting<'a>> {
        table.begin_wait(owner, on, is_pending)?;
        Ok(Waiting { table, owner })
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.table.end_wait(self.owner);
    }
}

/// Waits until `holder` has given up what is watched of a key.
pub(crate) async fn await_end(
    table: &LockTable,
    owner: TxnId,
    key: &Key,
    Watched { holder, ended, is_pending }: Watched,
    timeout: Option<Duration>,
) -> Result<()> {
    let _waiting = Waiting::begin(table, owner, holder, is_pending)?;
    // It returns an error when all locks are lost: then nobody holds any.
    let _ = within(timeout, key, ended).await?;
    Ok(())
}

/// Fails when `work` takes longer than `timeout`.
pub(crate) async fn within<T>(
    timeout: Option<Duration>,
    key: &Key,
    work: impl Future<Output = T>,
) -> Result<T> {
    match timeout {
        None => Ok(work.await),
        Some(limit) => {
            tokio::time::timeout(limit, work).await.map_err(|_| Error::LockTimeout { key: key.clone() })
        }
    }
}
