//! A saga's log in its tables: read whole when a runner claims the saga, and written one step at a time.

use super::drive::Report;
use super::machine::{Direction, Entry, Log, Phase, SagaState, Task, Timestamp};
use super::store::{Fields, boolean, int4, int8, run_query, text, timestamp};
use super::values::StepResult;
use serde_json::Value;
use sql_runtime::access::ExecContext;
use sql_types::{Result, SqlError, SqlState};

const PHASES: [(&str, Phase); 5] = [
    ("calling", Phase::Calling),
    ("waiting", Phase::Waiting),
    ("done", Phase::Done),
    ("failed", Phase::Failed),
    ("skipped", Phase::Skipped),
];

/// A runner's ownership of a saga, which permits writes to its log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub(crate) saga: i64,
    pub(crate) owner: i64,
    pub(crate) revision: i32,
}

impl Claim {
    fn params(&self) -> [(sql_types::Oid, sql_types::types::Datum); 3] {
        [int8(Some(self.saga)), int8(Some(self.owner)), int4(self.revision)]
    }
}

/// A saga as its tables have it.
pub(crate) struct Record {
    pub(crate) definition: i64,
    pub(crate) token: String,
    pub(crate) args: Vec<Value>,
    pub(crate) role: sql_types::Oid,
    pub(crate) revision: i32,
    pub(super) state: SagaState,
    /// The stored form, which `deadline` explains.
    pub(super) deadline: Option<Timestamp>,
}

/// The logged state of a saga's steps.
pub(crate) struct Steps {
    pub(crate) log: Log,
    pub(crate) results: Vec<Option<StepResult>>,
    pub(crate) requests: Vec<(Task, String)>,
}

fn damaged(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("the log of a saga: {what}"))
}

/// The name of a state in the tables.
pub(super) fn state_name(state: SagaState) -> &'static str {
    match state {
        SagaState::Running => "running",
        SagaState::Compensating => "compensating",
        SagaState::Completed => "completed",
        SagaState::Compensated => "compensated",
        SagaState::Stuck(_) => "stuck",
    }
}

fn state_named(name: &str, compensates: bool) -> Result<SagaState> {
    Ok(match name {
        "running" => SagaState::Running,
        "compensating" => SagaState::Compensating,
        "completed" => SagaState::Completed,
        "compensated" => SagaState::Compensated,
        "stuck" if compensates => SagaState::Stuck(Direction::Back),
        "stuck" => SagaState::Stuck(Direction::Forward),
        other => return Err(damaged(format!("unknown state {other}"))),
    })
}

/// `None`: the saga is not `owner`'s any more.
pub(crate) async fn read_saga(saga: i64, owner: i64, cx: &mut ExecContext<'_>) -> Result<Option<Record>> {
    let select = "SELECT definition, token::text, args::text, role, revision, state, compensates, deadline
        FROM pg_saga.saga WHERE id = $1 AND owner = $2";
    let Some(row) = run_query(select, &[int8(Some(saga)), int8(Some(owner))], cx).await?.rows.pop() else {
        return Ok(None);
    };
    let mut row = Fields::of(row);
    let (definition, token, args) = (row.required_number()?, row.required_text()?, row.required_text()?);
    let (role, revision) = (sql_types::Oid(row.required_number()?), row.required_number()?);
    let state = state_named(&row.required_text()?, row.is_true())?;
    let args = serde_json::from_str(&args).map_err(damaged)?;
    Ok(Some(Record { definition, token, args, role, revision, state, deadline: row.number() }))
}

pub(crate) async fn read_steps(
    saga: i64,
    record: &Record,
    steps: usize,
    cx: &mut ExecContext<'_>,
) -> Result<Steps> {
    let select =
        "SELECT step, compensates, state, attempts, is_uncertain, next_run, request::text, result::text
        FROM pg_saga.step WHERE saga = $1";
    let mut log = Log::new(steps, record.state, record.deadline);
    let (mut results, mut requests) = (vec![None; steps], vec![]);
    for row in run_query(select, &[int8(Some(saga))], cx).await?.rows {
        let mut row = Fields::of(row);
        let number: usize = row.required_number()?;
        let step =
            number.checked_sub(1).filter(|step| *step < steps).ok_or_else(|| damaged("unknown step"))?;
        let task = Task { step, direction: if row.is_true() { Direction::Back } else { Direction::Forward } };
        let phase = row.required_text()?;
        let phase = PHASES.iter().find(|(name, _)| *name == phase).ok_or_else(|| damaged("unknown phase"))?.1;
        let (attempts, is_uncertain) = (row.required_number()?, row.is_true());
        log.put(task, Entry { phase, attempts, is_uncertain, due: row.number().unwrap_or(0) });
        requests.extend(row.text().map(|request| (task, request)));
        if let Some(result) = row.text().filter(|_| task.direction == Direction::Forward) {
            results[step] = Some(serde_json::from_str(&result).map_err(damaged)?);
        }
    }
    Ok(Steps { log, results, requests })
}

