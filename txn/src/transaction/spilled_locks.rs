//! What a spill takes away from memory beside the writes: row locks and required reads. The spill area represents them then
//! (`crate::large`).
//!
//! Few locks of rows that are not written stay where they are: a commit looks at them one by one, and at those of a spill area
//! together with their neighbours.
//!
//! A rollback to a savepoint gives back what was locked since, in memory and in the spill area. So a lock can go with a write
//! of its key only if every rollback takes both or none, and by itself only if no savepoint lies behind it.

use rustc_hash::{FxHashMap, FxHashSet};

use super::required::each_key_once;
use crate::lock::Modes;
use crate::lock::object::LockObject;
use crate::transaction::Require;
use crate::{Key, Transaction};

/// What a transaction holds of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) require: Option<Require>,
    pub(crate) modes: Modes,
}

impl Hold {
    fn and(self, other: Hold) -> Hold {
        let both = self.require.zip(other.require).map(|(a, b)| a.and(b));
        Hold { require: both.or(self.require).or(other.require), modes: self.modes.and(other.modes) }
    }
}

/// See the module documentation.
#[derive(Default)]
pub(crate) struct SpilledLocks {
    /// What goes with the writes of its key.
    pub(crate) of_writes: FxHashMap<Key, Hold>,
    /// Locks of other rows, in key order.
    pub(crate) locks: Vec<(Key, Hold)>,
    /// Other required reads, in key order.
    pub(crate) reads: Vec<(Key, Hold)>,
    /// Which of the transaction's locks go.
    goes: Vec<bool>,
}

impl Transaction {
    pub(crate) fn spilled_locks(&self) -> SpilledLocks {
        let mut spilled_locks =
            SpilledLocks { goes: vec![false; self.locks.len()], ..SpilledLocks::default() };
        let buffer = self.buffer.read();
        let few = self.locks.len() <= self.db.limits.few_locks;
        let mut stays = FxHashSet::default();
        for (at, held) in self.locks.iter().enumerate().rev() {
            if held.is_prefix || LockObject::of_key(&held.key).is_some() {
                continue;
            }
            let behind =
                self.savepoints.get(self.savepoints.partition_point(|savepoint| savepoint.locks <= at));
            let with_write = buffer
                .oldest(&held.key)
                .is_some_and(|write| behind.is_none_or(|behind| write.at < behind.at));
            if !with_write && (few || behind.is_some()) || stays.contains(&held.key) {
                stays.insert(&held.key);
                continue;
            }
            spilled_locks.goes[at] = true;
            let modes = self.db.participant.locks.held(self.id, &held.key);
            let hold = Hold { require: held.require, modes };
            match with_write {
                true => spilled_locks.with_write(&held.key, hold),
                false => spilled_locks.locks.push((held.key.clone(), hold)),
            }
        }
        for (key, require) in &self.required {
            let hold = Hold { require: Some(*require), modes: Modes::NONE };
            // What was read counts whatever is rolled back.
            match self.savepoints.is_empty() && buffer.newest(key).is_some() {
                true => spilled_locks.with_write(key, hold),
                false => spilled_locks.reads.push((key.clone(), hold)),
            }
        }
        spilled_locks.locks = each_key_once(spilled_locks.locks, Hold::and);
        spilled_locks.reads = each_key_once(spilled_locks.reads, Hold::and);
        spilled_locks
    }

    /// The spill area holds all that: memory can forget it.
    pub(crate) fn have_moved(&mut self, spilled_locks: &SpilledLocks) {
        self.required = Vec::new();
        if self.keeps_locks {
            return;
        }
        for savepoint in &mut self.savepoints {
            savepoint.locks -= spilled_locks.goes[..savepoint.locks].iter().filter(|goes| **goes).count();
        }
        let moved = self.locks.iter().zip(&spilled_locks.goes).rev().filter(|(_, goes)| **goes);
        self.db.release(self.id, moved.map(|(held, _)| (&held.key, held.before)), None);
        let mut goes = spilled_locks.goes.iter();
        self.locks.retain(|_| goes.next() != Some(&true));
    }
}

impl SpilledLocks {
    fn with_write(&mut self, key: &Key, hold: Hold) {
        let known = self.of_writes.entry(key.clone()).or_insert(hold);
        *known = known.and(hold);
    }
}
