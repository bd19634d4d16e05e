//! COPY reads and writes values as statements do.

use crate::support::{connect, options, start};
use futures::{SinkExt, TryStreamExt};
use std::pin::pin;
use tokio_postgres::{Client, Error};

async fn copy_in(client: &Client, line: &'static str) -> Result<u64, Error> {
    let mut sink = pin!(client.copy_in("copy t from stdin").await?);
    sink.send(line.as_bytes()).await?;
    sink.finish().await
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_go_by_name_and_domains_in_arrays_are_checked() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let client = connect(&server).await;
    let schema = "create domain positive as int check (value > 0); create table t (r regclass, ty regtype, p positive[])";
    client.batch_execute(schema).await.unwrap();
    let line = "t\tpositive\t{1}\n";
    assert_eq!(copy_in(&client, line).await.unwrap(), 1);
    let refused = copy_in(&client, "t\tpositive\t{0}\n").await.unwrap_err();
    assert_eq!(refused.code().unwrap().code(), "23514");
    let out: Vec<_> = client.copy_out("copy t to stdout").await.unwrap().try_collect().await.unwrap();
    assert_eq!(out.concat(), line.as_bytes());
    drop(client);
    server.shutdown().await.unwrap();
}
