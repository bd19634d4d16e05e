//! What a node serves without a login: its status, its metric history and the console's files.

use super::{Node, POLL_INTERVAL, body, outcome, send};
use crate::support;
use serde_json::{Value, json};
use std::fs;

/// The time and value of the first sample of the process's memory.
async fn first_sample(node: &Node) -> Option<(Value, f64)> {
    let history = body(send(node.get("/api/v1/history?seconds=1800")).await).await;
    let values = history["series"]["memory_bytes"].as_array().unwrap().iter().enumerate();
    values.filter_map(|(at, value)| Some((history["times"][at].clone(), value.as_f64()?))).next()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_survives_a_restart() {
    let node = Node::insecure().await;
    let status = body(send(node.get("/api/v1/status")).await).await;
    assert_eq!(status, json!({ "node": 1, "leader": 1, "ready": true, "runs_sessions": true }));
    for bad in ["seconds=0", "seconds=-1", "seconds=2592001", "seconds=x", "minutes=1"] {
        assert_eq!(outcome(node.get(&format!("/api/v1/history?{bad}"))).await, "400 08P01");
    }
    while first_sample(&node).await.is_none() {
        tokio::time::sleep(POLL_INTERVAL * 10).await;
    }
    let before = first_sample(&node).await;
    node.server.shutdown().await.unwrap();
    let node = Node { server: support::start(support::options(&node.dir.path().join("data"))).await, ..node };
    assert_eq!(first_sample(&node).await, before);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_gets_a_new_nonce_and_only_assets_are_served() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("assets")).unwrap();
    for (name, text) in [("index.html", "CSP_NONCE"), ("assets/a.js.gz", "packed"), ("private", "")] {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let node = Node::start(|options| options.console_dir = Some(dir.path().to_owned())).await;
    let page = send(node.get("/")).await;
    let policy = page.headers()["content-security-policy"].to_str().unwrap().to_owned();
    let nonce = page.text().await.unwrap();
    assert!(
        policy.contains(&format!("'nonce-{nonce}'")) && policy.contains("script-src 'self';"),
        "{policy}"
    );
    assert_ne!(send(node.get("/")).await.text().await.unwrap(), nonce);

    let script = send(node.get("/assets/a.js")).await;
    assert_eq!(script.headers()["content-encoding"], "gzip");
    assert_eq!(script.headers()["content-type"], "text/javascript; charset=utf-8");
    for path in ["/private", "/assets/..%2Fprivate", "/assets/b.js"] {
        assert_eq!(outcome(node.get(path)).await, "404", "{path}");
    }
    node.stop().await;
}
