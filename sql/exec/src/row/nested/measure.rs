//! What each step of a nested loop has done, for EXPLAIN ANALYZE. Without it no clock is read.

use super::Row;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_runtime::access::instrument::Measured;
use sql_types::Oid;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A step, of the part of the plan that each names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stage {
    /// Of a `NestedTable`.
    Read,
    /// Of a `PartitionTreeRead`.
    ChildTable(Oid),
    /// Of a `JoinStep`, with the reads of its item.
    Join,
    /// Of a `NestedQuery`, as all that follow: the predicates with subqueries.
    Late,
    /// The rows that pass the volatile predicates.
    Pinned,
    Groups,
    Windows,
    Distinct,
    Sort,
    Unique,
    Locks,
    /// The whole query.
    Result,
}

/// By the addresses in a plan. The default measures nothing. Clones share their contents, which so outlast a cancel.
#[derive(Clone, Default)]
pub struct Measurements(Option<Arc<Mutex<Steps>>>);

struct Steps {
    all: FxHashMap<(usize, Stage), (Measured, Vec<Row>)>,
    max_sample: usize,
}

impl Measurements {
    /// Keeps the first `sample` rows of each step.
    pub fn on(sample: Option<usize>) -> Measurements {
        let steps = Steps { all: FxHashMap::default(), max_sample: sample.unwrap_or(0) };
        Measurements(Some(Arc::new(Mutex::new(steps))))
    }

    #[inline]
    fn with<T, R>(
        &self,
        part: &T,
        stage: Stage,
        work: impl FnOnce(&mut Measured, &mut Vec<Row>, usize) -> R,
    ) -> Option<R> {
        let Steps { all, max_sample } = &mut *self.0.as_ref()?.lock();
        let (measured, sample) = all.entry((std::ptr::from_ref(part).addr(), stage)).or_default();
        Some(work(measured, sample, *max_sample))
    }

    /// `None`: nothing was measured.
    pub fn of<T>(&self, part: &T, stage: Stage) -> Option<Measured> {
        self.with(part, stage, |measured, _, _| *measured)
    }

    /// Whole rows of the loop up to `Late`, and after it the select list. `None`: none were to be kept.
    pub fn sample_of<T>(&self, part: &T, stage: Stage) -> Option<Vec<Row>> {
        self.with(part, stage, |_, sample, max| (max > 0).then(|| sample.clone()))?
    }

    #[inline]
    pub(super) fn now(&self) -> Option<Instant> {
        self.0.as_ref().map(|_| Instant::now())
    }

    #[inline]
    pub(super) fn note<T>(&self, part: &T, stage: Stage, change: impl FnOnce(&mut Measured)) {
        self.with(part, stage, |measured, _, _| change(measured));
    }

    /// The number of rows that it keeps of each step.
    pub(super) fn max_sample(&self) -> usize {
        self.0.as_ref().map_or(0, |steps| steps.lock().max_sample)
    }

    /// Takes no more of `rows` than it keeps.
    #[inline]
    pub(super) fn sample<T>(&self, part: &T, stage: Stage, rows: impl Iterator<Item = Row>) {
        self.with(part, stage, |_, sample, max| sample.extend(rows.take(max - sample.len())));
    }

    /// Adds the work `since` a call of `now`, and the rows that it gave.
    #[inline]
    pub(super) fn add<T>(&self, part: &T, stage: Stage, since: Option<Instant>, rows: usize) {
        self.note(part, stage, |measured| {
            measured.time += since.map_or(Duration::ZERO, |since| since.elapsed());
            if measured.rows == 0 {
                measured.startup = measured.time;
            }
            measured.rows += rows as u64;
        });
    }
}
