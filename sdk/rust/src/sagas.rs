//! Starts, awaits, inspects and repairs sagas.

use crate::{Client, Error, TransactionOptions};
use std::sync::Arc;
use std::time::SystemTime;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{GenericClient, Row};

/// The column `state` of `pg_sagas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Its steps are running.
    Running,
    /// Its steps are being undone.
    Compensating,
    /// All its steps have succeeded.
    Completed,
    /// All its steps have been undone.
    Compensated,
    /// It needs a [`Repair`].
    Stuck,
}

impl FromSql<'_> for State {
    fn from_sql(ty: &Type, raw: &[u8]) -> Result<State, crate::BoxError> {
        Ok(match <&str>::from_sql(ty, raw)? {
            "running" => State::Running,
            "compensating" => State::Compensating,
            "completed" => State::Completed,
            "compensated" => State::Compensated,
            "stuck" => State::Stuck,
            other => return Err(format!("unknown saga state {other}").into()),
        })
    }

    fn accepts(ty: &Type) -> bool {
        <&str as FromSql>::accepts(ty)
    }
}

/// A row of `pg_sagas`.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "these are the view's columns")]
pub struct Saga {
    pub id: i64,
    pub name: String,
    pub state: State,
    pub idempotency_key: Option<String>,
    pub error: Option<String>,
    pub started: SystemTime,
    pub ended: Option<SystemTime>,
}

/// A row of `pg_saga_steps`: a step that has begun, or its compensation.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "these are the view's columns")]
pub struct Step {
    pub name: String,
    pub compensates: bool,
    pub state: String,
    pub attempts: i32,
    pub error: Option<String>,
}

/// An operator's command to a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Retries the failed step.
    Retry,
    /// Counts the failed step of a stuck saga as done.
    Skip,
    /// Compensates all steps.
    Abort,
}

/// Starts a saga in the caller's transaction, and returns its ID. A second call with the same idempotency key returns the first ID
/// and starts nothing. The server converts the arguments from text to the types of the saga's parameters.
pub async fn start(
    transaction: &impl GenericClient,
    name: &str,
    args: &[Option<&str>],
    key: Option<&str>,
) -> Result<i64, tokio_postgres::Error> {
    let fields: Vec<String> = (0..args.len()).map(|index| format!("${}::text", index + 3)).collect();
    let text = format!("SELECT pg_catalog.saga_start($1, ROW({}), $2)", fields.join(", "));
    let mut params: Vec<&(dyn ToSql + Sync)> = vec![&name, &key];
    params.extend(args.iter().map(|arg| arg as &(dyn ToSql + Sync)));
    transaction.query_one(&text, &params).await?.try_get(0)
}

/// The state once the saga has ended or is stuck. Bound it with `tokio::time::timeout`.
pub async fn wait(client: &Client, id: i64) -> Result<State, Error> {
    loop {
        // A longer transaction would delay the drain of a node.
        let states = read(client, "SELECT pg_catalog.saga_wait($1, '1s')", id, |row| row.try_get(0)).await?;
        if let [state @ (State::Completed | State::Compensated | State::Stuck)] = states[..] {
            return Ok(state);
        }
    }
}

/// `None` if the saga does not exist or belongs to another role.
pub async fn get(client: &Client, id: i64) -> Result<Option<Saga>, Error> {
    let text =
        "SELECT name, state, idempotency_key, error, started, ended FROM pg_catalog.pg_sagas WHERE id = $1";
    let saga = |row: &Row| {
        let (name, state, idempotency_key) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
        let (error, started, ended) = (row.try_get(3)?, row.try_get(4)?, row.try_get(5)?);
        Ok(Saga { id, name, state, idempotency_key, error, started, ended })
    };
    Ok(read(client, text, id, saga).await?.pop())
}

/// The steps in the order in which they began.
pub async fn steps(client: &Client, id: i64) -> Result<Vec<Step>, Error> {
    let text = "SELECT name, compensates, state, attempts, error FROM pg_catalog.pg_saga_steps
        WHERE saga = $1 ORDER BY began, step";
    let step = |row: &Row| {
        let (name, compensates, state) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
        Ok(Step { name, compensates, state, attempts: row.try_get(3)?, error: row.try_get(4)? })
    };
    read(client, text, id, step).await
}

/// Gives a saga a command. The server records the reason.
pub async fn repair(client: &Client, id: i64, repair: Repair, reason: &str) -> Result<(), Error> {
    let text = match repair {
        Repair::Retry => "SELECT pg_catalog.saga_retry($1, $2)",
        Repair::Skip => "SELECT pg_catalog.saga_skip($1, $2)",
        Repair::Abort => "SELECT pg_catalog.saga_abort($1, $2)",
    };
    let reason = Arc::<str>::from(reason);
    let repaired = client.transaction(TransactionOptions::default(), |transaction| {
        let reason = reason.clone();
        Box::pin(async move { Ok(transaction.execute(text, &[&id, &&*reason]).await?) })
    });
    repaired.await.map(drop)
}

async fn read<T>(
    client: &Client,
    text: &'static str,
    id: i64,
    convert: impl Fn(&Row) -> Result<T, tokio_postgres::Error>,
) -> Result<Vec<T>, Error> {
    let options = TransactionOptions { read_only: true, ..TransactionOptions::default() };
    let rows =
        client.transaction(options, |tx| Box::pin(async move { Ok(tx.query(text, &[&id]).await?) })).await?;
    rows.iter().map(convert).collect::<Result<_, _>>().map_err(|error| Error::Failed(error.into()))
}