/// Whether the claim on the saga is still valid; if so, it stays valid until the transaction ends.
pub(crate) async fn hold(claim: &Claim, cx: &mut ExecContext<'_>) -> Result<bool> {
    let select = "SELECT 1 FROM pg_saga.saga WHERE id = $1 AND owner = $2 AND revision = $3 FOR SHARE";
    Ok(!run_query(select, &claim.params(), cx).await?.rows.is_empty())
}

/// One line of the log.
pub(crate) struct Line<'a> {
    pub(crate) task: Task,
    pub(crate) name: &'a str,
    pub(crate) entry: Entry,
    /// The request of a call, on its first attempt.
    pub(crate) request: Option<&'a str>,
    pub(crate) report: Option<&'a Report>,
    /// When the attempt began, which counts if it is the first, and when this is written.
    pub(crate) began: Timestamp,
    pub(crate) now: Timestamp,
}

pub(crate) async fn write(claim: &Claim, line: &Line<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
    let entry = line.entry;
    let phase = PHASES.iter().find(|(_, phase)| *phase == entry.phase).map(|(name, _)| *name);
    let (result, error) = match line.report {
        Some(Report::StepResult(result)) => (result.as_deref(), None),
        Some(Report::Error(error)) => (None, Some(error.as_str())),
        None => (None, None),
    };
    let is_over = !matches!(entry.phase, Phase::Calling | Phase::Waiting);
    let params = [
        int8(Some(claim.saga)),
        int4(line.task.step + 1),
        boolean(line.task.direction == Direction::Back),
        text(Some(line.name)),
        text(phase),
        int4(entry.attempts),
        boolean(entry.is_uncertain),
        timestamp((entry.phase == Phase::Waiting).then_some(entry.due)),
        timestamp(Some(line.began)),
        timestamp(is_over.then_some(line.now)),
        text(error),
        text(line.request),
        text(result),
    ];
    let upsert = "INSERT INTO pg_saga.step (saga, step, compensates, name, state, attempts, is_uncertain,
            next_run, began, ended, error, request, result)
        VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12::jsonb, $13::jsonb)
        ON CONFLICT (saga, step, compensates) DO UPDATE SET state = excluded.state, attempts = excluded.attempts,
            is_uncertain = excluded.is_uncertain, next_run = excluded.next_run, ended = excluded.ended,
            error = coalesce(excluded.error, step.error), request = coalesce(step.request, excluded.request),
            result = excluded.result";
    run_query(upsert, &params, cx).await.map(drop)
}

/// Sets the saga's state. A finished or stuck saga has no owner. `false`: the claim is lost.
pub(crate) async fn transition(
    claim: &Claim,
    state: SagaState,
    now: Timestamp,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let [id, owner, revision] = claim.params();
    let stays = matches!(state, SagaState::Running | SagaState::Compensating);
    let compensates =
        matches!(state, SagaState::Compensating | SagaState::Compensated | SagaState::Stuck(Direction::Back));
    let params = [
        id.clone(),
        owner.clone(),
        revision,
        text(Some(state_name(state))),
        boolean(compensates),
        if stays { owner } else { int8(None) },
        timestamp(state.is_final().then_some(now)),
    ];
    let update = "UPDATE pg_saga.saga SET state = $4, compensates = $5, owner = $6, ended = $7
        WHERE id = $1 AND owner = $2 AND revision = $3";
    if run_query(update, &params, cx).await?.count == 0 {
        return Ok(false);
    }
    if state.is_final() {
        run_query("DELETE FROM pg_saga.lock WHERE saga = $1", &[id], cx).await?;
    }
    Ok(true)
}

