//! Older releases have computed some index entries by other rules (`stale_indexes/make.sh`).

use crate::indexes::{read_through, run};
use crate::support::{connect, connect_to, one, options, query_rows, start};
use tokio_postgres::Client;

const BY_SHOUT: &str = "select count(*) from town where shout(name) = 'UMEÅ'";
const INVALID: &str = "select indexrelid::regclass from pg_index where not indisvalid";

/// Checks that one index is rebuilt. The other one is invalid, because two rows have one key now.
pub(crate) async fn assert_migrated(client: &Client) {
    let by_letters = r"select id from town where regexp_replace(name, '\W', '', 'g') = 'Umeå'";
    assert_eq!(read_through(client, "by_letters", by_letters).await, ("1".into(), 1));
    assert_eq!(run(client, INVALID).await, "by_shout");
    assert_eq!(read_through(client, "by_shout", BY_SHOUT).await, ("2".into(), 0));
    for write in [
        "insert into town values (400, 'umeå')",
        "insert into town values (400, 'umeå') on conflict do nothing",
        "update town set name = 'umeå' where id = 3",
    ] {
        let rejected = query_rows(client, write).await.unwrap_err();
        assert_eq!(rejected, r#"55000 index "by_shout" is invalid until it is rebuilt"#, "{write}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_that_cannot_be_rebuilt_is_invalid_until_its_rows_are_repaired() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("stale_indexes/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    assert_migrated(&client).await;

    // A restored database migrates again, and meets the same rows.
    let backups = dir.path().join("backups").display().to_string();
    run(&client, &format!("backup cluster to '{backups}'")).await;
    run(&client, &format!("restore database postgres as copy from '{backups}'")).await;
    assert_migrated(&connect_to(&server, "copy").await).await;

    run(&client, "delete from town where id = 2").await;
    run(&client, "reindex index concurrently by_shout").await;
    assert_eq!(run(&client, INVALID).await, "");
    assert_eq!(read_through(&client, "by_shout", BY_SHOUT).await, ("1".into(), 1));
    assert!(
        query_rows(&client, "insert into town values (400, 'umeå')").await.unwrap_err().starts_with("23505")
    );

    // These arrays are stored with the OID of their domain.
    assert_eq!(one(&client, "select count(distinct docs) from bin").await, "1");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_label_whose_text_is_stored_keeps_its_name() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("stale_indexes/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let rename = "alter type mood rename value 'low' to 'down'";
    assert!(query_rows(&client, rename).await.unwrap_err().starts_with("0A000"));
    query_rows(&client, "drop index by_label").await.unwrap();
    query_rows(&client, rename).await.unwrap();
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_is_stale_if_its_function_calls_one_that_has_changed() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("indirect_calls/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    assert!(query_rows(&client, "insert into score values (1.26)").await.unwrap_err().starts_with("23505"));
    drop(client);
    server.shutdown().await.unwrap();
}
