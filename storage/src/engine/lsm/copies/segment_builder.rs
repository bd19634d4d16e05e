//! Builds a segment from the newest rows of one view, and the keys that are written while they are read.

use std::sync::Arc;

use parking_lot::Mutex;

use super::super::{LsmIter, LsmSnapshot};
use crate::engine::{Iter as _, ReadMode, Snapshot as _, Space, Span};
use crate::{Result, Ts, mvcc};

/// Bytes of written keys that a builder takes before it is spoiled.
const MAX_WRITTEN_BYTES: usize = 4 << 20;
/// Older versions of a key that are stepped over before seeking.
const STEPS: usize = 8;

/// What writers report to a builder.
pub(super) struct Watch {
    pub(super) span: Span,
    /// The keys and their bytes; `None`: there are too many, or unknown ones.
    written: Mutex<Option<(Vec<Box<[u8]>>, usize)>>,
}

impl Watch {
    pub(super) fn new(span: Span) -> Watch {
        Watch { span, written: Mutex::new(Some((vec![], 0))) }
    }

    pub(super) fn note(&self, key: &[u8]) {
        let mut written = self.written.lock();
        match &mut *written {
            Some((keys, bytes)) if *bytes < MAX_WRITTEN_BYTES => {
                keys.push(key.into());
                *bytes += key.len();
            }
            _ => *written = None,
        }
    }

    pub(super) fn spoil(&self) {
        *self.written.lock() = None;
    }

    pub(super) fn take(&self) -> Option<Vec<Box<[u8]>>> {
        self.written.lock().take().map(|(keys, _)| keys)
    }
}

/// A cursor over the rows of a span. It pins files and memory: keep it for seconds at most.
pub struct SegmentBuilder {
    iter: LsmIter,
    snapshot: LsmSnapshot,
    /// The iterator is positioned at the newest version of a key.
    valid: bool,
    watch: Arc<Watch>,
    /// Of all versions that were shown or passed, tombstones too.
    newest: Ts,
    /// Memory of the key that is left.
    key: Vec<u8>,
}

impl SegmentBuilder {
    pub(super) fn open(snapshot: &LsmSnapshot, watch: Arc<Watch>) -> Result<SegmentBuilder> {
        // Without an upper bound: versions of a key below `hi` may lie above it.
        let lo = &watch.span.lo;
        let mut iter = snapshot.iter(Space::Data, &Span { lo: lo.clone(), hi: vec![] }, ReadMode::Block)?;
        let valid = iter.seek_ge(lo)?;
        Ok(SegmentBuilder { iter, snapshot: snapshot.clone(), valid, watch, newest: Ts::ZERO, key: vec![] })
    }

    /// Shows the next key and its row; `false`: there is none.
    pub fn next(&mut self, show: impl FnOnce(&[u8], &[u8])) -> Result<bool> {
        if !self.settle()? {
            return Ok(false);
        }
        let (key, ts) = mvcc::split(self.iter.key())?;
        self.newest = self.newest.max(ts);
        show(key, mvcc::read_version(self.iter.value())?.row.unwrap_or_default());
        self.leave_key()?;
        Ok(true)
    }

    /// The newest row of any key in the builder's view of this engine.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let Some((_, version)) = self.snapshot.get_le_ts(key, Ts::MAX, ReadMode::Block)? else {
            return Ok(None);
        };
        Ok(mvcc::read_version(&version)?.row.map(<[u8]>::to_vec))
    }

    /// The key of the row that `next` would show.
    pub fn peek(&mut self) -> Result<Option<&[u8]>> {
        Ok(if self.settle()? { Some(mvcc::split(self.iter.key())?.0) } else { None })
    }

    /// Goes on to a key of the span that has a row.
    fn settle(&mut self) -> Result<bool> {
        while self.valid {
            let (key, ts) = mvcc::split(self.iter.key())?;
            if key >= &self.watch.span.hi[..] {
                return Ok(false);
            }
            // A span may begin just behind a key, and so before that key's versions.
            if key >= &self.watch.span.lo[..] {
                if mvcc::read_version(self.iter.value())?.row.is_some() {
                    return Ok(true);
                }
                self.newest = self.newest.max(ts);
            }
            self.leave_key()?;
        }
        Ok(false)
    }

    fn leave_key(&mut self) -> Result<()> {
        self.key.clear();
        self.key.extend_from_slice(mvcc::split(self.iter.key())?.0);
        for _ in 0..STEPS {
            self.valid = self.iter.next()?;
            if !self.valid || mvcc::split(self.iter.key())?.0 != &self.key[..] {
                return Ok(());
            }
        }
        self.valid = self.iter.seek_ge(&mvcc::this_and_older(self.iter.key())?.hi)?;
        Ok(())
    }

    /// The span that the shown rows are all rows of, and its newest timestamp.
    pub(super) fn end(mut self, hi: &[u8]) -> Result<(Span, Ts, Arc<Watch>)> {
        let last = hi.min(&self.watch.span.hi[..]).to_vec();
        let hi = self.peek()?.map_or(last, <[u8]>::to_vec);
        Ok((Span { lo: self.watch.span.lo.clone(), hi }, self.newest, self.watch))
    }
}
