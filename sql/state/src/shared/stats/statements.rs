//! Calls and times by statement: the contents of `pg_stat_statements`.

use super::striped::Striped;
use parking_lot::{Mutex, RwLock};
use sql_types::Oid;
use sql_types::types::now;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// When the table is full, one in this many statements is evicted.
const EVICTED_ONE_IN: usize = 20;
/// The decay factor applied at each eviction, so that unused statements are eventually evicted.
const DECAY: f64 = 0.99;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StatementKey {
    pub role: Oid,
    pub database: Oid,
    pub id: i64,
    /// A client sent it; otherwise it is in a function.
    pub is_top_level: bool,
}

pub struct StatementCounters {
    pub key: StatementKey,
    pub text: String,
    /// An outline of the plan that was made last.
    pub plan: Mutex<Option<String>>,
    /// The entry was evicted or reset: a holder must look it up again.
    is_gone: AtomicBool,
    pub(super) planning: Timing,
    /// With the rows.
    pub(super) running: Striped<(Timing, AtomicU64)>,
}

/// Durations in microseconds.
#[derive(Default)]
pub(super) struct Timing {
    pub(super) count: AtomicU64,
    pub(super) total: AtomicU64,
    /// The bits of an `f64`: the square of two hours does not fit an integer.
    pub(super) squares: AtomicU64,
    /// With its bits inverted, so that it begins as the greatest number.
    pub(super) min: AtomicU64,
    pub(super) max: AtomicU64,
}

/// Durations in milliseconds; zeros if there were none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Times {
    pub count: u64,
    pub total: f64,
    pub min: f64,
    pub max: f64,
    pub mean: f64,
    pub deviation: f64,
}

impl Timing {
    fn add(&self, micros: u64) {
        for (extreme, value) in [(&self.min, !micros), (&self.max, micros)] {
            if extreme.load(Relaxed) < value {
                extreme.fetch_max(value, Relaxed);
            }
        }
        self.add_squares(micros as f64 * micros as f64);
        self.total.fetch_add(micros, Relaxed);
        self.count.fetch_add(1, Relaxed);
    }

    pub(super) fn add_squares(&self, more: f64) {
        // The closure always returns a value, so the update cannot fail.
        let _ = self.squares.try_update(Relaxed, Relaxed, |sum| Some((f64::from_bits(sum) + more).to_bits()));
    }
}

impl Times {
    fn of<'t>(timings: impl Iterator<Item = &'t Timing>) -> Times {
        let (mut count, mut total, mut squares, mut min, mut max) = (0, 0, 0.0, u64::MAX, 0);
        for timing in timings {
            count += timing.count.load(Relaxed);
            total += timing.total.load(Relaxed);
            squares += f64::from_bits(timing.squares.load(Relaxed));
            min = min.min(!timing.min.load(Relaxed));
            max = max.max(timing.max.load(Relaxed));
        }
        if count == 0 {
            return Times::default();
        }
        let mean = total as f64 / count as f64;
        let deviation = (squares / count as f64 - mean * mean).max(0.0).sqrt();
        let [total, min, max, mean, deviation] =
            [total as f64, min.min(max) as f64, max as f64, mean, deviation].map(|micros| micros / 1000.0);
        Times { count, total, min, max, mean, deviation }
    }
}

impl StatementCounters {
    pub fn is_gone(&self) -> bool {
        self.is_gone.load(Relaxed)
    }

    pub fn planned(&self, micros: u64) {
        self.planning.add(micros);
    }

    pub fn ran(&self, micros: u64, rows: u64) {
        let (timing, all_rows) = self.running.own();
        timing.add(micros);
        all_rows.fetch_add(rows, Relaxed);
    }

    pub fn plans(&self) -> Times {
        Times::of([&self.planning].into_iter())
    }

    pub fn calls(&self) -> Times {
        Times::of(self.running.all().map(|(timing, _)| timing))
    }

    pub fn rows(&self) -> u64 {
        self.running.all().map(|(_, rows)| rows.load(Relaxed)).sum()
    }
}

/// All statements of a node.
pub struct Statements(RwLock<Table>);

struct Table {
    entries: HashMap<StatementKey, Entry>,
    evictions: u64,
    reset_at: i64,
    /// The limit under which the last statement was added.
    max: usize,
}

struct Entry {
    stats: Arc<StatementCounters>,
    /// Calls, the older ones counting less; and the number of calls that it was computed from.
    weight: f64,
    weighed: u64,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.stats.is_gone.store(true, Relaxed);
    }
}

impl Default for Statements {
    fn default() -> Statements {
        Statements(RwLock::new(Table { entries: HashMap::new(), evictions: 0, reset_at: now(), max: 0 }))
    }
}

impl Statements {
    /// The counters of a statement. A new one takes the place of the least used if there are `max` already.
    pub fn of(&self, key: StatementKey, max: usize, text: impl FnOnce() -> String) -> Arc<StatementCounters> {
        if let Some(entry) = self.0.read().entries.get(&key) {
            return entry.stats.clone();
        }
        let stats = Arc::new(StatementCounters {
            key,
            text: text(),
            plan: Mutex::default(),
            is_gone: AtomicBool::new(false),
            planning: Timing::default(),
            running: Striped::default(),
        });
        let mut table = self.0.write();
        table.max = max;
        if table.entries.len() >= max {
            table.evict_to(max - max.div_ceil(EVICTED_ONE_IN));
        }
        table.entries.entry(key).or_insert_with(|| Entry { stats, weight: 0.0, weighed: 0 }).stats.clone()
    }

    pub fn all(&self) -> Vec<Arc<StatementCounters>> {
        self.0.read().entries.values().map(|entry| entry.stats.clone()).collect()
    }

    /// The number of evictions, and since when, in microseconds since 2000-01-01 UTC.
    pub fn evictions(&self) -> (u64, i64) {
        let table = self.0.read();
        (table.evictions, table.reset_at)
    }

    pub(super) fn set_evictions(&self, evictions: u64, reset_at: i64) {
        let mut table = self.0.write();
        (table.evictions, table.reset_at) = (evictions, reset_at);
    }

    pub(super) fn max(&self) -> usize {
        self.0.read().max
    }

    /// Removes some statements. Removing all of them is a full reset.
    pub fn reset(&self, goes: impl Fn(&StatementKey) -> bool) {
        let mut table = self.0.write();
        table.entries.retain(|key, _| !goes(key));
        if table.entries.is_empty() {
            (table.evictions, table.reset_at) = (0, now());
        }
    }
}

impl Table {
    fn evict_to(&mut self, left: usize) {
        let weigh = |(key, entry): (&StatementKey, &mut Entry)| {
            let calls = entry.stats.calls().count;
            entry.weight = entry.weight * DECAY + calls.saturating_sub(entry.weighed) as f64;
            entry.weighed = calls;
            (entry.weight, *key)
        };
        let mut weights: Vec<_> = self.entries.iter_mut().map(weigh).collect();
        weights.sort_unstable_by(|a, b| b.0.total_cmp(&a.0));
        for (_, key) in weights.iter().skip(left) {
            self.entries.remove(key);
        }
        self.evictions += 1;
    }
}
