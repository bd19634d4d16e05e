//! What the lock table does for other nodes: it takes over their locks, hands out its own, and reports its waits.

use super::{LockTable, WaitOn};
use crate::object::LockObject;
use crate::queue::Edges;
use crate::{Modes, TableMode, TxnId};
use txn_keys::{Key, Padded};

/// One owner's wait on this node.
pub struct ReportedWait {
    pub owner: TxnId,
    /// No other wait on this node has had it.
    pub number: u64,
    /// Empty: it waits for the end of a transaction.
    pub key: Key,
    pub wanted: Modes,
    /// Each with whether it is only ahead in the queue.
    pub blockers: Vec<(TxnId, bool)>,
}

impl LockTable {
    /// Adds modes that another node has granted, whoever holds the key here.
    pub fn force(&self, txn: TxnId, key: &Key, modes: Modes) {
        self.shard(key).lock().entry(key.clone()).or_default().force(txn, modes);
    }

    /// Another node's owner wants these modes. If they exclude readers, that counts until it releases them.
    pub fn note_exclusion(&self, txn: TxnId, key: &Key, modes: Modes) {
        if modes.contains(TableMode::AccessExclusive.into())
            && self.foreign_exclusions.lock().insert((txn, key.clone()))
        {
            self.begin_exclusion();
        }
    }

    pub(super) fn end_foreign_exclusion(&self, txn: TxnId, key: &Key, left: Modes) {
        if !left.contains(TableMode::AccessExclusive.into())
            && self.foreign_exclusions.lock().remove(&(txn, key.clone()))
        {
            self.end_exclusion();
        }
    }

    /// Walks all locks.
    pub fn holds_where(&self, wanted: impl Fn(&[u8], TxnId, Modes) -> bool) -> Vec<(Key, TxnId, Modes)> {
        let mut holds = vec![];
        for Padded(shard) in &self.shards {
            for (key, lock) in shard.lock().iter() {
                let holders = lock.holders().filter(|(txn, modes)| wanted(key, *txn, *modes));
                holds.extend(holders.map(|(txn, modes)| (key.clone(), txn, modes)));
            }
        }
        holds
    }

    pub fn release_where(&self, goes: impl Fn(&[u8], TxnId) -> bool) {
        for (key, txn, _) in self.holds_where(|key, txn, _| goes(key, txn)) {
            self.release(txn, &key, Modes::NONE);
        }
    }

    /// Forgets the owners of an epoch, whose requests have been dropped.
    pub fn end_epoch(&self, epoch: u32) {
        self.release_where(|_, txn| txn.epoch() == epoch);
        self.sessions.write().retain(|txn, _| txn.epoch() != epoch);
    }

    /// The same for all epochs but one, except that their locks of objects pass to `successor`.
    pub fn end_other_epochs(&self, own: u32, successor: TxnId) {
        for (key, txn, modes) in self.holds_where(|_, txn, _| txn.epoch() != own && txn != successor) {
            if LockObject::of_key(&key).is_some() {
                self.note_exclusion(successor, &key, modes);
                self.force(successor, &key, modes);
            }
            self.release(txn, &key, Modes::NONE);
        }
        self.sessions.write().retain(|txn, _| txn.epoch() == own);
    }

    pub fn waits(&self) -> Vec<ReportedWait> {
        let graph = self.graph.lock();
        let report = |(txn, on): (&TxnId, &WaitOn)| {
            let (key, number) = match on {
                WaitOn::Key(key, number) => (key.clone(), *number),
                WaitOn::Txn(.., number) => (Key::default(), *number),
            };
            let hard = self.blockers(&graph, *txn, Edges::Hard);
            let all = self.blockers(&graph, *txn, Edges::All).into_iter();
            let blockers = all.map(|blocker| (blocker, !hard.contains(&blocker))).collect();
            ReportedWait { owner: *txn, number, wanted: self.wanted(*txn, &key), key, blockers }
        };
        graph.iter().map(report).filter(|wait| !wait.blockers.is_empty()).collect()
    }

    /// Lets a waiter pass those in front of it.
    pub fn skip_queue(&self, txn: TxnId) {
        if let Some(WaitOn::Key(key, _)) = self.graph.lock().get(&txn) {
            self.change(key, |lock| lock.skip_queue(txn));
        }
    }
}
