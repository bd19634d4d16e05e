//! The SQL layers of one node share its memory.

use crate::support::{options, store};
use sql::follower::QueryServer;
use sql::resources::HeldBytes;
use sql::shared::SingleNode;
use std::sync::Arc;
use storage::engine::AnyEngine;
use storage::engine::mem::MemEngine;
use storage::vfs::SimVfs;
use txn::{Limits, Replica, TxnDb};

#[tokio::test(flavor = "multi_thread")]
async fn sessions_and_follower_reads_reserve_from_one_pool() {
    // Operators may reserve 512 MiB.
    const BYTES: usize = 300 << 20;
    let options = options(Arc::new(SingleNode));
    let replica = Replica::new(Arc::new(AnyEngine::from(MemEngine::new())), Limits::default());
    let follower = QueryServer::new(replica, options.clone()).node().unwrap();
    let db = TxnDb::new(store(SimVfs::new(1)), Limits::default()).unwrap();
    let node = sql::start(db, options).await.unwrap();
    let (mut of_session, mut of_follower) = (HeldBytes::default(), HeldBytes::default());
    of_session.set(&node.engine, BYTES).unwrap();
    assert_eq!(of_follower.set(&follower.engine, BYTES).unwrap_err().code().code(), "53200");
    drop(of_session);
    of_follower.set(&follower.engine, BYTES).unwrap();
}
