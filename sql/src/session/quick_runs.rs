//! Learns that a statement is short where its plan does not show that, as for `BETWEEN $1 AND $2`.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Up to this duration, the move to another thread and back is a large part of a statement's cost.
const QUICK_MICROS: u64 = 2_000;
const ENOUGH: u64 = 8;

/// A quick execution adds one, and a slow one subtracts in proportion to its time: a preemption costs little, a large scan all.
#[derive(Default)]
pub(super) struct QuickRuns(AtomicU64);

impl QuickRuns {
    pub(super) fn note(&self, micros: u64) {
        let runs = self.0.load(Relaxed) + 1;
        self.0.store(runs.saturating_sub(micros / QUICK_MICROS).min(2 * ENOUGH), Relaxed);
    }

    pub(super) fn are_enough(&self) -> bool {
        self.0.load(Relaxed) >= ENOUGH
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_execution_outweighs_any_number_of_quick_ones() {
        let runs = QuickRuns::default();
        assert!(!runs.are_enough());
        (0..1000).for_each(|_| runs.note(300));
        runs.note(5_000);
        assert!(runs.are_enough());
        runs.note(50_000);
        assert!(!runs.are_enough());
    }
}
