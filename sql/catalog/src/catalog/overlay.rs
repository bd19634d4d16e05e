//! The catalog as a transaction sees it: a committed snapshot plus the transaction's own DDL.

use super::{CatalogSnapshot, Descriptor};
use sql_types::Oid;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// One change of the catalog.
#[derive(Clone, Debug)]
pub enum Change {
    Put(Arc<Descriptor>),
    Remove { database: Oid, oid: Oid },
}

impl Change {
    /// The object that changes.
    pub fn oid(&self) -> Oid {
        match self {
            Change::Put(descriptor) => descriptor.oid(),
            Change::Remove { oid, .. } => *oid,
        }
    }
}

/// A process-wide id for a private catalog, which wraps after four billion. Plans are cached under it, and the plans of a
/// rolled-back transaction must not match another.
pub(super) fn next_version() -> u32 {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed).max(1)
}

/// A snapshot with own changes on top. Clones share everything until written.
#[derive(Clone, Debug)]
pub struct TxnCatalog {
    snapshot: Arc<CatalogSnapshot>,
    changes: Vec<Change>,
}

impl TxnCatalog {
    pub fn new(snapshot: Arc<CatalogSnapshot>) -> TxnCatalog {
        TxnCatalog { snapshot, changes: vec![] }
    }

    pub fn snapshot(&self) -> &CatalogSnapshot {
        &self.snapshot
    }

    /// The same, as an owned handle.
    pub fn shared(&self) -> &Arc<CatalogSnapshot> {
        &self.snapshot
    }

    /// The transaction's own changes, oldest first.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// Rebases the transaction's changes on a newer committed snapshot. The objects that they touch are locked, so are unchanged.
    pub fn rebase(&mut self, newer: Arc<CatalogSnapshot>) {
        self.snapshot = newer;
        if self.changes.is_empty() {
            return;
        }
        let snapshot = Arc::make_mut(&mut self.snapshot);
        for change in &self.changes {
            match change {
                Change::Put(own) if [Oid::NONE, snapshot.database].contains(&own.database()) => {
                    snapshot.put(own.clone());
                }
                Change::Remove { database, oid } if [Oid::NONE, snapshot.database].contains(database) => {
                    snapshot.remove(*oid);
                }
                Change::Put(_) | Change::Remove { .. } => {}
            }
        }
        snapshot.local_version = next_version();
    }

    pub fn put(&mut self, descriptor: Descriptor) {
        let descriptor = Arc::new(descriptor);
        self.change(|catalog| catalog.put(descriptor.clone()));
        self.changes.push(Change::Put(descriptor));
    }

    /// Records an object of another database: it is no part of this snapshot.
    pub fn put_elsewhere(&mut self, descriptor: Descriptor) {
        self.changes.push(Change::Put(Arc::new(descriptor)));
    }

    /// Removes an object of a database (`Oid::NONE`: a shared one).
    pub fn remove(&mut self, database: Oid, oid: Oid) {
        self.change(|catalog| catalog.remove(oid));
        self.changes.push(Change::Remove { database, oid });
    }

    /// The system catalogs show the transaction's own changes, whatever its snapshot.
    fn change(&mut self, change: impl Fn(&mut CatalogSnapshot)) {
        let apply = |catalog: &mut CatalogSnapshot| {
            change(catalog);
            catalog.local_version = next_version();
        };
        let snapshot = Arc::make_mut(&mut self.snapshot);
        apply(snapshot);
        if let Some(older) = &mut snapshot.older {
            apply(Arc::make_mut(&mut older.then));
        }
    }
}
