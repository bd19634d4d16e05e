//! The SQL layer ends with a term of the lease, and another one begins in the same process.

use crate::support::{Client, comes, options, sessions, store, store_with};
use cluster::rpc::block_on;
use futures::future::BoxFuture;
use sql::node::SqlNode;
use sql::saga::call::{CallError, HttpClient, Request, Response};
use sql::shared::commit_mark::{SID, XID_STARTS};
use sql::shared::{Sessions, SingleNode};
use std::sync::Arc;
use std::time::Duration;
use storage::engine::AnyEngine;
use storage::engine::mem::MemEngine;
use storage::key::table_prefix;
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

/// An external system that never responds.
struct Silent;

impl HttpClient for Silent {
    fn post(&self, _: Request) -> BoxFuture<'static, Result<Response, CallError>> {
        Box::pin(std::future::pending())
    }
}

pub(crate) async fn begin(store: &cluster::Leader) -> (Arc<SqlNode>, Arc<Sessions>) {
    let db = TxnDb::new(store.clone(), Limits::default()).unwrap();
    let (node, sessions) = (sql::start(db, options(Arc::new(SingleNode))).await.unwrap(), sessions());
    sql::saga_runner::start(&node, &sessions, Arc::new(Silent));
    (node, sessions)
}

/// As the server ends a term.
pub(crate) async fn end(node: Arc<SqlNode>, sessions: Arc<Sessions>, clients: Vec<Client>) {
    node.sagas.close();
    sessions.close();
    sessions.terminate_all();
    node.stop().await;
    let (sql, db, catalog) = (Arc::downgrade(&node), Arc::downgrade(&node.db), Arc::downgrade(&node.catalog));
    drop((node, sessions, clients));
    comes("the end of SQL", || sql.upgrade().is_none()).await;
    comes("the end of transactions", || db.upgrade().is_none() && catalog.upgrade().is_none()).await;
}

