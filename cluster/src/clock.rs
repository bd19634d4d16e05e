//! The cluster's time, which no single wall clock decides.
//!
//! The time runs on this node's monotonic clock, from an *origin*. Only a majority of the voters' wall clocks moves the origin
//! (`liveness::clocks`); a sole voter is its own majority. This node's wall clock gives the time as long as it agrees. So a wall clock
//! that jumps changes nothing, not even for a moment, and without a majority the time runs on as before.
//!
//! When the majority's time steps, the meta leader records that in the `timeline`, and timestamps go on steadily.
//!
//! Nothing here writes to the log of events, because that reads the time.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use storage::Ts;

use crate::Env;
use crate::timeline::{MIN_STEP_MILLIS, Timeline, timestamp};

/// Two clocks agree if they differ by no more than this.
pub const MAX_SKEW: Duration = Duration::from_secs(1);
/// A smaller change of the origin is an error of measurement.
const JITTER_MILLIS: i64 = 100;

/// Whether two times, or two origins, agree.
pub(crate) fn agree(one: i64, other: i64) -> bool {
    u128::from(one.abs_diff(other)) <= MAX_SKEW.as_millis()
}

/// See the module documentation. All its numbers are milliseconds.
pub struct ClusterClock {
    env: Arc<dyn Env>,
    state: ArcSwap<ClockState>,
    /// A recent reading of the wall clock that agreed with the time, or `i64::MIN`. Each statement reads the time several times, and
    /// readings just after this one need no comparison. The heartbeats notice a clock that stands still there, or returns there.
    agreed_at: AtomicI64,
    /// Whoever changes `state` holds this lock.
    storage: Mutex<TimelineStorage>,
}

#[derive(Clone, Default)]
struct ClockState {
    /// The Unix time at which the monotonic clock was zero.
    origin: i64,
    /// A majority has agreed on the origin.
    is_confirmed: bool,
    /// This node's wall clock is a majority by itself.
    is_sole: bool,
    timeline: Arc<Timeline>,
}

#[derive(Default)]
struct TimelineStorage {
    /// The timeline that the meta group has.
    stored: Arc<Timeline>,
    /// The cluster's format has timelines. Without them, timestamps follow every step.
    is_supported: bool,
    /// This node issues the timestamps, so it may change the timeline.
    is_open: bool,
}

impl ClusterClock {
    pub(crate) fn new(env: Arc<dyn Env>) -> ClusterClock {
        let state = ClockState { origin: own_origin(&*env), ..ClockState::default() };
        let agreed_at = AtomicI64::new(i64::MIN);
        ClusterClock { env, state: ArcSwap::from_pointee(state), agreed_at, storage: Mutex::default() }
    }

    /// The cluster's time, since the Unix epoch.
    pub fn time_millis(&self) -> i64 {
        self.read(wall(&*self.env), |time, _| time)
    }

    /// What has to be added to a fresh reading of this machine's wall clock to get the cluster's time. It is 0 while they agree.
    #[inline]
    pub fn correction_millis(&self, wall_millis: i64) -> i64 {
        match wall_millis.wrapping_sub(self.agreed_at.load(Relaxed)) {
            0..JITTER_MILLIS => 0,
            _ => self.measure_correction(wall_millis),
        }
    }

    #[cold]
    fn measure_correction(&self, wall_millis: i64) -> i64 {
        let correction = self.read(wall_millis, |time, _| time - wall_millis);
        if correction == 0 {
            self.agreed_at.store(wall_millis, Relaxed);
        }
        correction
    }

    /// The value that timestamps follow.
    pub fn timestamp(&self) -> Ts {
        self.read(wall(&*self.env), |time, timeline| timestamp(time + timeline.lead_millis()))
    }

    /// That value, and the timestamp of the present. The second is higher while the clock catches up with a new lease.
    pub fn timestamps(&self) -> (Ts, Ts) {
        self.read(wall(&*self.env), |time, timeline| {
            let reading = timestamp(time + timeline.lead_millis());
            (reading, timeline.issued_at(reading))
        })
    }

    /// It includes a step that the clock has made just now.
    pub fn timeline(&self) -> Arc<Timeline> {
        self.time_millis();
        self.state.load().timeline.clone()
    }

    /// How far this machine's wall clock is ahead of the cluster's time. It is 0 while they agree.
    pub fn own_offset_millis(&self) -> i64 {
        let (own, origin) = self.origins();
        own - origin
    }

    /// Calls `with` with the time, and with the timeline that belongs to it.
    fn read<T>(&self, wall_millis: i64, with: impl FnOnce(i64, &Timeline) -> T) -> T {
        let state = self.state.load();
        if agree(wall_millis, state.origin + mono(&*self.env)) {
            return with(wall_millis, &state.timeline);
        }
        let own = self.follow_own_if_sole();
        let state = self.state.load();
        with(state.origin_beside(own) + mono(&*self.env), &state.timeline)
    }

