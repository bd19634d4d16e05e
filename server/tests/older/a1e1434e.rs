//! The previous release, with every kind of object (`a1e1434e/objects.sql`).

use super::{assert_results, fixtures, restored, results_of, unpack};
use crate::indexes::{read_through, run};
use crate::support::{connect, connect_to, options, query_rows, start};
use std::fs;
use std::path::Path;
use tokio_postgres::Client;

const BY_ADDRESS: &str = "select address from app.host where address <<= '10.0.0.7'";

/// Checks the database `later`, or a copy of it, and changes it.
async fn assert_later(client: &Client) {
    assert_eq!(run(client, "show phantom.executor").await, "row");
    let expected = fs::read_to_string(fixtures().join("a1e1434e/expected")).unwrap();
    assert_eq!(results_of("a1e1434e/queries.sql", client).await, expected);
    assert_eq!(read_through(client, "app.host_address", BY_ADDRESS).await, ("10.0.0.7".into(), 1));
    assert!(query_rows(client, "drop function app.is_odd").await.unwrap_err().starts_with("2BP01"));
}

async fn assert_whole(data: &Path) {
    let server = start(options(data)).await;
    let client = connect(&server).await;
    assert_eq!(run(&client, "show phantom.executor").await, "row");
    let of_role = "select setconfig from pg_db_role_setting where setrole = 'analyst'::regrole order by 1";
    assert_eq!(run(&client, of_role).await, "{phantom.executor=batch} {phantom.executor=row}");
    run(&client, "set phantom.executor = auto").await;
    assert_results("d27c04f", &client).await;
    assert_eq!(run(&client, "select pg_get_viewdef('pg_saga.sagas') ~ 'skipped'").await, "t");
    assert_later(&connect_to(&server, "later").await).await;
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn its_directory_and_its_backup_open_whole() {
    let dir = tempfile::tempdir().unwrap();
    unpack("a1e1434e/fixture", dir.path());
    assert_whole(&dir.path().join("data")).await;
    assert_whole(&restored(dir.path(), None).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_and_a_table_are_migrated_when_they_are_restored() {
    let dir = tempfile::tempdir().unwrap();
    unpack("a1e1434e/fixture", dir.path());
    let server = start(options(&dir.path().join("new"))).await;
    let from = format!("from '{}'", dir.path().join("backups").display());
    let first = connect(&server).await;
    run(&first, "create tablespace spare").await;
    run(&first, &format!("restore database later {from}")).await;
    let client = connect_to(&server, "later").await;
    assert_later(&client).await;
    run(&client, &format!("drop table app.host; restore table app.host {from}")).await;
    assert_eq!(read_through(&client, "app.host_address", BY_ADDRESS).await, ("10.0.0.7".into(), 1));
    drop(client);
    server.shutdown().await.unwrap();
}
