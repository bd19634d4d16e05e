//! The way into the lock table for transactions and sessions: on this node alone, or on several (`distributed::locks`).
//!
//! Each looks at `is_spread` again afterwards: a gateway that has joined in between may have copied the table.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;

use super::LockTable;
use super::object::LockObject;
use super::wait::{Request, Waiting, await_end, within};
use super::{Modes, TxnId, WaitPolicy};
use crate::distributed::locks::Scope;
use crate::distributed::{locks, unlock};
use crate::injected::Bug;
use crate::large::Large;
use crate::outage::RangeSet;
use crate::participant::cache::Newest;
use crate::session::{Holders, SessionState};
use crate::{Error, Key, Result, TxnDb};

/// A lock that is held on every node that has to know of it.
pub(crate) struct Grant {
    /// What the owner held of the key before.
    pub(crate) before: Modes,
    /// The row's newest version, if another node has sent it along.
    pub(crate) newest: Option<Newest>,
}

impl TxnDb {
    /// `None`: the key is to be skipped. Dropping the future leaves every queue.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        owner: TxnId,
        key: &Key,
        modes: Modes,
        wait: WaitPolicy,
    ) -> Result<Option<Grant>> {
        if !self.peers.is_spread() {
            let Some(before) = self.acquire_here(owner, key, modes, wait).await? else { return Ok(None) };
            if !self.peers.is_spread() {
                return Ok(Some(Grant { before, newest: None }));
            }
            self.release(owner, [(key, before)].into_iter(), None);
        }
        if let Some(before) = locks::try_lock_row_here(self, owner, key, modes) {
            return Ok(Some(Grant { before, newest: None }));
        }
        locks::acquire(self, owner, key, modes, wait).await
    }

    /// Locks an object without a wait or a message; returns what was held before. `None`: that cannot be done.
    pub(crate) fn try_acquire(
        &self,
        owner: TxnId,
        object: LockObject,
        key: &Key,
        modes: Modes,
    ) -> Option<Modes> {
        let before = self.participant.locks.try_acquire(owner, key, modes)?.before;
        let alone = if self.peers.is_gateway() { Scope::Local } else { Scope::MetaLeader };
        let is_in_turn =
            || Scope::of(object, before) != Scope::Local || !locks::queue::is_announced(self, key);
        if !self.peers.is_spread()
            || before.contains(modes)
            || Scope::of(object, modes) <= alone && is_in_turn()
        {
            return Some(before);
        }
        self.release(owner, [(key, before)].into_iter(), None);
        None
    }

    /// The numbers of the sessions that the session `number` waits for. In a spread cluster it blocks for a round trip.
    pub fn blockers_of(&self, number: u64) -> Vec<u64> {
        match self.peers.is_spread() {
            true => self.cluster_blockers_of(number),
            false => self.participant.locks.blockers_of(number),
        }
    }

    /// Takes each key back to the modes given.
    pub(crate) fn release<'k>(
        &self,
        owner: TxnId,
        keys: impl Iterator<Item = (&'k Key, Modes)> + Clone,
        session: Option<&SessionState>,
    ) {
        if self.peers.is_spread() {
            return unlock::release(self, owner, keys, Modes::NONE, session);
        }
        keys.clone().for_each(|(key, kept)| self.participant.locks.release(owner, key, kept));
        if self.peers.is_spread() {
            unlock::release(self, owner, keys, Modes::ALL, session);
        }
    }

    /// In this node's table; returns what was held before.
    ///
    /// The spill areas of open large transactions are locks too. A lock that conflicts with one is released before the wait:
    /// the other one may want to have it.
    pub(crate) async fn acquire_here(
        &self,
        owner: TxnId,
        key: &Key,
        mode: Modes,
        wait: WaitPolicy,
    ) -> Result<Option<Modes>> {
        let (table, metrics) = (&self.participant.locks, &self.participant.metrics);
        self.unrestored.check_keys(std::slice::from_ref(key))?;
        loop {
            let request = Request { table, metrics, txn: owner, key, mode };
            // A commit in an unavailable range keeps its row locks, and a waiter's snapshot would stop garbage collection.
            let needed = |ranges: &RangeSet| self.range_among(ranges, std::slice::from_ref(key));
            let mut attempt = pin!(request.acquire(wait));
            let outcome = match attempt.as_mut().now_or_never() {
                Some(outcome) => outcome,
                None if mode.of_row() == 0 => self.unless_table_is_stuck(key, mode, attempt).await?,
                None => self.unless_unavailable(&needed, attempt).await?,
            };
            let Some(before) = outcome? else { return Ok(None) };
            if mode.of_row() == 0 || self.participant.large.len() == 0 {
                return Ok(Some(before));
            }
            let Some(holder) = Box::pin(self.large_holder(owner, key, mode, before)).await? else {
                return Ok(Some(before));
            };
            match wait {
                WaitPolicy::Skip => return Ok(None),
                WaitPolicy::NoWait => return Err(Error::LockNotAvailable { key: key.clone() }),
                WaitPolicy::Wait { timeout } => {
                    metrics.lock_waits.add(1);
                    Box::pin(self.await_large(owner, &holder, key, mode, timeout)).await?;
                }
            }
        }
    }

    /// Waits for as long as a large transaction holds a key in a mode that conflicts with `modes`.
    pub(crate) async fn await_large(
        &self,
        owner: TxnId,
        large: &Arc<Large>,
        key: &Key,
        modes: Modes,
        timeout: Option<Duration>,
    ) -> Result<()> {
        let still_holds = large.still_holds();
        let _waiting =
            Waiting::begin(&self.participant.locks, owner, large.owner, Box::new(still_holds.clone()))?;
        let is_blocking = async { Ok(still_holds() && large.held(self, key).await?.conflicts(modes)) };
        within(timeout, key, large.let_go(is_blocking)).await?
    }

    /// The large transaction that holds a row which was just locked here. Unless there is none, the lock goes back to `before`.
    async fn large_holder(
        &self,
        owner: TxnId,
        key: &Key,
        modes: Modes,
        before: Modes,
    ) -> Result<Option<Arc<Large>>> {
        let mut undo = Undo { table: &self.participant.locks, owner, key, before: Some(before) };
        // Only the row's leader has all spilled locks, and every request passes it.
        if self.leads_key(key) {
            for large in self.participant.large.open_but(owner) {
                if large.held(self, key).await?.conflicts(modes) {
                    return Ok(Some(large));
                }
            }
        }
        undo.before = None;
        Ok(None)
    }

    /// Waits for those who hold a key in this node's table now, in a mode that conflicts with `modes`.
    pub(crate) async fn await_holders_here(
        &self,
        owner: TxnId,
        key: &Key,
        modes: Modes,
        timeout: Option<Duration>,
        mut on_progress: impl FnMut(Holders),
    ) -> Result<()> {
        let table = &self.participant.locks;
        let mut watched = table.watch(key, modes, owner);
        watched.retain(|_| !self.participant.injected.has(Bug::WritersNotAwaited));
        let total = watched.len();
        for (done, watched) in watched.into_iter().enumerate() {
            on_progress(Holders { total, done, current: table.number_of(watched.holder) });
            await_end(table, owner, key, watched, timeout).await?;
        }
        on_progress(Holders { total, done: total, current: None });
        Ok(())
    }
}

/// Takes a lock in this node's table back, also when the future that holds it is dropped.
struct Undo<'a> {
    table: &'a LockTable,
    owner: TxnId,
    key: &'a Key,
    before: Option<Modes>,
}

impl Drop for Undo<'_> {
    fn drop(&mut self) {
        self.before.inspect(|before| self.table.release(self.owner, self.key, *before));
    }
}
