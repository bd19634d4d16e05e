//! A leader, and a follower with an engine of its own that applies the leader's batches only as far as a read index requires.

use crate::support::{Client, options, sessions, store};
use cluster::RangeHandler;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql::follower::{AppliedIndexes, QueryServer};
use sql::node::SqlNode;
use sql::shared::{Cluster, NodeRow, RangeRow, Sessions, SingleNode, Stream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use storage::engine::mem::MemEngine;
use storage::engine::{AnyEngine, ApplyState, Engine, RangeId, WriteBatch};
use storage::vfs::SimVfs;
use tokio::task::JoinHandle;
use txn::{Limits, Replica, TxnDb};

/// Bytes that a stream holds.
const STREAM_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Well,
    /// The cluster knows of no follower.
    Absent,
    /// It never reaches a read index.
    Behind,
    /// The follower accepts a stream and never responds.
    Silent,
}

pub(super) struct Follower {
    leader: Arc<dyn RangeHandler>,
    log: Mutex<Vec<(RangeId, u64, WriteBatch)>>,
    engine: Arc<AnyEngine>,
    pub(super) replica: Arc<Replica>,
    pub(super) reader: QueryServer,
    pub(super) health: Mutex<Health>,
    /// Read indexes that it was requested to reach.
    pub(super) requests: AtomicUsize,
    pub(super) streams: Mutex<Vec<JoinHandle<()>>>,
}

impl RangeHandler for Follower {
    fn applied(&self, range: RangeId, index: u64, batch: &WriteBatch) {
        self.log.lock().push((range, index, batch.clone()));
        self.leader.applied(range, index, batch);
    }
}

impl Follower {
    fn reach(&self, applied_indexes: AppliedIndexes) -> BoxFuture<'static, bool> {
        self.requests.fetch_add(1, SeqCst);
        if *self.health.lock() == Health::Behind {
            return std::future::pending().boxed();
        }
        let mut log = self.log.lock();
        for (range, apply_state) in applied_indexes {
            for (_, _, batch) in
                log.extract_if(.., |(of, index, _)| *of == range && *index <= apply_state.applied)
            {
                self.engine.apply(&[(range, &batch, apply_state)]).unwrap();
                self.replica.applied(range, &batch);
            }
        }
        std::future::ready(true).boxed()
    }

    /// Applies all that the leader has.
    pub(super) fn catch_up(&self) {
        for (range, applied, batch) in self.log.lock().drain(..) {
            self.engine.apply(&[(range, &batch, ApplyState { applied, term: 1 })]).unwrap();
            self.replica.applied(range, &batch);
        }
    }

    pub(super) fn has_no_streams(&self) -> bool {
        self.streams.lock().iter().all(JoinHandle::is_finished)
    }

    pub(super) fn break_streams(&self) {
        self.streams.lock().iter().for_each(JoinHandle::abort);
    }
}

struct Link(Arc<Follower>);

impl Cluster for Link {
    fn nodes(&self) -> Vec<NodeRow> {
        vec![]
    }

    fn ranges(&self) -> Vec<RangeRow> {
        vec![]
    }

    fn follower(&self) -> BoxFuture<'static, Option<(u64, Box<dyn Stream>)>> {
        let ((near, far), follower) = (tokio::io::duplex(STREAM_BYTES), self.0.clone());
        self.0.streams.lock().push(tokio::spawn(async move {
            if *follower.health.lock() == Health::Silent {
                std::future::pending::<()>().await;
            }
            follower.reader.serve(far, |applied_indexes| follower.reach(applied_indexes)).await;
        }));
        std::future::ready(Some((2, Box::new(near) as Box<dyn Stream>))).boxed()
    }

    fn has_follower(&self) -> bool {
        *self.0.health.lock() != Health::Absent
    }
}

pub(super) struct Pair {
    pub(super) node: Arc<SqlNode>,
    pub(super) follower: Arc<Follower>,
    sessions: Arc<Sessions>,
}

impl Pair {
    pub(super) async fn start() -> Pair {
        Pair::with(Limits::default()).await
    }

    pub(super) async fn with(limits: Limits) -> Pair {
        let (store, engine) = (store(SimVfs::new(1)), Arc::new(AnyEngine::from(MemEngine::new())));
        let db = TxnDb::new(store.clone(), limits).unwrap();
        let replica = Replica::new(engine.clone(), Limits::default());
        let follower = Arc::new(Follower {
            leader: db.handler(),
            log: Mutex::default(),
            engine,
            reader: QueryServer::new(replica.clone(), options(Arc::new(SingleNode))),
            replica,
            health: Mutex::new(Health::Well),
            requests: AtomicUsize::new(0),
            streams: Mutex::default(),
        });
        store.set_handler(follower.clone());
        let node = sql::start(db, options(Arc::new(Link(follower.clone())))).await.unwrap();
        Pair { node, follower, sessions: sessions() }
    }

    /// A superuser's session with that `phantom.read_from`.
    pub(super) fn client(&self, read_from: &str) -> Client {
        Client::with(
            &self.node,
            &self.sessions,
            "postgres",
            &[("phantom.read_from".into(), read_from.into())],
        )
    }

    pub(super) fn login(&self, role: &str) -> Client {
        Client::new(&self.node, &self.sessions, role)
    }

    pub(super) fn statements(&self) -> u64 {
        self.follower.reader.statements()
    }

    /// The rows of a query that the follower has to run.
    pub(super) async fn there(&self, client: &mut Client, text: &str) -> String {
        let before = self.statements();
        let rows = client.rows(text).await;
        assert_eq!(self.statements(), before + 1, "not on the follower: {text}");
        // A follower that declines ends its stream.
        assert!(!self.follower.has_no_streams(), "declined: {text}");
        rows
    }

    /// The rows of a query that the leader has to run without trying the follower.
    pub(super) async fn here(&self, client: &mut Client, text: &str) -> String {
        let before = self.follower.requests.load(SeqCst);
        let rows = client.rows(text).await;
        assert_eq!(self.follower.requests.load(SeqCst), before, "not on the leader: {text}");
        rows
    }
}
