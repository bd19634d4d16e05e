//! Where indexes split, and when a load is worth a split.

use crate::support::{Client, sessions, start};
use sql::catalog::{CatalogSnapshot, TableGroup};
use sql::node::{LoadSplit, NoSplit};
use storage::key::{ColumnOrder, KeyWriter, Nulls};
use storage::vfs::SimVfs;
use txn::CommitSample;

#[tokio::test(flavor = "multi_thread")]
async fn an_index_on_a_foreign_key_splits_with_the_referenced_table() {
    let node = start(SimVfs::new(1)).await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("CREATE TABLE post (id bigint PRIMARY KEY)").await;
    client.rows("CREATE TABLE reply (id int PRIMARY KEY, post int REFERENCES post, n int)").await;
    client.rows("CREATE INDEX early ON reply (post); CREATE INDEX other ON reply (n, post)").await;
    let range = client.rows("SELECT pg_split_range('post', 100)").await;
    client.rows("CREATE INDEX late ON reply (post, n)").await;
    while !node.align_ranges(storage::Ts::ZERO).await.unwrap() {}
    let names = "string_agg(coalesce(index_name, table_name) || ' ' || start_value, ', ' ORDER BY start_key)";
    let held = client.rows(&format!("SELECT {names} FROM pg_range_spans WHERE range_id = {range}")).await;
    assert_eq!(held, "post 100, early 100, late 100");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_and_its_index_split_by_load_once_enough_nodes_pay_for_it() {
    let node = start(SimVfs::new(1)).await;
    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("CREATE TABLE t (k int PRIMARY KEY, u int); CREATE INDEX ON t (u)").await;
    let catalogs = node.catalog.all();
    let prefix = |groups: fn(&CatalogSnapshot) -> Vec<TableGroup>| {
        catalogs.iter().flat_map(|catalog| groups(catalog)).next().unwrap().first().span().lo
    };
    let (rows, entries) = (prefix(TableGroup::all), prefix(TableGroup::of_lone_indexes));
    let key = |prefix: &[u8], value, nulls| {
        let mut key = KeyWriter::after(prefix.to_vec());
        key.push_i32(value, ColumnOrder { nulls, ..ColumnOrder::KEY });
        key.finish()
    };
    let sample = |n: i32| {
        CommitSample::from([key(&rows, n % 24, Nulls::NotNull), key(&entries, n / 24 % 24, Nulls::Last)])
    };
    let samples = Vec::from_iter((0..2 * 24 * 24).map(sample));

    assert_eq!(node.split_by_load(&samples, 3).await.unwrap(), LoadSplit::Skipped(NoSplit::NoGain));
    assert_eq!(node.split_by_load(&samples, 8).await.unwrap(), LoadSplit::Split { groups: 2 });
    assert_eq!(node.split_by_load(&samples, 8).await.unwrap(), LoadSplit::Skipped(NoSplit::AlreadyEven));
    let cuts = "SELECT string_agg(start_value, ' ' ORDER BY start_key) FROM pg_range_spans WHERE index_name IS NOT NULL";
    assert_eq!(client.rows(cuts).await, "3 6 9 12 15 18 21");
}
