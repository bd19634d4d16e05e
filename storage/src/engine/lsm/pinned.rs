//! RocksDB's snapshots and iterators borrow the database; these keep it alive instead, so that they
//! can be kept, sent and pooled.

use std::ptr::NonNull;
use std::sync::Arc;

use rocksdb::{DB, DBRawIteratorWithThreadMode, ReadOptions, SnapshotWithThreadMode};

use super::store::{ColumnFamilyId, Store};

/// A snapshot that holds its database open. Fields drop in order: the snapshot before the store.
pub(super) struct PinnedSnapshot {
    snapshot: SnapshotWithThreadMode<'static, DB>,
    store: Arc<Store>,
}

impl PinnedSnapshot {
    pub(super) fn take(store: Arc<Store>) -> PinnedSnapshot {
        let snapshot = store.db().snapshot();
        // SAFETY: the snapshot borrows the `DB` inside the `Store`, which lives behind an `Arc` and so
        // does not move, and which `self.store` keeps alive. The snapshot is declared first and so is
        // dropped first, and it leaves this type only under the lifetime of a borrow of `self`.
        let snapshot = unsafe {
            std::mem::transmute::<SnapshotWithThreadMode<'_, DB>, SnapshotWithThreadMode<'static, DB>>(
                snapshot,
            )
        };
        PinnedSnapshot { snapshot, store }
    }

    pub(super) fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub(super) fn get<'a>(&'a self) -> &'a SnapshotWithThreadMode<'a, DB> {
        &self.snapshot
    }

    /// An iterator that shows this snapshot; it does not need the snapshot any more.
    pub(super) fn iter(&self, family: ColumnFamilyId, options: ReadOptions) -> PinnedIter {
        let iter = self.snapshot.raw_iterator_cf_opt(self.store.family(family), options);
        // SAFETY: as for the snapshot above. The iterator pins the memtables and files it reads by
        // itself and takes its sequence number from the snapshot when it is made; what it borrows for
        // longer is the `DB`, which `PinnedIter::store` keeps alive until after the iterator's drop.
        let iter = unsafe {
            std::mem::transmute::<DBRawIteratorWithThreadMode<'_, DB>, DBRawIteratorWithThreadMode<'static, DB>>(
                iter,
            )
        };
        PinnedIter { iter, item: None, bounds: None, store: self.store.clone() }
    }

    /// As `iter`, with bounds that `PinnedIter::set_bounds` can move.
    pub(super) fn bounded_iter(&self, family: ColumnFamilyId, mut options: ReadOptions) -> PinnedIter {
        let (mut lower, mut upper) = (vec![0; BOUND_BYTES], vec![0; BOUND_BYTES]);
        let address = |bound: &mut Vec<u8>| NonNull::new(bound.as_mut_ptr().cast()).expect("it is allocated");
        let bounds = BoundBuffers { lower: address(&mut lower), upper: address(&mut upper) };
        options.set_iterate_lower_bound(lower);
        options.set_iterate_upper_bound(upper);
        PinnedIter { bounds: Some(bounds), ..self.iter(family, options) }
    }
}

/// The length of a bound that can be moved. The library has no way to change it.
pub(super) const BOUND_BYTES: usize = 128;

pub(super) type Bound = [u8; BOUND_BYTES];

/// The memory of an iterator's bounds. Its `ReadOptions` own that and never touch it, and RocksDB reads it during each call.
struct BoundBuffers {
    lower: NonNull<Bound>,
    upper: NonNull<Bound>,
}

// SAFETY: the buffers go with their iterator, and are written only under an exclusive borrow of it.
unsafe impl Send for BoundBuffers {}
// SAFETY: a shared borrow gives no access to them.
unsafe impl Sync for BoundBuffers {}

/// An iterator's current entry. Asking RocksDB for it takes several virtual calls each time.
struct Item {
    key: NonNull<[u8]>,
    value: NonNull<[u8]>,
}

// SAFETY: the bytes go with their iterator, and change only under an exclusive borrow of it.
unsafe impl Send for Item {}
// SAFETY: a shared borrow only reads them.
unsafe impl Sync for Item {}

/// An iterator that holds its database open. Fields drop in order: the iterator before the store.
pub(super) struct PinnedIter {
    iter: DBRawIteratorWithThreadMode<'static, DB>,
    item: Option<Item>,
    bounds: Option<BoundBuffers>,
    store: Arc<Store>,
}

impl PinnedIter {
    pub(super) fn store(&self) -> &Store {
        &self.store
    }

    pub(super) fn get<'a>(&'a self) -> &'a DBRawIteratorWithThreadMode<'a, DB> {
        &self.iter
    }

    /// Of a `bounded_iter`; it needs a seek afterwards. RocksDB allows this, and its stress test does it.
    pub(super) fn set_bounds(&mut self, lower: &Bound, upper: &Bound) {
        let buffers = self.bounds.as_ref().expect("only a bounded iterator is moved");
        // SAFETY: the vectors have this length, and a move does not reallocate them. `self.iter` owns them until its drop, and no
        // call into RocksDB runs on it meanwhile.
        unsafe {
            buffers.lower.write(*lower);
            buffers.upper.write(*upper);
        }
    }

    /// The current key and value.
    #[inline]
    pub(super) fn item(&self) -> Option<(&[u8], &[u8])> {
        // SAFETY: RocksDB keeps them in place until the iterator moves, and each method that moves it replaces `item`.
        self.item.as_ref().map(|item| unsafe { (item.key.as_ref(), item.value.as_ref()) })
    }

    fn moved(&mut self) {
        self.item = self.iter.item().map(|(key, value)| Item { key: key.into(), value: value.into() });
    }

    pub(super) fn seek(&mut self, key: &[u8]) {
        self.iter.seek(key);
        self.moved();
    }

    pub(super) fn seek_for_prev(&mut self, key: &[u8]) {
        self.iter.seek_for_prev(key);
        self.moved();
    }

    pub(super) fn next(&mut self) {
        self.iter.next();
        self.moved();
    }

    pub(super) fn prev(&mut self) {
        self.iter.prev();
        self.moved();
    }

    /// Moves the iterator to the newest state of the database; it needs a seek afterwards.
    pub(super) fn refresh(&mut self) -> Result<(), rocksdb::Error> {
        self.item = None;
        self.iter.refresh()
    }
}
