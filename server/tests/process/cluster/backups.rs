//! A schedule belongs to the cluster, not to its leader.

use super::nodes::Nodes;
use crate::process::backups::{archived, schedule};
use crate::process::harness::{Server, run, value};

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_goes_on_with_the_archive_without_a_gap() {
    let (mut nodes, workspace) = (Nodes::three(&["--insecure"]).await, tempfile::tempdir().unwrap());
    let [leader, follower, _] = nodes.parts().await;
    let [location, data] = ["backups", "data"].map(|name| workspace.path().join(name).display().to_string());
    let client = nodes.client(follower).await;
    schedule(&client, &location).await;
    client.batch_execute("CREATE TABLE t (n int); INSERT INTO t VALUES (1)").await.unwrap();
    nodes.kill(leader);
    nodes.leader().await;
    let client = nodes.client(follower).await;
    client.batch_execute("INSERT INTO t VALUES (20)").await.unwrap();
    archived(&client).await;

    run(&["backup", "verify", &location]).unwrap();
    run(&["restore", "--from", &location, "--data-dir", &data]).unwrap();
    let restored = Server::start(data.as_ref(), &["--insecure"]);
    assert_eq!(value(&restored.client().await, "SELECT sum(n) FROM t").await, "21");
}
