//! Times point queries through the library and through deadpool-postgres.

use phantomdb_client::deadpool_postgres::{ClientWrapper, Manager, Pool};
use phantomdb_client::documents::Collection;
use phantomdb_client::tokio_postgres::NoTls;
use phantomdb_client::{BoxError, Client};
use serde_json::Value;
use std::sync::Mutex;
use std::time::Instant;

static DRIVER: Mutex<Option<Pool>> = Mutex::new(None);

pub fn open_driver(url: &str) -> Result<Value, BoxError> {
    *DRIVER.lock().unwrap() = Some(Pool::builder(Manager::new(url.parse()?, NoTls)).build()?);
    Ok(Value::Null)
}

async fn row(connection: &ClientWrapper) -> Result<(), BoxError> {
    let statement = connection.prepare_cached("SELECT balance FROM account WHERE id = $1").await?;
    connection.query_one(&statement, &[&1_i32]).await?.try_get::<_, i32>(0)?;
    Ok(())
}

async fn document(connection: &ClientWrapper) -> Result<(), BoxError> {
    let statement = connection.prepare_cached("SELECT doc::text, version FROM points WHERE _id = $1").await?;
    let row = connection.query_one(&statement, &[&"1"]).await?;
    let _: (Value, i64) = (serde_json::from_str(row.try_get(0)?)?, row.try_get(1)?);
    Ok(())
}

pub async fn time(client: &Client, request: &Value) -> Result<Value, BoxError> {
    let (driver, points) = (DRIVER.lock().unwrap().clone().unwrap(), Collection::<Value>::new("points")?);
    let (is_row, is_driver) = (request["query"] == "row", request["side"] == "driver");
    let mut nanoseconds = vec![];
    for _ in 0..request["count"].as_u64().unwrap() {
        let began = Instant::now();
        match (is_row, is_driver) {
            (true, true) => row(&*driver.get().await?).await?,
            (true, false) => row(&*client.pool().get().await?).await?,
            (false, true) => document(&*driver.get().await?).await?,
            (false, false) => drop(points.get(client, "1").await?.ok_or("no document")?),
        }
        nanoseconds.push(began.elapsed().as_nanos() as u64);
    }
    Ok(nanoseconds.into())
}