/// Uses what keeps something in the node: plans of functions, columns, sagas, a job, snapshots, locks.
async fn work(node: &Arc<SqlNode>, sessions: &Arc<Sessions>) -> Vec<Client> {
    let [mut a, mut b] = [(); 2].map(|()| Client::new(node, sessions, "postgres"));
    a.rows("CREATE TABLE t (k serial PRIMARY KEY, v int); INSERT INTO t (v) SELECT generate_series(1, 5000)")
        .await;
    a.rows("CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT v FROM t WHERE k = n); END'")
        .await;
    a.rows("ANALYZE t; SELECT f(1), sum(v), (SELECT count(*) FROM pg_class) FROM t").await;
    a.rows("CREATE SAGA waits(n int) AS (STEP a DO $$ SELECT 1 $$, STEP b DO CALL http_post('bank', '/'))")
        .await;
    a.rows("SELECT saga_start('waits', ROW(1))").await;
    a.rows("CREATE TEMP TABLE mine (a int); LISTEN news; SELECT pg_advisory_lock(1)").await;
    a.rows("BEGIN; UPDATE t SET v = 0 WHERE k = 1 RETURNING txid_current(); PREPARE TRANSACTION 'left'")
        .await;
    a.rows("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_export_snapshot()").await;
    a.rows("DECLARE c CURSOR FOR SELECT * FROM t x, t y; FETCH c").await;
    b.rows("CREATE TEMP TABLE mine (a serial)").await;
    // The job waits for the prepared writer, and its session goes.
    tokio::select! {
        _ = b.query("CREATE INDEX CONCURRENTLY ON t (v)") => panic!("the index did not wait"),
        () = comes("the job", || !node.jobs.list().is_empty()) => {}
    }
    vec![a, b]
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_a_term_outlives_it_and_the_next_one_goes_on() {
    let (disk, engine) = (SimVfs::new(1), Arc::new(AnyEngine::from(MemEngine::new())));
    let store = store_with(disk.clone(), engine.clone());
    let (node, sessions) = begin(&store).await;
    let clients = work(&node, &sessions).await;
    end(node, sessions, clients).await;
    store.shutdown().unwrap();
    drop(store);

    // The engine stays as it is, with what was in no log.
    let store = store_with(disk, engine);
    let (node, sessions) = begin(&store).await;
    let mut client = Client::new(&node, &sessions, "postgres");
    assert_eq!(client.rows("SELECT count(*) FROM pg_class WHERE relname LIKE 'mine%'").await, "0");
    let is_open = "SELECT txid_status(x), txid_visible_in_snapshot(x, txid_current_snapshot())
        FROM (SELECT transaction::text::bigint AS x FROM pg_prepared_xacts) prepared";
    assert_eq!(client.rows(is_open).await, "in progress|f");
    client.rows("COMMIT PREPARED 'left'").await;
    comes("the index", || node.jobs.list().is_empty()).await;
    assert_eq!(client.rows("SELECT k, f(2) FROM t WHERE v = 0").await, "1|2");
    end(node, sessions, vec![client]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_term_knows_the_outcomes_of_transactions_and_the_rows_of_prepared_ones() {
    let (disk, engine) = (SimVfs::new(1), Arc::new(AnyEngine::from(MemEngine::new())));
    let restart = |store: cluster::Leader| {
        store.shutdown().unwrap();
        drop(store);
        store_with(disk.clone(), engine.clone())
    };
    let store = store_with(disk.clone(), engine.clone());
    let (node, sessions) = begin(&store).await;
    let [mut a, mut b] = [(); 2].map(|()| Client::new(&node, &sessions, "postgres"));
    a.rows("CREATE TABLE shift (hours int4range, EXCLUDE USING gist (hours WITH &&))").await;
    let insert = |hours| format!("INSERT INTO shift VALUES ('{hours}') RETURNING txid_current()");
    let open = b.rows(&format!("BEGIN; {}", insert("[1,2)"))).await;
    let start = [table_prefix(SID, XID_STARTS), open.parse::<u64>().unwrap().to_be_bytes().to_vec()].concat();
    let read_start = || block_on(node.db.view(node.db.snapshot_ts()).get(&start)).unwrap();
    comes("the row of its start", || read_start().is_some()).await;
    let committed = a.rows(&insert("[2,3)")).await;
    let unasked = a.rows("INSERT INTO shift VALUES ('[3,4)') RETURNING xmin").await;
    let prepared = a.rows(&format!("BEGIN; {}", insert("[5,8)"))).await;
    a.rows("PREPARE TRANSACTION 'late'").await;
    end(node, sessions, vec![a, b]).await;

    let store = restart(store);
    let (node, sessions) = begin(&store).await;
    let mut a = Client::new(&node, &sessions, "postgres");
    let statuses = format!(
        "SELECT coalesce(txid_status(id), 'unknown') FROM unnest('{{{open},{committed},{unasked},{prepared}}}'::int8[]) id"
    );
    assert_eq!(a.rows(&statuses).await, "aborted\ncommitted\nunknown\nin progress");
    a.rows("SET lock_timeout = '10ms'").await;
    assert_eq!(a.error(&insert("[7,9)")).await, "55P03");
    a.rows("DELETE FROM shift; INSERT INTO shift VALUES ('[8,9)')").await;
    a.rows("COMMIT PREPARED 'late'").await;
    assert_eq!(a.error("INSERT INTO shift VALUES ('[7,8)')").await, "23P01");
    end(node, sessions, vec![a]).await;

    let store = restart(store);
    let (node, sessions) = begin(&store).await;
    let mut a = Client::new(&node, &sessions, "postgres");
    assert_eq!(a.rows(&statuses).await, "aborted\ncommitted\nunknown\ncommitted");
    sql::commit_mark::remove_older(&node.db, i64::MAX).await.unwrap();
    assert_eq!(a.rows(&statuses).await, ["unknown"; 4].join("\n"));
    end(node, sessions, vec![a]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_outlives_a_term_in_which_every_proposal_fails() {
    let store = store(SimVfs::new(1));
    let (node, sessions) = begin(&store).await;
    let clients = work(&node, &sessions).await;
    store.shutdown().unwrap();
    assert!(Client::new(&node, &sessions, "postgres").query("CREATE TABLE late (a int)").await.is_err());
    sql::saga_runner::start(&node, &sessions, Arc::new(Silent));
    end(node, sessions, clients).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn work_that_computes_while_its_term_ends_may_still_use_a_timer() {
    let node = crate::support::start(SimVfs::new(1)).await;
    let (running, has_begun) = tokio::sync::oneshot::channel();
    let (alive, stopping) = std::sync::mpsc::channel::<()>();
    let idle = node.engine.spawn(async move {
        let _alive = alive;
        std::future::pending::<()>().await;
    });
    let busy = node.engine.spawn(async move {
        running.send(()).unwrap();
        // This poll lasts until the idle task is dropped, and then gives a premature shutdown time to stop the timers.
        stopping.recv().unwrap_err();
        std::thread::sleep(Duration::from_millis(100));
        tokio::time::sleep(Duration::from_secs(3600)).await;
    });
    has_begun.await.unwrap();
    node.stop().await;
    for task in [idle, busy] {
        assert!(task.unwrap().await.unwrap_err().is_cancelled());
    }
}
