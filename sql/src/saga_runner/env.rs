//! The production `SagaEnv`: steps run in transactions of the role that started the saga, and call external systems through the
//! server's HTTP client.

use super::Runner;
use crate::saga::call::{CallError, Request, Response};
use crate::saga::definition::{Definition, Statement};
use crate::saga::drive::{Lost, Report, SagaEnv, StepError};
use crate::saga::log::{self, Claim, Line, Record, Steps};
use crate::saga::machine::{Direction, Entry, Failure, Log, SagaState, StepKind, Task, Timestamp};
use crate::saga::values::{StepResult, Values};
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use sql_catalog::privilege::object::require_schema;
use sql_runtime::access::{ExecContext, run_inner};
use sql_state::info::{RunningStep, SessionInfo};
use sql_syntax::Isolation;
use sql_syntax::words::Privileges;
use sql_types::types::now;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of immediate retries after a transaction conflict.
const MAX_CONFLICTS: u32 = 20;
/// For transactions that only write to the log.
const LOG_TIMEOUT: Duration = Duration::from_secs(30);
/// Of a response's body, for the error.
const SHOWN_BODY: usize = 200;

/// One saga, while this node drives it.
pub(super) struct DatabaseEnv {
    runner: Arc<Runner>,
    database: Oid,
    claim: Claim,
    definition: Arc<Definition>,
    role: Oid,
    token: String,
    args: Vec<Value>,
    memory: Mutex<Memory>,
    /// The lead of the timestamps when the saga was read.
    lead_millis: i64,
}

/// What the steps have left, as the log has it.
struct Memory {
    results: Vec<Option<StepResult>>,
    requests: Vec<(Task, String)>,
}

/// A line of the log, and what commits together with it.
struct Write<'w> {
    task: Task,
    entry: Entry,
    /// When the attempt began.
    began: Timestamp,
    work: Work<'w>,
    /// The saga's state from then on.
    then: Option<SagaState>,
}

/// What a transaction does beside its writes to the log.
enum Work<'w> {
    /// Runs the step.
    Step,
    /// Computes the request of a call.
    Request,
    Nothing(Option<&'w Report>),
}

impl DatabaseEnv {
    pub(super) fn new(
        runner: Arc<Runner>,
        database: Oid,
        claim: Claim,
        definition: Arc<Definition>,
        record: Record,
        steps: Steps,
    ) -> (DatabaseEnv, Log) {
        let memory = Mutex::new(Memory { results: steps.results, requests: steps.requests });
        let Record { token, args, role, .. } = record;
        let lead_millis = runner.node.db.timeline().lead_millis();
        let env = DatabaseEnv { runner, database, claim, definition, role, token, args, memory, lead_millis };
        let mut log = steps.log;
        let left = log.deadline.and_then(|stored| env.definition.micros_left(stored, &env.runner.node.db));
        log.deadline = left.map(|left| env.now().saturating_add(left));
        (env, log)
    }

    /// The microseconds by which the clock has been set forward since the saga was read. Its timers ignore that.
    pub(super) fn clock_step(&self) -> i64 {
        (self.lead_millis - self.runner.node.db.timeline().lead_millis()) * 1000
    }

