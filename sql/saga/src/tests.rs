//! Every saga of up to six steps, in every mixture of sequential and concurrent steps, in SQL and elsewhere, with and without a
//! pivot, with every kind of failure at every step; each crashed before and after every write of the log and every call, and
//! resumed from the log alone.

use crate::drive::{Lost, Report, SagaEnv, StepError, drive};
use crate::machine::{
    Direction, Entry, Failure, Log, Next, Retry, SagaState, Shape, StepKind, StepShape, Task, Timestamp,
};
use futures::FutureExt;
use parking_lot::Mutex;
use std::time::Duration;

const MAX_STEPS: usize = 6;
const ATTEMPTS: u32 = 2;
/// More rounds than any of these sagas takes.
const MAX_ROUNDS: usize = 100;

/// What goes wrong with one of the steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// It is rejected, for good reason.
    Rejected,
    /// Its system responds to no attempt, and does nothing.
    Down,
    /// The first attempt fails, the second does not.
    Once,
    /// The first attempt succeeds, and whoever retries is rejected.
    RetryRejected,
    /// It happens, and the response is lost each time.
    NoResponse,
    /// It cannot be undone; the last step is rejected so that it has to be.
    NotUndone,
}

const FAULTS: [Fault; 6] =
    [Fault::Rejected, Fault::Down, Fault::Once, Fault::RetryRejected, Fault::NoResponse, Fault::NotUndone];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moved {
    Before,
    After,
}

/// What outlives a crash, and the crash to come.
struct World {
    log: Log,
    now: Timestamp,
    /// What happened, repetitions of a call left out: its key identifies them.
    effects: Vec<Task>,
    attempts: Vec<Task>,
    operations: usize,
    crash: Option<(usize, Moved)>,
}

struct Model<'s> {
    shape: &'s Shape,
    fault: Option<(usize, Fault)>,
    world: Mutex<World>,
}

impl Model<'_> {
    /// Does `work`, unless the process dies before it; or it dies after it, and nobody hears of it.
    fn operation<T>(&self, work: impl FnOnce(&mut World) -> T) -> Result<T, Lost> {
        let mut world = self.world.lock();
        world.operations += 1;
        let dies = world.crash.filter(|(at, _)| *at == world.operations).map(|(_, moved)| moved);
        if dies == Some(Moved::Before) {
            return Err(Lost);
        }
        let done = work(&mut world);
        if dies == Some(Moved::After) { Err(Lost) } else { Ok(done) }
    }

    fn fault_of(&self, world: &World, task: Task) -> Option<Failure> {
        let (at, fault) = self.fault?;
        let attempts = world.attempts.iter().filter(|tried| **tried == task).count();
        let is_last = task.step == self.shape.0.len() - 1;
        let (is_final, fails) = match (fault, task.direction) {
            (Fault::NotUndone, Direction::Forward) => (true, is_last),
            (Fault::NotUndone, Direction::Back) => (true, at == task.step),
            (_, Direction::Back) => (false, false),
            (Fault::Rejected, _) => (true, at == task.step),
            (Fault::Down | Fault::NoResponse, _) => (false, at == task.step),
            (Fault::Once, _) => (false, at == task.step && attempts == 1),
            (Fault::RetryRejected, _) => (true, at == task.step && attempts > 1),
        };
        let is_uncertain = fault == Fault::NoResponse && self.shape.kind(task) == StepKind::Call;
        fails.then(|| Failure { message: String::new(), is_final, is_uncertain })
    }
}

fn happen(world: &mut World, task: Task) {
    if !world.effects.contains(&task) {
        world.effects.push(task);
    }
}

impl SagaEnv for Model<'_> {
    fn now(&self) -> Timestamp {
        self.world.lock().now
    }

    async fn run(&self, task: Task, done: Entry, then: Option<SagaState>) -> Result<(), StepError> {
        self.operation(|world| {
            world.attempts.push(task);
            if let Some(why) = self.fault_of(world, task) {
                return Err(StepError::Failed(why));
            }
            // Not `happen`: nobody but the log keeps it from happening twice.
            world.effects.push(task);
            world.log.put(task, done);
            world.log.state = then.unwrap_or(world.log.state);
            Ok(())
        })?
    }

    async fn begin(&self, task: Task, begun: Entry) -> Result<(), StepError> {
        Ok(self.operation(|world| world.log.put(task, begun))?)
    }

    async fn call(&self, task: Task) -> Result<Option<String>, StepError> {
        self.operation(|world| {
            assert_eq!(world.log.entry(task).map(|e| e.phase), Some(super::machine::Phase::Calling));
            world.attempts.push(task);
            let Some(why) = self.fault_of(world, task) else {
                happen(world, task);
                return Ok(None);
            };
            if why.is_uncertain {
                happen(world, task);
            }
            Err(StepError::Failed(why))
        })?
    }

    async fn note(
        &self,
        task: Task,
        entry: Entry,
        _: Timestamp,
        _: Report,
        then: Option<SagaState>,
    ) -> Result<(), Lost> {
        self.operation(|world| {
            world.log.put(task, entry);
            world.log.state = then.unwrap_or(world.log.state);
        })
    }

    async fn transition(&self, state: SagaState) -> Result<(), Lost> {
        self.operation(|world| world.log.state = state)
    }
}

