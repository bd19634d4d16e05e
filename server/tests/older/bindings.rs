//! Stored expressions of version 0.1 have no bindings (`bindings/make.sh`), and later ones lack some (`unrecorded/make.sh`).

use crate::support::{connect, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn expressions_get_their_bindings() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("bindings/fixture", dir.path());
    let data = dir.path().join("data");
    let server = start(options(&data)).await;
    let client = connect(&server).await;
    let insert = "insert into sale default values returning code || word";
    assert_eq!(one(&client, insert).await, "A1soft");
    assert!(query_rows(&client, "alter table known drop code").await.is_err());
    for object in ["sequence ticket", "type tone", "collation plain"] {
        assert!(
            query_rows(&client, &format!("drop {object}")).await.unwrap_err().starts_with("2BP01"),
            "{object}"
        );
    }

    let renames = "alter sequence ticket rename to token; alter type tone rename to volume;
                   alter type span rename attribute low to first; alter collation plain rename to bytewise";
    query_rows(&client, renames).await.unwrap();
    assert_eq!(one(&client, insert).await, "A2soft");
    assert_eq!(one(&client, "select distinct lows::text from lows").await, "(1,token)");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn bound_expressions_ignore_the_search_path() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("bindings/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let shadows =
        "create schema mine; create sequence mine.ticket start 100; create temp sequence ticket start 200;
                   create domain mine.tone as char(1); create domain pg_temp.tone as char(2);
                   set search_path = mine, pg_catalog, public";
    query_rows(&client, shadows).await.unwrap();
    assert_eq!(one(&client, "insert into sale default values returning code || word").await, "A1soft");
    assert_eq!(one(&client, "select lows::text from lows").await, "(1,public.ticket)");
    drop(client);
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn names_that_were_not_recorded_keep_their_meaning() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("unrecorded/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    let shadows = "alter role ann rename to anna; create role ann; create schema mine authorization anna; set role anna;
                   create text search configuration mine.english (copy = simple); create table mine.document ();
                   create function mine.loud(text) returns text immutable language sql return 'mine';
                   set search_path = mine, pg_catalog, app";
    query_rows(&client, shadows).await.unwrap();
    assert_eq!(query_rows(&client, "select body from app.document").await.unwrap(), ["open"]);
    assert_eq!(one(&client, "select ps from listed where body = 'open'").await, "{{1,2}}");
    assert_eq!(one(&client, "select who from keeper").await, "anna");
    assert_eq!(one(&client, "insert into app.document values ('dogs') returning words").await, "'dog':1");
    let refused = query_rows(&client, "insert into app.document values ('Open')").await;
    assert_eq!(refused.unwrap_err(), "P0001 refused");
    assert!(
        query_rows(&client, "reset role; drop function app.loud").await.unwrap_err().starts_with("2BP01")
    );
    drop(client);
    server.shutdown().await.unwrap();
}
