//! Earlier builds stored the values of virtual columns, and gave new clusters the locale `C` (`virtual_columns/make.sh`).

use crate::indexes::{read_through, run};
use crate::support::{connect, one, options, query_rows, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_virtual_column_keeps_its_index_and_the_cluster_its_locale() {
    let dir = tempfile::tempdir().unwrap();
    super::unpack("virtual_columns/fixture", dir.path());
    let server = start(options(&dir.path().join("data"))).await;
    let client = connect(&server).await;
    run(&client, "insert into item values (500); insert into sale values (1000)").await;
    let found = read_through(&client, "item_twice_key", "select id from item where twice = 1000").await;
    assert_eq!(found, ("500".into(), 1));
    assert!(query_rows(&client, "delete from item where id = 2").await.unwrap_err().starts_with("23503"));
    let child = "create table child (id int not null, twice int generated always as (id * 2) virtual);
                 alter table child inherit item";
    assert!(query_rows(&client, child).await.unwrap_err().starts_with("42804"));

    run(&client, "alter table item add thrice int generated always as (id * 3) virtual").await;
    assert_eq!(one(&client, "select item::text from item where id = 2").await, "(2,4,6)");

    run(&client, "create database later").await;
    assert_eq!(one(&client, "select string_agg(distinct datctype, ' ') from pg_database").await, "C");
    drop(client);
    server.shutdown().await.unwrap();
}
