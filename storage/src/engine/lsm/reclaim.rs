//! Giving back the disk space of removed spans, for a cost in proportion to it.
//!
//! Files inside of a span go unread. What is left of it lies in files that hold other rows as well, which would all
//! be rewritten: that is done once the removed part of these files is worth it. Until then the rest waits here for the
//! spans to come, or goes with the compactions that RocksDB makes anyway; after a restart these alone take it.
//!
//! RocksDB's `DeleteFilesInRange` ignores snapshots: a reader that opens its iterator afterwards would miss rows. So files stay
//! while a snapshot from before the removal is open. If that takes long they are deferred to a later removal or checkpoint.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::super::{Space, Span};
use super::store::{Store, TableFile};
use crate::Result;

/// Files are rewritten when this part of them is garbage: a fifth.
const WORTH_PART: u64 = 5;
/// Spans that wait; the oldest ones are left to RocksDB.
const MAX: usize = 1024;
/// Readers hold a snapshot only until their iterators are open, so a short wait nearly always suffices.
const SNAPSHOT_POLLS: u32 = 50;
const SNAPSHOT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A removed span.
struct Removal {
    space: Space,
    span: Span,
    /// Snapshots from this sequence number on show the removal.
    sequence: u64,
}

pub(super) struct Reclaimer {
    store: Arc<Store>,
    waiting: Mutex<Vec<(Space, Span)>>,
    /// Their files are still needed by snapshots.
    deferred: Mutex<Vec<Removal>>,
}

impl Reclaimer {
    pub(super) fn new(store: Arc<Store>) -> Reclaimer {
        Reclaimer { store, waiting: Mutex::default(), deferred: Mutex::default() }
    }

    /// A batch has removed everything in `span`.
    pub(super) fn add(&self, space: Space, span: &Span) -> Result<()> {
        self.retry_deferred()?;
        let removal = Removal { space, span: span.clone(), sequence: self.store.sequence() };
        if !self.wait_for_snapshots(&removal)? {
            let mut deferred = self.deferred.lock();
            if deferred.len() < MAX {
                deferred.push(removal);
            }
            return Ok(());
        }
        if self.drop_files(&removal)? && space == Space::Intent {
            // A file with the range tombstones of two spill areas would be compacted with all the live ones between them.
            if let Err(error) = self.store.flush() {
                tracing::debug!(%error, "a range tombstone waits for the next checkpoint");
            }
        }
        for span in self.due(space, span)? {
            self.store.compact(space, &span);
        }
        Ok(())
    }

    /// Drops the deferred files that no snapshot needs any more. Rewrites none, so it is quick.
    pub(super) fn retry_deferred(&self) -> Result<()> {
        let mut deferred = self.deferred.lock();
        while let Some(removal) = deferred.first()
            && !self.store.has_snapshot_before(removal.sequence)?
        {
            self.drop_files(removal)?;
            let Removal { space, span, .. } = deferred.remove(0);
            self.waiting.lock().push((space, span));
        }
        Ok(())
    }

    /// Whether all open snapshots show the removal. It does not wait again for one that has outlasted an earlier wait.
    fn wait_for_snapshots(&self, removal: &Removal) -> Result<bool> {
        for _ in 0..SNAPSHOT_POLLS {
            if !self.store.has_snapshot_before(removal.sequence)? {
                return Ok(true);
            }
            if !self.deferred.lock().is_empty() {
                break;
            }
            std::thread::sleep(SNAPSHOT_POLL_INTERVAL);
        }
        Ok(false)
    }

    /// A span that has been written again since its removal is left to compactions. Returns whether there were files to drop.
    fn drop_files(&self, Removal { space, span, .. }: &Removal) -> Result<bool> {
        match self.store.inner_files(*space, span)? {
            Some(keys) if !self.store.has_key_in(*space, &keys)? => {
                self.store.drop_files(*space, &keys).map(|()| true)
            }
            _ => Ok(false),
        }
    }

    /// The spans that are worth rewriting their files, among those that share files with `span`.
    fn due(&self, space: Space, span: &Span) -> Result<Vec<Span>> {
        let files = self.store.files(space)?;
        let mut waiting = self.waiting.lock();
        waiting.push((space, span.clone()));
        let near: Vec<&TableFile> = files.iter().filter(|file| file.touches(span)).collect();
        let is_near = |other: &Span| near.iter().any(|file| file.touches(other));
        let (together, apart): (Vec<_>, Vec<_>) =
            std::mem::take(&mut *waiting).into_iter().partition(|(at, other)| *at == space && is_near(other));
        *waiting = apart;
        let together: Vec<Span> = together.into_iter().map(|(_, span)| span).collect();
        let bytes = together.iter().map(|span| self.store.approx_file_bytes(space, span));
        let garbage = bytes.sum::<Result<u64>>()?;
        let rewritten = files.iter().filter(|file| together.iter().any(|span| file.touches(span)));
        let cost: u64 = rewritten.map(|file| file.bytes).sum();
        if garbage == 0 {
            return Ok(vec![]);
        }
        if garbage < cost / WORTH_PART {
            waiting.extend(together.into_iter().map(|span| (space, span)));
            let surplus = waiting.len().saturating_sub(MAX);
            waiting.drain(..surplus);
            return Ok(vec![]);
        }
        Ok(together)
    }
}
