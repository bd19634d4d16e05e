//! The times of the timestamps that a lease issues before the clock has reached them.
//!
//! A lease issues timestamps above the stored limit, which is up to some seconds ahead of the clock. Instead of waiting or standing
//! still, they advance [`SLOWDOWN`] times slower than the clock until it has caught up. So each moment still has its own timestamps.
//!
//! All numbers here are raw timestamps. A *reading* is a value of the clock that timestamps follow.

use serde::{Deserialize, Serialize};
use storage::Ts;

/// Each millisecond keeps 2,048 timestamps. The longest catch-up ends 40 ms above its limit, which is less than half of `TSO_ROOM`.
const SLOWDOWN: u64 = 128;
/// This bounds the size of the stored timeline to about 50 kB. Each failover takes one.
const MAX_CATCH_UPS: usize = 512;

/// The oldest comes first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CatchUps(Vec<CatchUp>);

/// A lease began at the reading `from`, with the timestamp `limit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CatchUp {
    from: u64,
    limit: u64,
    /// The catch-ups from this reading up to `from` have been forgotten.
    forgotten_from: u64,
}

impl CatchUps {
    /// A lease begins at a reading, and issues timestamps from `limit` on.
    pub(super) fn begin(&mut self, reading: Ts, limit: Ts) {
        if limit.millis() <= reading.millis() {
            return;
        }
        let from = reading.0.max(self.0.last().map_or(0, |last| last.from));
        self.0.push(CatchUp { from, limit: limit.0, forgotten_from: from });
        if self.0.len() > MAX_CATCH_UPS {
            self.forget_one();
        }
    }

    /// Forgets the one that makes the shortest time unknown. So a node that restarts in a loop does not cost the earlier times.
    fn forget_one(&mut self) {
        let lost = |at: &usize| self.0[*at].forgotten_from.saturating_sub(self.0[at - 1].from);
        if let Some(at) = (1..self.0.len()).min_by_key(lost) {
            let forgotten = self.0.remove(at - 1);
            self.0[at - 1].forgotten_from = forgotten.forgotten_from;
        }
    }

    /// Whether [`CatchUps::timestamp_at`] is right for a reading.
    pub(super) fn is_known(&self, reading: Ts) -> bool {
        !self.0.iter().any(|it| (it.forgotten_from..it.from).contains(&reading.0))
    }

    /// The timestamp that is issued at a reading.
    pub(super) fn timestamp_at(&self, reading: Ts) -> Ts {
        let slowed = |it: &CatchUp| Ts(it.limit.saturating_add((reading.0 - it.from) / SLOWDOWN));
        self.0.iter().rfind(|it| it.from <= reading.0).map_or(reading, |it| slowed(it).max(reading))
    }

    /// The reading at which a timestamp was issued.
    pub(super) fn reading_of(&self, ts: Ts) -> Ts {
        let reading = |it: &CatchUp| match ts.0.checked_sub(it.limit) {
            Some(above) => Ts(it.from.saturating_add(above.saturating_mul(SLOWDOWN))),
            None => Ts(it.from).prev(),
        };
        self.0.iter().filter(|it| it.from <= ts.0).map(reading).fold(ts, Ts::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Ts {
        Ts::from_millis(millis)
    }

    #[test]
    fn each_moment_has_its_own_timestamps_even_if_a_lease_begins_during_a_catch_up() {
        let mut catch_ups = CatchUps::default();
        catch_ups.begin(at(10_000), at(12_000));
        catch_ups.begin(at(10_500), at(12_100));
        let issued = |millis| catch_ups.timestamp_at(at(millis));
        assert_eq!([9_999, 10_000, 10_500, 12_200].map(issued), [9_999, 12_000, 12_100, 12_200].map(at));
        for millis in 9_000..13_000 {
            assert!(issued(millis) < issued(millis + 1));
            assert_eq!(catch_ups.reading_of(issued(millis)), at(millis));
            assert!(catch_ups.reading_of(at(millis)) <= catch_ups.reading_of(at(millis + 1)));
        }
    }

    #[test]
    fn a_loop_of_restarts_makes_only_its_own_times_unknown() {
        let mut catch_ups = CatchUps::default();
        let starts = [100_000].into_iter().chain((0..1000).map(|n| 900_000 + 1_000 * n));
        starts.for_each(|from| catch_ups.begin(at(from), at(from + 2_000)));
        assert_eq!(catch_ups.0.len(), MAX_CATCH_UPS);
        let known =
            [50_000, 101_000, 800_000, 900_500, 1_899_500].map(|millis| catch_ups.is_known(at(millis)));
        assert_eq!(known, [true, true, true, false, true]);
    }
}
