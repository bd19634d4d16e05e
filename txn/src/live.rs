//! The rows of a span that one snapshot sees. Deleted keys are stepped over, and counted; long runs of them are recorded so
//! that later readers skip them (`participant::tombstones`).
//!
//! Once a run of deleted keys is long enough to be remembered, the reader announces itself and crosses it again from
//! its beginning, on a new engine snapshot: only that shows it what was applied before the announcement.

use std::sync::Arc;

use storage::Ts;
use storage::engine::{AnySnapshot, Direction, ReadMode, Span};
use txn_keys::Coverage;
use txn_keys::cursor::Cursor;

use crate::participant::tombstones::{WORTH, Watch, behind};
use crate::{Result, TxnDb};

/// Deleted keys between two looks at what others have crossed.
const LOOK_EVERY: u64 = 16;

/// What a `Live` reads.
#[derive(Clone)]
pub(crate) struct ScanTarget {
    pub(crate) span: Span,
    pub(crate) direction: Direction,
    pub(crate) ts: Ts,
    pub(crate) mode: ReadMode,
}

/// See the module documentation. Nothing moves before `settle`.
pub(crate) struct Live {
    cursor: Cursor,
    db: Arc<TxnDb>,
    place: ScanTarget,
    /// The cursor's current entry has been used.
    passed: bool,
    /// `None`: deleted keys are shown.
    run: Option<Run>,
    /// Of the cursors that this one has replaced.
    has_passed_newer: bool,
}

/// The deleted keys in a row that the cursor comes from.
#[derive(Default)]
struct Run {
    /// The index that the span lies in.
    prefix: Vec<u8>,
    /// There is no live row between this bound and the cursor. Empty: the run has not begun.
    from: Vec<u8>,
    keys: u64,
    /// The last of them.
    last: Vec<u8>,
    watch: Option<Watch>,
}

impl Live {
    /// A cursor on the rows behind `after`. `alone`: no older writes from elsewhere are to be laid under what the
    /// engine has, so deleted keys need not be shown.
    pub(crate) fn open(
        db: &Arc<TxnDb>,
        snapshot: &AnySnapshot,
        place: ScanTarget,
        after: Option<&[u8]>,
        alone: bool,
    ) -> Result<Live> {
        let (db, passed) = (db.clone(), false);
        if !alone
            || !matches!(txn_keys::coverage(&place.span), Coverage::Index(_))
            || !db.ranges().is_span_local(&place.span)
        {
            let cursor = place.cursor(snapshot, after)?;
            return Ok(Live { cursor, db, place, passed, run: None, has_passed_newer: false });
        }
        let mut run = Run { prefix: txn_keys::index_prefix(&place.span.lo).to_vec(), ..Run::default() };
        run.from = match (place.direction, after) {
            (Direction::Forward, None) => place.span.lo.clone(),
            (Direction::Forward, Some(after)) => behind(after),
            (Direction::Reverse, None) => place.span.hi.clone(),
            (Direction::Reverse, Some(after)) => after.to_vec(),
        };
        let cursor = match db.participant.tombstones.behind(&run.prefix, &run.from, place.direction, place.ts)
        {
            None => place.cursor(snapshot, after)?,
            Some(bound) => {
                run.from = bound;
                place.cursor_from(snapshot, &run.from)?
            }
        };
        Ok(Live { cursor, db, place, passed, run: Some(run), has_passed_newer: false })
    }

    /// Moves to the next row if the last one has been passed. Must be called before `current` and `key`.
    pub(crate) fn settle(&mut self) -> Result<()> {
        if std::mem::take(&mut self.passed) {
            self.cursor.advance()?;
        }
        let Some(run) = &mut self.run else { return Ok(()) };
        if !matches!(self.cursor.current()?, Some((_, _, None))) {
            // A row lies between where the reader came from and the next run.
            run.from.clear();
            return Ok(());
        }
        let mut run = self.run.take().unwrap_or_default();
        let mut stepped = 0;
        let crossed = self.cross(&mut run, &mut stepped);
        self.db.participant.metrics.tombstones_skipped.add(stepped);
        // What was crossed before the disk had to be waited for is crossed for good.
        run.end(&self.place);
        run.from.clear();
        self.run = Some(run);
        crossed
    }

