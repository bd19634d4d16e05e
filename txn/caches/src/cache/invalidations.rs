//! When each part of the key space was last invalidated. The cache is a hash table, and a search of it for the keys of a span
//! would stall the Raft loop.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::RwLock;
use storage::engine::Span;

/// Beyond so many bounds, the older half of the invalidations counts for all keys.
const MAX_BOUNDS: usize = 8192;

/// Counts invalidations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Epoch(u64);

#[derive(Default)]
pub(super) struct Invalidations {
    /// Advances when `bounds` has its spans.
    epoch: AtomicU64,
    bounds: RwLock<Bounds>,
}

/// The last invalidation of the keys from each bound up to the next.
#[derive(Default)]
struct Bounds(BTreeMap<Vec<u8>, Epoch>);

impl Invalidations {
    pub(super) fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(SeqCst))
    }

    /// Whether a key may have been invalidated after an epoch.
    pub(super) fn has_hit(&self, key: &[u8], after: Epoch) -> bool {
        after != self.epoch() && self.bounds.read().at(key) > after
    }

    pub(super) fn add(&self, spans: &[Span]) {
        let mut bounds = self.bounds.write();
        let next = Epoch(self.epoch().0 + 1);
        spans.iter().for_each(|span| bounds.set(span, next));
        if bounds.0.len() > MAX_BOUNDS {
            bounds.merge_older_half();
        }
        self.epoch.store(next.0, SeqCst);
    }
}

impl Bounds {
    fn at(&self, key: &[u8]) -> Epoch {
        let last = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back();
        last.map(|(_, epoch)| *epoch).unwrap_or_default()
    }

    fn set(&mut self, span: &Span, epoch: Epoch) {
        if !span.contains(&span.lo) {
            return;
        }
        if !span.hi.is_empty() {
            self.0.insert(span.hi.clone(), self.at(&span.hi));
        }
        let from_lo = self.0.range(span.lo.clone()..).map(|(bound, _)| bound);
        let inside: Vec<_> = from_lo.take_while(|bound| span.contains(bound)).cloned().collect();
        for bound in inside {
            self.0.remove(&bound);
        }
        self.0.insert(span.lo.clone(), epoch);
    }

    /// Entries that were used since then stay valid.
    fn merge_older_half(&mut self) {
        let mut epochs: Vec<Epoch> = self.0.values().copied().collect();
        epochs.sort_unstable();
        // Each newer span keeps two bounds.
        let floor = epochs[epochs.len() - MAX_BOUNDS / 4];
        self.0.entry(vec![]).or_default();
        let mut previous = None;
        self.0.retain(|_, epoch| {
            *epoch = floor.max(*epoch);
            previous.replace(*epoch) != Some(*epoch)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    fn key(n: usize) -> Vec<u8> {
        n.to_be_bytes().to_vec()
    }

    /// Invalidates random spans. Returns the last epoch of each key too.
    fn random(keys: usize, spans: usize) -> (Invalidations, Vec<Epoch>) {
        let (invalidations, mut last) = (Invalidations::default(), vec![Epoch(0); keys]);
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..spans {
            let lo = random.random_range(0..keys);
            let hi = keys.min(lo + random.random_range(0..8));
            invalidations.add(&[Span { lo: key(lo), hi: if hi == keys { vec![] } else { key(hi) } }]);
            last[lo..hi].fill(invalidations.epoch());
        }
        (invalidations, last)
    }

    #[test]
    fn few_spans_hit_exactly_their_keys() {
        let (invalidations, last) = random(100, 60);
        for (n, epoch) in last.into_iter().enumerate() {
            for after in (0..=60).map(Epoch) {
                assert_eq!(invalidations.has_hit(&key(n), after), epoch > after, "{n} after {after:?}");
            }
        }
    }

    #[test]
    fn many_spans_stay_bounded_and_miss_no_key() {
        let (invalidations, last) = random(100_000, 20_000);
        assert!(invalidations.bounds.read().0.len() <= MAX_BOUNDS);
        let recently = Epoch(19_000);
        for (n, epoch) in last.into_iter().enumerate() {
            assert!(epoch == Epoch(0) || invalidations.has_hit(&key(n), Epoch(epoch.0 - 1)), "{n}");
            assert_eq!(invalidations.has_hit(&key(n), recently), epoch > recently, "{n}");
        }
    }
}
