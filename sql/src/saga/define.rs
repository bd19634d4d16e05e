//! CREATE SAGA, and what EXPLAIN SAGA shows.

use super::definition::{Column, Definition, NameScope, Statement, Types, call_columns, statement, steps_of};
use super::machine::{Retry, StepKind};
use super::store::{Fields, ensure, int4, oid, run_query, text};
use futures::future::BoxFuture;
use sql_catalog::catalog::schema_name;
use sql_ddl::ddl;
use sql_plan::plan::prepare::resolve_type;
use sql_plan::plan::{Plans, plan_inner};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CreateSaga, SagaStep, Work};
use sql_syntax::{Body, Isolation};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::HashSet;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

/// Makes a saga, or the next version of it.
pub(crate) fn create<'c>(create: &'c CreateSaga, cx: &'c mut ExecContext<'_>) -> BoxFuture<'c, Result<()>> {
    // Boxed: its statements run DDL too, so the future is recursive.
    Box::pin(define(create, cx))
}

async fn define(create: &CreateSaga, cx: &mut ExecContext<'_>) -> Result<()> {
    let schema = ddl::saga::target(create, cx)?;
    check_names(create)?;
    let types = serde_json::to_string(&analyse(create, cx)?);
    let types = types.map_err(|error| SqlError::internal(format!("types of a saga: {error}")))?;
    let (role, server) = (cx.info.role, cx.info.as_server());
    ensure(&mut cx.with_info(&server)).await?;
    let saga = ddl::saga::create(create, schema, cx).await?;

    let cx = &mut cx.with_info(&server);
    let (name, scope) = (text(Some(&saga.name)), oid(saga.scope));
    let select = "SELECT max(version) FROM pg_saga.definition WHERE name = $1 AND scope = $2";
    let last = run_query(select, &[name.clone(), scope.clone()], cx).await?.rows.pop();
    let version = last.and_then(|row| Fields::of(row).number()).unwrap_or(0) + 1;
    let row = [name, scope, int4(version), oid(role), text(Some(&create.source)), text(Some(types))];
    let insert = "INSERT INTO pg_saga.definition (name, scope, version, owner, source, types, is_current)
        VALUES ($1, $2, $3, $4, $5, $6, true)";
    run_query(insert, &row, cx).await.map(drop)
}

fn check_names(create: &CreateSaga) -> Result<()> {
    let steps = steps_of(create);
    let mut seen = HashSet::new();
    let names = create.params.iter().map(|(name, _)| name).chain(steps.iter().map(|(_, step)| &step.name));
    for name in names {
        if !seen.insert(name) {
            let message = format!("\"{name}\" names more than one step or parameter of the saga");
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
    }
    let wrong = |message: &str| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    match steps.iter().filter(|(_, step)| step.is_pivot).count() {
        _ if steps.is_empty() => wrong("a saga needs one step at least"),
        0 | 1 => Ok(()),
        _ => wrong("a saga has one pivot at most"),
    }
}

/// Plans the statements in step order, because later steps can refer to the results of earlier ones.
fn analyse(create: &CreateSaga, cx: &ExecContext<'_>) -> Result<Types> {
    let catalog = cx.txn.catalog().shared();
    let mut types = Types::default();
    for (name, ty) in &create.params {
        types.params.push((name.clone(), resolve_type(catalog, cx.info, ty)?.oid));
    }
    // Sagas outlive the session and its own schema.
    let schemas = cx.info.search_path.iter().filter(|schema| **schema != Oid::PG_TEMP);
    types.schemas = schemas.map(|schema| schema_name(catalog, *schema)).collect();
    let steps = steps_of(create);
    for (at, (stage, step)) in steps.iter().enumerate() {
        let placed = |error: SqlError| {
            let place = format!("step \"{}\" of saga \"{}\"", step.name, create.name);
            error.unplaced().with_context(place)
        };
        let sight = NameScope { steps: &steps, types: &types, stage: *stage, own: None };
        let columns = columns(step, &sight, cx).map_err(placed)?;
        types.columns.push(columns);
        if let Some(undo) = &step.undo {
            let sight = NameScope { steps: &steps, types: &types, stage: *stage, own: Some(at) };
            statement(undo, &sight).and_then(|undo| given(&undo, cx)).map_err(placed)?;
        }
    }
    Ok(types)
}

fn columns(step: &SagaStep, sight: &NameScope<'_>, cx: &ExecContext<'_>) -> Result<Vec<Column>> {
    let given = given(&statement(&step.work, sight)?, cx)?;
    Ok(if matches!(step.work, Work::Post(_)) { call_columns() } else { given })
}

/// The columns that a statement returns.
fn given(statement: &Statement, cx: &ExecContext<'_>) -> Result<Vec<Column>> {
    match &sql_syntax::parse(&statement.text)?[..] {
        [only] if matches!(only.body, Body::Bindable(_)) => {}
        _ => {
            let message = "a step of a saga is one SELECT, INSERT, UPDATE, DELETE, MERGE or CALL";
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
    }
    let plan = plan_inner(
        &Plans::default(),
        &statement.text,
        statement.params(),
        cx.txn.catalog().shared(),
        cx.info,
    )?;
    Ok(plan.columns.iter().flatten().map(|column| (column.name.clone(), column.ty.oid)).collect())
}

/// What EXPLAIN SAGA prints.
pub(super) fn plan_text(definition: &Arc<Definition>) -> String {
    let mut lines = format!("Saga {}", definition.name);
    let isolation = match definition.isolation {
        Isolation::ReadUncommitted | Isolation::ReadCommitted => "read committed",
        Isolation::RepeatableRead => "repeatable read",
        Isolation::Serializable => "serializable",
    };
    // Writing to a string does not fail.
    let _ = write!(lines, "\n  Isolation: {isolation}");
    if let Some(deadline) = definition.deadline {
        let _ = write!(lines, "\n  Deadline: {}", seconds(deadline));
    }
    let mut is_past_pivot = false;
    for (step, shape) in definition.steps.iter().zip(&definition.shape.0) {
        let beside = definition.shape.0.iter().filter(|other| other.stage == shape.stage).count() > 1;
        let kind = |kind: StepKind| if kind == StepKind::Sql { "SQL" } else { "http_post" };
        let retry = if is_past_pivot { shape.must_retry } else { shape.retry };
        let _ = write!(
            lines,
            "\n  {}. {}: {}{}{}",
            shape.stage + 1,
            step.name,
            kind(shape.kind),
            if beside { ", parallel" } else { "" },
            if shape.is_pivot { ", pivot" } else { "" }
        );
        let undo = shape.undo.map_or("nothing", kind);
        let _ = write!(lines, "\n       Compensated by: {undo}\n       {}", attempts(retry, step.timeout));
        is_past_pivot |= shape.is_pivot;
    }
    lines
}

fn attempts(retry: Retry, timeout: Duration) -> String {
    let (first, longest) = (seconds(retry.first_pause), seconds(retry.max_pause));
    format!("Attempts: {} of {} at most, pauses from {first} to {longest}", retry.max, seconds(timeout))
}

fn seconds(time: Duration) -> String {
    format!("{} s", time.as_secs_f64())
}
