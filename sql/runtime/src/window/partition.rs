//! The current row of a partition, its peers and its frame. Each bound moves on from where it was for the row before, so rows that
//! have spilled are read in sequence.

use super::WindowInput;
use sql_catalog::ir::{FrameExclude, FrameMode};
use sql_plan::plan::frame::{Bound, FrameSpec, RangeLimits};
use sql_types::Result;
use sql_types::types;
use std::iter::Chain;
use std::ops::Range;

/// The rows of a frame: those before the excluded ones, the current row among these, and those behind them.
pub(super) type FrameRows = Chain<Chain<Range<usize>, Range<usize>>, Range<usize>>;

/// Rows go by their numbers in the sorted input.
pub(super) struct Partition {
    pub(super) rows: Range<usize>,
    pub(super) current: usize,
    pub(super) frame: FrameSpec,
    peers: PeerGroup,
    /// These have an entry for each `Side`: its group in GROUPS mode, and its row in RANGE mode.
    bound_groups: [PeerGroup; 2],
    bound_rows: [usize; 2],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Start,
    End,
}

#[derive(Clone)]
pub(super) struct PeerGroup {
    /// Groups count from 1. Group 0 is the empty one before them.
    pub(super) number: usize,
    pub(super) rows: Range<usize>,
}

impl PeerGroup {
    /// The group after the last one is empty.
    fn advance(&mut self, stored: &mut WindowInput<'_>, end: usize) -> Result<()> {
        *self = PeerGroup {
            number: self.number + 1,
            rows: self.rows.end..stored.end_of_peers(self.rows.end..end)?,
        };
        Ok(())
    }
}

impl Partition {
    pub(super) fn new(rows: Range<usize>, frame: FrameSpec) -> Partition {
        let (current, peers) = (rows.start, PeerGroup { number: 0, rows: rows.start..rows.start });
        let bound_groups = [peers.clone(), peers.clone()];
        Partition { rows, current, frame, peers, bound_groups, bound_rows: [current; 2] }
    }

    pub(super) fn peers(&mut self, stored: &mut WindowInput<'_>) -> Result<PeerGroup> {
        while self.peers.rows.end <= self.current {
            self.peers.advance(stored, self.rows.end)?;
        }
        Ok(self.peers.clone())
    }

    pub(super) fn frame_rows(&mut self, stored: &mut WindowInput<'_>) -> Result<FrameRows> {
        let (all, own) = (self.bounds(stored)?, self.current..self.current + 1);
        let (excluded, spared) = match self.frame.exclude {
            FrameExclude::NoOthers => (0..0, 0..0),
            FrameExclude::CurrentRow => (own, 0..0),
            FrameExclude::Group => (self.peers(stored)?.rows, 0..0),
            FrameExclude::Ties => (self.peers(stored)?.rows, own),
        };
        let within = |part: Range<usize>| part.start.max(all.start)..part.end.min(all.end);
        Ok(within(0..excluded.start).chain(within(spared)).chain(within(excluded.end..all.end)))
    }

    /// Returns the frame before its exclusion.
    pub(super) fn bounds(&mut self, stored: &mut WindowInput<'_>) -> Result<Range<usize>> {
        let start = self.bound(stored, Side::Start)?;
        Ok(start..self.bound(stored, Side::End)?.max(start))
    }

    fn bound(&mut self, stored: &mut WindowInput<'_>, side: Side) -> Result<usize> {
        let FrameSpec { mode, start, end, range, .. } = self.frame;
        let bound = [start, end][side as usize];
        let shifted = |here: usize| match bound {
            Bound::Preceding(offset) => here.saturating_sub(offset as usize),
            Bound::Following(offset) => here.saturating_add(offset as usize),
            _ => here,
        };
        let group = match (
            bound,
            range.and_then(|limits| Some((limits, [limits.start, limits.end][side as usize]?))),
        ) {
            (Bound::UnboundedPreceding, _) => return Ok(self.rows.start),
            (Bound::UnboundedFollowing, _) => return Ok(self.rows.end),
            _ if mode == FrameMode::Rows => {
                return Ok(shifted(self.current + side as usize).clamp(self.rows.start, self.rows.end));
            }
            (_, Some((limits, limit))) if !stored.value(self.current, limits.key)?.is_null() => {
                return self.bound_by_value(stored, side, limits, limit);
            }
            (_, Some(_)) | (Bound::CurrentRow, None) => self.peers(stored)?.rows,
            (_, None) => {
                let number = shifted(self.peers(stored)?.number);
                let group = &mut self.bound_groups[side as usize];
                while group.number < number && group.rows.start < self.rows.end {
                    group.advance(stored, self.rows.end)?;
                }
                group.rows.clone()
            }
        };
        Ok(if side == Side::Start { group.start } else { group.end })
    }

    /// Nulls are farther away than any offset. A limit may go back, as a month after January 31 does.
    fn bound_by_value(
        &mut self,
        stored: &mut WindowInput<'_>,
        side: Side,
        limits: RangeLimits,
        limit: usize,
    ) -> Result<usize> {
        let (limit, current) = (stored.value(self.current, limit)?, self.current);
        let mut is_before = |row: usize| -> Result<bool> {
            let key = stored.value(row, limits.key)?;
            if key.is_null() {
                return Ok(row < current);
            }
            let order = types::compare(limits.ty, &key, &limit);
            let order = if limits.descending { order.reverse() } else { order };
            Ok(order.is_lt() || (order.is_eq() && side == Side::End))
        };
        let row = &mut self.bound_rows[side as usize];
        while *row > self.rows.start && !is_before(*row - 1)? {
            *row -= 1;
        }
        while *row < self.rows.end && is_before(*row)? {
            *row += 1;
        }
        Ok(*row)
    }
}
