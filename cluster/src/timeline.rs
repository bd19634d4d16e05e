//! The relation between timestamps and wall-clock times.
//!
//! Timestamps advance steadily while a cluster runs, so the difference of two is a true duration. Normally a timestamp is also the
//! time at which it was issued. When the cluster's `clock` steps, the timestamps do not, and from then on they differ from the time
//! by a *lead*. A timeline lists the periods of timestamps, each with its lead.
//!
//! Nothing measures the time while no node runs, so a wrong clock at a start looks like a long downtime. Timestamps skip such a time.
//! It leaves a *gap* between two periods, which counts toward no retention.
//!
//! A new lease may have to begin ahead of the clock, until that can `catch_up`.
//!
//! The meta group and the backup locations store a timeline as JSON. The numbers of periods are milliseconds. Times have the type
//! [`Ts`] too.

mod catch_up;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use storage::Ts;

use catch_up::CatchUps;

/// The timestamps follow a smaller step of the clock: they skip ahead, or wait for it.
pub(crate) const MIN_STEP_MILLIS: i64 = 2_000;
/// A new leader's clock may be this far below the stored limit without having stepped: the limit is stored ahead, and the clocks of
/// two leaders may differ.
const MAX_BEHIND_MILLIS: i64 = 5_000;
/// A shorter time between two leases leaves no gap.
const MIN_GAP_MILLIS: i64 = 60_000;
/// This bounds the size of the stored timeline. Older periods are forgotten.
const MAX_PERIODS: usize = 64;

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The oldest comes first.
    past: Vec<Period>,
    current: Period,
    #[serde(default)]
    catch_ups: CatchUps,
}

/// The timestamps from `from` up to `until`, which is excluded. They are `lead` ahead of the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Period {
    from: i64,
    until: i64,
    lead: i64,
}

impl Period {
    fn first_time(&self) -> i64 {
        self.from.saturating_sub(self.lead)
    }
}

impl Default for Timeline {
    /// Every timestamp is its time.
    fn default() -> Timeline {
        let current = Period { from: 0, until: i64::MAX, lead: 0 };
        Timeline { past: vec![], current, catch_ups: CatchUps::default() }
    }
}

impl Timeline {
    /// How far new timestamps are ahead of the time. It is negative if they are behind.
    pub fn lead_millis(&self) -> i64 {
        self.current.lead
    }

    /// Whether any timestamp differs from its time.
    pub fn has_steps(&self) -> bool {
        self.periods().any(|period| period.lead != 0)
    }

    /// The time at which a timestamp was issued.
    pub fn time_of(&self, ts: Ts) -> Ts {
        let (ts, oldest) = (self.catch_ups.reading_of(ts), self.past.first().unwrap_or(&self.current));
        let period = self.periods().rfind(|period| period.from <= millis(ts)).unwrap_or(oldest);
        shifted(ts, period.lead.saturating_neg())
    }

    /// The timestamp of a time, as if the clock had always run as it does now. It suits times that are computed from the present.
    pub fn relative_timestamp(&self, time: Ts) -> Ts {
        self.issued_at(shifted(time, self.current.lead))
    }

    /// The timestamp that is issued when the clock which timestamps follow has this reading.
    pub fn issued_at(&self, reading: Ts) -> Ts {
        self.catch_ups.timestamp_at(reading)
    }

    /// The timestamps at which the clock has shown a time, or will show it, in ascending order. There is none if the clock has skipped
    /// the time or if it is forgotten, and there are several if it was set back.
    pub fn timestamps_at(&self, time: Ts) -> Vec<Ts> {
        let has_it = |(period, until): &(&Period, i64)| {
            (period.from..*until).contains(&millis(time).saturating_add(period.lead))
        };
        let readings = self.known_periods().filter(has_it).map(|(period, _)| shifted(time, period.lead));
        readings.filter(|it| self.catch_ups.is_known(*it)).map(|it| self.issued_at(it)).collect()
    }

    /// The times of the timestamps from `first` to `last`, as spans that include both ends. A step divides them, and so does a gap
    /// that was no downtime.
    pub fn times_of(&self, first: Ts, last: Ts) -> Vec<(Ts, Ts)> {
        let (mut spans, mut from) = (vec![], first);
        for ((period, until), next) in self.known_periods().zip(self.periods().skip(1)) {
            let is_divided = period.lead != next.lead || until != next.from;
            if is_divided && millis(from) < next.from && next.from <= millis(last) {
                let end = timestamp(until).prev().max(from);
                spans.push((self.time_of(from), self.time_of(end)));
                from = timestamp(next.from);
            }
        }
        spans.push((self.time_of(from), self.time_of(last)));
        spans
    }

