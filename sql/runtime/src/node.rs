//! The state that the statements of a node share: the store, the catalog, what is `shared`, caches and `resources`.
//!
//! - `bootstrap`: a new directory's objects. `temporary`: what sessions left behind. `commit_wait`: how long a session waits for its commit.
//! - `collector`: garbage collection. `balance`: memory between store and queries. `split`: where ranges split.
//! - `sagas`: signals and counts of sagas. `plans`: the statements that sessions share. `session_memory`: what sessions hold.
//! - `followers`: streams to the nodes that run queries for this one. `columnar`: copies that want work.
//! - `placement`: the policies of key spans. `slots`: the rows of replication slots. `publisher`: connections to the servers that subscriptions follow.

mod balance;
mod bootstrap;
mod collector;
mod columnar;
mod commit_wait;
pub mod drop_records;
mod followers;
mod placement;
mod plans;
mod publisher;
mod sagas;
mod session_memory;
pub mod slots;
mod split;
mod temporary;

pub use balance::resident;
pub use columnar::{ColumnarBuilds, ColumnarWork};
pub use followers::Followers;
pub use followers::{ClosedSnapshot, FollowerConnection};
pub use placement::{contents_of, live_storage, placements};
pub use plans::{Analysis, AnalysisKey, SharedPlans};
pub use publisher::{ConnectionMode, PasswordUse, PublisherConnection, PublisherConnector, TextRows};
pub use sagas::{SagaMetrics, Sagas};
pub use session_memory::{SessionMemory, SessionReservation};
pub use split::{LoadSplit, NoSplit, split_by_sample};

use crate::resources::{Engine, NodeMemory};
use sql_catalog::catalog::{CatalogSnapshot, CatalogStore, Change, ROW_COUNTER_BITS, SequenceDescriptor};
use sql_catalog::statistics::{StatisticsStore, TableId, TableStatistics};
use sql_catalog::txn_error;
use sql_plan::plan::Bodies;
use sql_plan::table::duplicate_key;
use sql_state::shared::backups::MaybeBackups;
use sql_state::shared::counter::{self, Counter};
use sql_state::shared::peers::{MetaLeader, SessionJobs};
use sql_state::shared::pending_rows::PendingRows;
use sql_state::shared::{
    Cluster, ExportedSnapshots, Jobs, NodeView, Peers, PreparedTransactions, SequenceState, Sequences,
    StatsCounters, SystemSettings, Xids, restore_id,
};
use sql_system::pgcatalog::CatalogCache;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::any::Any;
use std::collections::HashMap;
use std::sync::Arc;
use storage::Ts;
use tokio::sync::watch;
use txn::{Transaction, TxnDb};

/// The shared plans may take one in so many bytes of the node's memory.
const PLANS_SHARE: usize = 32;

/// Bounds of the SQL layer of one node.
#[derive(Clone, Debug)]
pub struct SqlOptions {
    /// All SQL layers of a node share this.
    pub memory: Arc<NodeMemory>,
    pub columnar_builds: Arc<ColumnarBuilds>,
    /// Bytes that the process should not go beyond.
    pub limit_bytes: usize,
    /// Makes the allocator return its free pages to the system.
    pub release_memory: fn(),
    pub cluster: Arc<dyn Cluster>,
    pub backups: MaybeBackups,
    /// The `TaskService` of the batch executor, which is a layer above this one. `None`: there are no other nodes.
    pub tasks: Option<Arc<dyn Any + Send + Sync>>,
    /// `None`: searches by vector indexes scan their tables.
    pub vectors: Option<Arc<crate::vector_index::VectorStore>>,
    /// Of the databases that a new data directory begins with.
    pub locale: sql_catalog::catalog::DatabaseLocale,
}

