//! The functions of sagas that run statements. They do so in the transaction of their caller, with the privileges of the
//! server: who may call what is checked here.

use super::define::plan_text;
use super::definition::Definition;
use super::store::{Fields, int8, oid, run_query, text, timestamp};
use super::values::Values;
use super::{export, wait};
use futures::future::BoxFuture;
use sql_bind::bind::Names;
use sql_catalog::catalog::sagas::{SAGA_SCHEMA, no_saga};
use sql_catalog::catalog::{SagaDescriptor, schema_name};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::has_privileges_of;
use sql_runtime::access::ExecContext;
use sql_state::info::effects::Effect;
use sql_state::info::{SessionInfo, running_step};
use sql_syntax::words::Privileges;
use sql_types::types::{Datum, now};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

const START: Oid = Oid(15_020);
const LOCK: Oid = Oid(15_021);
const RETRY: Oid = Oid(15_022);
const SKIP: Oid = Oid(15_023);
const ABORT: Oid = Oid(15_024);
const PLAN: Oid = Oid(15_025);
const EXPORT: Oid = Oid(15_028);
const WAIT: Oid = Oid(15_029);

/// Calls one of the saga functions.
pub(crate) fn call<'c>(
    function: Oid,
    args: Vec<Datum>,
    cx: &'c mut ExecContext<'_>,
) -> BoxFuture<'c, Result<Datum>> {
    // Statements call functions that run statements: the recursive future must be boxed.
    Box::pin(evaluate(function, args, cx))
}

async fn evaluate(function: Oid, args: Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let caller = cx.info.clone();
    let info = caller.as_server();
    cx.txn.catalog().snapshot().reject_unmigrated_sagas()?;
    let outer = cx.txn.outer_statement();
    let mut args = args.into_iter();
    let mut next = || args.next().unwrap_or(Datum::Null);
    let result = {
        let cx = &mut cx.with_info(&info);
        match function {
            START => start(next(), next(), next(), &caller, cx).await,
            LOCK => lock(next(), &caller, cx).await,
            RETRY => intervene(SagaCommand::Retry, next(), next(), &caller, cx).await,
            SKIP => intervene(SagaCommand::Skip, next(), next(), &caller, cx).await,
            ABORT => intervene(SagaCommand::Abort, next(), next(), &caller, cx).await,
            PLAN => {
                let name = required_text(next(), "the name of a saga")?;
                let saga = executable(&name, &caller, cx)?;
                Ok(Datum::text(plan_text(&current(&saga, cx).await?.1)))
            }
            EXPORT => export::script(next(), &caller, cx).await.map(Datum::text),
            WAIT => wait::wait(next(), next(), caller.role, cx).await,
            _ => Err(SqlError::internal(format!("function {function} runs no statements"))),
        }
    };
    cx.txn.resume(outer);
    result
}

fn required_text(value: Datum, what: &str) -> Result<String> {
    match value {
        Datum::Text(text) => Ok(text.to_string()),
        _ => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("{what} must not be null"))),
    }
}

/// The saga of that name; 42501 without EXECUTE on it.
fn executable(name: &str, caller: &SessionInfo, cx: &ExecContext<'_>) -> Result<SagaDescriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let saga = Names { catalog, session: caller }.find_saga(name)?;
    Object::saga(saga).require(catalog, caller.role, Privileges::EXECUTE, &saga.name)?;
    Ok(saga.clone())
}

