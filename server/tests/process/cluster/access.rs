//! A node's port is guarded by that node's rules, whoever leads.

use super::nodes::Nodes;
use crate::process::access::{system_user, who};
use crate::process::harness::{Server, code, comes, connect, value};

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_are_those_of_the_client_s_node_before_and_after_a_failover() {
    let mut nodes = Nodes::new(&["--password", "first", "--join-token", "0123456789abcdef"]);
    (1..=2).for_each(|id| nodes.start(id));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("hba");
    std::fs::write(&file, "host all +staff all trust\nlocal all all peer").unwrap();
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

    std::fs::write(&file, "host all nobody all trust").unwrap();
    nodes.running[&3].signal(libc::SIGHUP);
    let is_out = |nodes: &Nodes| who(&nodes.running[&3], "user=ann").starts_with("no pg_hba.conf entry");
    comes("the new rules", async || is_out(&nodes).then_some(())).await;
    nodes.running.remove(&1).unwrap().stop();
    assert_eq!(value(&ann, "SELECT current_user").await, "ann", "a session outlives a reload");
    assert_eq!(value(&local, "SELECT current_user").await, me);
    assert!(is_out(&nodes));
    check(&nodes);
}
