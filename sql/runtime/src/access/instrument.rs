//! What the executors note while a statement runs under EXPLAIN ANALYZE or is captured. Without an `Instrument` in the
//! transaction no clock is read. The statements of its functions and triggers are not measured.

use super::ExecContext;
use rustc_hash::FxHashMap;
use sql_plan::plan::QueryPlan;
use sql_types::Oid;
use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A part of the plan. The size tells it from its first field.
type Address = (usize, usize);

#[derive(Default)]
pub struct Instrument {
    /// Of the statement, in functions.
    depth: u16,
    /// The statement plans its only query itself, so addresses mean nothing.
    pub plans_itself: bool,
    /// The rows to keep of each step. The query then runs in the row executor, whatever that costs.
    pub sample: Option<usize>,
    /// By part and table; the part's own result has `Oid::NONE`.
    streams: FxHashMap<(Address, Oid), Measured>,
    /// How each query has run, in the terms of the executors above this layer.
    queries: FxHashMap<Address, Box<dyn Any + Send + Sync>>,
    /// In the order in which they first fired.
    pub triggers: Vec<TriggerCalls>,
    /// The part of the execution that has planned.
    pub planning: Duration,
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

pub struct TriggerCalls {
    pub name: String,
    pub table: Oid,
    pub calls: u64,
    pub time: Duration,
}

impl Instrument {
    pub fn at_depth(depth: u16) -> Box<Instrument> {
        Box::new(Instrument { depth, ..Instrument::default() })
    }

    fn address<T>(&self, part: &T) -> Address {
        if self.plans_itself { (0, 0) } else { (std::ptr::from_ref(part).addr(), size_of::<T>()) }
    }

    /// What a streamed SELECT or a modification has read of a table.
    pub fn read<T>(&self, part: &T, table: Oid) -> Measured {
        self.streams.get(&(self.address(part), table)).copied().unwrap_or_default()
    }

    /// The rows that it has given.
    pub fn result<T>(&self, part: &T) -> Measured {
        self.read(part, Oid::NONE)
    }

    pub fn query<Run: Any>(&self, query: &QueryPlan) -> Option<&Run> {
        self.queries.get(&self.address(query))?.downcast_ref()
    }

    pub fn queries<Run: Any>(&self) -> impl Iterator<Item = &Run> {
        self.queries.values().filter_map(|run| run.downcast_ref())
    }

    pub fn add<T>(&mut self, part: &T, table: Oid, more: Measured) {
        let all = self.streams.entry((self.address(part), table)).or_default();
        (all.loops, all.rows) = (all.loops + more.loops, all.rows + more.rows);
        (all.removed, all.time) = (all.removed + more.removed, all.time + more.time);
    }

    pub fn query_mut<Run: Any + Default + Send + Sync>(&mut self, query: &QueryPlan) -> Option<&mut Run> {
        self.queries.entry(self.address(query)).or_insert_with(|| Box::<Run>::default()).downcast_mut()
    }

    pub fn add_trigger(&mut self, name: &str, table: Oid, time: Duration) {
        match self.triggers.iter_mut().find(|known| (&*known.name, known.table) == (name, table)) {
            Some(known) => (known.calls, known.time) = (known.calls + 1, known.time + time),
            None => self.triggers.push(TriggerCalls { name: name.to_owned(), table, calls: 1, time }),
        }
    }
}

impl ExecContext<'_> {
    #[inline]
    pub fn instrument(&mut self) -> Option<&mut Instrument> {
        self.txn.instrument.as_deref_mut().filter(|instrument| instrument.depth == self.depth)
    }

    #[inline]
    pub fn now_if_measured(&mut self) -> Option<Instant> {
        self.instrument().map(|_| Instant::now())
    }

    /// Adds what a part has done `since` a call of `now_if_measured`.
    #[inline]
    pub fn measure<T>(&mut self, part: &T, table: Oid, since: Option<Instant>, counts: Measured) {
        if let Some((since, instrument)) = since.zip(self.instrument()) {
            instrument.add(part, table, Measured { time: since.elapsed(), ..counts });
        }
    }

    /// Tells the session's history how the client's statement runs, if not by `Plan::outline`. Its first choice counts.
    #[inline]
    pub fn note_outline(&mut self, outline: impl FnOnce() -> Arc<str>) {
        if self.depth == 0 {
            self.txn.outline.get_or_insert_with(outline);
        }
    }
}
