//! The page for Prometheus follows what the server does.

use super::harness::{Server, value};

fn sample(page: &str, name: &str) -> f64 {
    let text = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    text.unwrap_or_else(|| panic!("no {name} in {page}")).parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_sample_has_a_type_under_its_own_name() {
    let (server, _dir) = Server::insecure();
    let response = server.page("/metrics");
    let (head, page) = response.split_once("\r\n\r\n").unwrap();
    assert!(head.contains("content-type: text/plain; version=0.0.4"), "{head}");
    let mut typed = ("", "");
    for line in page.lines().filter(|line| !line.starts_with("# HELP ")) {
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            typed = rest.split_once(' ').unwrap();
            assert_eq!(typed.0.ends_with("_total"), typed.1 == "counter", "{line}");
            continue;
        }
        let endings: &[&str] = if typed.1 == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        let name = line.split([' ', '{']).next().unwrap();
        assert!(name.strip_prefix(typed.0).is_some_and(|ending| endings.contains(&ending)), "{line}");
    }
    server.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_clients_and_files_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--insecure", "--max-connections", "50"]);
    let mut clients = vec![server.client().await];
    value(&clients[0], "CREATE TABLE t (k int)").await;
    let before = server.page("/metrics");
    for _ in 0..20 {
        let client = server.client().await;
        value(&client, "INSERT INTO t VALUES (1)").await;
        clients.push(client);
    }
    let after = server.page("/metrics");
    let grown = |name: &str| sample(&after, name) - sample(&before, name);
    for histogram in [
        "phantomdb_sql_statement_duration_seconds",
        "phantomdb_txn_commit_duration_seconds",
        "phantomdb_log_sync_duration_seconds",
    ] {
        assert!(grown(&format!("{histogram}_count")) >= 20.0, "{after}");
        assert!(grown(&format!("{histogram}_sum")) > 0.0, "{after}");
        for bound in cluster::latency::BOUNDS {
            assert!(grown(&format!("{histogram}_bucket{{le=\"{}\"}}", bound.as_secs_f64())) >= 0.0);
        }
    }
    assert_eq!(sample(&after, "phantomdb_connections"), 21.0);
    assert_eq!(sample(&after, "phantomdb_connections_limit"), 50.0);
    assert!(grown("phantomdb_open_files") >= 15.0, "the engine may close a few");
    assert!(sample(&after, "phantomdb_open_files") < sample(&after, "phantomdb_open_files_limit"));
    assert_eq!(sample(&after, "phantomdb_memory_budget_bytes"), f64::from(256 << 20));
    assert!(sample(&after, "phantomdb_memory_resident_bytes") > 1e6);

    let df =
        std::process::Command::new("df").args(["-B1", "--output=size"]).arg(dir.path()).output().unwrap();
    let size: f64 = String::from_utf8(df.stdout).unwrap().lines().last().unwrap().trim().parse().unwrap();
    assert_eq!(sample(&after, "phantomdb_disk_total_bytes"), size);
    assert!((1.0..size).contains(&sample(&after, "phantomdb_disk_free_bytes")));
    server.stop();
}