    /// Steps over deleted keys.
    fn cross(&mut self, run: &mut Run, stepped: &mut u64) -> Result<()> {
        loop {
            let disturbed = self.cursor.take_newer();
            let Some((key, _, None)) = self.cursor.current()? else { return Ok(()) };
            *stepped += 1;
            if disturbed {
                // Somebody writes here: one run ends before this key, another one begins behind it.
                run.end(&self.place);
                run.begin_after(key, self.place.direction);
            } else {
                run.add(key, self.place.direction);
            }
            if run.keys % LOOK_EVERY == 1
                && let Some(bound) = run.known(&self.db, &self.place)
            {
                run.end(&self.place);
                run.from = bound;
                self.cursor.skip_to(&run.from)?;
                continue;
            }
            if run.keys == WORTH && run.watch.is_none() && self.announce(run)? {
                continue;
            }
            self.cursor.advance()?;
        }
    }

    /// Announces the run and goes back to its beginning; `false`: it will not be remembered.
    fn announce(&mut self, run: &mut Run) -> Result<bool> {
        let (known, rest) = (&self.db.participant.tombstones, self.place.rest(&run.from));
        let watch = Watch::begin(known, &run.prefix, rest, self.place.direction);
        // List the large transactions before taking the snapshot: one that is resolved in between is then in the data space.
        let unresolved = self.db.participant.large.unresolved(Ts::MAX);
        if unresolved.iter().any(|large| large.touches(&self.place.span)) {
            return Ok(false);
        }
        self.has_passed_newer = self.has_passed_newer();
        self.cursor = self.place.cursor_from(&self.db.backend.snapshot(), &run.from)?;
        run.watch = Some(watch);
        run.keys = 0;
        Ok(true)
    }

    /// Key, commit timestamp and row of the current position; a row is missing only where deleted keys are shown.
    #[inline]
    pub(crate) fn current(&self) -> Result<Option<(&[u8], Ts, Option<&[u8]>)>> {
        Ok(self.cursor.current()?)
    }

    pub(crate) fn key(&self) -> Option<&[u8]> {
        self.cursor.key()
    }

    /// Whether it may have passed a version above its snapshot.
    pub(crate) fn has_passed_newer(&self) -> bool {
        self.has_passed_newer || self.cursor.has_passed_newer()
    }

    /// The current position is done with.
    pub(crate) fn pass(&mut self) {
        self.passed = true;
    }
}

impl ScanTarget {
    /// What is left of the span from a bound on.
    fn rest(&self, bound: &[u8]) -> Span {
        match self.direction {
            Direction::Forward => Span { lo: bound.to_vec(), hi: self.span.hi.clone() },
            Direction::Reverse => Span { lo: self.span.lo.clone(), hi: bound.to_vec() },
        }
    }

    fn cursor(&self, snapshot: &AnySnapshot, after: Option<&[u8]>) -> Result<Cursor> {
        Ok(Cursor::open(snapshot, &self.span, self.direction, self.ts, after, self.mode)?)
    }

    fn cursor_from(&self, snapshot: &AnySnapshot, bound: &[u8]) -> Result<Cursor> {
        Ok(Cursor::open(snapshot, &self.rest(bound), self.direction, self.ts, None, self.mode)?)
    }
}

impl Run {
    fn begin_after(&mut self, key: &[u8], direction: Direction) {
        self.from = match direction {
            Direction::Forward => behind(key),
            Direction::Reverse => key.to_vec(),
        };
    }

    fn add(&mut self, key: &[u8], direction: Direction) {
        if self.from.is_empty() {
            self.from = match direction {
                Direction::Forward => key.to_vec(),
                Direction::Reverse => behind(key),
            };
        }
        self.keys += 1;
        self.last.clear();
        self.last.extend_from_slice(key);
    }

    /// Where to go on if others have crossed what follows.
    fn known(&self, db: &TxnDb, place: &ScanTarget) -> Option<Vec<u8>> {
        let tombstones = &db.participant.tombstones;
        match place.direction {
            Direction::Forward => tombstones.behind(&self.prefix, &self.last, place.direction, place.ts),
            Direction::Reverse => {
                tombstones.behind(&self.prefix, &behind(&self.last), place.direction, place.ts)
            }
        }
    }

    /// The run is over: if it was announced, the next one to come here need not cross it.
    fn end(&mut self, place: &ScanTarget) {
        let keys = std::mem::take(&mut self.keys);
        if let Some(watch) = self.watch.take().filter(|_| keys > 0) {
            let span = match place.direction {
                Direction::Forward => Span { lo: self.from.clone(), hi: behind(&self.last) },
                Direction::Reverse => Span { lo: self.last.clone(), hi: self.from.clone() },
            };
            watch.found(span, place.ts, keys);
        }
    }
}