/// The version of a saga's definition that starts now.
pub(super) async fn current(
    saga: &SagaDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<(i64, Arc<Definition>)> {
    let key = [text(Some(&saga.name)), oid(saga.scope)];
    let select = "SELECT id FROM pg_saga.definition WHERE name = $1 AND scope = $2 AND is_current";
    let row = run_query(select, &key, cx).await?.rows.pop().ok_or_else(|| no_saga(&saga.name))?;
    let id = Fields::of(row).required_number()?;
    Ok((id, definition(id, cx).await?))
}

/// A definition by its number: it never changes, so it is read once.
pub(crate) async fn definition(id: i64, cx: &mut ExecContext<'_>) -> Result<Arc<Definition>> {
    /// Beyond this number the cache is cleared.
    const MAX: usize = 1000;
    let key = (cx.info.database, id);
    let sagas = cx.node.sagas.clone();
    if let Some(known) = sagas.definitions.get(key) {
        return Ok(known);
    }
    let select = "SELECT source, types FROM pg_saga.definition WHERE id = $1";
    let row = run_query(select, &[int8(Some(id))], cx).await?.rows.pop();
    let mut row = Fields::of(row.ok_or_else(|| {
        SqlError::new(SqlState::DATA_CORRUPTED, format!("the definition {id} of a saga is gone"))
    })?);
    let (source, types) = (row.required_text()?, row.required_text()?);
    let definition = Arc::new(Definition::read(&source, &types)?);
    sagas.definitions.clear_at(MAX);
    sagas.definitions.put(key, definition.clone());
    Ok(definition)
}

/// `saga_start`: the saga is there when the caller's transaction has committed.
async fn start(
    name: Datum,
    args: Datum,
    key: Datum,
    caller: &Arc<SessionInfo>,
    cx: &mut ExecContext<'_>,
) -> Result<Datum> {
    let name = required_text(name, "the name of a saga")?;
    let key = if let Datum::Text(key) = key { Some(key) } else { None };
    let saga = executable(&name, caller, cx)?;
    let (id, definition) = current(&saga, cx).await?;
    let args = Values::new(caller, cx.txn.catalog().snapshot()).arguments(&definition, args)?;
    let now = now();
    let row = [
        int8(Some(id)),
        text(Some(&saga.name)),
        text(key.as_ref()),
        text(Some(args)),
        oid(caller.role),
        timestamp(Some(now)),
        timestamp(definition.new_deadline(&cx.node.db)),
        oid(saga.scope),
        text(Some(schema_name(cx.txn.catalog().snapshot(), saga.schema))),
    ];
    let insert = "INSERT INTO pg_saga.saga
            (definition, name, idempotency_key, args, role, state, next_run, deadline, started, scope, schemaname)
        VALUES ($1, $2, $3, $4::jsonb, $5, 'running', $6, $7, $6, $8, $9)
        ON CONFLICT (name, idempotency_key, scope, role) DO NOTHING RETURNING id";
    let mut rows = run_query(insert, &row, cx).await?.rows;
    if rows.is_empty() {
        let key = [text(Some(&saga.name)), text(key.as_ref()), oid(saga.scope), oid(caller.role)];
        let select = "SELECT id FROM pg_saga.saga WHERE name = $1 AND idempotency_key = $2 AND scope = $3 AND role = $4";
        rows = run_query(select, &key, cx).await?.rows;
    } else {
        caller.effects.request(Effect::Sagas);
    }
    let row = rows.pop().ok_or_else(|| {
        // Its transaction committed after the snapshot of this one was taken.
        SqlError::new(SqlState::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
    })?;
    Fields::of(row).required_number().map(Datum::Int8)
}

/// `saga_lock`: until the saga ends no other gets the key. A step that finds it locked is retried later.
async fn lock(key: Datum, caller: &SessionInfo, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let key = required_text(key, "the key of a saga's lock")?;
    let step = running_step(caller, "saga_lock")?;
    let insert =
        "INSERT INTO pg_saga.lock (key, saga) VALUES ($1, $2) ON CONFLICT (key) DO NOTHING RETURNING saga";
    let mut rows = run_query(insert, &[text(Some(&key)), int8(Some(step.saga))], cx).await?.rows;
    if rows.is_empty() {
        rows = run_query("SELECT saga FROM pg_saga.lock WHERE key = $1", &[text(Some(&key))], cx).await?.rows;
    }
    let holder = rows.pop().and_then(|row| Fields::of(row).number());
    if holder == Some(step.saga) {
        return Ok(Datum::text(""));
    }
    let message = format!("could not obtain lock \"{key}\" for saga {}", step.saga);
    let error = SqlError::new(SqlState::LOCK_NOT_AVAILABLE, message);
    Err(match holder {
        Some(holder) => error.with_detail(format!("Saga {holder} holds it.")),
        None => error,
    })
}

/// An operator's command to a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SagaCommand {
    /// What failed is retried, from the first attempt on.
    Retry,
    /// What failed for good counts as done.
    Skip,
    /// Everything is undone, whether the pivot has passed or not.
    Abort,
}

impl SagaCommand {
    fn name(self) -> &'static str {
        match self {
            SagaCommand::Retry => "retry",
            SagaCommand::Skip => "skip",
            SagaCommand::Abort => "abort",
        }
    }

    /// Whether a saga can take it: 55000 with the reason otherwise.
    fn check(self, id: i64, state: &str, compensates: bool) -> Result<()> {
        let rejected =
            |message: String| Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        match (self, state) {
            (_, "completed" | "compensated") => rejected(format!("saga {id} has ended")),
            (SagaCommand::Skip, "running" | "compensating") => rejected(format!("saga {id} is not stuck")),
            (SagaCommand::Abort, _) if compensates => {
                rejected(format!("saga {id} is being compensated already"))
            }
            _ => Ok(()),
        }
    }
}

