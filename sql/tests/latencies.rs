//! The histogram of the times that statements take.

use crate::support::{self, Client};
use std::time::Duration;
use storage::vfs::SimVfs;

#[tokio::test(flavor = "multi_thread")]
async fn every_statement_is_in_it_once_and_a_slow_one_among_the_slow() {
    let node = support::start(SimVfs::new(1)).await;
    let mut client = Client::new(&node, &support::sessions(), "postgres");
    client.rows("set pg_stat_statements.track = 'none'; create table t (id int primary key)").await;
    client.rows("insert into t values (1)").await;
    assert_eq!(client.error("insert into t values (1)").await, "23505");
    client.rows("select pg_sleep(0.06)").await;

    let read = node.stats.latencies.read();
    assert_eq!(read.counts.iter().sum::<u64>(), 5);
    let slow = &read.counts[cluster::latency::bucket(Duration::from_millis(60))..];
    assert!(slow.iter().sum::<u64>() >= 1, "{read:?}");
    assert!(read.sum >= Duration::from_millis(60), "{read:?}");
}
