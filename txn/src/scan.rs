//! Scans of a span at a snapshot, block by block, with a transaction's own writes laid over.
//!
//! A scan closes its timestamp for its span once, before its first block: it raises the high-water mark and waits for commits
//! in progress at or below its snapshot. After that no version that it must see can appear, so it may take a new engine
//! snapshot whenever it likes; it does so every few seconds, to let the engine drop files.
//!
//! The first blocks come from memory, on the calling thread, as far as memory has them: short scans hop nowhere. What would wait
//! for the disk, and all later blocks with rows, are read on a thread that may block, unless the scan cache has them (`cached`).

mod cached;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use storage::Ts;
use storage::engine::{Direction, ReadMode, Span};
use txn_buffer::Position;
use txn_keys::Coverage;

use crate::db::disk_read;
use crate::large::Large;
use crate::large::Unresolved;
use crate::large::spill_area::SpillAreaCursor;
use crate::live::{Live, ScanTarget};
use crate::participant::scan_cache::Ticket;
use crate::pins::Pin;
use crate::reads::{ReadSet, SpanRead};
use crate::view::Overlay;
use crate::{Error, Key, KvBlock, ReadView, Result, TxnDb};

/// Own writes taken from the buffer at once.
const PAGE: usize = 256;
/// Rows up to which later blocks are read like the first.
const SHORT_SCAN: usize = 1024;

/// A running scan. Dropping it ends it.
pub struct Scan {
    /// Away only while a block is being read on another thread.
    core: Option<Box<Core>>,
    is_ts_closed: bool,
    /// Rows that its blocks could have had so far; the maximum once it has left the calling thread.
    requested: usize,
}

struct Core {
    db: Arc<TxnDb>,
    span: Span,
    direction: Direction,
    pin: Pin,
    /// What it reads the data space at: the snapshot, except in storage that a load has filled in place.
    base_ts: Ts,
    base: Option<Live>,
    /// Whether `base` may wait for the disk.
    mode: ReadMode,
    spill_areas: Vec<SpillArea>,
    opened: Instant,
    own: Option<OwnWrites>,
    /// The last key that was delivered or skipped.
    last: Option<Vec<u8>>,
    /// The last block reached the end of the span: the next call reads nothing, and is `done`.
    at_end: bool,
    done: bool,
    /// Where a SERIALIZABLE transaction remembers how far the scan came.
    reads: Option<(Arc<ReadSet>, SpanRead)>,
    /// The hash of its index. `None`: it spans several, or has own writes to lay over, and does without the scan cache.
    index: Option<u64>,
    /// Bytes that it may still add to that cache.
    cache_room: usize,
    /// Taken before the engine snapshot of `base`.
    ticket: Option<Ticket>,
}

struct OwnWrites {
    overlay: Overlay,
    page: VecDeque<(Key, Option<Bytes>)>,
    last: Option<Key>,
    done: bool,
    /// All that is left of them lies in the open spill areas.
    is_drained: bool,
    /// Generation of the buffer when the spill areas were opened.
    generation: u64,
}

/// The spill area of a large transaction that the scan sees.
struct SpillArea {
    cursor: SpillAreaCursor,
    large: Arc<Large>,
    source: VersionSource,
}

enum VersionSource {
    /// The scan's own transaction, below a position.
    Own(Position),
    /// Another one, committed and not resolved.
    Committed(Ts),
}

impl Scan {
    pub(crate) fn new(view: &ReadView, span: Span, direction: Direction) -> Scan {
        let is_empty = !span.hi.is_empty() && span.lo >= span.hi;
        let own =
            view.overlay().filter(|overlay| !is_empty && overlay.touches(&span)).map(|overlay| OwnWrites {
                overlay: overlay.clone(),
                page: VecDeque::new(),
                last: None,
                done: false,
                is_drained: false,
                generation: 0,
            });
        let base_ts = match view.db().participant.loaded.hides(&span.lo, view.ts()) {
            true => Ts::ZERO,
            false => own.as_ref().and_then(|own| own.overlay.ts_in_place(&span)).unwrap_or(view.ts()),
        };
        let index = match txn_keys::coverage(&span) {
            Coverage::Index(index) if own.is_none() && base_ts == view.ts() => Some(index),
            _ => None,
        };
        let core = Core {
            db: view.db().clone(),
            pin: view.db().pins.pin(view.ts()),
            base_ts,
            at_end: false,
            done: is_empty,
            span,
            direction,
            base: None,
            mode: ReadMode::Block,
            spill_areas: Vec::new(),
            opened: Instant::now(),
            own,
            last: None,
            reads: view.reads().map(|reads| (reads.clone(), reads.begin_span())),
            index,
            cache_room: 0,
            ticket: None,
        };
        Scan { core: Some(Box::new(core)), is_ts_closed: false, requested: 0 }
    }

