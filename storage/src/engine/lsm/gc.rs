//! Collecting old versions while RocksDB compacts.
//!
//! A version goes when this compaction has shown a newer version of the same key at or below the safe point: no reader at or
//! above the safe point can see it. Tombstones never go here: a put below the tombstone may lie in a level outside this
//! compaction and would come back to life.
//!
//! RocksDB calls the filter across a C boundary, so it must not panic: bytes it does not understand
//! are kept.

use crate::cpu::Background;
use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rocksdb::CompactionDecision;
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

use super::super::{Collected, SafePoint};
use crate::mvcc::{self, Version};

/// What the compactions of one engine share.
#[derive(Default)]
pub(super) struct Garbage {
    safe_point: Mutex<SafePoint>,
    versions: AtomicU64,
    bytes: AtomicU64,
    compacted: AtomicU64,
}

impl Garbage {
    pub(super) fn raise_safe_point(&self, to: SafePoint) {
        self.safe_point.lock().raise(to);
    }

    pub(super) fn collected(&self) -> Collected {
        Collected {
            versions: self.versions.load(Ordering::Relaxed),
            bytes: self.bytes.load(Ordering::Relaxed),
            compacted: self.compacted.load(Ordering::Relaxed),
        }
    }
}

/// Makes one filter a compaction, with the safe point of its start.
pub(super) struct VersionFilterFactory {
    pub(super) garbage: Arc<Garbage>,
}

impl CompactionFilterFactory for VersionFilterFactory {
    type Filter = VersionFilter;

    fn create(&mut self, _context: CompactionFilterContext) -> VersionFilter {
        // This runs on the compaction's thread. RocksDB's own setting for that is nice 19, which starves it.
        Background::Steady.enter();
        let safe_point = self.garbage.safe_point.lock().clone();
        VersionFilter { safe_point, covered: None, gone: Collected::default(), garbage: self.garbage.clone() }
    }

    fn name(&self) -> &CStr {
        c"phantomdb.versions"
    }
}

/// Sees the keys of one compaction in order: per user key, newest version first.
pub(super) struct VersionFilter {
    safe_point: SafePoint,
    /// The user key whose newest version at or below the safe point has gone by.
    covered: Option<Vec<u8>>,
    gone: Collected,
    garbage: Arc<Garbage>,
}

impl Drop for VersionFilter {
    fn drop(&mut self) {
        self.garbage.versions.fetch_add(self.gone.versions, Ordering::Relaxed);
        self.garbage.bytes.fetch_add(self.gone.bytes, Ordering::Relaxed);
        self.garbage.compacted.fetch_add(self.gone.compacted, Ordering::Relaxed);
    }
}

impl CompactionFilter for VersionFilter {
    fn filter(&mut self, _level: u32, key: &[u8], value: &[u8]) -> CompactionDecision {
        self.gone.compacted += (key.len() + value.len()) as u64;
        let Some((user_key, ts)) = super::super::versioned(key) else { return CompactionDecision::Keep };
        if self.covered.as_deref() == Some(user_key) {
            return match mvcc::read_version(value) {
                Ok(Version { row: Some(_), .. }) => {
                    self.gone.versions += 1;
                    self.gone.bytes += (key.len() + value.len()) as u64;
                    CompactionDecision::Remove
                }
                _ => CompactionDecision::Keep,
            };
        }
        if ts <= self.safe_point.ts && !self.safe_point.exempts(user_key) {
            let covered = self.covered.get_or_insert_default();
            covered.clear();
            covered.extend_from_slice(user_key);
        }
        CompactionDecision::Keep
    }

    fn name(&self) -> &CStr {
        c"phantomdb.versions"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Ts;
    use crate::mvcc::TxnTag;

    #[test]
    fn only_covered_puts_go() {
        let garbage = Arc::new(Garbage::default());
        garbage.raise_safe_point(Ts(50).into());
        let context = CompactionFilterContext { is_full_compaction: true, is_manual_compaction: false };
        let mut filter = VersionFilterFactory { garbage: garbage.clone() }.create(context);
        let mut keep = |user: &[u8], ts, row: Option<&[u8]>| {
            let mut key = user.to_vec();
            mvcc::push_suffix(&mut key, Ts(ts));
            let mut value = vec![];
            mvcc::push_version(&mut value, Version { tag: TxnTag(1), row });
            matches!(filter.filter(0, &key, &value), CompactionDecision::Keep)
        };
        assert!(keep(b"\x03a", 70, Some(b"")), "above the safe point");
        assert!(keep(b"\x03a", 50, Some(b"")), "newest at the safe point");
        assert!(!keep(b"\x03a", 40, Some(b"")), "covered");
        assert!(keep(b"\x03a", 30, None), "a marker stays");
        assert!(!keep(b"\x03a", 20, Some(b"")));
        assert!(keep(b"\x03b", 10, None), "the next key resets the filter");
        assert!(!keep(b"\x03b", 9, Some(b"")));
        assert!(keep(b"\x02b", 8, Some(b"")), "not a table key");
        assert!(keep(b"\x02b", 7, Some(b"")));
        let short = filter.filter(0, b"\x03", b"");
        assert!(matches!(short, CompactionDecision::Keep));
        drop(filter);
        assert_eq!(garbage.collected().versions, 3);
    }
}
