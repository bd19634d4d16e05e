//! Stopped clusters of four nodes from each release that has clusters (`clusters/make.sh`), and their backups.

use super::{assert_results, restored, results_of, unpack};
use crate::support::{self, options};
use launcher::harness::{Server, comes, connect};
use std::fs;
use std::path::Path;
use tokio_postgres::{Client, Config};

/// Starts the nodes with new ports, which each learns from the ones before it.
fn start_all(fixture: &Path) -> Vec<Server> {
    let (mut nodes, mut addresses) = (vec![], vec![]);
    for id in 1..=4 {
        let words = ["--insecure", "--rpc-addr", "127.0.0.1:0", "--join", &addresses.join(",")];
        let node = Server::start(&fixture.join(id.to_string()), &words);
        addresses
            .push(node.status_block.lines().find_map(|line| line.split_once(", rpc ")).unwrap().1.to_owned());
        nodes.push(node);
    }
    nodes
}

async fn session(mut login: Config, database: &str) -> Client {
    login.dbname(database);
    let client = comes("a session", async || connect(&login).await.ok()).await;
    client.batch_execute("set phantom.executor = auto").await.unwrap();
    client
}

/// Checks the objects of the first release in `postgres`, and those that came later in `later`.
async fn assert_whole(fixture: &Path, postgres: &Client, later: &Client) {
    assert_results("d27c04f", postgres).await;
    let results = results_of(fixture.join("queries.sql").to_str().unwrap(), later).await;
    assert_eq!(results, fs::read_to_string(fixture.join("expected")).unwrap());
}

async fn assert_opens_whole(commit: &str) {
    let dir = tempfile::tempdir().unwrap();
    let fixture = dir.path();
    unpack(&format!("clusters/{commit}"), fixture);

    let nodes = start_all(fixture);
    let (postgres, later) =
        (session(nodes[1].login(), "postgres").await, session(nodes[3].login(), "later").await);
    assert_whole(fixture, &postgres, &later).await;
    let has_risen = async || nodes.iter().any(|node| node.log().contains("format has risen")).then_some(());
    comes("the current format", has_risen).await;
    drop(nodes);

    let server = support::start(options(&restored(fixture, None).await)).await;
    let (postgres, later) = (support::connect(&server).await, support::connect_to(&server, "later").await);
    postgres.batch_execute("set phantom.executor = auto").await.unwrap();
    assert_whole(fixture, &postgres, &later).await;
    drop((postgres, later));
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_a1e1434e_opens_whole() {
    assert_opens_whole("a1e1434e").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_6a8c1f2f_opens_whole() {
    assert_opens_whole("6a8c1f2f").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_0b71ab0_opens_whole() {
    assert_opens_whole("0b71ab0").await;
}
