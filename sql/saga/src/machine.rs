//! What a saga does next, decided from its shape and its log alone.
//!
//! ```text
//! RUNNING ──────── all steps done ────────> COMPLETED
//!    │ a step fails, or the deadline passes, before the pivot
//!    v
//! COMPENSATING ─── all undone, last first ─> COMPENSATED
//! ```
//! From the pivot on a saga only goes forward. Either direction may end in STUCK, when a step has exhausted its attempts: an
//! operator then lets it retry, skips the step or starts compensation.
//!
//! Steps of one stage run concurrently, and stages run in sequence. An attempt at an SQL step is atomic. An external call may
//! have taken effect without a response, so such a step is compensated too.

use std::ops::Range;
use std::time::Duration;

/// Microseconds since 2000-01-01 UTC.
pub type Timestamp = i64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    Forward,
    Back,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SagaState {
    Running,
    Compensating,
    Completed,
    Compensated,
    /// Running in that direction.
    Stuck(Direction),
}

impl SagaState {
    /// Whether nothing will ever happen to the saga again.
    pub fn is_final(self) -> bool {
        matches!(self, SagaState::Completed | SagaState::Compensated)
    }
}

/// Where the effect of a step is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// In this database: it commits together with the log.
    Sql,
    /// In an external system.
    Call,
}

/// The clocks of two leaders may differ by this much.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(2);

/// How often a step is tried, and the pauses in between, which double.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    pub max: u32,
    pub first_pause: Duration,
    pub max_pause: Duration,
}

impl Retry {
    fn pause(&self, attempts: u32) -> Duration {
        let doubled = self.first_pause.saturating_mul(1 << attempts.saturating_sub(1).min(20));
        doubled.min(self.max_pause)
    }
}

/// A step, as far as it matters here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepShape {
    /// Steps of one stage are next to each other.
    pub stage: usize,
    pub kind: StepKind,
    /// What undoes it; `None`: there is nothing to undo.
    pub undo: Option<StepKind>,
    pub is_pivot: bool,
    /// While the saga can still compensate, and after that.
    pub retry: Retry,
    pub must_retry: Retry,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape(pub Vec<StepShape>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Task {
    pub step: usize,
    pub direction: Direction,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// A call has begun, and its outcome is not logged.
    Calling,
    /// To be tried, again or for the first time.
    #[default]
    Waiting,
    Done,
    /// It is not tried any more.
    Failed,
    /// An operator has marked the step as done.
    Skipped,
}

/// What the log says of one step in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    pub phase: Phase,
    /// Attempts that have begun.
    pub attempts: u32,
    /// An attempt may have taken effect without a response.
    pub is_uncertain: bool,
    /// Not to be tried before.
    pub due: Timestamp,
}

impl Entry {
    fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Done | Phase::Skipped)
    }

    fn may_have_happened(&self) -> bool {
        self.is_over() || self.phase == Phase::Calling || self.is_uncertain
    }

    /// A call begins. One that had begun before and has no end counts as uncertain from now on.
    pub fn begun(self) -> Entry {
        let is_uncertain = self.is_uncertain || self.phase == Phase::Calling;
        Entry { phase: Phase::Calling, attempts: self.attempts + 1, is_uncertain, ..self }
    }

    pub fn done(self) -> Entry {
        Entry { phase: Phase::Done, ..self }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    pub state: SagaState,
    /// When it is too late to continue before the pivot.
    pub deadline: Option<Timestamp>,
    forward: Vec<Option<Entry>>,
    back: Vec<Option<Entry>>,
}

impl Log {
    pub fn new(steps: usize, state: SagaState, deadline: Option<Timestamp>) -> Log {
        Log { state, deadline, forward: vec![None; steps], back: vec![None; steps] }
    }

    pub fn entry(&self, task: Task) -> Option<Entry> {
        let entries = if task.direction == Direction::Forward { &self.forward } else { &self.back };
        entries.get(task.step).copied().flatten()
    }

    pub fn put(&mut self, task: Task, entry: Entry) {
        let entries = if task.direction == Direction::Forward { &mut self.forward } else { &mut self.back };
        if let Some(place) = entries.get_mut(task.step) {
            *place = Some(entry);
        }
    }
}

/// Why an attempt did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub message: String,
    /// Retrying would not change it: a violated constraint, a rejection.
    pub is_final: bool,
    /// It may have had its effect nevertheless.
    pub is_uncertain: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Run these tasks concurrently.
    Run(Vec<Task>),
    /// Nothing before this time.
    Wait(Timestamp),
    Become(SagaState),
    /// Nothing, unless an operator intervenes.
    Nothing,
}

impl Shape {
    pub fn next(&self, log: &Log, now: Timestamp) -> Next {
        match log.state {
            SagaState::Running => self.next_forward(log, now),
            SagaState::Compensating => self.next_back(log, now),
            SagaState::Completed | SagaState::Compensated | SagaState::Stuck(_) => Next::Nothing,
        }
    }

    /// Whether a task is work in this database or elsewhere.
    pub fn kind(&self, task: Task) -> StepKind {
        let step = self.0[task.step];
        match task.direction {
            Direction::Forward => step.kind,
            Direction::Back => step.undo.unwrap_or(StepKind::Sql),
        }
    }

