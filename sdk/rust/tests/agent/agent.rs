//! The agent (see `sdk/test/agent.py`) for the Rust client and Diesel.

mod changes;
mod documents;
mod overhead;

use diesel::connection::{AnsiTransactionManager, TransactionManager};
use diesel::prelude::*;
use diesel::result::{DatabaseErrorKind, Error as DieselError};
use phantomdb_client::diesel::with_collections;
use phantomdb_client::sagas::{self, Repair};
use phantomdb_client::tokio_postgres::Transaction;
use phantomdb_client::{BoxError, BoxFuture, Client, Error, Isolation, Options, TransactionOptions};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::Notify;

const POOL_SIZE: usize = 16;

static CLIENT: Mutex<Option<(Client, phantomdb_client::diesel::Pool)>> = Mutex::new(None);
static CANCEL: Notify = Notify::const_new();

diesel::table!(account (id) { id -> Integer, balance -> Integer });
diesel::table!(ledger (transfer) { transfer -> Integer });

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn numbers<const N: usize>(value: &Value) -> [i32; N] {
    std::array::from_fn(|index| value[index].as_i64().unwrap() as i32)
}

fn run_steps<'a>(tx: &'a mut Transaction<'_>, steps: Value) -> BoxFuture<'a, Result<Value, BoxError>> {
    Box::pin(async move {
        let mut result = Value::Null;
        for step in steps.as_array().unwrap() {
            if let Some(sql) = step["sql"].as_str() {
                result = tx.query_one(sql, &[]).await?.try_get::<_, String>(0)?.into();
            } else if let Some(sql) = step["swallow"].as_str() {
                let _ = tx.batch_execute(sql).await;
            } else if step["nested"].is_array() {
                let mut savepoint = tx.transaction().await?;
                if run_steps(&mut savepoint, step["nested"].clone()).await.is_ok() {
                    savepoint.commit().await?;
                }
            } else if step["transfer"].is_array() {
                let [number, source, target] = numbers(&step["transfer"]);
                for (id, change) in [(source, -1), (target, 1)] {
                    let balance: i32 =
                        tx.query_one("SELECT balance FROM account WHERE id = $1", &[&id]).await?.get(0);
                    tx.execute("UPDATE account SET balance = $1 WHERE id = $2", &[&(balance + change), &id])
                        .await?;
                }
                tx.execute("INSERT INTO ledger (transfer) VALUES ($1)", &[&number]).await?;
            } else if let Some(name) = step["saga"].as_str() {
                let [first, second] = numbers(&step["args"]).map(|number| number.to_string());
                let id = sagas::start(tx, name, &[Some(&first), Some(&second)], step["key"].as_str()).await?;
                result = id.to_string().into();
            } else if step["collection"].is_string() {
                result = documents::call(tx, step).await?;
            } else if step["cancel"] == true {
                tx.batch_execute("SELECT pg_sleep(3600)").await?;
            } else {
                return Err("application".into());
            }
        }
        Ok(result)
    })
}

/// The first column of a row, whatever its name.
struct First(String);

impl QueryableByName<diesel::pg::Pg> for First {
    fn build<'a>(row: &impl diesel::row::NamedRow<'a, diesel::pg::Pg>) -> diesel::deserialize::Result<First> {
        use diesel::row::{Field, Row};
        Ok(First(String::from_utf8(Row::get(row, 0).unwrap().value().unwrap().as_bytes().to_vec())?))
    }
}

fn run_diesel_steps(connection: &mut PgConnection, steps: &Value) -> Result<Value, BoxError> {
    let mut result = Value::Null;
    for step in steps.as_array().unwrap() {
        if let Some(sql) = step["sql"].as_str() {
            result = diesel::sql_query(sql).get_result::<First>(connection)?.0.into();
        } else if let Some(sql) = step["swallow"].as_str() {
            let _ = diesel::sql_query(sql).execute(connection);
        } else if step["nested"].is_array() {
            let _ = connection.transaction(|connection| run_diesel_steps(connection, &step["nested"]));
        } else if step["transfer"].is_array() {
            let [number, source, target] = numbers(&step["transfer"]);
            for (id, change) in [(source, -1), (target, 1)] {
                let balance: i32 = account::table.find(id).select(account::balance).first(connection)?;
                diesel::update(account::table.find(id))
                    .set(account::balance.eq(balance + change))
                    .execute(connection)?;
            }
            diesel::insert_into(ledger::table).values(ledger::transfer.eq(number)).execute(connection)?;
        } else if step["collection"].is_string() {
            result = with_collections(connection, async |tx| documents::call(tx, step).await)?;
        } else if step["own"] == "commit" {
            AnsiTransactionManager::commit_transaction(connection)?;
        } else if step["own"] == "rollback" {
            AnsiTransactionManager::rollback_transaction(connection)?;
        } else if step["mistake"] == "open savepoint" {
            AnsiTransactionManager::begin_transaction(connection)?;
        } else {
            return Err("application".into());
        }
    }
    Ok(result)
}

