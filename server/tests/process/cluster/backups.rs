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

/// Each node has its own working directory, to which `/proc/self/cwd` leads.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn a_location_or_passphrase_that_is_not_shared_is_refused_or_reported() {
    use crate::process::harness::{binary, comes};
    use std::fs;
    use std::process::Command;

    let (mut nodes, machines) = (Nodes::new(&["--insecure"]), tempfile::tempdir().unwrap());
    let start = |nodes: &mut Nodes, id: u64| {
        let (home, mut command, words) =
            (machines.path().join(id.to_string()), Command::new(binary()), nodes.words());
        fs::create_dir_all(home.join("backups")).unwrap();
        fs::write(home.join("passphrase"), id.to_string()).unwrap();
        command.current_dir(home);
        let server =
            Server::start_by(command, &nodes.dir(id), &Vec::from_iter(words.iter().map(String::as_str)));
        nodes.running.insert(id, server);
    };
    start(&mut nodes, 1);
    let client = nodes.client(1).await;
    schedule(&client, "/proc/self/cwd/early").await;
    start(&mut nodes, 2);
    let error = async || value(&client, "SELECT error FROM pg_backup_schedules").await;
    comes("the report", async || error().await.contains("node 2 cannot use the location").then_some(()))
        .await;

    let shared = format!(
        "'{}/shared' WITH (passphrase_file = '/proc/self/cwd/passphrase')",
        machines.path().display()
    );
    for (to, why) in
        [("'/proc/self/cwd/backups'", "it does not see"), (shared.as_str(), "passphrase file differs")]
    {
        let refused =
            client.batch_execute(&format!("CREATE BACKUP SCHEDULE late TO {to}")).await.unwrap_err();
        assert!(refused.as_db_error().unwrap().message().contains(why), "{refused:?}");
    }
    assert_eq!(fs::read_dir(machines.path().join("1/backups")).unwrap().count(), 0);
    std::os::unix::fs::symlink(machines.path().join("1/early"), machines.path().join("2/early")).unwrap();
    comes("the end of the report", async || error().await.is_empty().then_some(())).await;
}
