//! The follower services: a replica that is notified of every applied batch, and a reader for the leader's statements.

use super::Role;
use super::view::{Source, sql_options};
use cluster::net::Link;
use cluster::{NoHandler, RangeHandler};
use futures::FutureExt;
use futures::future::BoxFuture;
use sql::follower::{AppliedIndexes, QueryServer};
use sql::node::SqlNode;
use sql::remote::{Origin, Reader, broken};
use std::sync::Arc;
use std::time::Duration;
use storage::engine::{RangeId, Span, WriteBatch};
use tokio_util::sync::CancellationToken;
use txn::{Limits, Replica};

/// How often the follower collects garbage that the leader has released.
const GC_INTERVAL: Duration = Duration::from_secs(2);

/// See the module.
pub(crate) struct Following {
    reader: QueryServer,
    pub(super) replica: Arc<Replica>,
    cluster: Arc<cluster::Node>,
    stopped: CancellationToken,
}

struct Handler(Arc<Replica>);

impl RangeHandler for Handler {
    fn applied(&self, range: RangeId, _: u64, batch: &WriteBatch) {
        self.0.applied(range, batch);
    }

    fn replaced(&self) {
        self.0.replaced();
    }

    fn gained(&self, _: &[Span]) {
        self.0.forget();
    }
}

impl Following {
    pub(super) fn start(role: &Role) -> Arc<Following> {
        let (node, stopped) = (&role.node, CancellationToken::new());
        // Every batch would have to be looked up in a cache of rows, for the sake of statements that mostly scan.
        let replica = Replica::of_node(
            &node.cluster,
            Limits { cache_bytes: 0, scan_cache_bytes: 0, ..node.budget.txn.clone() },
        );
        node.cluster.set_handler(Arc::new(NoHandler));
        node.cluster.set_replica_handler(Arc::new(Handler(replica.clone())));
        tokio::spawn(stopped.clone().run_until_cancelled_owned(tidy(replica.clone())));
        super::low_disk::start(role, replica.db());
        Arc::new(Following {
            reader: QueryServer::new(replica.clone(), sql_options(role, Source::Replica)),
            replica,
            cluster: node.cluster.clone(),
            stopped,
        })
    }

    pub(super) fn statements(&self) -> u64 {
        self.reader.statements()
    }

    /// Runs the statements that come over a link, on the runtime for work that takes long.
    pub(crate) async fn serve(self: Arc<Following>, mut link: Link) {
        if link.move_here().is_ok() {
            self.stopped.run_until_cancelled(self.reader.serve(link, |indexes| self.reach(indexes))).await;
        }
    }

    pub(super) fn node(&self) -> sql::Result<Arc<SqlNode>> {
        self.reader.node()
    }

    /// For the tasks of a distributed query.
    pub(super) async fn reader(&self, origin: &Origin) -> sql::Result<Reader> {
        let reader = self.reader.reader(origin, |indexes| self.reach(indexes)).await?;
        let (stopped, check) = (self.stopped.clone(), reader.check);
        let check = move || if stopped.is_cancelled() { Err(broken("the follower stops")) } else { check() };
        Ok(Reader { check: Box::new(check), ..reader })
    }

    fn reach(&self, applied_indexes: AppliedIndexes) -> BoxFuture<'static, bool> {
        self.cluster.reach(applied_indexes).map(|reached| reached.is_ok()).boxed()
    }

    /// Responses end first, because none may contain writes that the replica was not notified of. The future waits for the threads.
    pub(super) fn stop(self: Arc<Following>) -> impl Future<Output = ()> {
        self.stopped.cancel();
        self.cluster.set_replica_handler(Arc::new(NoHandler));
        async move { self.reader.stop().await }
    }
}

async fn tidy(replica: Arc<Replica>) {
    loop {
        tokio::time::sleep(GC_INTERVAL).await;
        let replica = replica.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || replica.tidy()).await {
            tracing::warn!(%error, "garbage collection");
        }
    }
}
