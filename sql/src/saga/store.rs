//! Saga storage: tables in the schema `pg_saga` of their database, made by the first CREATE SAGA in it. Only superusers can
//! change them (`privilege::Object::reserved`).
//!
//! | table | a row is |
//! |---|---|
//! | `definition` | one version of a saga's definition; sagas in progress keep theirs. `scope`: see `SagaDescriptor`. `owner`: who wrote the version |
//! | `saga` | a saga that was started. `owner`: the node that drives it, by its start. `next_run`: when an unclaimed saga is due. `revision` changes when an operator intervenes |
//! | `step` | a step, or its compensation, that has begun: the log |
//! | `lock` | a key that a saga has locked |
//! | `audit` | what operators did to sagas, and why |
//!
//! A runner writes to a saga's log only if `owner` and `revision` are unchanged since it read them. It locks the row, so they
//! cannot change before the write commits.
//!
//! Values are stored as text (`args`: an array; `result`: an object by column), read by the types that the definition keeps.

use sql_bind::bind::ParamTypes;
use sql_catalog::catalog::sagas::{SAGA_SCHEMA, SAGAS_VIEW, VISIBLE_SAGAS_VIEW};
use sql_ddl::ddl;
use sql_plan::plan::Plans;
use sql_runtime::access::{ExecContext, StatementResult, run_inner};
use sql_syntax::Fragment;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

/// The access method of the tables that say `USING queue` below: their rows change with every step, or come and go. Tables
/// that a database has stay as they are.
const QUEUE_METHOD: &str = "btree";

const TABLES: [&str; 14] = [
    "CREATE TABLE pg_saga.definition (
        id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        name text NOT NULL,
        version int NOT NULL,
        owner oid NOT NULL,
        source text NOT NULL,
        types text NOT NULL,
        is_current boolean NOT NULL,
        created timestamptz NOT NULL DEFAULT now(),
        scope oid NOT NULL DEFAULT 0,
        UNIQUE (name, scope, version)) USING heap",
    "CREATE TABLE pg_saga.saga (
        id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        definition bigint NOT NULL,
        name text NOT NULL,
        idempotency_key text,
        token uuid NOT NULL DEFAULT gen_random_uuid(),
        args jsonb NOT NULL,
        role oid NOT NULL,
        state text NOT NULL,
        compensates boolean NOT NULL DEFAULT false,
        owner bigint,
        revision int NOT NULL DEFAULT 0,
        next_run timestamptz,
        deadline timestamptz,
        started timestamptz NOT NULL,
        ended timestamptz,
        scope oid NOT NULL DEFAULT 0,
        schemaname text NOT NULL DEFAULT 'pg_saga',
        UNIQUE (name, idempotency_key, scope, role)) USING queue",
    "CREATE INDEX saga_next_run ON pg_saga.saga (next_run)",
    "CREATE INDEX saga_state ON pg_saga.saga (state)",
    "CREATE TABLE pg_saga.step (
        saga bigint NOT NULL,
        step int NOT NULL,
        compensates boolean NOT NULL,
        name text NOT NULL,
        state text NOT NULL,
        attempts int NOT NULL,
        is_uncertain boolean NOT NULL,
        next_run timestamptz,
        began timestamptz NOT NULL,
        ended timestamptz,
        error text,
        request jsonb,
        result jsonb,
        PRIMARY KEY (saga, step, compensates)) USING heap",
    "CREATE TABLE pg_saga.lock (key text PRIMARY KEY, saga bigint NOT NULL) USING queue",
    "CREATE INDEX lock_saga ON pg_saga.lock (saga)",
    "CREATE TABLE pg_saga.audit (
        saga bigint NOT NULL,
        at timestamptz NOT NULL,
        role text NOT NULL,
        action text NOT NULL,
        reason text NOT NULL) USING heap",
    VISIBLE_SAGAS_VIEW,
    SAGAS_VIEW,
    "CREATE VIEW pg_saga.saga_steps WITH (security_barrier = true) AS
        SELECT t.saga, t.step, t.name, t.compensates, t.state, t.attempts, t.error, t.next_run, t.began, t.ended
        FROM pg_saga.step t JOIN pg_saga.saga s ON s.id = t.saga
        WHERE pg_has_role(s.role, 'MEMBER')",
    "GRANT USAGE ON SCHEMA pg_saga TO PUBLIC",
    "GRANT SELECT ON pg_saga.sagas TO PUBLIC",
    "GRANT SELECT ON pg_saga.saga_steps TO PUBLIC",
];

