//! Times the lines of functions, and traces them, for `EXPLAIN (ANALYZE, FUNCTIONS)` and `TRACE`.
//!
//! A call collects its own lines and steps, and hands them to its caller when it ends. So a call that is given up in place, and
//! repeated by the session, counts once.

use parking_lot::Mutex;
use sql_types::Oid;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

pub const MAX_STEPS: usize = 10_000;

/// A line of a body, and the kind of the statement that begins on it.
pub type Line = (u32, &'static str);

/// Names and values.
pub type Variables = Vec<(String, Option<String>)>;

#[derive(Clone, Copy, Debug, Default)]
pub struct Times {
    pub calls: u64,
    pub total: Duration,
    /// Without the functions that it calls.
    pub own: Duration,
}

/// A statement that is about to run.
#[derive(Debug)]
pub struct TraceStep {
    /// `None`: a DO.
    pub function: Option<Oid>,
    pub depth: usize,
    pub line: Line,
    /// Those that have changed since the previous step of the same call; at its first step, all.
    pub variables: Variables,
    pub begins_call: bool,
}

#[derive(Debug, Default)]
pub struct Profile {
    /// By function and line; without a line, of the whole function.
    pub times: BTreeMap<(Option<Oid>, Option<Line>), Times>,
    pub steps: Vec<TraceStep>,
    /// Beyond `MAX_STEPS`.
    pub omitted_steps: u64,
}

impl Profile {
    fn add_time(&mut self, of: (Option<Oid>, Option<Line>), more: Times) {
        let times = self.times.entry(of).or_default();
        *times = Times {
            calls: times.calls + more.calls,
            total: times.total + more.total,
            own: times.own + more.own,
        };
    }

    fn append(&mut self, mut inner: Profile) {
        inner.times.into_iter().for_each(|(of, times)| self.add_time(of, times));
        self.steps.append(&mut inner.steps);
        self.omitted_steps += inner.omitted_steps;
    }
}

/// What a session has while nothing is profiled costs a call one load.
#[derive(Debug, Default)]
pub struct Profiler {
    is_on: AtomicBool,
    run: Mutex<Option<Arc<Run>>>,
}

#[derive(Debug)]
struct Run {
    role: Oid,
    traces: bool,
    state: Mutex<RunState>,
}

#[derive(Debug, Default)]
struct RunState {
    /// In the order in which they began.
    calls: Vec<Call>,
    next_id: u64,
    /// The steps that are kept, in all calls.
    steps: usize,
    ended: Profile,
}

#[derive(Debug)]
struct Call {
    id: u64,
    caller: Option<u64>,
    depth: usize,
    function: Option<Oid>,
    /// `None`: the session runs it, on any thread.
    thread: Option<ThreadId>,
    whole: Timer,
    line: Option<(Line, Timer)>,
    variables: Option<Variables>,
    profile: Profile,
}

#[derive(Debug)]
struct Timer {
    since: Instant,
    nested: Duration,
}

impl Timer {
    fn start(since: Instant) -> Timer {
        Timer { since, nested: Duration::ZERO }
    }

    fn stop(&self, now: Instant) -> Times {
        let total = now - self.since;
        Times { calls: 1, total, own: total.saturating_sub(self.nested) }
    }
}

impl Call {
    fn end_line(&mut self, now: Instant) {
        if let Some((line, timer)) = self.line.take() {
            self.profile.add_time((self.function, Some(line)), timer.stop(now));
        }
    }
}

/// Profiles until it is dropped.
pub struct Profiling<'p> {
    profiler: &'p Profiler,
    run: Arc<Run>,
    outer: Option<Arc<Run>>,
}

impl Profiling<'_> {
    pub fn finish(self) -> Profile {
        std::mem::take(&mut self.run.state.lock().ended)
    }
}

impl Drop for Profiling<'_> {
    fn drop(&mut self) {
        self.profiler.is_on.store(self.outer.is_some(), Relaxed);
        *self.profiler.run.lock() = self.outer.take();
    }
}