    /// Leaves its first rows in the scan cache: for queries, which are repeated, and not for background work.
    pub fn caching(mut self) -> Scan {
        self.core.iter_mut().for_each(|core| core.cache_room = cached::MAX_BYTES);
        self
    }

    /// Whether the last block is known to have been the last, so that no further call is needed.
    pub fn is_at_end(&self) -> bool {
        // The call that finds nothing tells a SERIALIZABLE transaction that the whole span was read.
        self.core.as_ref().is_none_or(|core| core.done || (core.at_end && core.reads.is_none()))
    }

    /// Replaces `out` by the next pairs, up to `max_rows`, and as soon as they have `max_bytes`.
    /// `false`: the scan is over and `out` is empty. After an error the scan is over, too.
    pub async fn next_block(&mut self, max_rows: usize, max_bytes: usize, out: &mut KvBlock) -> Result<bool> {
        self.close_timestamp().await?;
        if let Some(core) = &mut self.core
            && core.read_cached(max_rows, max_bytes, out)
        {
            return core.end_block(out).map(|()| !out.is_empty()).inspect_err(|_| self.core = None);
        }
        let is_short = self.requested == 0 || self.requested.saturating_add(max_rows) <= SHORT_SCAN;
        self.requested = self.requested.saturating_add(max_rows);
        if is_short || self.core.as_ref().is_some_and(|core| core.at_end) {
            match self.fill(ReadMode::CacheOnly, max_rows, max_bytes, out) {
                Err(Error::Storage(storage::Error::WouldBlock)) => self.requested = usize::MAX,
                result => return result,
            }
        }
        let Some(mut core) = self.core.take() else {
            out.clear();
            return Ok(false);
        };
        let mut block = std::mem::take(out);
        let (core, block) = disk_read(move || {
            core.fill(ReadMode::Block, max_rows, max_bytes, &mut block)?;
            Ok((core, block))
        })
        .await?;
        self.core = Some(core);
        *out = block;
        Ok(!out.is_empty())
    }

    /// As `next_block`, for a thread that may wait for the disk; await `close_timestamp` before the first one when
    /// the thread belongs to a runtime.
    pub fn next_block_blocking(&mut self, rows: usize, max_bytes: usize, out: &mut KvBlock) -> Result<bool> {
        if !self.is_ts_closed {
            futures::executor::block_on(self.close_timestamp())?;
        }
        self.requested = usize::MAX;
        self.fill(ReadMode::Block, rows, max_bytes, out)
    }

    fn fill(&mut self, mode: ReadMode, rows: usize, max_bytes: usize, out: &mut KvBlock) -> Result<bool> {
        out.clear();
        let Some(core) = &mut self.core else { return Ok(false) };
        match core.fill(mode, rows, max_bytes, out) {
            Ok(()) => Ok(!out.is_empty()),
            Err(error) => {
                if !matches!(error, Error::Storage(storage::Error::WouldBlock)) {
                    self.core = None;
                }
                Err(error)
            }
        }
    }

    /// Waits for the commits in progress that the scan must see. `next_block` does it by itself.
    pub async fn close_timestamp(&mut self) -> Result<()> {
        let Some(core) = self.core.as_ref().filter(|_| !self.is_ts_closed) else { return Ok(()) };
        let (db, ts) = (&*core.db, core.pin.ts());
        db.close_span(&core.span, ts, None).await?;
        self.is_ts_closed = true;
        Ok(())
    }
}