/// Makes the tables, unless the database has them.
pub(super) async fn ensure(cx: &mut ExecContext<'_>) -> Result<()> {
    if cx.txn.catalog().snapshot().schema(SAGA_SCHEMA).is_some() {
        return Ok(());
    }
    ddl::create_own_schema(SAGA_SCHEMA, cx).await.map_err(|error| match error.code() {
        // A concurrent transaction created them: the statement restarts and finds them.
        SqlState::DUPLICATE_SCHEMA => SqlError::schema_changed(),
        _ => error,
    })?;
    let plans = Plans::default();
    for text in TABLES {
        let text = text.replace("USING queue", &format!("USING {QUEUE_METHOD}"));
        run_inner(&plans, &Fragment::from(&*text), ParamTypes::default(), vec![], cx).await?;
    }
    Ok(())
}

/// Runs a statement on the tables. `cx` has the privileges for it.
pub(super) async fn run_query(
    text: &str,
    params: &[(Oid, Datum)],
    cx: &mut ExecContext<'_>,
) -> Result<StatementResult> {
    let types: Vec<Oid> = params.iter().map(|(ty, _)| *ty).collect();
    let values = params.iter().map(|(_, value)| value.clone()).collect();
    let sagas = cx.node.sagas.clone();
    run_inner(&sagas.statements, &Fragment::from(text), ParamTypes::declared(&types), values, cx).await
}

pub(super) fn text(value: Option<impl AsRef<str>>) -> (Oid, Datum) {
    (Oid::TEXT, value.map_or(Datum::Null, Datum::text))
}

pub(super) fn int8(value: Option<i64>) -> (Oid, Datum) {
    (Oid::INT8, value.map_or(Datum::Null, Datum::Int8))
}

pub(super) fn int4(value: impl TryInto<i32>) -> (Oid, Datum) {
    (Oid::INT4, Datum::Int4(value.try_into().unwrap_or(i32::MAX)))
}

pub(super) fn timestamp(value: Option<i64>) -> (Oid, Datum) {
    (Oid::TIMESTAMPTZ, value.map_or(Datum::Null, Datum::Timestamp))
}

pub(super) fn oid(value: Oid) -> (Oid, Datum) {
    (Oid::OID, Datum::Oid(value))
}

pub(super) fn boolean(value: bool) -> (Oid, Datum) {
    (Oid::BOOL, Datum::Bool(value))
}

/// The values of a row of these tables, in sequence.
pub(super) struct Fields(std::vec::IntoIter<Datum>);

impl Fields {
    pub(super) fn of(row: Vec<Datum>) -> Fields {
        Fields(row.into_iter())
    }

    fn next(&mut self) -> Datum {
        self.0.next().unwrap_or(Datum::Null)
    }

    pub(super) fn text(&mut self) -> Option<String> {
        if let Datum::Text(text) = self.next() { Some(text.to_string()) } else { None }
    }

    pub(super) fn required_text(&mut self) -> Result<String> {
        self.text().ok_or_else(damaged)
    }

    pub(super) fn number(&mut self) -> Option<i64> {
        match self.next() {
            Datum::Int8(value) | Datum::Timestamp(value) => Some(value),
            Datum::Int4(value) => Some(i64::from(value)),
            Datum::Oid(value) => Some(i64::from(value.0)),
            _ => None,
        }
    }

    pub(super) fn required_number<T: TryFrom<i64>>(&mut self) -> Result<T> {
        self.number().and_then(|value| T::try_from(value).ok()).ok_or_else(damaged)
    }

    pub(super) fn is_true(&mut self) -> bool {
        matches!(self.next(), Datum::Bool(true))
    }
}

fn damaged() -> SqlError {
    SqlError::new(
        SqlState::DATA_CORRUPTED,
        format!("a row in schema {SAGA_SCHEMA} is not as the server writes it"),
    )
}