impl Profiler {
    /// `role` gets the result.
    pub fn start(&self, role: Oid, traces: bool) -> Profiling<'_> {
        let run = Arc::new(Run { role, traces, state: Mutex::default() });
        let outer = self.run.lock().replace(run.clone());
        self.is_on.store(true, Relaxed);
        Profiling { profiler: self, run, outer }
    }

    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// A call begins. `thread`: it runs inside an expression, there. `shows_lines_to` says whether a role may see its inside.
    pub fn enter(
        &self,
        function: Option<Oid>,
        thread: Option<ThreadId>,
        shows_lines_to: impl FnOnce(Oid) -> bool,
    ) -> Option<ProfiledCall> {
        let run = self.run.lock().clone()?;
        let shows_lines = shows_lines_to(run.role);
        let mut state = run.state.lock();
        let caller = state.calls.iter().rfind(|call| call.thread.is_none() || call.thread == thread);
        let (caller, depth) = (caller.map(|call| call.id), caller.map_or(0, |call| call.depth + 1));
        let (id, whole, profile) = (state.next_id, Timer::start(Instant::now()), Profile::default());
        state.next_id += 1;
        state.calls.push(Call {
            id,
            caller,
            depth,
            function,
            thread,
            whole,
            line: None,
            variables: None,
            profile,
        });
        drop(state);
        Some(ProfiledCall { run, id, shows_lines, line: None })
    }
}

/// A call, until it is dropped.
#[derive(Debug)]
pub struct ProfiledCall {
    run: Arc<Run>,
    id: u64,
    shows_lines: bool,
    line: Option<Line>,
}

impl ProfiledCall {
    /// An instruction of this line is about to run.
    pub fn reach(&mut self, line: Line, variables: impl FnOnce() -> Variables) {
        if !self.shows_lines || self.line.replace(line) == Some(line) {
            return;
        }
        let now = Instant::now();
        let variables = (self.run.traces && self.run.state.lock().steps < MAX_STEPS).then(variables);
        let state = &mut *self.run.state.lock();
        let Some(call) = state.calls.iter_mut().rfind(|call| call.id == self.id) else { return };
        call.end_line(now);
        call.profile.omitted_steps += u64::from(self.run.traces && variables.is_none());
        if let Some(all) = variables {
            let before = call.variables.take();
            let has_changed =
                |(at, now): &(usize, &_)| before.as_ref().and_then(|it| it.get(*at)) != Some(*now);
            let variables = all.iter().enumerate().filter(has_changed).map(|(_, now)| now.clone()).collect();
            let (function, depth, begins_call) = (call.function, call.depth, before.is_none());
            call.profile.steps.push(TraceStep { function, depth, line, variables, begins_call });
            call.variables = Some(all);
            state.steps += 1;
        }
        call.line = Some((line, Timer::start(if self.run.traces { Instant::now() } else { now })));
    }

    /// The next instruction begins a new execution of its line.
    pub fn repeat(&mut self) {
        self.line = None;
    }

    /// The call does not count. Its time stays with its caller.
    pub fn discard(self) {
        let mut state = self.run.state.lock();
        if let Some(call) = state.remove(self.id) {
            state.steps -= call.profile.steps.len();
        }
    }
}

impl RunState {
    fn remove(&mut self, id: u64) -> Option<Call> {
        let at = self.calls.iter().rposition(|call| call.id == id)?;
        Some(self.calls.remove(at))
    }
}

impl Drop for ProfiledCall {
    fn drop(&mut self) {
        let (now, state) = (Instant::now(), &mut *self.run.state.lock());
        let Some(mut call) = state.remove(self.id) else { return };
        let whole = call.whole.stop(now);
        call.end_line(now);
        call.profile.add_time((call.function, None), whole);
        let Some(caller) = state.calls.iter_mut().rfind(|other| Some(other.id) == call.caller) else {
            return state.ended.append(call.profile);
        };
        caller.whole.nested += whole.total;
        caller.line.iter_mut().for_each(|(_, timer)| timer.nested += whole.total);
        caller.profile.append(call.profile);
    }
}
