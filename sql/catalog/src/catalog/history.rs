//! Earlier catalog versions. Historical reads need them, since a table may have been altered, truncated or dropped since.

use super::store::apply;
use super::{CatalogSnapshot, Change, Descriptor};
use parking_lot::Mutex;
use sql_types::Oid;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use storage::Ts;

/// The catalogs of all databases.
type All = HashMap<Oid, Arc<CatalogSnapshot>>;

/// What undoes the changes of one commit, newest first.
struct Undo {
    committed: Ts,
    changes: Vec<Change>,
}

/// The changes since the node's start that a historical read may have to undo.
pub(super) struct History {
    /// The catalog loaded at startup is valid from this timestamp on.
    start: Ts,
    undo: Mutex<VecDeque<Undo>>,
}

impl History {
    pub(super) fn new(start: Ts) -> History {
        History { start, undo: Mutex::default() }
    }

    /// Notes a commit's changes before they are made. What lies below the safe point cannot be read any more.
    pub(super) fn note(&self, all: &All, changes: &[Change], committed: Ts, safe_point: Ts) {
        let mut reached: HashMap<(Oid, Oid), Option<Arc<Descriptor>>> = HashMap::new();
        let mut undone = vec![];
        for change in changes {
            let (database, oid) = match change {
                Change::Put(descriptor) => (descriptor.database(), descriptor.oid()),
                Change::Remove { database, oid } => (*database, *oid),
            };
            let home = if database == Oid::NONE { all.values().next() } else { all.get(&database) };
            let before = reached.remove(&(database, oid)).unwrap_or_else(|| home?.get(oid).cloned());
            undone.push(match before {
                Some(descriptor) => Change::Put(descriptor),
                None => Change::Remove { database, oid },
            });
            let after = if let Change::Put(descriptor) = change { Some(descriptor.clone()) } else { None };
            reached.insert((database, oid), after);
        }
        undone.reverse();
        let mut undo = self.undo.lock();
        while undo.pop_front_if(|old| old.committed <= safe_point).is_some() {}
        undo.push_back(Undo { committed, changes: undone });
    }

    /// The descriptors that commits after `ts` have replaced or removed.
    pub(super) fn replaced_since(&self, ts: Ts) -> Vec<Arc<Descriptor>> {
        let undo = self.undo.lock();
        let changes = undo.iter().rev().take_while(|undo| undo.committed > ts).flat_map(|undo| &undo.changes);
        changes
            .filter_map(|change| if let Change::Put(old) = change { Some(old.clone()) } else { None })
            .collect()
    }

    /// The catalog of a database as of a timestamp. `None`: it is older than what the node found at its start.
    pub(super) fn as_of(&self, now: &All, database: Oid, ts: Ts) -> Option<Arc<CatalogSnapshot>> {
        let current = now.get(&database)?;
        let undo = self.undo.lock();
        let later: Vec<&Undo> = undo.iter().rev().take_while(|undo| undo.committed > ts).collect();
        if later.is_empty() && current.version <= ts {
            return Some(current.clone());
        }
        if ts < self.start {
            return None;
        }
        let mut all: HashMap<Oid, CatalogSnapshot> =
            now.iter().map(|(oid, snapshot)| (*oid, CatalogSnapshot::clone(snapshot))).collect();
        later.iter().flat_map(|undo| &undo.changes).for_each(|change| apply(&mut all, change));
        let mut then = all.remove(&database)?;
        then.version = ts;
        then.local_version = super::overlay::next_version();
        Some(Arc::new(then))
    }
}