/// Runs a saga to its end; how many operations it took.
fn play(shape: &Shape, fault: Option<(usize, Fault)>, crash: Option<(usize, Moved)>) -> (World, usize) {
    let log = Log::new(shape.0.len(), SagaState::Running, None);
    let world = World { log, now: 0, effects: vec![], attempts: vec![], operations: 0, crash };
    let model = Model { shape, fault, world: Mutex::new(world) };
    for _ in 0..MAX_ROUNDS {
        // Nothing is remembered but the log.
        let mut log = model.world.lock().log.clone();
        let driven = drive(shape, &mut log, &model).now_or_never().expect("the model never waits");
        match driven {
            Err(Lost) => {}
            Ok(Some(until)) => model.world.lock().now = until,
            Ok(None) => {
                let world = model.world.into_inner();
                let operations = world.operations;
                return (world, operations);
            }
        }
    }
    panic!("{shape:?} with {fault:?} and {crash:?} does not end");
}

/// What must hold at the end, whatever happened on the way.
fn check_invariants(shape: &Shape, world: &World) -> Result<(), &'static str> {
    let happened = |step, direction| world.effects.contains(&Task { step, direction });
    let steps = 0..shape.0.len();
    let mut seen = std::collections::HashSet::new();
    if !world.effects.iter().all(|effect| seen.insert(*effect)) {
        return Err("a step happened twice");
    }
    let first_undo = world.effects.iter().position(|e| e.direction == Direction::Back);
    let (forward, back) = world.effects.split_at(first_undo.unwrap_or(world.effects.len()));
    if back.iter().any(|effect| effect.direction == Direction::Forward) {
        return Err("a step happened after the saga had turned round");
    }
    let stage = |effect: &Task| shape.0[effect.step].stage;
    if !forward.is_sorted_by_key(stage) || !back.iter().rev().is_sorted_by_key(stage) {
        return Err("the order is wrong");
    }
    let pivot = shape.0.iter().position(|step| step.is_pivot);
    match world.log.state {
        SagaState::Completed if steps.clone().any(|step| !happened(step, Direction::Forward)) => {
            Err("a completed saga left a step out")
        }
        SagaState::Completed if !back.is_empty() => Err("a completed saga undid something"),
        SagaState::Compensated => {
            let is_left = |step: usize| {
                happened(step, Direction::Forward)
                    && shape.0[step].undo.is_some()
                    && !happened(step, Direction::Back)
            };
            match steps.clone().any(is_left) {
                true => Err("a compensated saga left an effect behind"),
                false
                    if pivot
                        .is_some_and(|p| happened(p, Direction::Forward) && shape.0[p].undo.is_none()) =>
                {
                    Err("a saga turned round behind its pivot")
                }
                false => Ok(()),
            }
        }
        SagaState::Running | SagaState::Compensating => Err("a saga stopped unfinished"),
        SagaState::Completed | SagaState::Stuck(_) => Ok(()),
    }
}

fn step(stage: usize, kind: StepKind) -> StepShape {
    let pause = Duration::from_millis(1);
    let retry = Retry { max: ATTEMPTS, first_pause: pause, max_pause: pause };
    StepShape { stage, kind, undo: Some(kind), is_pivot: false, retry, must_retry: retry }
}

/// All sagas of `steps` steps. Concurrent steps are the same in any order.
fn shapes(steps: usize) -> Vec<Shape> {
    let mut all = vec![];
    extend(&mut vec![], steps, 0, &mut all);
    let mut with_pivots = vec![];
    for shape in all {
        for at in 0..steps {
            let is_lone = shape.0.iter().filter(|other| other.stage == shape.0[at].stage).count() == 1;
            for undo in [None, shape.0[at].undo].into_iter().filter(|_| is_lone) {
                let mut pivoted = shape.clone();
                pivoted.0[at] = StepShape { is_pivot: true, undo, ..pivoted.0[at] };
                with_pivots.push(pivoted);
            }
        }
        with_pivots.push(shape);
    }
    with_pivots
}

