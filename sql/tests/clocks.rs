//! Historical reads and sagas on a node whose wall clock is set.

use crate::support::{Client, comes, options, sessions};
use crate::terms::{begin, end};
use cluster::{Env, Leader, Node, NodeOptions, SystemEnv};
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
    /// Both clocks are this far ahead.
    slept_millis: AtomicI64,
}

impl Env for Settable {
    fn mono(&self) -> Duration {
        self.system.mono() + Duration::from_millis(self.slept_millis.load(SeqCst).unsigned_abs())
    }

    fn wall_millis(&self) -> u64 {
        let ahead = self.offset_millis.load(SeqCst) + self.slept_millis.load(SeqCst);
        self.system.wall_millis().saturating_add_signed(ahead)
    }
}

fn start(disk: &SimVfs, engine: &Arc<AnyEngine>, env: &Arc<Settable>) -> Leader {
    let small = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
    let log = RaftLog::open(Arc::new(disk.clone()), Path::new("/log"), small).unwrap();
    Node::start(NodeOptions::default(), engine.clone(), log, env.clone()).unwrap().leader().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_historical_read_across_steps_of_the_clock_is_right_or_refused() {
    let (env, engine) = (Arc::new(Settable::default()), Arc::new(AnyEngine::from(MemEngine::new())));
    let db = TxnDb::new(start(&SimVfs::new(1), &engine, &env), Limits::default()).unwrap();
    let node = sql::start(db.clone(), options(Arc::new(SingleNode))).await.unwrap();
    let mut client = Client::new(&node, &sessions(), "postgres");
    client.rows("CREATE TABLE t AS SELECT 0 AS n").await;

    // The count rises once with each setting of the clock.
    let mut times = vec![];
    for offset in [0, HOUR_MILLIS, -HOUR_MILLIS] {
        env.offset_millis.store(offset, SeqCst);
        client.rows("UPDATE t SET n = n + 1").await;
        let committed = db.present();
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

#[tokio::test(flavor = "multi_thread")]
async fn a_deadline_passes_only_while_the_node_runs() {
    let (disk, env) = (SimVfs::new(1), Arc::new(Settable::default()));
    let engine = Arc::new(AnyEngine::from(MemEngine::new()));
    let store = start(&disk, &engine, &env);
    let (node, sessions) = begin(&store).await;
    let mut client = Client::new(&node, &sessions, "postgres");
    client
        .rows("CREATE SAGA s(n int) DEADLINE '1h' AS (STEP a DO $$ SELECT 1 $$, STEP b DO $$ SELECT 2 $$)")
        .await;
    // No runner sees a saga before its transaction commits.
    for name in ["first", "second"] {
        client
            .rows(&format!("BEGIN; SELECT saga_start('s', ROW(1), '{name}'); PREPARE TRANSACTION '{name}'"))
            .await;
    }
    end(node, sessions, vec![client]).await;
    store.shutdown().unwrap();
    drop(store);

    env.offset_millis.store(720 * HOUR_MILLIS, SeqCst);
    let store = start(&disk, &engine, &env);
    let (node, sessions) = begin(&store).await;
    let mut client = Client::new(&node, &sessions, "postgres");
    for (name, state) in [("first", "completed"), ("second", "compensated")] {
        client.rows(&format!("COMMIT PREPARED '{name}'")).await;
        node.sagas.ring();
        let id = client.rows(&format!("SELECT saga_start('s', ROW(1), '{name}')")).await;
        assert_eq!(client.rows(&format!("SELECT saga_wait({id})")).await, state);
        env.slept_millis.fetch_add(2 * HOUR_MILLIS, SeqCst);
    }
}
