//! A node's port is guarded by that node's rules, whoever leads. One file verifies all nodes, and any of them can reset access.

use super::nodes::Nodes;
use crate::process::access::{system_user, who};
use crate::process::harness::{Server, code, comes, connect, run, value};
use std::fs;

const SECURE: &[&str] =
    &["--password", "first", "--join-token", "0123456789abcdef", "--tls-hosts", "db.example.com"];

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_are_those_of_the_client_s_node_before_and_after_a_failover() {
    let mut nodes = Nodes::new(SECURE);
    (1..=2).for_each(|id| nodes.start(id));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("hba");
    fs::write(&file, "host all +staff all trust\nlocal all all peer").unwrap();
    let words = nodes.words();
    let words = words.iter().map(String::as_str).chain([
        "--hba-file",
        file.to_str().unwrap(),
        "--socket-dir",
        dir.path().to_str().unwrap(),
    ]);
    let guarded = Server::start(&nodes.dir(3), &words.collect::<Vec<_>>());
    nodes.running.insert(3, guarded);
    nodes.have_voters(&[1, 2, 3]).await;
    assert_eq!(nodes.leader().await, 1);
    let admin = connect(nodes.running[&2].login().password("first")).await.unwrap();
    value(&admin, "CREATE ROLE staff; CREATE USER ann IN ROLE staff").await;
    let check = |nodes: &Nodes| {
        assert!(who(&nodes.running[&3], "password=first").starts_with("no pg_hba.conf entry"));
        assert!(who(&nodes.running[&2], "user=ann password=x").starts_with("password authentication failed"));
    };
    check(&nodes);
    let ann = connect(nodes.running[&3].login().user("ann")).await.unwrap();
    assert_eq!(value(&ann, "SELECT current_user").await, "ann");
    let (me, mut at_socket) = (system_user(), tokio_postgres::Config::new());
    drop(admin.batch_execute(&format!("CREATE USER \"{me}\"")).await);
    at_socket.host_path(dir.path()).port(nodes.running[&3].sql.port()).dbname("postgres");
    assert_eq!(code(&connect(at_socket.user("ann")).await.unwrap_err()), "28000");
    let local = connect(at_socket.user(&me)).await.unwrap();
    value(&local, "SET tcp_keepalives_idle = 7").await;

    fs::write(&file, "host all nobody all trust").unwrap();
    value(&admin, "SELECT pg_reload_conf()").await;
    let is_out = |nodes: &Nodes| who(&nodes.running[&3], "user=ann").starts_with("no pg_hba.conf entry");
    comes("the new rules", async || is_out(&nodes).then_some(())).await;
    nodes.running.remove(&1).unwrap().stop();
    assert_eq!(value(&ann, "SELECT current_user").await, "ann", "a session outlives a reload");
    assert_eq!(value(&local, "SELECT current_user").await, me);
    assert!(is_out(&nodes));
    check(&nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_file_verifies_all_nodes_until_its_authority_is_replaced() {
    let (mut nodes, client) = (Nodes::new(SECURE), tempfile::tempdir().unwrap());
    let copy = |nodes: &Nodes, id: u64, name: &str| {
        fs::copy(nodes.dir(id).join("certs/server.crt"), client.path().join(name)).unwrap()
    };
    let verified = |nodes: &Nodes, name: &str| {
        let file = client.path().join(name);
        let words = format!(
            "password=first channel_binding=require sslmode=verify-full sslrootcert={}",
            file.display()
        );
        let words = words + " host=db.example.com hostaddr=127.0.0.1";
        nodes.running.values().filter(|node| who(node, &words) == "postgres").count()
    };
    let rotate = |nodes: &Nodes, option: &str| {
        run(&["cluster", "rotate", option, "--data-dir", nodes.dir(1).to_str().unwrap()]).unwrap()
    };
    Server::start(&nodes.dir(1), &["--password", "first"]).stop();
    copy(&nodes, 1, "old");
    (1..=2).for_each(|id| nodes.start(id));
    nodes.have_voters(&[1]).await;
    rotate(&nodes, "--keep-token");
    assert!(rotate(&nodes, "--sql-authority").contains("paused after step trust"));
    nodes.start(3);
    nodes.have_voters(&[1, 2, 3]).await;
    copy(&nodes, 3, "both");
    assert_eq!([verified(&nodes, "old"), verified(&nodes, "both")], [3, 3]);

    rotate(&nodes, "--resume");
    copy(&nodes, 2, "new");
    assert_eq!([verified(&nodes, "old"), verified(&nodes, "both")], [0, 3]);
    nodes.running.remove(&1).unwrap().stop();
    nodes.leader().await;
    assert_eq!(verified(&nodes, "new"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_resets_access_through_its_leader() {
    let mut nodes = Nodes::new(SECURE);
    (1..=2).for_each(|id| nodes.start(id));
    nodes.have_voters(&[1]).await;
    nodes.running.remove(&2).unwrap().stop();
    run(&["reset-access", "--data-dir", nodes.dir(2).to_str().unwrap()]).unwrap();
    nodes.start(2);
    let file = nodes.dir(2).join("postgres-password");
    let password = comes("the password", async || fs::read_to_string(&file).ok()).await;
    assert_eq!(who(&nodes.running[&1], &format!("password={password}")), "postgres");
    assert!(who(&nodes.running[&1], "password=first").starts_with("password authentication failed"));
}