fn extend(so_far: &mut Vec<StepShape>, left: usize, stage: usize, all: &mut Vec<Shape>) {
    if left == 0 {
        all.push(Shape(so_far.clone()));
        return;
    }
    for width in 1..=left {
        for calls in 0..=width {
            let before = so_far.len();
            so_far.extend(
                (0..width).map(|at| step(stage, if at < calls { StepKind::Call } else { StepKind::Sql })),
            );
            extend(so_far, left - width, stage + 1, all);
            so_far.truncate(before);
        }
    }
}

/// Plays a saga with all its crashes; how many runs that were.
fn exhaust(shape: &Shape) -> usize {
    let faults = (0..shape.0.len()).flat_map(|at| FAULTS.map(|fault| Some((at, fault))));
    let mut runs = 0;
    for fault in faults.chain([None]) {
        let check = |world: &World, crash| {
            if let Err(what) = check_invariants(shape, world) {
                panic!("{what}: {shape:?} with {fault:?} and {crash:?}: {:?} {:?}", world.log, world.effects);
            }
        };
        let (world, operations) = play(shape, fault, None);
        check(&world, None);
        for at in 1..=operations {
            for moved in [Moved::Before, Moved::After] {
                let crash = Some((at, moved));
                check(&play(shape, fault, crash).0, crash);
            }
        }
        runs += 1 + 2 * operations;
    }
    runs
}

#[test]
fn every_saga_ends_well_whenever_it_crashes() {
    let all: Vec<Shape> = (1..=MAX_STEPS).flat_map(shapes).collect();
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let runs: usize = std::thread::scope(|scope| {
        let parts: Vec<_> = (0..threads)
            .map(|first| {
                let part = all.iter().skip(first).step_by(threads);
                scope.spawn(move || part.map(exhaust).sum::<usize>())
            })
            .collect();
        parts.into_iter().map(|part| part.join().expect("a saga ended badly")).sum()
    });
    assert!(runs > 1_000_000, "{runs} runs");
}

#[test]
fn a_late_saga_compensates_before_its_pivot_and_continues_after_it() {
    let mut shape = Shape(vec![step(0, StepKind::Sql), step(1, StepKind::Sql), step(2, StepKind::Sql)]);
    let task = |step| Task { step, direction: Direction::Forward };
    let mut log = Log::new(3, SagaState::Running, Some(10));
    log.put(task(0), Entry::default().done());
    assert_eq!(shape.next(&log, 9), super::machine::Next::Run(vec![task(1)]));
    assert_eq!(shape.next(&log, 10), super::machine::Next::Become(SagaState::Compensating));
    shape.0[0].is_pivot = true;
    assert_eq!(shape.next(&log, 10), super::machine::Next::Run(vec![task(1)]));
}

#[test]
fn pauses_double_up_to_the_maximum() {
    let ms = Duration::from_millis;
    let retry = Retry { max: 9, first_pause: ms(100), max_pause: ms(500) };
    let shape = Shape(vec![StepShape { retry, must_retry: retry, ..step(0, StepKind::Call) }]);
    let (log, task) =
        (Log::new(1, SagaState::Running, None), Task { step: 0, direction: Direction::Forward });
    let why = Failure { message: String::new(), is_final: false, is_uncertain: false };
    let due = |attempts| shape.failed(&log, task, Entry { attempts, ..Entry::default() }, &why, 0).due;
    assert_eq!([1, 2, 3, 4, 8].map(due), [100_000, 200_000, 400_000, 500_000, 500_000]);
}

#[test]
fn a_clock_that_is_set_back_prolongs_no_pause() {
    let retry = Retry { max: 9, first_pause: Duration::from_secs(10), max_pause: Duration::from_secs(10) };
    let shape = Shape(vec![StepShape { retry, must_retry: retry, ..step(0, StepKind::Call) }]);
    let (mut log, task) =
        (Log::new(1, SagaState::Running, None), Task { step: 0, direction: Direction::Forward });
    let (why, hour) =
        (Failure { message: String::new(), is_final: false, is_uncertain: false }, 3_600_000_000);
    let waiting = shape.failed(&log, task, Entry { attempts: 1, ..Entry::default() }, &why, hour);
    log.put(task, waiting);
    assert_eq!(shape.next(&log, hour), Next::Wait(hour + 10_000_000));
    assert_eq!(shape.next(&log, 0), Next::Run(vec![task]));
}
