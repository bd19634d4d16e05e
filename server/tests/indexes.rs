//! Which indexes queries use, and how many rows they read through them (`docs/using/indexes.md`). `inverted` tests their upkeep.

mod collated;
mod gist;
mod ranges;
mod unused;

use crate::support::{one, query_rows};
use tokio_postgres::Client;

pub(crate) async fn run(client: &Client, sql: &str) -> String {
    query_rows(client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}")).join(" ")
}

/// The result of a query, and the rows that an index or its parts have returned for it.
pub(crate) async fn read_through(client: &Client, index: &str, query: &str) -> (String, usize) {
    run(client, "select pg_stat_reset()").await;
    let result = run(client, query).await;
    let tree = format!("select '{index}'::regclass union select relid from pg_partition_tree('{index}')");
    let sum = format!("select sum(idx_tup_read) from pg_stat_user_indexes where indexrelid in ({tree})");
    (result, one(client, &sum).await.parse().unwrap())
}
