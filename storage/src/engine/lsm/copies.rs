//! Columnar copies of tables: segments, and the delta that says which of their rows have changed.
//!
//! A `Segment` holds, of every key in its span, the newest version that one view of the engine had. From that view on every
//! write to the span adds its key to the segment's delta keys, or ends the segment. So for a reader at or above the segment's
//! newest timestamp any other key is what the file says, and a delta key is read from the rows (`Delta`). What lies between
//! segments is read from the rows. Losing a segment loses nothing.
//!
//! - `directory` is the segments in memory, and is notified of every write before the database does.
//! - `record` keeps entries and delta keys in the database, in the batch of the rows: a crash leaves one prefix of both.
//! - `segment_builder` reads the rows for a new segment, and collects the delta keys that it will begin with.
//!
//! Copies are each node's own: no log and no snapshot for another node has them.
//!
//! Locks, in order: the engine's `writer`, the directory, the delta keys of a segment or builder.

mod directory;
mod record;
mod segment;
mod segment_builder;

use std::sync::Arc;

pub(super) use directory::Directory;
pub use segment::{Delta, Segment, Settled};
pub use segment_builder::SegmentBuilder;

use super::super::{Engine as _, ReadMode, Span};
use super::LsmEngine;
use crate::segment::{self as file, NewColumn};
use crate::vfs::{RealVfs, Vfs};
use crate::{Result, Ts};

/// The interface to an engine's copies. All but `segments` and `totals` may wait for the disk.
#[derive(Clone, Copy)]
pub struct Copies<'e>(pub(super) &'e LsmEngine);

/// What all copies together hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyTotals {
    pub segments: usize,
    pub file_bytes: u64,
    /// Memory of the delta keys.
    pub delta_bytes: usize,
}

impl Copies<'_> {
    /// Those that reach into a span, ascending. Their delta keys cover every write that was applied before the call.
    pub fn segments(&self, span: &Span) -> Vec<Arc<Segment>> {
        self.0.copies.within(span)
    }

    pub fn totals(&self) -> CopyTotals {
        self.0.copies.totals()
    }

    /// The delta keys of a segment as a reader at `ts` sees them, but for those that are `known` from earlier deltas, which
    /// must be good for `ts`.
    pub fn delta(&self, segment: &Segment, ts: Ts, known: Settled) -> Result<Delta> {
        segment.delta(&self.0.snapshot(), ts, known)
    }

    /// Begins a segment at the first key of a span.
    pub fn segment_builder(&self, span: &Span) -> Result<SegmentBuilder> {
        let (snapshot, watch) = {
            let _writer = self.0.writer.lock();
            (self.0.snapshot(), self.0.copies.watch(span))
        };
        SegmentBuilder::open(&snapshot, watch)
    }

    /// Makes a segment of all rows that a builder has shown, in place of those that it meets. It reaches to `hi`, or to the
    /// next row if the builder has more. `shape` is the caller's name for the set of columns. `false`: so much has changed
    /// meanwhile that it would be of no use.
    pub fn publish(
        &self,
        segment_builder: SegmentBuilder,
        hi: &[u8],
        shape: u64,
        columns: &[NewColumn],
    ) -> Result<bool> {
        let (span, newest, watch) = segment_builder.end(hi)?;
        let (id, path) = self.0.copies.new_file()?;
        let contents = file::write(&RealVfs, &path, columns)?;
        let segment = Arc::new(Segment::new(id, span, newest, shape, contents, path));
        let mut is_taken = false;
        self.0.change(|store| {
            is_taken = self.0.copies.add(&segment, &watch, || self.0.view().states())?;
            self.0.copies.write(store, rocksdb::WriteBatch::default(), ReadMode::Block)
        })?;
        Ok(is_taken)
    }

    /// Drops damaged or unneeded segments.
    pub fn discard(&self, segments: &[Arc<Segment>]) -> Result<()> {
        self.0.change(|store| {
            self.0.copies.remove(segments);
            self.0.copies.write(store, rocksdb::WriteBatch::default(), ReadMode::Block)
        })
    }

    /// Removes the files of segments that have ended and that nobody reads any more.
    pub fn sweep(&self) -> Result<()> {
        self.0.copies.unused().iter().try_for_each(|segment| match RealVfs.exists(segment.path())? {
            true => RealVfs.remove(segment.path()),
            false => Ok(()),
        })
    }

    /// Makes the segments survive a crash now, and not only from the next checkpoint on.
    pub fn make_durable(&self) -> Result<()> {
        self.0.copies.sync_names()?;
        self.0.store.flush()
    }
}

#[cfg(test)]
mod tests;