/// Releases the saga until the given time. `false`: the claim is lost.
pub(crate) async fn leave(claim: &Claim, until: Timestamp, cx: &mut ExecContext<'_>) -> Result<bool> {
    let [id, owner, revision] = claim.params();
    let update = "UPDATE pg_saga.saga SET owner = NULL, next_run = $4
        WHERE id = $1 AND owner = $2 AND revision = $3";
    Ok(run_query(update, &[id, owner, revision, timestamp(Some(until))], cx).await?.count > 0)
}

/// Claims up to `max` due sagas and returns their ids.
pub(crate) async fn claim(
    owner: i64,
    max: usize,
    now: Timestamp,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<i64>> {
    let select = "SELECT id FROM pg_saga.saga WHERE next_run <= $1 ORDER BY next_run LIMIT $2
        FOR UPDATE SKIP LOCKED";
    let max = int8(i64::try_from(max).ok());
    let rows = run_query(select, &[timestamp(Some(now)), max], cx).await?.rows;
    let ids = rows.into_iter().map(|row| Fields::of(row).required_number()).collect::<Result<Vec<i64>>>()?;
    for id in &ids {
        let update = "UPDATE pg_saga.saga SET owner = $2, next_run = NULL WHERE id = $1";
        run_query(update, &[int8(Some(*id)), int8(Some(owner))], cx).await?;
    }
    Ok(ids)
}

/// When the next saga that nobody drives is due.
pub(crate) async fn next_due(cx: &mut ExecContext<'_>) -> Result<Option<Timestamp>> {
    let select = "SELECT next_run FROM pg_saga.saga WHERE next_run IS NOT NULL ORDER BY next_run LIMIT 1";
    Ok(run_query(select, &[], cx).await?.rows.pop().and_then(|row| Fields::of(row).number()))
}

/// Makes all waiting sagas due, so that each computes again how long it has to wait.
pub(crate) async fn wake_all(now: Timestamp, cx: &mut ExecContext<'_>) -> Result<()> {
    let update = "UPDATE pg_saga.saga SET next_run = $1 WHERE next_run > $1";
    run_query(update, &[timestamp(Some(now))], cx).await.map(drop)
}

/// Frees the sagas of nodes that are gone. With one node that is everybody but `owner`.
pub(crate) async fn free_orphans(owner: i64, now: Timestamp, cx: &mut ExecContext<'_>) -> Result<()> {
    let update = "UPDATE pg_saga.saga SET owner = NULL, next_run = $2
        WHERE state IN ('running', 'compensating') AND owner <> $1";
    run_query(update, &[int8(Some(owner)), timestamp(Some(now))], cx).await.map(drop)
}

/// How many sagas are in a state.
pub(crate) async fn count(state: SagaState, cx: &mut ExecContext<'_>) -> Result<u64> {
    let select = "SELECT count(*) FROM pg_saga.saga WHERE state = $1";
    let row = run_query(select, &[text(Some(state_name(state)))], cx).await?.rows.pop();
    row.map_or(Ok(0), |row| Fields::of(row).required_number())
}

/// A saga that waits for an operator.
pub struct StuckSaga {
    pub id: i64,
    pub name: String,
    /// The role that started it.
    pub role: sql_types::Oid,
    pub error: Option<String>,
}

/// Returns the first `max` stuck sagas.
pub(crate) async fn stuck(max: usize, cx: &mut ExecContext<'_>) -> Result<Vec<StuckSaga>> {
    let select = "SELECT s.id, s.name, s.role,
            (SELECT t.error FROM pg_saga.step t WHERE t.saga = s.id AND t.error IS NOT NULL
                AND t.state NOT IN ('done', 'skipped') ORDER BY t.began DESC LIMIT 1)
        FROM pg_saga.saga s WHERE s.state = 'stuck' ORDER BY s.id LIMIT $1";
    let saga = |mut row: Fields| {
        Ok(StuckSaga {
            id: row.required_number()?,
            name: row.required_text()?,
            role: sql_types::Oid(row.required_number()?),
            error: row.text(),
        })
    };
    run_query(select, &[int4(max)], cx).await?.rows.into_iter().map(Fields::of).map(saga).collect()
}
