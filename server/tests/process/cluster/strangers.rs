//! A node that does not belong is rejected with one line, and the others continue.

use super::nodes::{INSECURE, Nodes, rpc};
use crate::process::backups::schedule;
use crate::process::harness::{Server, binary, code, comes, connect, run, value};
use std::io::Write;
use std::path::Path;
use std::process::Command;

const TOKEN: &str = "a token that is long enough";

/// The last line of a node that does not start, or does not stay.
fn rejection(dir: &Path, words: &[impl AsRef<str>]) -> String {
    let own =
        ["start", "--sql-addr=127.0.0.1:0", "--http-addr=127.0.0.1:0", "--data-dir", dir.to_str().unwrap()];
    run(&own.into_iter().chain(words.iter().map(AsRef::as_ref)).collect::<Vec<_>>()).unwrap_err()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secure_cluster_takes_who_knows_its_token() {
    let nodes = Nodes::three(&["--join-token", TOKEN]).await;
    let (address, empty) = (rpc(&nodes.running[&2]), nodes.dir(9));
    let join =
        |more: &[&str]| rejection(&empty, &[&["--rpc-addr=127.0.0.1:0", "--join", &address], more].concat());
    assert!(
        join(&["--join-token", "another token that is long enough"])
            .contains("the join token is wrong or missing")
    );
    assert!(join(&[]).contains("the join token is wrong or missing"));
    assert!(join(&["--insecure"]).contains("one of the two runs with --insecure"));
    assert!(run(&["node", "drain", "1", "--host", &address]).unwrap_err().contains("join token"));
    assert!(
        run(&["cluster", "status", "--host", &address, "--join-token", TOKEN])
            .unwrap()
            .contains("3 live, 1 more may fail")
    );
    for garbage in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        b"PHANTOM\x09\x01\0\0\0\0\0\0\0\0",
        b"PHANTOM\x02\x01\0\0\0\0\0\0\0\0\xff\xff\xff\xff\xff",
    ] {
        std::net::TcpStream::connect(&address).unwrap().write_all(garbage).unwrap();
    }
    let password = std::fs::read_to_string(nodes.dir(1).join("postgres-password")).unwrap();
    for node in nodes.running.values() {
        assert!(connect(node.login().password("wrong")).await.is_err());
        assert_eq!(
            value(
                &connect(node.login().password(password.trim())).await.unwrap(),
                "SELECT count(*) FROM pg_nodes"
            )
            .await,
            "3"
        );
        // Bound to the certificate of the node that the client sees, whichever checks the password.
        let login = format!(
            "host=127.0.0.1 port={} user=postgres sslmode=require channel_binding=require",
            node.sql.port()
        );
        let psql = Command::new("psql")
            .env("PGPASSWORD", password.trim())
            .args([&login, "-XAtc", "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"])
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&psql.stdout), "t\n", "{}", String::from_utf8_lossy(&psql.stderr));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_with_a_key_keeps_out_keyless_nodes_and_plain_backups() {
    let (mut nodes, workspace) = (Nodes::new(INSECURE), tempfile::tempdir().unwrap());
    let [keys, early, late] =
        ["keys", "early", "late"].map(|name| workspace.path().join(name).display().to_string());
    std::fs::write(&keys, "5a".repeat(32)).unwrap();
    nodes.start(1);
    let client = nodes.client(1).await;
    schedule(&client, &early).await;
    nodes.start_with(2, &["--encryption-key-file", &keys]);
    let refusal = rejection(&nodes.dir(3), &nodes.words());
    assert!(refusal.contains("the cluster is encrypted"), "{refusal}");
    nodes.start_with(3, &["--encryption-key-file", &keys]);

    let error = "INSERT INTO t DEFAULT VALUES; SELECT error FROM pg_backup_schedules";
    value(&client, "CREATE TABLE t ()").await;
    comes("the refusal", async || value(&client, error).await.contains("passphrase_file").then_some(()))
        .await;
    for statement in ["BACKUP CLUSTER", "CREATE BACKUP SCHEDULE plain"] {
        let refused = client.batch_execute(&format!("{statement} TO '{late}'")).await.unwrap_err();
        assert_eq!(code(&refused), "22023");
        assert!(!Path::new(&late).exists());
    }
    let doctor = Command::new(binary()).args(["doctor", &nodes.url("postgres", &[1])]).output().unwrap();
    assert!(String::from_utf8_lossy(&doctor.stdout).contains("node 1 has no master key"), "{doctor:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_and_another_database_stay_out() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, node, _] = nodes.parts().await;
    let announced = async |nodes: &Nodes| {
        let is = async || {
            std::fs::read_to_string(nodes.dir(node).join("NODE"))
                .unwrap()
                .contains("\"is_announced\": true")
                .then_some(())
        };
        comes("its announcement", is).await;
    };
    announced(&nodes).await;
    nodes.kill(node);
    assert!(Command::new("cp").arg("-a").arg(nodes.dir(node)).arg(nodes.dir(8)).status().unwrap().success());
    nodes.start(node);
    announced(&nodes).await;
    nodes.have_voters(&[1, 2, 3]).await;
    nodes.kill(node);
    for _ in 0..2 {
        assert!(
            rejection(&nodes.dir(8), &nodes.words()).contains(&format!("an older copy of node {node}'s"))
        );
    }
    Server::start(&nodes.dir(9), INSECURE).stop();
    assert!(rejection(&nodes.dir(9), &nodes.words()).contains("holds a database of its own"));

    // The first node of another cluster stays what it is, whomever it is instructed to join.
    Server::start(&nodes.dir(9), &["--insecure", "--rpc-addr=127.0.0.1:0"]).stop();
    let words = nodes.words();
    let other = Server::start(&nodes.dir(9), &words.iter().map(String::as_str).collect::<Vec<_>>());
    comes("its line", async || other.log().contains("which is another one").then_some(())).await;
    assert_eq!(value(&other.client().await, "SELECT count(*) FROM pg_nodes").await, "1");
    assert_eq!(nodes.value(leader, "SELECT count(*) FROM pg_nodes").await, "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_node_that_has_lost_its_disk_begins_no_second_cluster() {
    let mut nodes = Nodes::three(INSECURE).await;
    let address = rpc(&nodes.running[&1]);
    nodes.kill(1);
    nodes.leader().await;
    let rejected = rejection(&nodes.dir(9), &["--insecure", "--rpc-addr", &address]);
    assert!(rejected.contains("expects a node at this address"), "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_ends_rather_than_lose_commits_that_a_restored_one_has_forgotten() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, restored, away] = nodes.parts().await;
    nodes.value(leader, "CREATE TABLE t (k int)").await;
    nodes.running[&restored].signal(libc::SIGSTOP);
    assert!(
        Command::new("cp").arg("-a").arg(nodes.dir(restored)).arg(nodes.dir(8)).status().unwrap().success()
    );
    nodes.running[&restored].signal(libc::SIGCONT);
    nodes.kill(away);
    for _ in 0..5 {
        nodes.value(leader, "INSERT INTO t VALUES (1)").await;
    }
    nodes.kill(leader);
    nodes.kill(restored);
    std::fs::remove_dir_all(nodes.dir(restored)).unwrap();
    std::fs::rename(nodes.dir(8), nodes.dir(restored)).unwrap();
    nodes.start(restored);
    nodes.start(away);
    nodes.leader().await;
    let rejected = rejection(&nodes.dir(leader), &nodes.words());
    assert!(rejected.contains("has commits that its cluster has lost"), "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_restarts_with_a_wrong_address_reports_it() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [leader, a, _] = nodes.parts().await;
    nodes.kill(a);
    let wrong = nodes.running[&leader].http.to_string();
    let words = nodes.words();
    let words: Vec<_> = words.iter().map(String::as_str).chain(["--advertise-addr", &wrong]).collect();
    let mistyped = Server::start(&nodes.dir(a), &words);
    let line = format!("at {wrong:?} (--advertise-addr)");
    comes("the warning", async || mistyped.log().contains(&line).then_some(())).await;
    assert_eq!(
        nodes.value(leader, &format!("SELECT count(*) FROM pg_nodes WHERE address = '{wrong}'")).await,
        "0"
    );
}