    fn next_forward(&self, log: &Log, now: Timestamp) -> Next {
        let can_compensate = self.can_compensate(log);
        for stage in self.stages() {
            let open = open(log, stage, Direction::Forward);
            if open.is_empty() {
                continue;
            }
            let has_failed = open.iter().any(|(_, entry)| entry.phase == Phase::Failed);
            let is_late = log.deadline.is_some_and(|deadline| now >= deadline);
            return match can_compensate {
                true if has_failed || is_late => Next::Become(SagaState::Compensating),
                false if has_failed => Next::Become(SagaState::Stuck(Direction::Forward)),
                _ => match self.due(&open, now) {
                    Next::Wait(until) if can_compensate => {
                        Next::Wait(log.deadline.map_or(until, |deadline| until.min(deadline)))
                    }
                    next => next,
                },
            };
        }
        Next::Become(SagaState::Completed)
    }

    fn next_back(&self, log: &Log, now: Timestamp) -> Next {
        for stage in self.stages().rev() {
            let mut open = open(log, stage, Direction::Back);
            open.retain(|(task, _)| {
                let forward = log.entry(Task { direction: Direction::Forward, ..*task });
                self.0[task.step].undo.is_some() && forward.is_some_and(|entry| entry.may_have_happened())
            });
            if open.iter().any(|(_, entry)| entry.phase == Phase::Failed) {
                return Next::Become(SagaState::Stuck(Direction::Back));
            }
            if !open.is_empty() {
                return self.due(&open, now);
            }
        }
        Next::Become(SagaState::Compensated)
    }

    /// Whether the saga can still be compensated: the pivot has not happened, or its outcome is unknown and it has a compensation.
    pub fn can_compensate(&self, log: &Log) -> bool {
        let Some(pivot) = self.0.iter().position(|step| step.is_pivot) else { return true };
        let entry = log.entry(Task { step: pivot, direction: Direction::Forward });
        entry.is_none_or(|entry| {
            !entry.is_over() && (!entry.may_have_happened() || self.0[pivot].undo.is_some())
        })
    }

    /// The log's entry of a task whose attempt, the newest of `begun`, has failed.
    pub fn failed(&self, log: &Log, task: Task, begun: Entry, why: &Failure, now: Timestamp) -> Entry {
        let step = &self.0[task.step];
        let may_give_up = task.direction == Direction::Forward && self.can_compensate(log);
        let retry = if may_give_up { step.retry } else { step.must_retry };
        // A pivot that may have happened and is rejected now: only an operator can find out.
        let is_in_doubt = step.is_pivot && task.direction == Direction::Forward;
        let gives_up = begun.attempts >= retry.max || (why.is_final && (may_give_up || is_in_doubt));
        let pause = i64::try_from(retry.pause(begun.attempts).as_micros()).unwrap_or(i64::MAX);
        Entry {
            phase: if gives_up { Phase::Failed } else { Phase::Waiting },
            is_uncertain: begun.is_uncertain || why.is_uncertain,
            due: now.saturating_add(pause),
            ..begun
        }
    }

    /// The state that the saga gets when nothing but this task is left in its direction.
    pub fn after(&self, log: &Log, task: Task, now: Timestamp) -> Option<SagaState> {
        let mut then = log.clone();
        then.put(task, log.entry(task).unwrap_or_default().done());
        match self.next(&then, now) {
            Next::Become(state) if state.is_final() => Some(state),
            _ => None,
        }
    }

    fn due(&self, open: &[(Task, Entry)], now: Timestamp) -> Next {
        let is_due = |(task, entry): &&(Task, Entry)| {
            let step = &self.0[task.step];
            let pause = step.retry.pause(entry.attempts).max(step.must_retry.pause(entry.attempts));
            let left = Duration::from_micros(entry.due.saturating_sub(now).max(0).unsigned_abs());
            // If more than the whole pause is left, the clock has been set back.
            entry.phase == Phase::Calling || left.is_zero() || left > pause.saturating_add(MAX_CLOCK_SKEW)
        };
        let due: Vec<Task> = open.iter().filter(is_due).map(|(task, _)| *task).collect();
        if !due.is_empty() {
            return Next::Run(due);
        }
        Next::Wait(open.iter().map(|(_, entry)| entry.due).min().unwrap_or(now))
    }

    fn stages(&self) -> impl DoubleEndedIterator<Item = Range<usize>> {
        let steps = &self.0;
        let starts = (0..steps.len()).filter(|&at| at == 0 || steps[at - 1].stage != steps[at].stage);
        starts.map(|at| at..at + steps[at..].iter().take_while(|step| step.stage == steps[at].stage).count())
    }
}

/// The tasks of a stage that are not over.
fn open(log: &Log, stage: Range<usize>, direction: Direction) -> Vec<(Task, Entry)> {
    let entry = |step| {
        let task = Task { step, direction };
        (task, log.entry(task).unwrap_or_default())
    };
    stage.map(entry).filter(|(_, entry)| !entry.is_over()).collect()
}