    /// The timestamp since which the cluster has been running for `time`, without the gaps. What is older may expire.
    pub fn before(&self, now: Ts, time: Duration) -> Ts {
        let (mut end, mut left) = (millis(now), i64::try_from(time.as_millis()).unwrap_or(i64::MAX));
        for period in self.periods().rev().filter(|period| period.from <= millis(now)) {
            end = end.min(period.until);
            let counted = left.min(end.saturating_sub(period.from).max(0));
            (end, left) = (end.saturating_sub(counted), left - counted);
            if left == 0 {
                break;
            }
        }
        timestamp(end.saturating_sub(left))
    }

    /// How long the cluster has been running between two timestamps, without the gaps.
    pub fn elapsed(&self, since: Ts, now: Ts) -> Duration {
        let overlap =
            |it: &Period| it.until.min(millis(now)).saturating_sub(it.from.max(millis(since))).max(0);
        Duration::from_millis(self.periods().map(overlap).fold(0, i64::saturating_add).unsigned_abs())
    }

    /// The clock steps by some milliseconds, at the timestamp `at`. If that undoes earlier steps, the clock was wrong in between,
    /// and the timestamps of that time get their true times back.
    pub(crate) fn step(&mut self, at: i64, by: i64) {
        let (lead, mut from) = (self.current.lead - by, self.current.from);
        for (index, period) in self.past.iter().copied().enumerate().rev() {
            if period.until != from {
                break;
            }
            if (period.lead - lead).abs() <= MIN_STEP_MILLIS {
                self.current = Period { until: i64::MAX, ..period };
                return self.past.truncate(index);
            }
            from = period.from;
        }
        self.begin_period(at, at, lead);
    }

    /// A lease begins at `time`. Earlier ones have issued timestamps below `stored`.
    pub(crate) fn resume(&mut self, stored: Ts, time: i64) {
        let (limit, lead) = (millis(stored), self.current.lead);
        // Timestamps have to continue above the limit, and need no more of a lead than that takes.
        let needed = (limit - time).max(0);
        match time + lead - limit {
            ahead if ahead < -MAX_BEHIND_MILLIS => self.begin_period(limit, time + needed, needed),
            ahead if ahead > MIN_GAP_MILLIS => {
                self.begin_period(limit, time + lead.min(needed), lead.min(needed))
            }
            _ => self.catch_ups.begin(timestamp(time + lead), stored),
        }
    }

    /// The current period ends at `until`, and the next one begins at `from`.
    fn begin_period(&mut self, until: i64, from: i64, lead: i64) {
        let until = until.max(self.current.from);
        self.past.push(Period { until, ..self.current });
        self.current = Period { from: from.max(until), until: i64::MAX, lead };
        if self.past.len() >= MAX_PERIODS {
            let oldest = self.past.remove(0);
            if oldest.lead == self.past[0].lead {
                self.past[0].from = oldest.from;
            }
        }
    }

    /// Each period, with the timestamp up to which its times hold. That includes the following gap if it was a downtime. It was none if
    /// the clock has stepped there, or has later been set back into it.
    fn known_periods(&self) -> impl Iterator<Item = (&Period, i64)> {
        self.periods().enumerate().map(move |(at, period)| {
            let mut later = self.periods().skip(at + 1);
            let next = later.next().filter(|next| {
                next.lead == period.lead && later.all(|it| it.first_time() >= next.first_time())
            });
            (period, next.map_or(period.until, |next| next.from))
        })
    }

    fn periods(&self) -> impl DoubleEndedIterator<Item = &Period> {
        self.past.iter().chain([&self.current])
    }
}

fn millis(ts: Ts) -> i64 {
    ts.millis().cast_signed()
}

/// The first timestamp of a millisecond, or of the nearest one that has timestamps.
pub(crate) fn timestamp(millis: i64) -> Ts {
    Ts::from_millis(millis.max(0).cast_unsigned().min(Ts::MAX.millis()))
}

