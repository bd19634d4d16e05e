//! The large transactions that a node knows of. Readers load a counter; only if it is not zero they lock the list, for as long as
//! it takes to copy it.

use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use storage::Ts;
use storage::engine::Span;

use super::Large;
use crate::lock::TxnId;

#[derive(Default)]
pub(crate) struct LargeTxns {
    count: AtomicUsize,
    list: RwLock<Vec<Arc<Large>>>,
    /// Bulk locks made so far; locked while one is published (`bulk_locks`).
    pub(super) last_bulk_lock: Mutex<u64>,
    /// See `TxnDb::spill_into_ranges_if`.
    pub(super) wants_ranges: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
}

/// A committed transaction whose spill area stays until this is dropped. A remote read is of no snapshot: otherwise it could miss a
/// write in the data space before its move, and in the spill area after the removal. Never held across a wait.
pub(crate) struct Unresolved(Arc<Large>);

impl Deref for Unresolved {
    type Target = Arc<Large>;

    fn deref(&self) -> &Arc<Large> {
        &self.0
    }
}

impl Drop for Unresolved {
    fn drop(&mut self) {
        self.0.readers.fetch_sub(1, SeqCst);
    }
}

impl Large {
    /// Once it has left the list, no new one comes.
    pub(super) fn has_readers(&self) -> bool {
        self.readers.load(SeqCst) > 0
    }
}

impl LargeTxns {
    pub(crate) fn add(&self, large: Arc<Large>) {
        let mut list = self.list.write();
        list.push(large);
        self.count.store(list.len(), SeqCst);
    }

    pub(crate) fn remove(&self, id: u64) {
        let mut list = self.list.write();
        list.retain(|large| large.id != id);
        self.count.store(list.len(), SeqCst);
    }

    pub(crate) fn len(&self) -> usize {
        self.count.load(SeqCst)
    }

    pub(crate) fn find(&self, id: u64) -> Option<Arc<Large>> {
        self.those(|large| large.id == id).pop()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Large>> {
        self.those(|_| true)
    }

    /// Those that are committed and not resolved, and whose writes `ts` sees.
    #[inline]
    pub(crate) fn unresolved(&self, ts: Ts) -> Vec<Unresolved> {
        if self.len() == 0 {
            return vec![];
        }
        let hold = |large: &Arc<Large>| {
            large.readers.fetch_add(1, SeqCst);
            Unresolved(large.clone())
        };
        self.list
            .read()
            .iter()
            .filter(|large| large.committed().is_some_and(|at| at <= ts))
            .map(hold)
            .collect()
    }

    /// A commit in progress that a reader of `key` at `ts` has to wait for.
    pub(crate) fn blocker(&self, key: &[u8], ts: Ts) -> Option<Arc<Large>> {
        self.those(|large| large.slot.matters_at(ts) && large.covers(key)).pop()
    }

    pub(crate) fn blockers_in(&self, span: &Span, ts: Ts) -> Vec<Arc<Large>> {
        self.those(|large| large.slot.matters_at(ts) && large.touches(span))
    }

    /// Those whose keys nobody may commit now.
    pub(crate) fn fenced(&self) -> Vec<Arc<Large>> {
        // Not under the list's lock, which is taken under that of a phase.
        self.all().into_iter().filter(|large| large.is_fenced()).collect()
    }

    /// Those of others that are not at their end.
    pub(crate) fn open_but(&self, owner: TxnId) -> Vec<Arc<Large>> {
        self.those(|large| large.owner != owner && !large.slot.is_done())
    }

    /// It allocates nothing when none is wanted.
    fn those(&self, wanted: impl Fn(&Large) -> bool) -> Vec<Arc<Large>> {
        if self.len() == 0 {
            return vec![];
        }
        self.list.read().iter().filter(|large| wanted(large)).cloned().collect()
    }
}