    /// The origins of this machine's wall clock, and of the time that it reports.
    pub(crate) fn origins(&self) -> (i64, i64) {
        let own = self.follow_own_if_sole();
        (own, self.state.load().origin_beside(own))
    }

    /// Returns the origin of this machine's wall clock.
    fn follow_own_if_sole(&self) -> i64 {
        let own = own_origin(&*self.env);
        let state = self.state.load();
        if !agree(own, state.origin) {
            self.agreed_at.store(i64::MIN, Relaxed);
        }
        if state.is_sole {
            self.confirm(own);
        }
        own
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.state.load().is_confirmed
    }

    pub(crate) fn set_sole(&self, is_sole: bool) {
        if self.state.load().is_sole != is_sole {
            self.change(|state, _| state.is_sole = is_sole);
        }
    }

    /// A majority of the clocks agrees on this origin.
    pub(crate) fn confirm(&self, origin: i64) {
        let known = self.state.load();
        if known.is_confirmed && (origin - known.origin).abs() <= JITTER_MILLIS {
            return;
        }
        self.change(|state, storage| {
            let by = origin - state.origin;
            if by.abs() > MIN_STEP_MILLIS && storage.is_open && storage.is_supported {
                let at = state.origin + mono(&*self.env) + state.timeline.lead_millis();
                Arc::make_mut(&mut state.timeline).step(at, by);
            }
            (state.origin, state.is_confirmed) = (origin, true);
        });
    }

    /// This node is about to issue timestamps above `limit`. If no majority has agreed on a time since it started, the limit decides
    /// between the origins of the `known` wall clocks.
    pub(crate) fn open(&self, limit: Ts, known: &[i64]) {
        let (own, _) = self.origins();
        self.change(|state, storage| {
            (state.timeline, storage.is_open) = (storage.stored.clone(), true);
            let now = mono(&*self.env);
            let expected = limit.millis().cast_signed() - state.timeline.lead_millis() - now;
            if !state.is_confirmed {
                let nearest = known.iter().copied().min_by_key(|origin| origin.abs_diff(expected));
                state.origin = nearest.unwrap_or(own);
            }
            // A new cluster has no nodes of an earlier format.
            if storage.is_supported || limit == Ts::ZERO {
                let time = state.origin_beside(own) + now;
                Arc::make_mut(&mut state.timeline).resume(limit, time);
            }
        });
    }

    /// This node issues no more timestamps. It forgets the steps that it has not stored.
    pub(crate) fn close(&self) {
        self.change(|state, storage| (state.timeline, storage.is_open) = (storage.stored.clone(), false));
    }

    /// Takes note of the timeline that the meta group has. Returns how far the clock has stepped since the last one.
    pub(crate) fn load(&self, stored: Timeline, is_supported: bool) -> i64 {
        let step = self.storage.lock().stored.lead_millis() - stored.lead_millis();
        self.change(|state, storage| {
            (storage.stored, storage.is_supported) = (Arc::new(stored), is_supported);
            if !storage.is_open {
                state.timeline = storage.stored.clone();
            }
        });
        step
    }

    /// The timeline, if the meta group lacks a change of it.
    pub(crate) fn unstored_timeline(&self) -> Option<Arc<Timeline>> {
        let storage = self.storage.lock();
        Some(self.state.load().timeline.clone()).filter(|timeline| *timeline != storage.stored)
    }

    fn change(&self, change: impl FnOnce(&mut ClockState, &mut TimelineStorage)) {
        let mut storage = self.storage.lock();
        let mut state = ClockState::clone(&self.state.load());
        change(&mut state, &mut storage);
        self.state.store(Arc::new(state));
        self.agreed_at.store(i64::MIN, Relaxed);
    }
}

impl ClockState {
    /// The origin of the time on a machine whose wall clock has the origin `own`.
    fn origin_beside(&self, own: i64) -> i64 {
        if agree(own, self.origin) { own } else { self.origin }
    }
}

/// The origin of this machine's wall clock. A thread that is suspended between its readings must not take that for a step.
fn own_origin(env: &dyn Env) -> i64 {
    loop {
        let (before, wall, after) = (mono(env), wall(env), mono(env));
        if after - before <= JITTER_MILLIS {
            return wall - after;
        }
    }
}

fn wall(env: &dyn Env) -> i64 {
    unix_millis(env.wall_millis())
}

fn mono(env: &dyn Env) -> i64 {
    mono_millis(env.mono())
}

/// Limits a reading of any node's wall clock to the times that timestamps have, so that sums of such readings do not overflow.
pub(crate) fn unix_millis(wall_millis: u64) -> i64 {
    wall_millis.min(Ts::MAX.millis()).cast_signed()
}

pub(crate) fn mono_millis(mono: Duration) -> i64 {
    mono.as_secs().cast_signed() * 1000 + i64::from(mono.subsec_millis())
}

#[cfg(test)]
mod tests;