pub struct SqlNode {
    pub db: Arc<TxnDb>,
    pub catalog: Arc<CatalogStore>,
    oids: Counter,
    row_ids: Counter,
    /// The server sets it before it accepts clients. It is the same on all nodes.
    pub system_identifier: std::sync::OnceLock<i64>,
    /// See `shared::restore_id`.
    pub restore_id: i64,
    pub slot_usage: parking_lot::Mutex<Vec<slots::SlotUsage>>,
    pub sequences: Sequences,
    pub prepared: Arc<PreparedTransactions>,
    pub options: SqlOptions,
    pub statistics: Arc<StatisticsStore>,
    pub stats: Arc<StatsCounters>,
    /// Rows of the system catalogs that were looked up.
    pub catalogs: CatalogCache,
    pub columnar: ColumnarWork,
    pub jobs: Arc<Jobs>,
    pub sagas: Arc<Sagas>,
    pub system: Arc<SystemSettings>,
    pub functions: Bodies,
    pub plans: SharedPlans,
    pub session_memory: SessionMemory,
    pub pending_rows: PendingRows,
    pub followers: Followers,
    /// The server sets it before it accepts clients.
    pub publishers: std::sync::OnceLock<Box<dyn PublisherConnector>>,
    pub exported: ExportedSnapshots,
    pub xids: Arc<Xids>,
    pub peers: Peers,
    /// Memory and threads of queries.
    pub engine: Engine,
    /// Becomes true when the node stops.
    stopping: watch::Sender<bool>,
}

impl std::fmt::Debug for SqlNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SqlNode")
    }
}

/// Fails with 55000 until the cluster has the current format. `what` names something that the previous release cannot read.
pub fn require_format(db: &TxnDb, what: &str) -> Result<()> {
    if db.format() >= cluster::Format::CURRENT {
        return Ok(());
    }
    let message = format!("{what} cannot be used until all nodes are upgraded");
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .with_hint("The view pg_nodes shows the version of each node."))
}

impl SqlNode {
    /// Reads the catalog; a new data directory gets the built-in objects first.
    pub async fn load(db: Arc<TxnDb>, options: SqlOptions, engine: Engine) -> Result<Arc<SqlNode>> {
        let load = async || CatalogStore::load(&db.view(db.snapshot_ts())).await;
        let mut catalog = load().await?;
        if catalog.is_empty() {
            bootstrap::create(&db, &options).await?;
            catalog = load().await?;
        }
        let xids = Xids::start(&db).await?;
        let catalog = Arc::new(catalog.with_history(&db).await?);
        let node = Arc::new(SqlNode {
            statistics: Arc::new(StatisticsStore::load(&db.view(db.snapshot_ts())).await?),
            prepared: PreparedTransactions::load(&db, &xids, &catalog).await?,
            catalog,
            jobs: Arc::new(Jobs::load(&db).await?),
            system: Arc::new(SystemSettings::load(&db).await?),
            xids,
            restore_id: restore_id::read(&db.view(db.snapshot_ts())).await?,
            ..SqlNode::empty(&db, options, engine)
        });
        if !db.awaits_epochs() {
            match node.drop_leftovers().await {
                // A term's process ids begin far from the last one's, so no new session takes over such a schema meanwhile.
                Err(error) if error.code() == SqlState::DISK_FULL && db.is_clustered() => {
                    tracing::warn!(%error, "temporary objects are dropped when there is room");
                }
                dropped => dropped?,
            }
        }
        collector::start(&node);
        balance::start(&node);

        Ok(node)
    }

