//! A directory that has lost its data is never taken for a new one.

use super::harness::{Server, run, start_words, value};
use std::path::Path;
use storage::engine::hybrid::{HybridEngine, HybridOptions};
use storage::engine::{Engine as _, ReadMode, Space, WriteBatch};

/// The options of a standalone node, and of the first node of a cluster.
const KINDS: [&[&str]; 2] = [&["--insecure"], &["--insecure", "--rpc-addr", "127.0.0.1:0"]];

/// The second start shows that the first has not created anything.
async fn assert_refused(damage: impl Fn(&Path), message: &str) {
    for options in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let server = Server::start(dir.path(), options);
        value(&server.client().await, "CREATE TABLE t ()").await;
        server.stop();
        damage(dir.path());
        let words =
            [&start_words(options)[..], options, &["--data-dir", dir.path().to_str().unwrap()]].concat();
        for _ in 0..2 {
            let refusal = run(&words).unwrap_err();
            assert!(refusal.contains(message), "{refusal}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_its_log_and_engine_does_not_start() {
    let damage = |dir: &Path| {
        for name in ["log", "lsm"] {
            std::fs::remove_dir_all(dir.join(name)).unwrap();
        }
    };
    assert_refused(damage, "its raft log is missing").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_its_catalog_creates_no_new_one() {
    let damage = |dir: &Path| {
        let engine = HybridEngine::open(dir, &HybridOptions::within(64 << 20)).unwrap();
        let mut batch = WriteBatch::new();
        batch.delete_range(Space::Data, &[storage::key::TABLE_BYTE], &cluster::keys::user_tables().lo);
        engine.apply_unlogged(&batch, ReadMode::Block).unwrap();
        engine.checkpoint().unwrap();
    };
    assert_refused(damage, "its catalog is missing").await;
}
