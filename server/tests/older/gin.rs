//! GIN indexes of version 0.1 have no entries (`gin/make.sh`).

use crate::support::{connect, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn an_index_without_entries_is_not_read_until_it_is_built() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("gin/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let rows = async |sql: &str| query_rows(&client, sql).await.unwrap().join(" ");
    let is_named = || super::has_feature(dir.path(), "inverted-indexes");
    rows(r#"insert into doc values (400, '{"n": 7}', '{7}'); delete from doc where id = 107"#).await;
    let backup_dir = dir.path().join("backups").display().to_string();
    for statement in [
        format!("backup cluster to '{backup_dir}'"),
        "drop table doc".into(),
        format!("restore table doc from '{backup_dir}'"),
    ] {
        rows(&statement).await;
    }
    assert!(!is_named());
    for (index, predicate, how) in
        [("doc_body", r#"body @> '{"n": 7}'"#, "concurrently"), ("doc_tags", "tags && '{7}'", "")]
    {
        let query = format!("select id from doc where {predicate} order by id");
        let scans = format!("select idx_scan from pg_stat_user_indexes where indexrelname = '{index}'");
        assert_eq!((rows(&query).await, one(&client, &scans).await), ("7 207 400".into(), "0".into()));
        rows(&format!("reindex index {how} {index}")).await;
        assert_eq!((rows(&query).await, one(&client, &scans).await), ("7 207 400".into(), "1".into()));
        assert!(is_named());
    }
    drop(client);
    server.shutdown().await.unwrap();
}