    /// Reads the catalog and the statistics, and changes nothing: recovery and clean-up are the meta leader's.
    pub async fn of_gateway(
        db: &Arc<TxnDb>,
        options: SqlOptions,
        engine: Engine,
        meta_leader: Arc<dyn MetaLeader>,
    ) -> Result<Arc<SqlNode>> {
        db.refresh().await.map_err(txn_error)?;
        let view = db.view(db.snapshot_ts()).pinned();
        let catalog = CatalogStore::load(&view).await?;
        let node = Arc::new(SqlNode {
            statistics: Arc::new(StatisticsStore::load(&view).await?),
            catalog: Arc::new(catalog.with_history(db).await?),
            prepared: Arc::new(PreparedTransactions::of_gateway(meta_leader.clone())),
            sequences: Sequences::of_gateway(meta_leader.clone()),
            xids: Xids::of_gateway(db, meta_leader.clone()).await?,
            peers: Peers::of_gateway(meta_leader),
            restore_id: restore_id::read(&view).await?,
            ..SqlNode::empty(db, options, engine)
        });
        balance::start(&node);
        Ok(node)
    }

    /// For the queries that a follower runs, which bring their catalog entries along.
    pub fn of_replica(db: &Arc<TxnDb>, options: SqlOptions, engine: Engine) -> Arc<SqlNode> {
        let node = Arc::new(SqlNode::empty(db, options, engine));
        balance::start(&node);
        node
    }

    /// Knows nothing of what the store holds.
    fn empty(db: &Arc<TxnDb>, options: SqlOptions, engine: Engine) -> SqlNode {
        SqlNode {
            statistics: Arc::default(),
            stats: Arc::default(),
            catalogs: CatalogCache::default(),
            db: db.clone(),
            catalog: Arc::new(CatalogStore::new(HashMap::new(), Ts::ZERO)),
            oids: Counter::new("oid", u64::from(Oid::FIRST_USER.0)),
            row_ids: Counter::new("row", 1),
            system_identifier: Default::default(),
            restore_id: 0,
            slot_usage: Default::default(),
            sequences: Sequences::default(),
            prepared: Arc::default(),
            columnar: ColumnarWork::new(options.columnar_builds.clone()),
            jobs: Arc::default(),
            sagas: Arc::default(),
            system: Arc::default(),
            functions: Bodies::default(),
            plans: SharedPlans::new(options.limit_bytes / PLANS_SHARE),
            session_memory: SessionMemory::default(),
            pending_rows: PendingRows::default(),
            followers: Followers::default(),
            publishers: Default::default(),
            exported: ExportedSnapshots::default(),
            xids: Xids::with(db, 0..0),
            peers: Peers::default(),
            engine,
            options,
            stopping: watch::Sender::new(false),
        }
    }

    /// Ends the collector, and the sagas, queries and jobs that still run: their threads read the store.
    pub async fn stop(&self) {
        // Jobs first: one that wakes from its pause must find no new driver.
        self.jobs.close();
        self.stopping.send_replace(true);
        self.sagas.stopped().await;
        self.jobs.stopped().await;
        self.engine.stop().await;
    }

    /// Ends when the node stops or is dropped; it does not keep the node.
    pub fn stops(&self) -> impl Future<Output = ()> + use<> {
        let mut stopping = self.stopping.subscribe();
        async move { drop(stopping.wait_for(|stopping| *stopping).await) }
    }

    /// What a session's functions and system views see of it.
    pub fn view(&self) -> NodeView {
        NodeView {
            db: self.db.clone(),
            xids: self.xids.clone(),
            exported: self.exported.clone(),
            jobs: self.jobs.clone(),
            stats: self.stats.clone(),
            statistics: self.statistics.clone(),
            catalog: self.catalog.clone(),
            system: self.system.clone(),
            cluster: self.options.cluster.clone(),
            system_identifier: self.system_identifier.get().copied(),
            backups: self.options.backups.clone(),
            peers: self.peers.clone(),
        }
    }

    /// `setval`: no node hands out a cached or fetched value of the sequence afterwards.
    pub async fn set_sequence(
        self: &Arc<Self>,
        sequence: &SequenceDescriptor,
        state: SequenceState,
    ) -> Result<()> {
        let (node, sequence) = (self.clone(), sequence.clone());
        let set = async move {
            node.sequences.set(&node.db, &sequence, state).await?;
            let is_lent = !sequence.temporary && node.peers.meta_leader().is_none();
            match node.peers.all() {
                Some(all) if is_lent => all.discard_sequence(&sequence).await,
                _ => Ok(()),
            }
        };
        txn::Uncancellable::new(set).await
    }