    /// The same for every attempt at a step, and for no other one.
    fn key(&self, task: Task) -> String {
        let direction = if task.direction == Direction::Forward { "do" } else { "compensate" };
        let step = &self.definition.steps[task.step].name;
        let hash = Sha256::digest(format!("{}\n{step}\n{direction}", self.token));
        hash[..16].iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn shown(&self, task: Task) -> String {
        let what = if task.direction == Direction::Forward { "" } else { "compensation of " };
        let step = &self.definition.steps[task.step].name;
        format!("saga {} {}: {what}{step}", self.definition.name, self.claim.saga)
    }

    /// The session for the statement of a step: names mean what they meant when the saga was made.
    fn info_of(&self, task: Task, session: &SessionInfo) -> Arc<SessionInfo> {
        let catalog = &session.catalog;
        let may_use =
            |schema: &Oid| require_schema(catalog, session.role, *schema, Privileges::USAGE).is_ok();
        let schemas = self.definition.types.schemas.iter();
        Arc::new(SessionInfo {
            search_path: schemas.filter_map(|name| catalog.schema(name)).filter(may_use).collect(),
            saga: Some(Arc::new(RunningStep { saga: self.claim.saga, key: self.key(task) })),
            ..SessionInfo::clone(session)
        })
    }

    /// Runs a statement of a step; the row that it gives.
    async fn run_step_statement(&self, task: Task, cx: &mut ExecContext<'_>) -> Result<Option<StepResult>> {
        let statement = self.definition.statement(task)?;
        let values = self.params(statement, cx)?;
        let outcome =
            run_inner(&self.definition.plans, &statement.text, statement.params(), values, cx).await?;
        let Some(columns) = outcome.columns else { return Ok(None) };
        let is_call = self.definition.shape.kind(task) == StepKind::Call;
        if task.direction == Direction::Back && !is_call {
            return Ok(None);
        }
        let wrong = |code, message: &str| Err(SqlError::new(code, message));
        let row = match &outcome.rows[..] {
            [row] => row,
            [] => return wrong(SqlState::NO_DATA_FOUND, "the step's statement returned no row"),
            _ => return wrong(SqlState::TOO_MANY_ROWS, "the step's statement returned more than one row"),
        };
        let columns: Vec<_> = columns.iter().map(|column| (column.name.clone(), column.ty.oid)).collect();
        let values = Values::new(cx.info, cx.txn.catalog().snapshot());
        if !is_call {
            return Ok(Some(values.step_result(&columns, row)));
        }
        let names = ["target", "path", "body"].map(str::to_owned).into_iter();
        let columns: Vec<_> = names.zip(columns).map(|(name, (_, ty))| (name, ty)).collect();
        Ok(Some(values.step_result(&columns, row)))
    }

    fn params(&self, statement: &Statement, cx: &ExecContext<'_>) -> Result<Vec<sql_types::types::Datum>> {
        let results = self.memory.lock().results.clone();
        let values = Values::new(cx.info, cx.txn.catalog().snapshot());
        values.params(statement, &self.definition.types.columns, &self.args, &results)
    }

    /// What happens in one transaction. `None`: the saga is not ours any more.
    async fn body(&self, write: &Write<'_>, cx: &mut ExecContext<'_>) -> Result<Option<Option<StepResult>>> {
        let Write { task, entry, began, work, then } = write;
        let (task, entry, began, server) = (*task, *entry, *began, cx.info.as_server());
        if !log::hold(&self.claim, &mut cx.with_info(&server)).await? {
            return Ok(None);
        }
        let result = match work {
            Work::Nothing(_) => None,
            Work::Step | Work::Request => {
                let own = self.info_of(task, cx.info);
                self.run_step_statement(task, &mut cx.with_info(&own)).await?
            }
        };
        let text = result.as_ref().map(|result| Value::Object(result.clone()).to_string());
        let (request, report) = match work {
            Work::Step => (None, Some(Report::StepResult(text))),
            Work::Request => (text, None),
            Work::Nothing(report) => (None, report.cloned()),
        };
        let name = &*self.definition.steps[task.step].name;
        let (request, report) = (request.as_deref(), report.as_ref());
        let line = Line { task, name, entry, request, report, began, now: now() };
        let cx = &mut cx.with_info(&server);
        log::write(&self.claim, &line, cx).await?;
        if let Some(state) = then
            && !log::transition(&self.claim, *state, now(), cx).await?
        {
            // What the step did must not stay.
            return Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, "the saga is somebody else's"));
        }
        Ok(Some(result))
    }

    async fn transaction(&self, write: Write<'_>) -> Result<Option<Option<StepResult>>> {
        let (role, isolation, limit) = match write.work {
            Work::Nothing(_) => (Oid::BOOTSTRAP_ROLE, Isolation::ReadCommitted, LOG_TIMEOUT),
            _ => (self.role, self.definition.isolation, self.definition.steps[write.task.step].timeout),
        };
        let mut conflicts = 0;
        loop {
            let mut lease = self.runner.pool.session(self.database, role).await?;
            let session = lease.session();
            let info = session.begin_alone(isolation, &self.shown(write.task)).await?;
            let handle = session.handle().clone();
            let done = match session.context(&info) {
                Ok(mut cx) => {
                    let body = pin!(handle.cancel.charge(self.body(&write, &mut cx)));
                    let body = pin!(handle.or_interrupt(body));
                    tokio::time::timeout(limit, body).await.unwrap_or_else(|_| {
                        let message = "canceling statement due to statement timeout";
                        Err(SqlError::new(SqlState::QUERY_CANCELED, message))
                    })
                }
                Err(error) => Err(error),
            };
            let ended = session.end_alone(done.flatten()).await;
            drop(lease);
            match ended {
                Err(error) if is_conflict(&error) && conflicts < MAX_CONFLICTS => {
                    conflicts += 1;
                    let pause = rand::random_range(0..1_u64 << conflicts.min(7));
                    tokio::time::sleep(Duration::from_millis(pause)).await;
                }
                ended => return ended,
            }
        }
    }

    fn count_end(&self, state: Option<SagaState>) {
        if let Some(state) = state {
            match state {
                SagaState::Completed => self.runner.sagas.count_completed(),
                SagaState::Compensated => self.runner.sagas.count_compensated(),
                SagaState::Running | SagaState::Compensating | SagaState::Stuck(_) => {}
            }
        }
    }
}

/// Whether a transaction may succeed when it runs again at once.
fn is_conflict(error: &SqlError) -> bool {
    matches!(error.code(), SqlState::SERIALIZATION_FAILURE | SqlState::DEADLOCK_DETECTED)
}

