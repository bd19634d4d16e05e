//! Historical reads on a node whose wall clock is set.

use crate::support::{Client, comes, options, sessions};
use cluster::{Env, Node, NodeOptions, SystemEnv};
use sql::shared::SingleNode;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::time::Duration;
use storage::engine::AnyEngine;
use storage::engine::mem::MemEngine;
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

const HOUR_MILLIS: i64 = 3_600_000;

#[derive(Default)]
struct Settable {
    system: SystemEnv,
    offset_millis: AtomicI64,
}

impl Env for Settable {
    fn mono(&self) -> Duration {
        self.system.mono()
    }

    fn wall_millis(&self) -> u64 {
        self.system.wall_millis().saturating_add_signed(self.offset_millis.load(SeqCst))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_historical_read_across_steps_of_the_clock_is_right_or_refused() {
    let small = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
    let log = RaftLog::open(Arc::new(SimVfs::new(1)), Path::new("/log"), small).unwrap();
    let (env, engine) = (Arc::new(Settable::default()), Arc::new(AnyEngine::from(MemEngine::new())));
    let leader = Node::start(NodeOptions::default(), engine, log, env.clone()).unwrap().leader().unwrap();
    let db = TxnDb::new(leader, Limits::default()).unwrap();
    let node = sql::start(db.clone(), options(Arc::new(SingleNode))).await.unwrap();
    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("CREATE TABLE t AS SELECT 0 AS n").await;

    // The count rises once with each setting of the clock.
    let mut times = vec![];
    for offset in [0, HOUR_MILLIS, -HOUR_MILLIS] {
        env.offset_millis.store(offset, SeqCst);
        client.rows("UPDATE t SET n = n + 1").await;
        let committed = db.clock().max(db.snapshot_ts());
        comes("a later time", || db.clock().millis() > committed.millis() + 4).await;
        times.push(env.wall_millis().cast_signed() - 2);
    }
    let read = |millis: i64| format!("SELECT n FROM t AS OF SYSTEM TIME to_timestamp({millis} / 1000.0)");
    for (count, time) in (1..).zip(&times) {
        assert_eq!(client.rows(&read(*time)).await, format!("{count}"));
    }
    env.offset_millis.store(2 * HOUR_MILLIS, SeqCst);
    let skipped = client.query(&read(times[0] + HOUR_MILLIS / 2)).await.unwrap_err();
    assert!(skipped.message().contains("skipped"), "{skipped:?}");
}
