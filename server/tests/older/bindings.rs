//! Stored expressions of version 0.1 have no bindings (`bindings/make.sh`).

use crate::support::{connect, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn expressions_get_their_bindings_at_a_rename() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("bindings/fixture", dir.path());
    let data = dir.path().join("data");
    let has_feature = || std::fs::read_to_string(data.join("FEATURES")).unwrap().contains("renamed-objects");
    let server = start(options(&data)).await;
    let client = connect(&server).await;
    let insert = "insert into sale default values returning code || word";
    assert_eq!(one(&client, insert).await, "A1soft");
    assert!(query_rows(&client, "alter table known drop code").await.is_err());
    query_rows(&client, "create table fresh (word text default 'soft'::tone)").await.unwrap();
    assert!(!has_feature());

    let renames = "alter sequence ticket rename to token; alter type tone rename to volume;
                   alter type span rename attribute low to first; alter collation plain rename to bytewise";
    query_rows(&client, renames).await.unwrap();
    assert!(has_feature());
    assert_eq!(one(&client, insert).await, "A2soft");
    assert_eq!(one(&client, "select distinct lows::text from lows").await, "(1,token)");
    drop(client);
    server.shutdown().await.unwrap();
}