async fn serve(request: &Value, retries: Arc<AtomicU32>) -> Result<Value, BoxError> {
    let millis = |name: &str| Duration::from_millis(request[name].as_u64().unwrap());
    if request["op"] == "open" {
        let (discover, node_timeout) = (request["discover"] == true, millis("node_timeout_ms"));
        let options = Options { pool_size: POOL_SIZE, discover, node_timeout, ..Options::default() };
        let client = Client::connect(text(&request["url"]), options).await?;
        *CLIENT.lock().unwrap() =
            Some((client.clone(), phantomdb_client::diesel::Pool::new(&client, POOL_SIZE)?));
        return Ok(Value::Null);
    }
    let (client, orm) = CLIENT.lock().unwrap().clone().unwrap();
    Ok(match text(&request["op"]) {
        "transaction" => {
            let options = TransactionOptions {
                isolation: (request["isolation"] == "serializable").then_some(Isolation::Serializable),
                read_only: request["read_only"] == true,
                resolve: request["resolve"] == true,
                timeout: millis("timeout_ms"),
                on_retry: Some(Arc::new(move |retry| retries.store(retry.attempt, Ordering::Relaxed))),
            };
            let steps = request["steps"].clone();
            if std::env::args().any(|arg| arg == "diesel") {
                return Ok(orm
                    .transaction(options, move |connection| run_diesel_steps(connection, &steps))
                    .await?);
            }
            tokio::select! {
                result = client.transaction(options, |tx| run_steps(tx, steps.clone())) => result?,
                () = CANCEL.notified() => return Err("canceled".into()),
            }
        }
        "cancel" => {
            CANCEL.notify_waiters();
            Value::Null
        }
        op @ ("query" | "follower") => {
            let pool = if op == "query" { client.pool() } else { client.follower() };
            pool.get().await?.query_one(text(&request["sql"]), &[]).await?.get::<_, String>(0).into()
        }
        "collection" if request["step"]["call"] == "changes" => {
            changes::call(&client, &request["step"]).await?
        }
        "collection" => documents::call(&client, &request["step"]).await?,
        "open_driver" => overhead::open_driver(text(&request["url"]))?,
        "time" => overhead::time(&client, request).await?,
        "nodes" => client.nodes().into(),
        "resolve" => client.resolve(text(&request["key"]), Duration::from_secs(120)).await?.into(),
        _ => saga(&client, text(&request["call"]), request["saga"].as_i64().unwrap()).await?,
    })
}

async fn saga(client: &Client, call: &str, id: i64) -> Result<Value, Error> {
    let name = |state: sagas::State| Value::from(format!("{state:?}").to_lowercase());
    let repair = match call {
        "wait" => return sagas::wait(client, id).await.map(name),
        "get" => return Ok(sagas::get(client, id).await?.map(|saga| name(saga.state)).into()),
        "steps" => return Ok(sagas::steps(client, id).await?.len().into()),
        "retry" => Repair::Retry,
        "skip" => Repair::Skip,
        _ => Repair::Abort,
    };
    sagas::repair(client, id, repair, "a test").await.map(|()| Value::Null)
}

fn describe(error: &BoxError) -> Value {
    let mut key = None;
    let kind = match error.downcast_ref() {
        Some(Error::DeadlineExceeded(_)) => "deadline".to_owned(),
        Some(Error::TransactionAborted) => "aborted".to_owned(),
        Some(Error::Invalid(_)) => "invalid".to_owned(),
        Some(Error::VersionConflict) => "version".to_owned(),
        Some(Error::OutcomeUnknown { key: given }) => {
            key.clone_from(given);
            "unknown".to_owned()
        }
        Some(failed @ Error::Failed(cause)) => match cause.downcast_ref() {
            Some(DieselError::DatabaseError(DatabaseErrorKind::UniqueViolation, _)) => "23505".to_owned(),
            Some(DieselError::DatabaseError(DatabaseErrorKind::ReadOnlyTransaction, _)) => "25006".to_owned(),
            _ => failed.code().map_or_else(|| cause.to_string(), |code| code.code().to_owned()),
        },
        _ => error.to_string(),
    };
    json!({ "error": kind, "message": format!("{error}: {error:?}"), "key": key })
}

#[tokio::main]
async fn main() {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await.unwrap() {
        tokio::spawn(async move {
            let (request, retries): (Value, Arc<AtomicU32>) =
                (serde_json::from_str(&line).unwrap(), Arc::default());
            let outcome = serve(&request, retries.clone()).await;
            let mut response =
                outcome.map_or_else(|error| describe(&error), |result| json!({ "result": result }));
            response["id"] = request["id"].clone();
            response["retries"] = retries.load(Ordering::Relaxed).into();
            println!("{response}");
        });
    }
}
