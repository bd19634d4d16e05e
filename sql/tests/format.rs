//! The statements that wait for the end of a rolling upgrade (`cluster::format`).

use crate::support::{Client, comes, options, sessions};
use cluster::driver::Network;
use cluster::limits::REPLACE_AFTER;
use cluster::members::Profile;
use cluster::net::{self, Host, JoinOptions, Link, Net, Security};
use cluster::snapshot::Inbox;
use cluster::{Format, Node, NodeOptions, SystemEnv};
use sql::shared::SingleNode;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use storage::engine::mem::MemEngine;
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

struct NoClients;

impl Host for NoClients {
    fn client(&self, _: Link) {}

    fn query(&self, _: Link) {}
}

/// Starts a cluster whose only member announces the previous format, and so never raises it further.
async fn member_of_previous_format(dir: &Path) -> Arc<Node> {
    let (port, env) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(SystemEnv::default()));
    let (address, knows) = (port.local_addr().unwrap().to_string(), Format::PREVIOUS.known_names().into());
    let join = JoinOptions {
        dir: dir.to_owned(),
        has_data: false,
        profile: Profile { address, knows, ..Profile::default() },
        join: vec![],
        security: Security::Insecure,
        sql_authority: None,
        env: env.clone(),
    };
    let disk = Arc::new(SimVfs::new(1));
    let log = RaftLog::open(disk.clone(), Path::new("/log"), LogOptions::default()).unwrap();
    let inbox = Inbox { vfs: disk, dir: "/inbox".into() };
    let net = Net::new(net::enter(&join, &port).await.unwrap(), &join, inbox.clone()).unwrap();
    let (transport, timeouts) = (net.clone(), Default::default());
    let network = Some(Network { transport, inbox, replace_after: REPLACE_AFTER, timeouts });
    let engine = Arc::new(MemEngine::new().into());
    let member = Node::start(NodeOptions { network, ..NodeOptions::default() }, engine, log, env).unwrap();
    net.serve(&member, port, Box::new(NoClients));
    member
}

#[tokio::test(flavor = "multi_thread")]
async fn only_what_the_previous_release_cannot_read_waits_for_the_format() {
    let dir = tempfile::tempdir().unwrap();
    let member = member_of_previous_format(dir.path()).await;
    comes("its format", || member.leader().is_some() && member.format() == Format::PREVIOUS).await;
    let db = TxnDb::new(member.leader().unwrap(), Limits::default()).unwrap();
    let node = sql::start(db, options(Arc::new(SingleNode))).await.unwrap();

    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("SET phantom.postgres_version = 18").await;
    client.rows("CREATE TABLE t (r int4range, v text, EXCLUDE USING gist (r WITH &&))").await;
    client.rows("INSERT INTO t VALUES ('[1,2)', repeat('x', 100000)); SELECT pg_commit_mark('a')").await;
    client.rows("CREATE DATABASE letters TEMPLATE template0 LOCALE 'C.UTF-8'").await;
    let mut letters = Client::in_database(&node, &sessions(), "letters", "postgres", &[]);
    letters.rows("CREATE EXTENSION citext").await;
    for refused in
        ["CREATE TABLE p (k citext) PARTITION BY HASH (k)", "CREATE TABLE e (k citext, EXCLUDE (k WITH =))"]
    {
        assert_eq!(letters.error(refused).await, "55000", "{refused}");
    }
    for refused in [
        "CREATE TABLE u (a int, b int GENERATED ALWAYS AS (a) VIRTUAL)",
        "ALTER TABLE t ADD n int GENERATED ALWAYS AS (length(v)) VIRTUAL",
        "BEGIN; INSERT INTO t VALUES ('[2,3)'); PREPARE TRANSACTION 'p'",
    ] {
        assert_eq!(client.error(refused).await, "55000", "{refused}");
    }
    assert_eq!(client.rows("SELECT count(*) FROM t").await, "1");
}
