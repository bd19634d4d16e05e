//! Work deferred to the end of a transaction counts against the node's memory, and is rejected if it does not fit.

use crate::support;
use server::config::Options;

/// The part for queries is a third of it.
const MEMORY: &str = "128MiB";
/// Their keys fit into half of that part: other tests in this process can make the node give up the rest.
const FITTING: u32 = 200_000;
/// Their keys do not fit into all of it.
const TOO_MANY: u32 = 4_000_000;

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_a_deferred_constraint_stay_within_the_budget() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { memory: Some(MEMORY.to_owned()), ..support::options(dir.path()) };
    let server = support::start(options).await;
    let client = support::connect(&server).await;
    client
        .batch_execute(
            "create table p (id bigint primary key); create table c (p bigint references p deferrable initially deferred)",
        )
        .await
        .unwrap();
    let insert = |rows| format!("insert into c select g from generate_series(1, {rows}) g");

    client.batch_execute("begin").await.unwrap();
    client.batch_execute(&insert(FITTING)).await.unwrap();
    let missing = client.batch_execute("set constraints all immediate").await.unwrap_err();
    assert_eq!(missing.code().unwrap().code(), "23503");
    client.batch_execute("rollback; begin").await.unwrap();
    let rejected = client.batch_execute(&insert(TOO_MANY)).await.unwrap_err();
    assert_eq!(rejected.code().unwrap().code(), "53200");
    client.batch_execute("rollback").await.unwrap();
    drop(client);
    server.shutdown().await.unwrap();
}
