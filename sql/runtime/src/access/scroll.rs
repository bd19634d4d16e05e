//! Rows that a cursor keeps, and its position among them.

use crate::resources::StoreReader;
use sql_syntax::FetchDirection;
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::{SqlError, SqlState};
use std::ops::Range;

/// What a FETCH has to do on a cursor that only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forward {
    /// Rows to pass over first.
    pub skip: u64,
    /// Rows to hand out; `None`: all.
    pub take: Option<u64>,
}

/// The stored rows that a move passes, numbered from 0.
pub(crate) struct Passage {
    pub(crate) rows: Range<usize>,
    is_backward: bool,
}

impl Iterator for Passage {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        if self.is_backward { self.rows.next_back() } else { self.rows.next() }
    }
}

/// Positions count rows from 1; 0 is before the first, one past the last is after.
#[derive(Default)]
pub(crate) struct CursorRows {
    pub stored: StoreReader,
    pub position: usize,
    /// It has gone past the last row.
    pub(crate) is_behind: bool,
}

impl CursorRows {
    /// How many rows have to be buffered before `scroll`, as far as there are any; `usize::MAX`: all.
    pub(crate) fn needed(&self, direction: FetchDirection) -> usize {
        let count = |n: i64| usize::try_from(n.max(0)).unwrap_or(usize::MAX);
        match direction {
            FetchDirection::Forward(None) | FetchDirection::Absolute(..0) => usize::MAX,
            FetchDirection::Absolute(n) => count(n),
            FetchDirection::Forward(Some(n)) | FetchDirection::Relative(n) => {
                self.position.saturating_add(count(n))
            }
            FetchDirection::Backward(Some(n)) => self.position.saturating_add(count(n.saturating_neg())),
            FetchDirection::Backward(None) => 0,
        }
    }

    /// The row that a scrolling cursor is on.
    pub(crate) fn row(&mut self) -> Result<Option<&[Datum]>> {
        self.position.checked_sub(1).map_or(Ok(None), |at| self.stored.get(at))
    }

    pub(crate) fn count(&self) -> usize {
        self.stored.store.rows()
    }

    pub(crate) fn is_on_row(&self) -> bool {
        self.position > 0 && !self.is_behind
    }

    /// The part of a FETCH that a forward-only cursor can do; 55000 for the rest.
    pub(crate) fn forward(&self, direction: FetchDirection) -> Result<Forward> {
        let rejected = || {
            SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "cursor can only scan forward")
                .with_hint("Declare it with SCROLL option to enable backward scan.")
        };
        let one = |skip: u64| Ok(Forward { skip, take: Some(1) });
        match direction {
            FetchDirection::Forward(None) => Ok(Forward { skip: 0, take: None }),
            FetchDirection::Forward(Some(n)) if n > 0 => Ok(Forward { skip: 0, take: Some(n as u64) }),
            FetchDirection::Relative(n) if n > 0 => one(n as u64 - 1),
            FetchDirection::Absolute(n) if n > 0 && n as u64 > self.position as u64 => {
                one(n as u64 - 1 - self.position as u64)
            }
            FetchDirection::Backward(Some(n @ ..0)) => Ok(Forward { skip: 0, take: Some(n.unsigned_abs()) }),
            // Fetching the current row again is a move back, unless there is none.
            _ if stays(direction) && !self.is_on_row() => Ok(Forward { skip: 0, take: Some(0) }),
            FetchDirection::Absolute(0) if self.position == 0 => Ok(Forward { skip: 0, take: Some(0) }),
            _ => Err(rejected()),
        }
    }

    /// The rows of a FETCH on a cursor that keeps its rows; moves the position.
    pub(crate) fn scroll(&mut self, direction: FetchDirection) -> Passage {
        let at = self.position as i64;
        let passage = match direction {
            _ if stays(direction) => self.current(),
            FetchDirection::Forward(Some(n)) if n < 0 => self.backward(Some(n.unsigned_abs())),
            FetchDirection::Backward(Some(n)) if n < 0 => self.ahead(Some(n.unsigned_abs())),
            FetchDirection::Forward(n) => self.ahead(n.map(|n| n as u64)),
            FetchDirection::Backward(n) => self.backward(n.map(|n| n as u64)),
            FetchDirection::Absolute(n) if n >= 0 => self.jump(n),
            FetchDirection::Absolute(n) => self.jump((self.count() as i64 + 1).saturating_add(n)),
            FetchDirection::Relative(n) => self.jump(at.saturating_add(n)),
        };
        self.is_behind = self.position > self.count();
        passage
    }

    fn current(&self) -> Passage {
        Passage { rows: self.position.saturating_sub(1)..self.position.min(self.count()), is_backward: false }
    }

    fn ahead(&mut self, count: Option<u64>) -> Passage {
        let count = count.map_or(usize::MAX, |n| usize::try_from(n).unwrap_or(usize::MAX));
        let end = self.position.saturating_add(count);
        let from = self.position.min(self.count());
        let to = end.min(self.count());
        self.position = if to < end { self.count() + 1 } else { end };
        Passage { rows: from..to, is_backward: false }
    }

    fn backward(&mut self, count: Option<u64>) -> Passage {
        let count = count.map_or(usize::MAX, |n| usize::try_from(n).unwrap_or(usize::MAX));
        let to = self.position.saturating_sub(1);
        let from = to.saturating_sub(count);
        self.position = self.position.saturating_sub(count);
        Passage { rows: from..to, is_backward: true }
    }

    fn jump(&mut self, to: i64) -> Passage {
        let to = usize::try_from(to.max(0)).unwrap_or(usize::MAX - 1);
        self.position = to.min(self.count() + 1);
        self.current()
    }
}

/// Whether a move is by no rows.
pub(crate) fn stays(direction: FetchDirection) -> bool {
    matches!(
        direction,
        FetchDirection::Forward(Some(0)) | FetchDirection::Backward(Some(0)) | FetchDirection::Relative(0)
    )
}
