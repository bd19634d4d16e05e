//! Sagas without schemas, in tables that default privileges have reached (`sagas/objects.sql`).

use crate::sagas::becomes;
use crate::support::{connect, connect_to, one, options, query_rows, start};
use tokio_postgres::Client;

const UNFINISHED: &str = "select count(*) from pg_sagas where ended is null";

/// The rows of a statement that a role runs, or its SQLSTATE.
async fn as_role(client: &Client, role: &str, sql: &str) -> String {
    let result =
        query_rows(client, &format!("set local role {role}; set local search_path = ''; {sql}")).await;
    result.map_or_else(|error| error[..5].to_owned(), |rows| rows.join(" "))
}

pub(crate) async fn assert_upgraded(client: &Client) {
    let rows = async |sql: &str| query_rows(client, sql).await.unwrap().join(" ");
    assert_eq!(
        rows("select schemaname, name, owner, acl from pg_saga_definitions order by name").await,
        "pg_saga|Odd.name|postgres|null pg_saga|fails|postgres|null pg_saga|waits|app|null"
    );
    let granted = "select relname, privilege_type from pg_class, aclexplode(relacl)
        where relnamespace = 'pg_saga'::regnamespace and grantee = 'app'::regrole order by 1";
    assert_eq!(rows(granted).await, "saga_steps|SELECT sagas|SELECT");
    assert_eq!(rows("select count(*) from pg_constraint where contype = 'f'").await, "0");
    for role in ["app", "loader"] {
        for sql in ["update pg_saga.saga set role = 10", "table pg_saga.step", "create table pg_saga.t ()"] {
            assert_eq!(as_role(client, role, sql).await, "42501", "{role}: {sql}");
        }
    }
    assert_eq!(as_role(client, "loader", "select 1 from pg_saga_steps where error::int = 1").await, "");

    // The running saga ends as its role, and the trigger does not fire.
    assert_eq!(
        rows("insert into gate values (true); select state from pg_sagas where id = 2").await,
        "running"
    );
    becomes(client, UNFINISHED, "0").await;
    assert_eq!(rows("select * from done order by what").await, "after|app before|app");

    // Every role still finds and starts every saga, and keys are remembered.
    let repeated = "select saga_start('waits', row(), 'key') = 2";
    assert_eq!(as_role(client, "app", repeated).await, "t");
    assert_eq!(as_role(client, "loader", repeated).await, "f");
    assert_eq!(as_role(client, "loader", "select saga_start('Odd.name') > 2").await, "t");
    rows("create or replace saga waits as (step one do 'select 1'); revoke all on saga waits from public")
        .await;
    assert_eq!(as_role(client, "app", repeated).await, "t");
    assert_eq!(as_role(client, "loader", repeated).await, "42501");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_and_a_restored_database_lose_the_grants_and_keep_the_sagas() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("sagas/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    assert_upgraded(&client).await;

    let restore =
        format!("restore database postgres as copy from '{}'", dir.path().join("backups").display());
    query_rows(&client, &restore).await.unwrap();
    let copy = connect_to(&server, "copy").await;
    assert_upgraded(&copy).await;
    drop((client, copy));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sagas_pause_while_the_migration_waits_for_a_prepared_transaction() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("sagas/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect_to(&server, "delayed").await;
    let (defined, keyed) =
        ("select count(*) from pg_saga_definitions", "select saga_start('plain', row(), 'key')");
    assert_eq!(one(&client, defined).await, "0");
    assert_eq!(as_role(&client, "app", "update pg_saga.saga set role = 10").await, "42501");
    for sql in [keyed, "drop saga if exists plain"] {
        assert_eq!(as_role(&client, "app", sql).await, "55000", "{sql}");
    }

    query_rows(&client, "commit prepared 'undecided'").await.unwrap();
    becomes(&client, defined, "1").await;
    assert_eq!(one(&client, "select saga_start('plain', row(), 'prepared')").await, "1");
    assert_ne!(as_role(&client, "app", keyed).await, as_role(&client, "loader", keyed).await);
    becomes(&client, "select count(*) from pg_sagas where state = 'completed'", "3").await;
    drop(client);
    server.shutdown().await.unwrap();
}
