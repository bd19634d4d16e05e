//! Executes the state machine's decisions in a `SagaEnv`: the database and external systems, or a test's model of them.
//!
//! Each round runs all due tasks concurrently and waits for them, so nothing is in flight when the state machine is next
//! consulted.

use crate::machine::{Entry, Failure, Log, Next, SagaState, Shape, StepKind, Task, Timestamp};
use futures::future::join_all;

/// The saga has another owner now, or the outcome of the last log write is unknown. The log must be reread before continuing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lost;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepError {
    Lost,
    Failed(Failure),
}

impl From<Lost> for StepError {
    fn from(_: Lost) -> StepError {
        StepError::Lost
    }
}

/// How an attempt ended, for the log.
#[derive(Clone, Debug)]
pub enum Report {
    StepResult(Option<String>),
    Error(String),
}

/// Every log write is conditional on still owning the saga.
pub trait SagaEnv: Sync {
    fn now(&self) -> Timestamp;

    /// Runs a task in SQL. `done` and the saga's state after it commit in the same transaction.
    fn run(
        &self,
        task: Task,
        done: Entry,
        then: Option<SagaState>,
    ) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Logs the start of a call, with its request.
    fn begin(&self, task: Task, begun: Entry) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Calls an external system; its response.
    fn call(&self, task: Task) -> impl Future<Output = Result<Option<String>, StepError>> + Send;

    /// Logs the outcome of the attempt that began at the given time.
    fn note(
        &self,
        task: Task,
        entry: Entry,
        began: Timestamp,
        report: Report,
        then: Option<SagaState>,
    ) -> impl Future<Output = Result<(), Lost>> + Send;

    fn transition(&self, state: SagaState) -> impl Future<Output = Result<(), Lost>> + Send;
}

/// Runs until no task is due. Returns when the next one is due, or `None` if none is scheduled.
pub async fn drive<P: SagaEnv>(shape: &Shape, log: &mut Log, env: &P) -> Result<Option<Timestamp>, Lost> {
    loop {
        match shape.next(log, env.now()) {
            Next::Nothing => return Ok(None),
            Next::Wait(until) => return Ok(Some(until)),
            Next::Become(state) => {
                env.transition(state).await?;
                log.state = state;
            }
            Next::Run(tasks) => {
                let is_alone = tasks.len() == 1;
                let attempts = tasks.iter().map(|task| attempt(shape, log, env, *task, is_alone));
                for (task, ended) in tasks.iter().zip(join_all(attempts).await) {
                    let (entry, then) = ended?;
                    log.put(*task, entry);
                    log.state = then.unwrap_or(log.state);
                }
            }
        }
    }
}

/// One attempt at a task. A task that is alone and the last one ends the saga, too.
async fn attempt<P: SagaEnv>(
    shape: &Shape,
    log: &Log,
    env: &P,
    task: Task,
    is_alone: bool,
) -> Result<(Entry, Option<SagaState>), Lost> {
    let begun = log.entry(task).unwrap_or_default().begun();
    let began = env.now();
    let then = if is_alone { shape.after(log, task, began) } else { None };
    let attempted = match shape.kind(task) {
        StepKind::Sql => env.run(task, begun.done(), then).await,
        StepKind::Call => call(env, task, begun, began, then).await,
    };
    let why = match attempted {
        Ok(()) => return Ok((begun.done(), then)),
        Err(StepError::Lost) => return Err(Lost),
        Err(StepError::Failed(why)) => why,
    };
    let entry = shape.failed(log, task, begun, &why, env.now());
    env.note(task, entry, began, Report::Error(why.message), None).await?;
    Ok((entry, None))
}

async fn call<P: SagaEnv>(
    env: &P,
    task: Task,
    begun: Entry,
    began: Timestamp,
    then: Option<SagaState>,
) -> Result<(), StepError> {
    env.begin(task, begun).await?;
    let response = env.call(task).await?;
    Ok(env.note(task, begun.done(), began, Report::StepResult(response), then).await?)
}
