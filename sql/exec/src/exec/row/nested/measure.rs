//! What each step of a nested loop has done, for EXPLAIN ANALYZE. Without it no clock is read.

use rustc_hash::FxHashMap;
use std::time::{Duration, Instant};

/// A step, of the part of the plan that each names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stage {
    /// Of a `NestedTable`.
    Read,
    /// Of a `JoinStep`, with the reads of its item.
    Join,
    /// Of a `NestedQuery`, as all that follow: the predicates with subqueries.
    Late,
    Groups,
    Windows,
    Distinct,
    Sort,
    Unique,
    Locks,
    /// The whole query.
    Result,
}

/// Sums over all loops.
#[derive(Clone, Copy, Debug, Default)]
pub struct Measured {
    pub loops: u64,
    pub rows: u64,
    /// By a filter.
    pub removed: u64,
    pub time: Duration,
    /// The part of that time up to the first row.
    pub startup: Duration,
}

/// By the addresses in a plan. The default measures nothing.
#[derive(Default)]
pub struct Measurements(Option<FxHashMap<(usize, Stage), Measured>>);

impl Measurements {
    pub fn on() -> Measurements {
        Measurements(Some(FxHashMap::default()))
    }

    /// `None`: nothing was measured.
    pub fn of<T>(&self, part: &T, stage: Stage) -> Option<Measured> {
        Some(self.0.as_ref()?.get(&(std::ptr::from_ref(part).addr(), stage)).copied().unwrap_or_default())
    }

    #[inline]
    pub(super) fn now(&self) -> Option<Instant> {
        self.0.as_ref().map(|_| Instant::now())
    }

    #[inline]
    pub(super) fn note<T>(&mut self, part: &T, stage: Stage, change: impl FnOnce(&mut Measured)) {
        if let Some(all) = &mut self.0 {
            change(all.entry((std::ptr::from_ref(part).addr(), stage)).or_default());
        }
    }

    /// Adds the work `since` a call of `now`, and the rows that it gave.
    #[inline]
    pub(super) fn add<T>(&mut self, part: &T, stage: Stage, since: Option<Instant>, rows: usize) {
        self.note(part, stage, |measured| {
            measured.time += since.map_or(Duration::ZERO, |since| since.elapsed());
            if measured.rows == 0 {
                measured.startup = measured.time;
            }
            measured.rows += rows as u64;
        });
    }
}