impl Core {
    /// The next pairs. When the next one is not in memory and `mode` does not let it wait, the block ends
    /// there; an empty one is `Error::WouldBlock`, and the scan goes on from the same place.
    fn fill(&mut self, mode: ReadMode, max_rows: usize, max_bytes: usize, out: &mut KvBlock) -> Result<()> {
        out.clear();
        if self.done {
            return Ok(());
        }
        let after = self.last.as_deref().filter(|_| self.cache_room > 0).map(Key::copy_from_slice);
        let has_read = !self.at_end;
        let read = self.read(mode, max_rows, max_bytes, out);
        let ticket = self.ticket.filter(|_| has_read && self.has_read_newest());
        if let Err(error) = read {
            self.base = None;
            if out.is_empty() || !matches!(error, Error::Storage(storage::Error::WouldBlock)) {
                return Err(error);
            }
        }
        self.end_block(out)?;
        if let Some(ticket) = ticket {
            self.cache(ticket, after.as_deref(), out);
        }
        Ok(())
    }

    /// Checks that the snapshot is still whole, and notes how far the scan has come.
    fn end_block(&mut self, out: &KvBlock) -> Result<()> {
        self.db.check_age(self.pin.ts())?;
        self.db.btree_gc.check(&self.span, self.pin.ts())?;
        if out.is_empty() {
            self.done = true;
            self.base = None;
        }
        if let Some((reads, at)) = &self.reads {
            let last = if self.done { None } else { self.last.as_deref() };
            reads.reach(*at, &self.span, self.direction, last);
        }
        Ok(())
    }

    fn read(&mut self, mode: ReadMode, rows: usize, max_bytes: usize, out: &mut KvBlock) -> Result<()> {
        if self.at_end {
            return Ok(());
        }
        let unresolved = self.db.participant.large.unresolved(self.pin.ts());
        self.open(mode, &unresolved)?;
        while !self.at_end && out.len() < rows && out.bytes() < max_bytes {
            if self.spill_areas.is_empty() && self.own.as_ref().is_none_or(|own| own.is_drained) {
                let (merged, read) = (out.len(), self.read_base(rows, max_bytes, out));
                if let Some(last) = out.len().checked_sub(1).filter(|last| *last >= merged) {
                    remember(&mut self.last, out.key(last));
                }
                return read;
            }
            self.at_end = !self.merge_step(out)?;
        }
        Ok(())
    }

    /// Opens the cursors, again if they are old or of another mode, or if writes have moved into or out of a spill area.
    fn open(&mut self, mode: ReadMode, unresolved: &[Unresolved]) -> Result<()> {
        let fresh =
            self.base.is_some() && self.mode == mode && self.opened.elapsed() < self.db.limits.scan_reopen;
        let is_gone = |it: &SpillArea| {
            matches!(it.source, VersionSource::Committed(_))
                && unresolved.iter().all(|large| large.id != it.large.id)
        };
        if fresh && !self.spill_areas.iter().any(is_gone) && !self.own.as_ref().is_some_and(OwnWrites::moved)
        {
            return Ok(());
        }
        self.mode = mode;
        self.reopen()
    }

    fn reopen(&mut self) -> Result<()> {
        if let Some(own) = &mut self.own {
            own.generation = own.overlay.buffer.read().generation();
        }
        self.ticket = self.take_ticket();
        let (ts, after) = (self.pin.ts(), self.last.as_deref());
        // List the large transactions before taking the snapshot: one that is resolved in between is then in the data space.
        let mut sources: Vec<(Arc<Large>, VersionSource)> = Vec::new();
        for large in self.db.participant.large.unresolved(ts) {
            let at = large.committed().expect("unresolved ones are committed");
            sources.push((Arc::clone(&large), VersionSource::Committed(at)));
        }
        if let Some(OwnWrites { overlay: Overlay { large, limit, .. }, .. }) = &self.own
            && let Some(large) = large.get()
        {
            sources.push((large.clone(), VersionSource::Own(*limit)));
        }
        let snapshot = self.db.backend.snapshot();
        self.spill_areas.clear();
        for (large, source) in sources.into_iter().filter(|(large, _)| large.touches(&self.span)) {
            if self.mode == ReadMode::CacheOnly {
                return Err(storage::Error::WouldBlock.into());
            }
            let cursor = large.writes().cursor(&snapshot, &self.span, self.direction, after)?;
            self.spill_areas.push(SpillArea { cursor, large, source });
        }
        let (span, direction) = (self.span.clone(), self.direction);
        let place = ScanTarget { span, direction, ts: self.base_ts, mode: self.mode };
        self.base = Some(Live::open(&self.db, &snapshot, place, after, self.spill_areas.is_empty())?);
        self.opened = Instant::now();
        Ok(())
    }

