//! Membership changes: the steps of docs/operating/cluster-operations.md.

use super::nodes::{INSECURE, Nodes};
use crate::process::harness::{Server, binary, comes, run, value};
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_database_grows_into_a_cluster_and_leaves_its_first_node() {
    let mut nodes = Nodes::new(INSECURE);
    let alone = Server::start(&nodes.dir(1), INSECURE);
    value(&alone.client().await, "CREATE TABLE t AS SELECT generate_series(1, 1000) AS k").await;
    alone.stop();
    (1..=3).for_each(|id| nodes.start(id));
    nodes.have_voters(&[1, 2, 3]).await;
    assert!(nodes.admin(2, &["decommission", "1"]).unwrap_err().contains("fewer than 3 nodes would be left"));
    assert!(nodes.admin(2, &["drain", "9"]).unwrap_err().contains("node 9 is not a member"));
    nodes.start(4);
    assert_eq!(nodes.admin(1, &["decommission", "1"]).unwrap(), "node 1 is removed\n");
    let mut removed = nodes.running.remove(&1).unwrap();
    assert!(!removed.ends().success());
    assert!(removed.log().contains("node 1 has been removed from its cluster"), "{}", removed.log());
    nodes.have_voters(&[2, 3, 4]).await;
    assert_eq!(nodes.value(4, "SELECT sum(k) FROM t").await, "500500");
    assert!(nodes.start_alone(1).unwrap_err().contains("is a member of a cluster"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_superuser_changes_members_through_the_sql_port() {
    let nodes = Nodes::three(INSECURE).await;
    let [leader, other, _] = nodes.parts().await;
    nodes.value(leader, "CREATE USER ann").await;
    let (id, ann) = (leader.to_string(), nodes.url("ann", &[other]));
    let answer = comes("a yes", async || run(&["node", "can-stop", &id, &ann]).ok()).await;
    assert_eq!(answer, format!("node {id} can stop\n"));
    for words in [
        "node drain 1",
        "node recommission 1",
        "node decommission 1",
        "node decommission 1 --allow-fewer",
        "cluster recover --lost-nodes=1",
    ] {
        let refusal = run(&Vec::from_iter(words.split(' ').chain([ann.as_str()]))).unwrap_err();
        assert!(refusal.ends_with("log in as a superuser"), "{words}: {refusal}");
    }

    // The contacted node is the one that is drained, and then the one that leaves.
    let url = nodes.url("postgres", &[leader, other]);
    assert!(run(&["node", "drain", "9", &url]).unwrap_err().contains("node 9 is not a member"));
    assert!(run(&["node", "drain", &id, &url]).unwrap().contains(&format!("node {id} is drained")));
    assert_ne!(nodes.leader().await, leader);
    let mut command = Command::new(binary());
    command.args(["node", "recommission", &id]).current_dir(nodes.dir(other));
    command.envs([("PGHOST", "127.0.0.1"), ("PGUSER", "postgres"), ("PGDATABASE", "postgres")]);
    let output = command.env("PGPORT", nodes.running[&other].sql.port().to_string()).output().unwrap();
    assert_eq!(output.stdout, format!("node {id} is active\n").into_bytes(), "{output:?}");
    assert!(run(&["node", "decommission", &id, &url]).unwrap_err().contains("fewer than 3 nodes"));
    let printed = run(&["node", "decommission", &id, "--allow-fewer", &url]).unwrap();
    assert!(printed.ends_with(&format!("node {id} is removed\n")), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spare_node_gets_the_vote_of_a_dead_one() {
    let mut nodes = Nodes::three(&["--insecure", "--replace-after", "2s"]).await;
    nodes.start(4);
    nodes.value(4, "CREATE TABLE t AS SELECT 5").await;
    nodes.kill(1);
    nodes.have_voters(&[2, 3, 4]).await;
    nodes.kill(2);
    assert_eq!(nodes.value(3, "INSERT INTO t VALUES (6); SELECT count(*) FROM t").await, "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_directory_of_a_new_cluster_gets_the_current_format() {
    let nodes = Nodes::three(INSECURE).await;
    let format_of = |id| std::fs::read_to_string(nodes.dir(id).join("STORE")).unwrap();
    while (1..=3).any(|id| format_of(id) != "phantomdb-store 3\n") {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_node_is_recovered_and_grows_again() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, last] = nodes.parts().await;
    nodes.kill(a);
    // This one has it, and may not have heard that it is committed.
    nodes.value(leader, "CREATE TABLE t AS SELECT 5").await;
    nodes.kill(leader);
    let dir = nodes.dir(last).to_str().unwrap().to_owned();
    assert!(run(&["recover", "--data-dir", &dir]).unwrap_err().contains("in use"));
    nodes.kill(last);
    let report = run(&["recover", "--data-dir", &dir]).unwrap();
    assert!(report.contains("of the voters 1, 2, 3") && report.contains("Nothing was changed"), "{report}");
    run(&["recover", "--data-dir", &dir, "--accept-data-loss"]).unwrap();
    [last, 4, 5].into_iter().for_each(|id| nodes.start(id));
    nodes.have_voters(&[last, 4, 5]).await;
    nodes.kill(last);
    assert_eq!(nodes.value(5, "TABLE t").await, "5");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_spare_that_a_leaving_voter_waits_for_stays() {
    let mut nodes = Nodes::three(INSECURE).await;
    nodes.start(4);
    nodes.kill(4);
    let dir = nodes.dir(1);
    let mut waits =
        Command::new(binary()).args(["node", "decommission", "3", "--data-dir"]).arg(dir).spawn().unwrap();
    let state = "SELECT state FROM pg_nodes WHERE id = 3";
    comes("the request", async || (nodes.value(1, state).await != "active").then_some(())).await;
    waits.kill().unwrap();
    waits.wait().unwrap();
    assert!(nodes.admin(1, &["decommission", "4"]).unwrap_err().contains("fewer than 3 nodes would be left"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_recovered_by_mistake_leaves_the_others_alone() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, mistaken, other] = nodes.parts().await;
    nodes.value(leader, "CREATE TABLE t AS SELECT 1").await;
    nodes.kill(mistaken);
    run(&["recover", "--data-dir", nodes.dir(mistaken).to_str().unwrap(), "--accept-data-loss"]).unwrap();
    nodes.start(mistaken);
    assert_eq!(nodes.value(mistaken, "SELECT count(*) FROM pg_nodes WHERE state = 'active'").await, "1");
    // A starting node checks its membership with all known peers.
    nodes.kill(other);
    nodes.start(other);
    assert_eq!(nodes.value(other, "INSERT INTO t VALUES (2); SELECT count(*) FROM t").await, "2");
    assert_eq!(nodes.value(leader, "SELECT count(*) FROM pg_nodes WHERE state = 'active'").await, "3");
}
