//! Whether a query is worth several threads.

use sql_runtime::resources::engine::Threads;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Rows of one table below which threads cost more than they give.
const WORTH_THREADS: u64 = 50_000;

/// Gathered while a statement is planned, its subqueries included.
#[derive(Debug)]
pub(crate) struct CostClass {
    mode: ThreadMode,
    /// Rows that the largest scan is expected to read.
    rows: AtomicU64,
    /// Something in the plan works in one partition only.
    single: AtomicBool,
}

/// How a statement and its init plans may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadMode {
    Parallel,
    /// On one thread: for wide rows, and without a slot inside a function, whose calling query may have the last slot.
    Single,
    /// After it ran out of memory.
    Alone,
}

impl CostClass {
    pub(super) fn new(mode: ThreadMode) -> CostClass {
        CostClass { mode, rows: AtomicU64::default(), single: AtomicBool::default() }
    }

    pub(crate) fn threads(&self) -> Threads {
        match self.mode {
            ThreadMode::Alone => Threads::Alone,
            ThreadMode::Parallel if self.worth_threads() => Threads::All,
            _ if self.is_short() => Threads::Short,
            _ => Threads::One,
        }
    }

    pub(crate) fn scans(&self, rows: u64) {
        self.rows.fetch_max(rows, Ordering::Relaxed);
    }

    pub(crate) fn stay_single(&self) {
        self.single.store(true, Ordering::Relaxed);
    }

    /// Whether every scan is short. A lack of memory has shown otherwise, whatever the estimates say.
    pub(crate) fn is_short(&self) -> bool {
        self.rows.load(Ordering::Relaxed) < WORTH_THREADS && self.mode != ThreadMode::Alone
    }

    pub(crate) fn worth_threads(&self) -> bool {
        !self.is_short() && !self.single.load(Ordering::Relaxed)
    }
}
