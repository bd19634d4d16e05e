//! A node in memory, with its log on a simulated disk.

use sql::node::{SqlNode, SqlOptions};
use std::path::Path;
use std::sync::Arc;
use storage::engine::AnyEngine;
use storage::engine::mem::MemEngine;
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Limits, Participant, TxnDb};

pub(crate) async fn start(disk: SimVfs) -> Arc<SqlNode> {
    let limits = Limits::default();
    let participant = Participant::new(&limits);
    let small = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
    let log = RaftLog::open(Arc::new(disk), Path::new("/log"), small).unwrap();
    let engine = Arc::new(AnyEngine::from(MemEngine::new()));
    let env = Arc::new(cluster::SystemEnv::default());
    let options = cluster::NodeOptions::default();
    let cluster = cluster::Node::start(options, engine, log, participant.clone(), env).unwrap();
    let db = TxnDb::new(cluster, participant, limits).unwrap();
    let options = SqlOptions { memory_bytes: 1 << 30, limit_bytes: 2 << 30, requirements: Arc::new(()) };
    sql::start(db, options).await.unwrap()
}
