//! The history of several nodes, draining by SQL, and the debug bundle.

use super::nodes::{INSECURE, Nodes};
use crate::process::harness::comes;
use std::io::Read;

const CALLS: &str = "SELECT count(DISTINCT node) || ' ' || sum(calls) FROM pg_statement_history
                     JOIN pg_plans USING (userid, dbid, queryid, planid) WHERE query = 'SELECT $1 AS marker'";

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_a_former_leader_is_shown_while_it_lives() {
    let mut nodes = Nodes::three(INSECURE).await;
    let [first, other, _] = nodes.parts().await;
    nodes.value(other, "SELECT 'a' AS marker").await;
    nodes.value(other, &format!("SELECT pg_drain_node({first})::text")).await;
    comes("another leader", async || (nodes.leader().await != first).then_some(())).await;
    nodes.value(other, "SELECT 'b' AS marker").await;
    assert_eq!(nodes.value(other, CALLS).await, "2 2");
    assert_eq!(nodes.value(other, "SELECT count(DISTINCT node)::text FROM pg_log").await, "3");
    nodes.value(other, &format!("SELECT pg_recommission_node({first})::text")).await;
    assert_eq!(nodes.value(other, "SELECT count(*)::text FROM pg_nodes WHERE state = 'active'").await, "3");

    nodes.kill(first);
    assert_eq!(nodes.value(other, CALLS).await, "1 1");
    let sql = nodes.running[&other].sql;
    let psql = std::process::Command::new("psql")
        .arg(format!("postgres://postgres@{sql}/postgres"))
        .args(["-Xc", CALLS])
        .output();
    let warning = String::from_utf8(psql.unwrap().stderr).unwrap();
    assert!(
        warning.contains(&format!("WARNING:  the history of node {first} is not available")),
        "{warning}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bundle_has_all_parts_and_values_only_on_request() {
    let (nodes, dir) = (Nodes::three(INSECURE).await, tempfile::tempdir().unwrap());
    let client = nodes.client(1).await;
    let setup = "CREATE TABLE people (id int PRIMARY KEY, name text); INSERT INTO people SELECT generate_series(1, 99), 'Confidential';
                 ANALYZE; SET application_name = 'Confidential'";
    client.batch_execute(setup).await.unwrap();
    client.batch_execute("SELECT 'Confidential'::int").await.unwrap_err();
    std::fs::write(dir.path().join("slow.sql"), "DELETE FROM people WHERE id = $1;").unwrap();
    let bundle = |name: &str, options: &[&str]| {
        let url = format!("postgres://postgres@{}/postgres", nodes.running[&2].sql);
        let mut command = std::process::Command::new(crate::process::harness::binary());
        command
            .current_dir(dir.path())
            .args(["debug", "bundle", "--url", &url, "--output", name])
            .args(options);
        assert_eq!(String::from_utf8(command.output().unwrap().stdout).unwrap(), format!("wrote {name}\n"));
        let (mut archive, mut text) =
            (tar::Archive::new(std::fs::File::open(dir.path().join(name)).unwrap()), String::new());
        for entry in archive.entries().unwrap() {
            entry.unwrap().read_to_string(&mut text).unwrap();
        }
        text
    };
    let plain = bundle("plain.tar", &["--statement", "slow.sql"]);
    assert!(
        plain.contains("CREATE UNIQUE INDEX people_pkey")
            && plain.contains(r#""Index Cond": "(people.id = $1)""#)
    );
    assert!(!plain.contains("Confidential"));
    assert!(bundle("values.tar", &["--include-values"]).contains("{Confidential}"));
    assert_eq!(nodes.value(1, "SELECT count(*)::text FROM people").await, "99");
}