fn shifted(ts: Ts, by: i64) -> Ts {
    Ts(timestamp(millis(ts).saturating_add(by)).0 + (ts.0 - Ts::from_millis(ts.millis()).0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;

    fn at(minutes: i64) -> Ts {
        timestamp(minutes * MINUTE)
    }

    fn meanings(timeline: &Timeline, time: i64) -> Vec<i64> {
        timeline.timestamps_at(at(time)).into_iter().map(|ts| millis(ts) / MINUTE).collect()
    }

    fn before(timeline: &Timeline, now: i64, minutes: u64) -> i64 {
        millis(timeline.before(at(now), Duration::from_mins(minutes))) / MINUTE
    }

    #[test]
    fn a_skipped_time_has_no_timestamp_and_a_repeated_one_has_two() {
        let (mut forward, mut back) = (Timeline::default(), Timeline::default());
        forward.step(100 * MINUTE, 50 * MINUTE);
        assert_eq!([99, 120, 151].map(|time| meanings(&forward, time)), [vec![99], vec![], vec![101]]);
        assert_eq!([99, 101].map(|ts| forward.time_of(at(ts))), [at(99), at(151)]);
        assert_eq!(forward.times_of(at(90), at(110)), [(at(90), at(100).prev()), (at(150), at(160))]);
        assert_eq!(before(&forward, 110, 30), 80, "a step is no time that has passed");

        back.step(100 * MINUTE, -50 * MINUTE);
        assert_eq!([40, 60, 101].map(|time| meanings(&back, time)), [vec![40], vec![60, 110], vec![151]]);
        assert_eq!(back.relative_timestamp(at(60)), at(110));
    }

    #[test]
    fn steps_that_are_undone_leave_no_trace() {
        let mut timeline = Timeline::default();
        for (ts, by) in [(100, 5_000 * MINUTE), (101, -5_020 * MINUTE), (102, 20 * MINUTE + 300)] {
            timeline.step(ts * MINUTE, by);
        }
        assert_eq!(timeline, Timeline::default());
    }

    #[test]
    fn a_downtime_has_timestamps_and_expires_nothing() {
        let mut timeline = Timeline::default();
        timeline.resume(at(100), 100 * MINUTE - 2_000);
        assert_eq!(timeline.periods().count(), 1, "a quick restart");
        timeline.resume(at(100), 5_000 * MINUTE);
        assert_eq!(meanings(&timeline, 200), [200]);
        assert_eq!(timeline.times_of(at(90), at(5_010)), [(at(90), at(5_010))]);
        assert_eq!([5, 30].map(|minutes| before(&timeline, 5_010, minutes)), [5_005, 80]);
        assert_eq!(timeline.elapsed(at(80), at(5_010)), Duration::from_mins(30));
    }

    #[test]
    fn a_start_with_a_fast_clock_is_mended_by_a_step_or_by_another_start() {
        let mut fast = Timeline::default();
        fast.resume(at(100), 5_100 * MINUTE);
        let (mut stepped, mut restarted) = (fast.clone(), fast);
        stepped.step(5_110 * MINUTE, -5_000 * MINUTE);
        restarted.resume(at(5_110), 110 * MINUTE);
        for timeline in [stepped, restarted] {
            // The commits of minute 105 have timestamps of minute 5,105, which nobody can know.
            assert_eq!([99, 105, 111].map(|time| meanings(&timeline, time)), [vec![99], vec![], vec![5_111]]);
            assert_eq!(before(&timeline, 5_120, 30), 90);
            let spans = [(at(90), at(100).prev()), (at(5_100), at(5_110).prev()), (at(110), at(120))];
            assert_eq!(timeline.times_of(at(90), at(5_120)), spans);
        }
    }

    #[test]
    fn a_start_with_a_slow_clock_is_mended_by_another_start() {
        let mut timeline = Timeline::default();
        timeline.resume(at(100), 40 * MINUTE);
        assert_eq!(timeline.relative_timestamp(at(40)), at(100), "timestamps go on");
        timeline.resume(at(110), 112 * MINUTE);
        assert_eq!(timeline.lead_millis(), 0);
        assert_eq!([99, 105, 113].map(|time| meanings(&timeline, time)), [vec![99], vec![], vec![113]]);
    }

    #[test]
    fn many_restarts_forget_no_time_and_many_steps_misplace_none() {
        let (mut restarted, mut stepped) = (Timeline::default(), Timeline::default());
        for n in 1..=200 {
            restarted.resume(at(10 * n), (10 * n + 5) * MINUTE);
            stepped.step(10 * n * MINUTE, MINUTE);
        }
        assert_eq!((restarted.periods().count(), meanings(&restarted, 3)), (MAX_PERIODS, vec![3]));
        assert_eq!((stepped.periods().count(), meanings(&stepped, 3)), (MAX_PERIODS, vec![]));
    }
}