/// Classifies an error of a step's transaction. After a server failure the commit's outcome is unknown until the log is reread.
fn trouble(error: &SqlError) -> StepError {
    let is_unknown = matches!(
        error.code(),
        SqlState::SYSTEM_ERROR
            | SqlState::STATEMENT_COMPLETION_UNKNOWN
            | SqlState::ADMIN_SHUTDOWN
            | SqlState::DISK_FULL
            | SqlState::DATA_CORRUPTED
    );
    if is_unknown {
        tracing::warn!(error = &*sql_state::log::bounded(error.message()), "a saga pauses");
        return StepError::Lost;
    }
    // Conflicts, lack of resources, cancellations and lock failures are transient; the step's own errors are permanent.
    let passes = matches!(error.code().class(), "40" | "53" | "55" | "57" | "58");
    let message = match &error.fields().detail {
        Some(detail) => format!("{} {} ({detail})", error.code().code(), error.message()),
        None => format!("{} {}", error.code().code(), error.message()),
    };
    StepError::Failed(Failure { message, is_final: !passes, is_uncertain: false })
}

impl SagaEnv for DatabaseEnv {
    fn now(&self) -> Timestamp {
        now() - self.clock_step()
    }

    async fn run(&self, task: Task, done: Entry, then: Option<SagaState>) -> Result<(), StepError> {
        let ran = self.transaction(Write { task, entry: done, began: now(), work: Work::Step, then }).await;
        let ran = ran.map_err(|error| trouble(&error))?;
        let result = ran.ok_or(StepError::Lost)?;
        if task.direction == Direction::Forward {
            self.memory.lock().results[task.step] = result;
        }
        self.count_end(then);
        Ok(())
    }

    async fn begin(&self, task: Task, begun: Entry) -> Result<(), StepError> {
        let is_known = self.memory.lock().requests.iter().any(|(known, _)| *known == task);
        let work = if is_known { Work::Nothing(None) } else { Work::Request };
        let began = self.transaction(Write { task, entry: begun, began: now(), work, then: None }).await;
        let began = began.map_err(|error| trouble(&error))?;
        if let Some(request) = began.ok_or(StepError::Lost)? {
            self.memory.lock().requests.push((task, Value::Object(request).to_string()));
        }
        Ok(())
    }

    async fn call(&self, task: Task) -> Result<Option<String>, StepError> {
        let known = self.memory.lock().requests.iter().find(|(known, _)| *known == task).cloned();
        let request = known.and_then(|(_, request)| serde_json::from_str::<StepResult>(&request).ok());
        let request = request.ok_or(StepError::Lost)?;
        let field = |name| request.get(name).and_then(Value::as_str).map(str::to_owned);
        let (Some(target), Some(path)) = (field("target"), field("path")) else {
            let message = "22004 target and path of http_post must not be null".to_owned();
            return Err(StepError::Failed(Failure { message, is_final: true, is_uncertain: false }));
        };
        let request = Request { target, path, body: field("body"), key: self.key(task) };
        let limit = self.definition.steps[task.step].timeout;
        let outcome = tokio::select! {
            outcome = self.runner.call(request, limit) => outcome,
            () = self.runner.sagas.closes() => return Err(StepError::Lost),
        };
        outcome_of(outcome).map_err(StepError::Failed)
    }

    async fn note(
        &self,
        task: Task,
        entry: Entry,
        began: Timestamp,
        report: Report,
        then: Option<SagaState>,
    ) -> Result<(), Lost> {
        let work = Work::Nothing(Some(&report));
        let noted = self.transaction(Write { task, entry, began, work, then }).await;
        let noted = noted.map_err(|error| tracing::warn!(%error, "the log of a saga could not be written"));
        noted.map_err(|()| Lost)?.ok_or(Lost)?;
        if let (Report::StepResult(Some(result)), Direction::Forward) = (&report, task.direction) {
            self.memory.lock().results[task.step] = serde_json::from_str(result).ok();
        }
        self.count_end(then);
        Ok(())
    }

    async fn transition(&self, state: SagaState) -> Result<(), Lost> {
        let turned = self.runner.transition(self.database, &self.claim, state).await;
        match turned {
            Ok(true) => {
                self.count_end(Some(state));
                Ok(())
            }
            Ok(false) => Err(Lost),
            Err(error) => {
                tracing::warn!(%error, "the state of a saga could not be written");
                Err(Lost)
            }
        }
    }
}

/// What a response means for the step.
fn outcome_of(outcome: Result<Response, CallError>) -> Result<Option<String>, Failure> {
    let failure = |message, is_final, is_uncertain| Failure { message, is_final, is_uncertain };
    let response = outcome.map_err(|error| match error {
        CallError::Rejected(message) => failure(message, true, false),
        CallError::NotSent(message) => failure(message, false, false),
        CallError::NoResponse(message) => failure(message, false, true),
    })?;
    let status = response.status;
    if (200..300).contains(&status) {
        let body = serde_json::from_str::<Value>(&response.body).ok().map(|_| response.body);
        return Ok(Some(json!({ "status": status.to_string(), "body": body }).to_string()));
    }
    let body: String = response.body.chars().take(SHOWN_BODY).collect();
    let message = format!("status {status} {body}").trim_end().to_owned();
    Err(match status {
        // Later, without having done anything.
        425 | 429 => failure(message, false, false),
        408 | 500.. => failure(message, false, true),
        _ => failure(message, true, false),
    })
}
