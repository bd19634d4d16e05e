//! The tables in which a prepared transaction has locks and writes that this meta leader has not been able to read yet.
//!
//! Nobody may lock or write their rows meanwhile, or that transaction could not commit. A new meta leader leads all ranges and
//! keeps those of such tables, so no other node has to know.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use cluster::SpanSet;
use parking_lot::RwLock;
use storage::engine::{RangeId, Span};

use crate::outage::unavailable;
use crate::{Key, Result, TxnDb};

#[derive(Default)]
pub(crate) struct Unrestored {
    count: AtomicUsize,
    /// The keys of some tables, and the range that they wait for.
    all: RwLock<Vec<Arc<(SpanSet, RangeId)>>>,
}

/// Keeps writers off some tables until it is dropped.
pub struct UnrestoredTables {
    db: Arc<TxnDb>,
    entry: Arc<(SpanSet, RangeId)>,
}

impl TxnDb {
    /// Must be called before sessions begin. Locks and writes in `tables` fail as if they needed `range`.
    pub fn keep_unrestored(self: &Arc<Self>, tables: SpanSet, range: RangeId) -> UnrestoredTables {
        let entry = Arc::new((tables, range));
        self.unrestored.change(|all| all.push(entry.clone()));
        UnrestoredTables { db: self.clone(), entry }
    }
}

impl Drop for UnrestoredTables {
    fn drop(&mut self) {
        self.db.unrestored.change(|all| all.retain(|other| !Arc::ptr_eq(other, &self.entry)));
    }
}

impl Unrestored {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.count.load(SeqCst) == 0
    }

    #[inline]
    pub(crate) fn check_keys(&self, keys: &[Key]) -> Result<()> {
        if self.is_empty() {
            Ok(())
        } else {
            self.check(&|tables| keys.iter().any(|key| tables.contains(key)))
        }
    }

    pub(crate) fn check_spans(&self, spans: &[Span]) -> Result<()> {
        self.check(&|tables| spans.iter().any(|span| tables.meets(span)))
    }

    fn check(&self, meets: &dyn Fn(&SpanSet) -> bool) -> Result<()> {
        let all = self.all.read();
        all.iter().find(|entry| meets(&entry.0)).map_or(Ok(()), |entry| Err(unavailable(entry.1)))
    }

    fn change(&self, change: impl FnOnce(&mut Vec<Arc<(SpanSet, RangeId)>>)) {
        let mut all = self.all.write();
        change(&mut all);
        self.count.store(all.len(), SeqCst);
    }
}
