//! Stale reads on a gateway that reaches no leader.

use super::nodes::Nodes;
use super::residency::two_regions;
use super::spread::{becomes, error, local_client};
use crate::process::harness::{code, comes, connect, value};
use tokio_postgres::Client;

const READ: &str = "SELECT v FROM t WHERE k = 1";
const CUT_OFF: &str = "serves only stale reads";

async fn stale_client(nodes: &Nodes, max_staleness: &str) -> Result<Client, tokio_postgres::Error> {
    let options = format!("-c phantom.read_from=any -c phantom.max_staleness={max_staleness}");
    connect(nodes.running[&3].login().options(options)).await
}

/// Node 3 leads `t`, and has a snapshot of it. Returns the reader and the value that it sees.
async fn reader_in_us(max_staleness: &str) -> (Nodes, Client, String) {
    let (nodes, client) = two_regions().await;
    value(&client, "CREATE TABLE t (k int PRIMARY KEY, v int) TABLESPACE us; INSERT INTO t VALUES (1, 0)")
        .await;
    value(&client, "CREATE TABLE tree (k int) USING btree TABLESPACE us").await;
    becomes(&client, "SELECT leader FROM pg_ranges WHERE 't' = ANY (tables::text[])", 3).await;
    let reader = stale_client(&nodes, max_staleness).await.unwrap();
    let is_stale = async || {
        let written = value(&client, "UPDATE t SET v = v + 1 RETURNING v").await;
        Some(value(&reader, READ).await).filter(|read| *read != written)
    };
    let read = comes("a stale snapshot", is_stale).await;
    (nodes, reader, read)
}

/// No read fails on the way.
async fn read_until_cut_off(nodes: &Nodes, reader: &Client) {
    // A result that is sent in several parts.
    let prepared = reader.prepare("SELECT repeat('x', 1000) FROM t, generate_series(1, 200)").await.unwrap();
    let is_cut_off = async || {
        let is_logged = nodes.running[&3].log().contains(CUT_OFF);
        assert_eq!(reader.query(&prepared, &[]).await.unwrap().len(), 200);
        is_logged.then_some(())
    };
    comes("the end of the epoch", is_cut_off).await;
}

#[tokio::test]
async fn sessions_that_accept_staleness_go_on_through_a_partition_and_no_others() {
    let (nodes, reader, before) = reader_in_us("5min").await;
    let (fresh, pid) = (local_client(&nodes, 3).await, value(&reader, "SELECT pg_backend_pid()").await);
    let signal = |signal| [1, 2].map(|id| nodes.running[&id].signal(signal));
    signal(libc::SIGSTOP);
    read_until_cut_off(&nodes, &reader).await;
    let during = value(&reader, READ).await;
    assert!(during.parse::<u32>().unwrap() >= before.parse().unwrap());
    assert_eq!(value(&reader, "SELECT pg_backend_pid()").await, pid);
    for executor in ["row", "batch"] {
        value(&reader, &format!("SET phantom.executor = {executor}")).await;
        assert_eq!(value(&reader, "SELECT sum(a.v) FROM t a JOIN t b USING (v)").await, during);
    }

    assert_eq!(error(&fresh, READ).await, "57P01");
    assert_eq!(code(&connect(&nodes.running[&3].login()).await.unwrap_err()), "57P03");
    for needs_leader in [
        "UPDATE t SET v = -1",
        "BEGIN; TABLE t",
        "TABLE t FOR SHARE",
        "TABLE tree",
        "CREATE TABLE u ()",
        "NOTIFY c",
        "LISTEN c",
        "SELECT pg_notify('c', ''); TABLE t",
    ] {
        let new = stale_client(&nodes, "5min").await.unwrap();
        assert_eq!(value(&new, READ).await, during);
        assert_eq!(error(&new, needs_leader).await, "57P01", "{needs_leader}");
    }
    assert_eq!(error(&stale_client(&nodes, "1s").await.unwrap(), READ).await, "57P01");

    signal(libc::SIGCONT);
    let written = nodes.value(1, "UPDATE t SET v = v + 1 RETURNING v").await;
    assert_eq!(nodes.value(3, READ).await, written);
}

#[tokio::test]
async fn a_stale_read_that_is_running_when_the_epoch_ends_gives_its_rows() {
    let (mut nodes, reader, _) = reader_in_us("5min").await;
    // Much longer than the pause between two attempts, so that one is nearly always running.
    let long = "SELECT count(DISTINCT md5(n::text)) FROM t, generate_series(1, 200000) n";
    assert_eq!(value(&reader, long).await, "200000");
    [1, 2].into_iter().for_each(|id| nodes.kill(id));
    let is_cut_off = async || {
        let is_logged = nodes.running[&3].log().contains(CUT_OFF);
        assert_eq!(value(&reader, long).await, "200000");
        is_logged.then_some(())
    };
    comes("the end of the epoch", is_cut_off).await;
}

#[tokio::test]
async fn a_gateway_without_a_leader_stops_when_its_snapshot_is_too_old() {
    let (mut nodes, reader, _) = reader_in_us("20s").await;
    [1, 2].into_iter().for_each(|id| nodes.kill(id));
    read_until_cut_off(&nodes, &reader).await;
    let failed = comes("the end of the snapshot", async || reader.simple_query(READ).await.err()).await;
    assert_eq!(code(&failed), "57P01");
    comes("a refused login", async || stale_client(&nodes, "5min").await.err()).await;
}
