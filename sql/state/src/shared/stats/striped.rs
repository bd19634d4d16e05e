//! Counters that many threads add to. Each is kept several times, in cache lines of their own; a thread adds to one of the
//! copies, and a reader sums them.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// Copies of a counter. More threads than these share them.
const STRIPES: usize = 8;

#[derive(Default)]
#[repr(align(64))]
struct Stripe<T>(T);

#[derive(Default)]
pub(super) struct Striped<T>([Stripe<T>; STRIPES]);

impl<T> Striped<T> {
    /// The copy of this thread.
    pub(super) fn own(&self) -> &T {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static OWN: usize = THREADS.fetch_add(1, Relaxed) % STRIPES);
        &self.0[OWN.with(|own| *own)].0
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|stripe| &stripe.0)
    }
}

/// `N` sums. They wrap, so a negative number can be added in two's complement.
pub(super) type Sums<const N: usize> = Striped<[AtomicU64; N]>;

impl<const N: usize> Sums<N> {
    pub(super) fn add(&self, at: usize, amount: u64) {
        if amount != 0 {
            self.own()[at].fetch_add(amount, Relaxed);
        }
    }

    pub(super) fn sum(&self, at: usize) -> u64 {
        self.all().map(|stripe| stripe[at].load(Relaxed)).fold(0, u64::wrapping_add)
    }

    /// The sum, which leaves zero behind.
    pub(super) fn take(&self, at: usize) -> u64 {
        self.all().map(|stripe| stripe[at].swap(0, Relaxed)).fold(0, u64::wrapping_add)
    }

    pub(super) fn clear(&self, at: usize) {
        self.all().for_each(|stripe| stripe[at].store(0, Relaxed));
    }

    pub(super) fn clear_all(&self) {
        (0..N).for_each(|at| self.clear(at));
    }
}