async fn intervene(
    command: SagaCommand,
    id: Datum,
    reason: Datum,
    caller: &SessionInfo,
    cx: &mut ExecContext<'_>,
) -> Result<Datum> {
    let Datum::Int8(id) = id else {
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "the number of a saga must not be null"));
    };
    let reason = required_text(reason, "the reason")?;
    let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("saga {id} does not exist"));
    if cx.txn.catalog().snapshot().schema(SAGA_SCHEMA).is_none() {
        return Err(missing());
    }
    let select = "SELECT state, compensates, role FROM pg_saga.saga WHERE id = $1 FOR UPDATE";
    let row = run_query(select, &[int8(Some(id))], cx).await?.rows.pop().ok_or_else(missing)?;
    let mut row = Fields::of(row);
    let (state, compensates) = (row.required_text()?, row.is_true());
    if !has_privileges_of(cx.txn.catalog().snapshot(), caller.role, Oid(row.required_number()?)) {
        let message = "must be a member of the role that started the saga";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    command.check(id, &state, compensates)?;
    let steps = match command {
        SagaCommand::Retry => Some(
            "UPDATE pg_saga.step SET state = 'waiting', attempts = 0, next_run = NULL
            WHERE saga = $1 AND compensates = $2 AND state IN ('failed', 'waiting')",
        ),
        SagaCommand::Skip => Some(
            "UPDATE pg_saga.step SET state = 'skipped', next_run = NULL
            WHERE saga = $1 AND compensates = $2 AND state = 'failed'",
        ),
        SagaCommand::Abort => None,
    };
    if let Some(update) = steps {
        run_query(update, &[int8(Some(id)), (Oid::BOOL, Datum::Bool(compensates))], cx).await?;
    }
    let will_compensate = compensates || command == SagaCommand::Abort;
    let state = if will_compensate { "compensating" } else { "running" };
    // The saga's runner notices the new revision; a saga without a runner becomes due now.
    let update = "UPDATE pg_saga.saga SET state = $2, compensates = $3, revision = revision + 1,
            next_run = CASE WHEN owner IS NULL THEN $4 END WHERE id = $1";
    let now = timestamp(Some(now()));
    run_query(
        update,
        &[int8(Some(id)), text(Some(state)), (Oid::BOOL, Datum::Bool(will_compensate)), now.clone()],
        cx,
    )
    .await?;
    let audit = "INSERT INTO pg_saga.audit (saga, at, role, action, reason) VALUES ($1, $2, $3, $4, $5)";
    let who = text(Some(&*caller.role_name));
    run_query(audit, &[int8(Some(id)), now, who, text(Some(command.name())), text(Some(reason))], cx).await?;
    caller.effects.request(Effect::Sagas);
    Ok(Datum::text(""))
}
