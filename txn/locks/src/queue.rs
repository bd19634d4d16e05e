//! The lock of one key: its holders and its waiters.
//!
//! The rules are PostgreSQL's. No request is granted while it conflicts with another holder. Beyond that:
//!
//! - A new request for a row passes the queue. One that has to wait goes to its end, unless it holds the row already.
//! - A request for a table or an advisory key waits for the conflicting requests in the queue too. It goes in front of
//!   the first one that waits for what it holds.
//! - A waiter leaves the order of the queue where that resolves a deadlock (`skip_queue`).

use std::collections::VecDeque;

use smallvec::SmallVec;
use tokio::sync::oneshot;

use crate::{Modes, TxnId};

/// Fires when the lock is granted.
pub type Grant = oneshot::Sender<()>;

#[derive(Debug)]
struct Waiter {
    txn: TxnId,
    mode: Modes,
    grant: Grant,
    /// It waits for holders only.
    skips_queue: bool,
}

#[derive(Debug, Default)]
pub struct KeyLock {
    holders: SmallVec<(TxnId, Modes), 1>,
    #[expect(clippy::box_collection, reason = "nearly every lock has no waiter: one word, not four")]
    queue: Option<Box<VecDeque<Waiter>>>,
}

/// Which edges of the wait-for graph count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edges {
    /// Waits for holders.
    Hard,
    /// Also the soft ones: waits for conflicting requests further ahead in a queue.
    All,
}

/// A lock that was granted at once: what the transaction held before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Granted {
    pub before: Modes,
}

impl KeyLock {
    /// Grants the request now, or returns `None` and changes nothing.
    pub fn try_acquire(&mut self, txn: TxnId, mode: Modes) -> Option<Granted> {
        let before = self.held(txn);
        if before.contains(mode) {
            return Some(Granted { before });
        }
        let mode = before.and(mode);
        let clear = self.blocked_by_holders(txn, mode).next().is_none()
            && (mode.of_row() != 0 || !self.ahead_of(before).any(|waiter| waiter.mode.conflicts(mode)));
        if !clear {
            return None;
        }
        self.hold(txn, mode);
        Some(Granted { before })
    }

    /// Queues a request that `try_acquire` rejected.
    pub fn enqueue(&mut self, txn: TxnId, mode: Modes, grant: Grant) {
        let held = self.held(txn);
        let skips_queue = held.of_row() != 0;
        let at = self.ahead_of(held).count();
        self.queue
            .get_or_insert_default()
            .insert(at, Waiter { txn, mode: held.and(mode), grant, skips_queue });
    }

    /// The waiters that stay in front of a new request of a transaction that holds `held`.
    fn ahead_of(&self, held: Modes) -> impl Iterator<Item = &Waiter> {
        self.waiters().take_while(move |waiter| !waiter.mode.conflicts(held))
    }

    /// Lets a waiter pass those in front of it.
    pub fn skip_queue(&mut self, txn: TxnId) {
        let waiters = self.queue.iter_mut().flat_map(|queue| queue.iter_mut());
        waiters.filter(|waiter| waiter.txn == txn).for_each(|waiter| waiter.skips_queue = true);
        self.grant();
    }

    /// The transactions that a waiting one waits for. Empty if it does not wait here.
    pub fn blockers(&self, txn: TxnId, edges: Edges) -> Vec<TxnId> {
        let Some((at, own)) = self.waiters().enumerate().find(|(_, waiter)| waiter.txn == txn) else {
            return vec![];
        };
        let ahead = if own.skips_queue || edges == Edges::Hard { 0 } else { at };
        let front = self.waiters().take(ahead).filter(|waiter| waiter.mode.conflicts(own.mode));
        self.blocked_by_holders(txn, own.mode).chain(front.map(|waiter| waiter.txn)).collect()
    }

    /// Takes the transaction's hold back to `to`, and grants what that allows.
    pub fn release(&mut self, txn: TxnId, to: Modes) {
        let to = if to.is_none() { to } else { to.within(self.held(txn)) };
        match to.is_none() {
            false => self.hold(txn, to),
            true => self.holders.retain(|(holder, _)| *holder != txn),
        }
        self.grant();
    }

    /// Takes a waiter out of the queue. Returns whether it waited; if not, it holds the lock already.
    pub fn cancel(&mut self, txn: TxnId) -> bool {
        let Some(queue) = &mut self.queue else { return false };
        let before = queue.len();
        queue.retain(|waiter| waiter.txn != txn);
        let waited = queue.len() < before;
        self.grant();
        waited
    }

    /// Adds to what a transaction holds, whatever others do.
    pub fn force(&mut self, txn: TxnId, modes: Modes) {
        self.hold(txn, self.held(txn).and(modes));
    }

    /// What `from` holds is held by `to` from now on.
    pub fn hand_over(&mut self, from: TxnId, to: TxnId) {
        if let Some((holder, _)) = self.holders.iter_mut().find(|(holder, _)| *holder == from) {
            *holder = to;
        }
    }

    pub fn is_free(&self) -> bool {
        self.holders.is_empty() && self.queue.is_none()
    }

    pub fn held(&self, txn: TxnId) -> Modes {
        self.holders.iter().find(|(holder, _)| *holder == txn).map_or(Modes::NONE, |(_, mode)| *mode)
    }

    pub fn holders(&self) -> impl Iterator<Item = (TxnId, Modes)> {
        self.holders.iter().copied()
    }

    /// Who waits, with what they will hold then.
    pub fn waiting(&self) -> impl Iterator<Item = (TxnId, Modes)> {
        self.waiters().map(|waiter| (waiter.txn, waiter.mode))
    }

    fn grant(&mut self) {
        let Some(mut queue) = self.queue.take() else { return };
        let (mut at, mut ahead) = (0, Modes::NONE);
        while let Some(&Waiter { txn, mode, skips_queue, .. }) = queue.get(at) {
            if (!skips_queue && ahead.conflicts(mode)) || self.blocked_by_holders(txn, mode).next().is_some()
            {
                (at, ahead) = (at + 1, ahead.and(mode));
                continue;
            }
            // A waiter that has gone is cancelled by its own guard; it must not hold the lock.
            if queue.remove(at).is_some_and(|waiter| waiter.grant.send(()).is_ok()) {
                self.hold(txn, mode);
            }
        }
        self.queue = (!queue.is_empty()).then_some(queue);
    }

    fn hold(&mut self, txn: TxnId, mode: Modes) {
        match self.holders.iter_mut().find(|(holder, _)| *holder == txn) {
            Some((_, held)) => *held = mode,
            None => self.holders.push((txn, mode)),
        }
    }

    fn waiters(&self) -> impl Iterator<Item = &Waiter> {
        self.queue.iter().flat_map(|queue| queue.iter())
    }

    fn blocked_by_holders(&self, txn: TxnId, mode: Modes) -> impl Iterator<Item = TxnId> {
        self.holders
            .iter()
            .filter(move |(holder, held)| *holder != txn && held.conflicts(mode))
            .map(|(holder, _)| *holder)
    }
}

#[cfg(test)]
mod tests;
