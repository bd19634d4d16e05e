//! Carrying out what the machine decides. Where it happens is a `Place`: the database and the systems around it, or a
//! test's model of them.
//!
//! Each round runs all due tasks concurrently and waits for them, so nothing is in flight when the state machine is next
//! consulted.

use crate::machine::{Entry, Failure, Kind, Log, Moment, Next, Shape, State, Task};
use futures::future::join_all;

/// The saga belongs to somebody else now, or nobody knows whether the last write of the log has happened: whoever goes on
/// reads the log first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lost;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    Lost,
    Failed(Failure),
}

impl From<Lost> for Trouble {
    fn from(_: Lost) -> Trouble {
        Trouble::Lost
    }
}

/// How an attempt ended, for the log.
#[derive(Clone, Debug)]
pub enum Report {
    Answer(Option<String>),
    Error(String),
}

/// Every write of the log is made only as long as the saga is ours.
pub trait Place: Sync {
    fn now(&self) -> Moment;

    /// Runs a task in SQL. `done` and the saga's state after it commit in the same transaction.
    fn run(
        &self,
        task: Task,
        done: Entry,
        then: Option<State>,
    ) -> impl Future<Output = Result<(), Trouble>> + Send;

    /// Writes down that a call begins, and what it will say.
    fn begin(&self, task: Task, begun: Entry) -> impl Future<Output = Result<(), Trouble>> + Send;

    /// Calls another system; its response.
    fn call(&self, task: Task) -> impl Future<Output = Result<Option<String>, Trouble>> + Send;

    /// Writes down how an attempt ended that had begun then.
    fn note(
        &self,
        task: Task,
        entry: Entry,
        began: Moment,
        report: Report,
        then: Option<State>,
    ) -> impl Future<Output = Result<(), Lost>> + Send;

    fn turn(&self, state: State) -> impl Future<Output = Result<(), Lost>> + Send;
}

/// Goes on until there is nothing to do; the time when there will be again, `None`: not by itself.
pub async fn drive<P: Place>(shape: &Shape, log: &mut Log, place: &P) -> Result<Option<Moment>, Lost> {
    loop {
        match shape.next(log, place.now()) {
            Next::Nothing => return Ok(None),
            Next::Wait(until) => return Ok(Some(until)),
            Next::Become(state) => {
                place.turn(state).await?;
                log.state = state;
            }
            Next::Run(tasks) => {
                let is_alone = tasks.len() == 1;
                let attempts = tasks.iter().map(|task| attempt(shape, log, place, *task, is_alone));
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
async fn attempt<P: Place>(
    shape: &Shape,
    log: &Log,
    place: &P,
    task: Task,
    is_alone: bool,
) -> Result<(Entry, Option<State>), Lost> {
    let begun = log.entry(task).unwrap_or_default().begun();
    let began = place.now();
    let then = if is_alone { shape.after(log, task, began) } else { None };
    let attempted = match shape.kind(task) {
        Kind::Sql => place.run(task, begun.done(), then).await,
        Kind::Call => call(place, task, begun, began, then).await,
    };
    let why = match attempted {
        Ok(()) => return Ok((begun.done(), then)),
        Err(Trouble::Lost) => return Err(Lost),
        Err(Trouble::Failed(why)) => why,
    };
    let entry = shape.failed(log, task, begun, &why, place.now());
    place.note(task, entry, began, Report::Error(why.message), None).await?;
    Ok((entry, None))
}

async fn call<P: Place>(
    place: &P,
    task: Task,
    begun: Entry,
    began: Moment,
    then: Option<State>,
) -> Result<(), Trouble> {
    place.begin(task, begun).await?;
    let answer = place.call(task).await?;
    Ok(place.note(task, begun.done(), began, Report::Answer(answer), then).await?)
}
