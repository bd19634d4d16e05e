//! The rows that may be among the nearest, given that their scores are estimates.

use super::query::Estimate;
use crate::List;
use crate::rank::Ranked;
use std::collections::BinaryHeap;

/// Where a row is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Position {
    pub(super) part: u32,
    pub(super) list: u32,
    pub(super) row: u32,
}

pub(super) struct Found {
    pub(super) position: Position,
    pub(super) estimate: Estimate,
    pub(super) key: Vec<u8>,
    pub(super) tag: u64,
}

impl Found {
    pub(super) fn new(list: &List, position: Position, estimate: Estimate) -> Found {
        let row = position.row as usize;
        Found { position, estimate, key: list.key(row).to_vec(), tag: list.tag(row) }
    }
}

pub(super) struct Nearest {
    count: usize,
    max_count: usize,
    /// A true score is taken to lie within this many standard deviations of its estimate.
    margin: f32,
    /// The lowest `count` upper bounds.
    upper_bounds: BinaryHeap<Ranked>,
    threshold: f32,
    found: Vec<Found>,
    /// The scores of rows that their part did not accept.
    rejected: Vec<f32>,
}

impl Nearest {
    pub(super) fn new(count: usize, max_count: usize, margin: f32) -> Nearest {
        Nearest {
            count,
            max_count,
            margin,
            upper_bounds: BinaryHeap::new(),
            threshold: f32::INFINITY,
            found: vec![],
            rejected: vec![],
        }
    }

    /// `count` rows have at most this score.
    pub(super) fn threshold(&self) -> f32 {
        self.threshold
    }

    pub(super) fn is_full(&self) -> bool {
        self.upper_bounds.len() == self.count
    }

    pub(super) fn excludes(&self, estimate: Estimate) -> bool {
        estimate.exceeds(self.threshold, self.margin)
    }

    pub(super) fn add(&mut self, row: Found) {
        let estimate = row.estimate;
        self.found.push(row);
        self.upper_bounds.push(Ranked::new(estimate.score + self.margin * estimate.error, 0));
        if self.upper_bounds.len() > self.count {
            self.upper_bounds.pop();
        }
        if let Some(highest) = self.upper_bounds.peek().filter(|_| self.is_full()) {
            self.threshold = highest.score();
        }
        if self.found.len() / 2 > self.max_count {
            self.prune();
        }
    }

    pub(super) fn reject(&mut self, score: f32) {
        if score < self.threshold {
            self.rejected.push(score);
        }
    }

    /// How many rows lie within the threshold, accepted or not.
    pub(super) fn rank(&mut self) -> usize {
        self.rejected.retain(|score| *score < self.threshold);
        self.count.saturating_add(self.rejected.len())
    }

    fn prune(&mut self) {
        self.found.sort_by(|one, other| one.estimate.score.total_cmp(&other.estimate.score));
        let is_excluded = |row: &mut Found| row.estimate.exceeds(self.threshold, self.margin);
        self.found.extract_if(self.count.min(self.found.len()).., is_excluded).for_each(drop);
        self.found.truncate(self.max_count);
    }

    /// The rows by ascending estimate: at least `count`, if as many were added.
    pub(super) fn finish(mut self) -> Vec<Found> {
        self.prune();
        self.found
    }
}