    /// Fills the block when only the engine's data space has rows left.
    fn read_base(&mut self, rows: usize, max_bytes: usize, out: &mut KvBlock) -> Result<()> {
        let base = self.base.as_mut().expect("opened before the first step");
        while !self.at_end && out.len() < rows && out.bytes() < max_bytes {
            base.settle()?;
            match base.current()? {
                Some((key, _, Some(row))) => out.push(key, row),
                Some(_) => {}
                None => self.at_end = true,
            }
            base.pass();
        }
        Ok(())
    }

    /// One key of several sources. What wins: the buffer, the transaction's spill area, then the newest of the committed
    /// versions.
    fn merge_step(&mut self, out: &mut KvBlock) -> Result<bool> {
        if let Some(own) = self.own.as_mut().filter(|own| own.page.is_empty() && !own.is_drained) {
            match own.moved() {
                true => self.reopen()?,
                false => own.is_drained = own.done,
            }
        }
        self.base.as_mut().expect("opened before the first step").settle()?;
        if !self.find_next_key() {
            return Ok(false);
        }
        let key = self.last.as_deref().expect("just found");
        let base = self.base.as_mut().expect("opened before the first step");
        let stored = base.current()?.filter(|(at, ..)| *at == key);
        let (mut newest, mut row) = stored.map_or((Ts::ZERO, None), |(_, ts, row)| (ts, row));
        for SpillArea { cursor, large, source } in &self.spill_areas {
            let Some((_, writes)) = cursor.current().filter(|(at, _)| *at == key) else { continue };
            let (ts, limit) = match *source {
                VersionSource::Own(limit) => (Ts::MAX, limit),
                VersionSource::Committed(ts) => (ts, Position(u64::MAX)),
            };
            if ts > newest
                && let Some(spilled) = writes.iter().find(|s| s.write.at < limit && large.keeps(s.write.at))
            {
                (newest, row) = (ts, spilled.write.row.as_deref());
            }
        }
        let buffered = self.own.as_mut().and_then(|own| own.take(key));
        if let Some(row) = buffered.as_ref().map_or(row, Option::as_deref) {
            out.push(key, row);
        }
        if stored.is_some() {
            base.pass();
        }
        for SpillArea { cursor, .. } in &mut self.spill_areas {
            if cursor.current().is_some_and(|(at, _)| at == key) {
                cursor.advance()?;
            }
        }
        Ok(true)
    }

    /// Makes the next key of all sources the `last`; `false` if there is none.
    fn find_next_key(&mut self) -> bool {
        let direction = self.direction;
        let mut next: Option<&[u8]> = self.base.as_ref().and_then(Live::key);
        let spill_areas =
            self.spill_areas.iter().filter_map(|spill_area| spill_area.cursor.current().map(|(key, _)| key));
        let own = self.own.as_mut().and_then(|own| own.peek(&self.span, direction)).map(|key| &key[..]);
        for key in spill_areas.chain(own) {
            let earlier = next.is_none_or(|next| match direction {
                Direction::Forward => key < next,
                Direction::Reverse => key > next,
            });
            if earlier {
                next = Some(key);
            }
        }
        next.map(|key| remember(&mut self.last, key)).is_some()
    }
}

fn remember(last: &mut Option<Vec<u8>>, key: &[u8]) {
    let last = last.get_or_insert_default();
    last.clear();
    last.extend_from_slice(key);
}

impl OwnWrites {
    /// The next key of the buffer.
    fn peek(&mut self, span: &Span, direction: Direction) -> Option<&Key> {
        if self.page.is_empty() && !self.done {
            let buffer = self.overlay.buffer.read();
            self.page = buffer.page(span, direction, self.last.as_ref(), self.overlay.limit, PAGE).into();
            self.done = self.page.len() < PAGE;
        }
        self.page.front().map(|(key, _)| key)
    }

    /// The write of `key`, if the page is there.
    fn take(&mut self, key: &[u8]) -> Option<Option<Bytes>> {
        if self.page.front()?.0[..] != *key {
            return None;
        }
        let (front, row) = self.page.pop_front()?;
        self.last = Some(front);
        Some(row)
    }

    /// Writes have left the buffer for a spill area since the cursors were opened.
    fn moved(&self) -> bool {
        self.overlay.buffer.read().generation() != self.generation
    }
}
