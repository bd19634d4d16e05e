//! The statements that wait for the end of a rolling upgrade (`cluster::format`).

use crate::support::{Client, comes, options, sessions};
use cluster::driver::Network;
use cluster::limits::REPLACE_AFTER;
use cluster::proto::placement::{Request, Response};
use cluster::remote::Fetch;
use cluster::snapshot::{Export, Inbox};
use cluster::transport::{Frame, Full, HeartbeatMessage, Transport};
use cluster::{Format, Node, NodeId, NodeOptions, SystemEnv};
use sql::shared::SingleNode;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::engine::mem::MemEngine;
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

/// The network of a cluster's only member. Unlike the real one, it never raises the format.
struct Idle;

impl Transport for Idle {
    fn heartbeat(&self, _: NodeId, _: HeartbeatMessage) {}

    fn send(&self, _: NodeId, _: Vec<Frame>) -> Result<(), Full> {
        Ok(())
    }

    fn send_snapshot(&self, _: NodeId, _: Export) {}

    fn fetch(&self, _: Fetch) {}

    fn read(&self, _: NodeId, _: &Request) -> Option<Response> {
        None
    }

    fn wait(&self, _: Duration) -> bool {
        false
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_what_the_previous_release_cannot_read_waits_for_the_format() {
    let disk = Arc::new(SimVfs::new(1));
    let log = RaftLog::open(disk.clone(), Path::new("/log"), LogOptions::default()).unwrap();
    let (transport, inbox) = (Arc::new(Idle), Inbox { vfs: disk, dir: "/inbox".into() });
    let network =
        Some(Network { transport, inbox, replace_after: REPLACE_AFTER, timeouts: Default::default() });
    let (engine, env) = (Arc::new(MemEngine::new().into()), Arc::new(SystemEnv::default()));
    let member = Node::start(NodeOptions { network, ..NodeOptions::default() }, engine, log, env).unwrap();
    comes("the lease", || {
        member.liveness().tick();
        member.leader().is_some()
    })
    .await;
    let db = TxnDb::new(member.leader().unwrap(), Limits::default()).unwrap();
    assert!(db.format() < Format::CURRENT);
    let node = sql::start(db, options(Arc::new(SingleNode))).await.unwrap();

    let mut client = Client::with(&node, &sessions(), "postgres", &[("phantom.postgres_version", "18")]);
    client.rows("CREATE TABLE t (r int4range, v text, EXCLUDE USING gist (r WITH &&))").await;
    client.rows("INSERT INTO t VALUES ('[1,2)', repeat('x', 100000)); SELECT pg_commit_mark('a')").await;
    for refused in [
        "CREATE TABLE u (a int, b int GENERATED ALWAYS AS (a) VIRTUAL)",
        "ALTER TABLE t ADD n int GENERATED ALWAYS AS (length(v)) VIRTUAL",
        "BEGIN; INSERT INTO t VALUES ('[2,3)'); PREPARE TRANSACTION 'p'",
    ] {
        assert_eq!(client.error(refused).await, "55000", "{refused}");
    }
    assert_eq!(client.rows("SELECT count(*) FROM t").await, "1");
}
