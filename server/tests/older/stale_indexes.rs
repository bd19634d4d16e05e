//! Format version 2 has computed some index entries by other rules (`stale_indexes/make.sh`).

use crate::support::{connect, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_index_is_rebuilt_or_not_read() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("stale_indexes/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let rows_and_scans = async |index: &str, predicate: &str| {
        let rows = query_rows(&client, &format!("select id from town where {predicate}")).await.unwrap();
        let scans = format!("select idx_scan from pg_stat_user_indexes where indexrelname = '{index}'");
        (rows.len(), one(&client, &scans).await)
    };
    let by_letters = r"regexp_replace(name, '\W', '', 'g') = 'Umeå'";
    assert_eq!(rows_and_scans("by_letters", by_letters).await, (1, "1".into()));

    // Two rows have one key now, so this rebuild has failed.
    assert_eq!(rows_and_scans("by_shout", "shout(name) = 'UMEÅ'").await, (2, "0".into()));
    query_rows(&client, "delete from town where id = 2").await.unwrap();
    query_rows(&client, "reindex index concurrently by_shout").await.unwrap();
    assert_eq!(rows_and_scans("by_shout", "shout(name) = 'UMEÅ'").await, (1, "1".into()));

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