    /// Snapshots from now on see every commit that has been acknowledged, on any node.
    pub async fn refresh(&self) -> Result<()> {
        self.db.refresh().await.map_err(txn_error)
    }

    /// Commits a transaction with DDL; all nodes have its changes when this ends. The inner error is the commit's own. `jobs` are
    /// for a gateway.
    pub async fn commit_catalog(
        &self,
        txn: Transaction,
        changes: Vec<Change>,
        jobs: Option<SessionJobs>,
    ) -> Result<txn::Result<Option<Ts>>> {
        match self.peers.meta_leader() {
            Some(meta_leader) => meta_leader.commit_catalog(txn, changes, jobs).await,
            None => Ok(self.catalog.commit(txn, changes, self.db.gc_safe_point()).await),
        }
    }

    /// Makes statistics durable, and known to the planners of all nodes.
    pub async fn put_statistics(&self, table: TableId, statistics: TableStatistics) -> Result<()> {
        if let Some(all) = self.peers.all() {
            return all.put_statistics(table, &statistics).await;
        }
        self.statistics.put(&self.db, table, statistics).await
    }

    /// A fresh OID, never used before on any node.
    pub async fn next_oid(&self) -> Result<Oid> {
        if let Some(meta_leader) = self.peers.meta_leader() {
            return meta_leader.next_oid().await;
        }
        let value = self.oids.next(&self.db).await?;
        // Storage ids are made of them, and encode the store by the next bit.
        let oid = u32::try_from(value).ok().filter(|oid| u64::from(*oid) < storage::key::BTREE_SIDS);
        oid.map(Oid).ok_or_else(|| SqlError::internal("object identifiers are used up"))
    }

    /// Takes a row of another cluster's counters: the OIDs and row ids that it has given are not given here from now on.
    pub async fn count_beyond(&self, key: &[u8], row: &[u8]) -> Result<()> {
        match self.peers.all() {
            Some(all) => all.count_beyond(key, row).await,
            None => self.skip_counter(key, row).await,
        }
    }

    /// A gateway's part of `count_beyond`.
    pub fn discard_row_ids(&self) {
        self.row_ids.discard();
    }

    /// The meta leader's part of `count_beyond`.
    pub async fn skip_counter(&self, key: &[u8], row: &[u8]) -> Result<()> {
        for counter in [&self.oids, &self.row_ids] {
            if counter.key()? == key {
                counter.skip_to(&self.db, counter::decode(row)?).await?;
            }
        }
        Ok(())
    }

    /// A number that no start of a node had before.
    pub async fn next_start(&self) -> Result<i64> {
        let start = counter::reserve(&self.db, "start", 1, 1).await?;
        i64::try_from(start).map_err(|_| SqlError::internal("numbers of starts are used up"))
    }

    /// A row id for a table without primary key, wherever it may lie; see `row_id_for`.
    pub async fn next_row_id(&self) -> Result<i64> {
        let value = self.row_ids.next(&self.db).await?;
        let id = i64::try_from(value).ok().filter(|id| *id < 1 << ROW_COUNTER_BITS);
        id.ok_or_else(|| SqlError::internal("row ids are used up"))
    }

    /// The error that a client acting as `role` receives for a failed commit.
    pub fn commit_error(&self, error: txn::Error, catalog: &CatalogSnapshot, role: Oid) -> SqlError {
        match &error {
            txn::Error::DuplicateKey { key, constraint } => {
                duplicate_key(catalog, role, Oid(*constraint), key).unwrap_or_else(|| txn_error(error))
            }
            _ => txn_error(error),
        }
    }
}
