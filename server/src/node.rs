//! The node, which lives as long as the process: a data directory, its log and engine, its ranges, and its place in a cluster.
//! What runs on top of it depends on its `role`.
//!
//! | File in the data directory | What |
//! |---|---|
//! | `LOCK` | held while a process uses the directory |
//! | `STORE`, `FEATURES`, `INITIALIZED` | which builds may open it, and whether it has held a catalog (`store`) |
//! | `KEYS` | with encryption at rest: the data keys. A new file with user data or secrets must be in `encryption::layout` |
//! | `log/` | the raft log |
//! | `lsm/`, `btree/` | the two stores of the row engine |
//! | `vector/` | the segments of vector indexes (`sql::vector_index`) |
//! | `NODE`, `join-token` | in a cluster: who the node is (`cluster::net`) |
//! | `ELECTION_TIMEOUT` | in a cluster: how long the node must not vote after a restart (`election_timeout`) |
//! | `snapshot/` | in a cluster: the data of the leader while it arrives (`cluster::snapshot`) |
//! | `metrics-history` | this node's recent metrics (`metrics::history`) |
//! | `certs/` | the authority that clients trust, and this node's certificate (`tls::own`) |
//! | `postgres-password` | the password made at the first secure start, or by a reset |
//! | `RESET-ACCESS` | the next start resets the first superuser (`password`) |

mod election_timeout;

use crate::config::{ClusterConfig, Config};
use crate::encryption::{self, Rotation};
use crate::history::History;
use crate::private::make_private;
use crate::store::Store;
use cluster::driver::Network;
use cluster::keys::FIRST_DATA;
use cluster::liveness::Timeouts;
use cluster::members::Profile;
use cluster::net::{self, Identity, JoinOptions, Net};
use cluster::snapshot::Inbox;
use cluster::{Env, Format, NodeId, NodeOptions, ReserveOptions, SystemEnv};
use sql::catalog::store::has_catalog;
use sql::resources::NodeMemory;
use sql::vector_index::{Maintenance, VectorStoreOptions};
use std::net::{SocketAddr, TcpListener};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::engine::hybrid::{HybridEngine, HybridOptions};
use storage::engine::{AnyEngine, Engine as _};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::{DirLock, RealVfs, Vfs};
use txn::Limits;

/// More than this in one write buffer makes nothing faster.
const MAX_OF_ONE_TRANSACTION: usize = 64 << 20;
pub(crate) const LOG: &str = "log";
/// The disk reserve has room for a checkpoint, which flushes the memtables. It takes at most this fraction of a small disk.
const RESERVE_BYTES: RangeInclusive<usize> = 64 << 20..=256 << 20;
const MAX_RESERVE_PART: u64 = 10;

/// See the module.
pub(crate) struct Node {
    pub(crate) cluster: Arc<cluster::Node>,
    /// `None`: the node is alone.
    pub(crate) net: Option<Arc<Net>>,
    pub(crate) store: Arc<Store>,
    pub(crate) budget: Budget,
    pub(crate) history: Arc<History>,
    pub(crate) vectors: Arc<Maintenance>,
    /// `None`: the directory is not encrypted.
    pub(crate) key_rotation: Option<Arc<Rotation>>,
    dir: PathBuf,
    timeouts: Timeouts,
    /// Last: the directory is free when everything above has ended.
    lock: parking_lot::Mutex<Option<DirLock>>,
}

/// The ports that a cluster node advertises.
pub(crate) struct Ports<'p> {
    pub(crate) rpc: &'p TcpListener,
    pub(crate) sql: SocketAddr,
}

impl Node {
    /// Opens the data directory, finds the cluster if there is a port for it, and replays the log. The row engine keeps this
    /// many files open.
    pub(crate) async fn open(
        config: &Config,
        engine_files: usize,
        ports: Option<Ports<'_>>,
    ) -> Result<Node, String> {
        let dir = config.data_dir.clone();
        make_private(&dir).map_err(|e| format!("cannot make {}: {e}", dir.display()))?;
        let lock = RealVfs.lock(&dir.join("LOCK")).map_err(|e| e.to_string())?;
        let store = Arc::new(Store::open(&dir)?);
        let unlocked = encryption::open_for_node(&dir, &store, config.key_source.as_ref())?;
        let (env, budget) = (Arc::new(SystemEnv::default()), Budget::of(config));
        let node_id = Identity::of_directory(&dir).map_err(|e| e.to_string())?.unwrap_or(NodeId::FIRST_NODE);
        if store.is_initialized() && !has_log(&dir) {
            return Err(store.has_lost("raft log"));
        }
        let reserve = reserve(&dir, &budget.engine).map_err(|e| e.to_string())?;
        let (mut options, mut net) = (NodeOptions { node_id, reserve, ..NodeOptions::default() }, None);
        let mut timeouts = Timeouts::default();
        if let Some((cluster, ports)) = config.cluster.as_ref().zip(ports) {
            let entered = enter(&dir, cluster, ports, env.clone()).await.map_err(|e| e.to_string())?;
            store.joins().map_err(|e| e.to_string())?;
            // A query can bring this node rows that only other regions may store.
            sql::resources::encrypt_spills();
            entered.set_snapshot_rate(cluster.snapshot_rate);
            cluster.region_latency.into_iter().for_each(|latency| entered.simulate_region_latency(latency));
            let (transport, replace_after) = (entered.clone(), cluster.replace_after);
            timeouts = election_timeout::raise(&dir, cluster.election_timeout).map_err(|e| e.to_string())?;
            options.network = Some(Network { transport, inbox: inbox(&dir), replace_after, timeouts });
            (options.node_id, net) = (entered.identity().id(), Some(entered));
        }
        let mut engine = budget.engine;
        engine.lsm.open_files = engine_files;
        let opened = tokio::task::spawn_blocking(move || {
            let (engine, log) = open_storage(&dir, &engine)?;
            cluster::Node::start(options, engine, log, env)
                .map_err(|e| format!("the node did not start: {e}"))
        });
        let cluster = opened.await.map_err(|e| format!("the node did not start: {e}"))??;
        if net.is_none() && cluster.leader().is_none() {
            return Err(format!("the node did not start: {}", cluster::Error::NotAlone));
        }
        let clock = cluster.cluster_clock().clone();
        sql::types::datetime::calendar::correct_clock(Box::new(move |wall_millis| {
            clock.correction_millis(wall_millis)
        }));
        // The directory of a cluster node follows its cluster (`Host::store_format`).
        if net.is_none() {
            store.raise(Format::CURRENT).map_err(|e| e.to_string())?;
        }
        let vectors = Maintenance::start(VectorStoreOptions {
            node: cluster.clone(),
            vfs: Arc::new(RealVfs),
            directory: config.data_dir.join("vector"),
            limit_bytes: budget.all,
            shared_memory: budget.shared.clone(),
        });
        let history = History::new(&config.data_dir, unlocked.as_ref().map(|it| it.dir.clone()));
        let key_rotation =
            unlocked.zip(config.key_source.clone()).map(|(dir, source)| Rotation::start(dir, source));
        let node = Node {
            vectors: Arc::new(vectors.map_err(|e| format!("the vector indexes: {e}"))?),
            cluster,
            net,
            store,
            budget,
            history,
            key_rotation: key_rotation.transpose().map_err(|e| e.to_string())?.map(Arc::new),
            dir: config.data_dir.clone(),
            timeouts,
            lock: Some(lock).into(),
        };
        node.note_catalog()?;
        Ok(node)
    }

    /// Returns whether the engine holds a catalog, and records that in the directory.
    fn note_catalog(&self) -> Result<bool, String> {
        let is_there = has_catalog(&self.cluster.engine().snapshot()).map_err(|e| e.to_string())?;
        if is_there {
            self.store.complete().map_err(|e| e.to_string())?;
        }
        Ok(is_there)
    }

    /// A leader has applied all commits. If it has no catalog then, the cluster must be new. Only tables make ranges split.
    pub(crate) fn check_catalog(&self) -> Result<(), String> {
        let has_split = self.cluster.ranges().all().keys().any(|range| *range > FIRST_DATA);
        let is_lost = !self.note_catalog()? && (self.store.is_initialized() || has_split);
        if is_lost { Err(self.store.has_lost("catalog")) } else { Ok(()) }
    }

    /// What was committed is in the engine afterwards.
    pub(crate) async fn close(&self) -> Result<(), String> {
        let (cluster, history, vectors) = (self.cluster.clone(), self.history.clone(), self.vectors.clone());
        let key_rotation = self.key_rotation.clone();
        let close = move || {
            vectors.stop();
            history.close();
            let closed = cluster.shutdown();
            // Last, because it may wait for a key command.
            key_rotation.iter().for_each(|rotation| rotation.stop());
            closed
        };
        let closed = tokio::task::spawn_blocking(close).await;
        self.net.iter().for_each(|net| net.stop());
        if let Some(_lock) = self.lock.lock().take()
            && let Err(error) = election_timeout::lower(&self.dir, self.timeouts, self.cluster.env().mono())
        {
            tracing::warn!(%error, "the next start waits for the earlier election timeout again");
        }
        closed.map_err(|e| format!("shutdown: {e}"))?.map_err(|e| format!("shutdown: {e}"))
    }
}

/// A log that cannot be listed for another reason fails when it is opened.
fn has_log(dir: &Path) -> bool {
    match std::fs::read_dir(dir.join(LOG)) {
        Ok(mut files) => files.next().is_some(),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

async fn enter(
    dir: &Path,
    config: &ClusterConfig,
    ports: Ports<'_>,
    env: Arc<dyn Env>,
) -> std::io::Result<Arc<Net>> {
    let address = config.address(ports.rpc.local_addr()?);
    let sql_address = match address.rsplit_once(':').filter(|_| ports.sql.ip().is_unspecified()) {
        Some((host, _)) => format!("{host}:{}", ports.sql.port()),
        None => ports.sql.to_string(),
    };
    let (version, knows) = (cluster::version::full().to_owned(), Format::CURRENT.known_names().into());
    let is_encrypted = storage::vfs::is_encrypted(&dir.join(LOG));
    let join_options = JoinOptions {
        dir: dir.to_owned(),
        has_data: dir.join(LOG).try_exists()?,
        profile: Profile {
            address,
            sql_address,
            locality: config.locality.clone(),
            version,
            knows,
            is_encrypted,
        },
        join: config.join.clone(),
        security: config.security.clone(),
        sql_authority: crate::tls::own::authority(dir)?,
        env,
    };
    let identity = net::enter(&join_options, ports.rpc).await?;
    if identity.has_run_before() && !join_options.has_data {
        let (id, dir) = (identity.id().0, dir.display());
        return Err(std::io::Error::other(format!(
            "{dir} is node {id}'s and has lost its log: empty it, and join again"
        )));
    }
    Net::new(identity, &join_options, inbox(dir))
}

/// `None`: the file system does not report its size.
fn reserve(dir: &Path, engine: &HybridOptions) -> storage::Result<Option<ReserveOptions>> {
    let wanted = engine.lsm.write_buffer_bytes.clamp(*RESERVE_BYTES.start(), *RESERVE_BYTES.end()) as u64;
    let bytes = wanted.min(RealVfs.room(dir)?.total / MAX_RESERVE_PART);
    Ok((bytes > 0).then(|| ReserveOptions { vfs: Arc::new(RealVfs), dir: dir.to_owned(), bytes }))
}

pub(crate) fn inbox(dir: &Path) -> Inbox {
    Inbox { vfs: Arc::new(RealVfs), dir: dir.join("snapshot") }
}

pub(crate) fn open_storage(dir: &Path, engine: &HybridOptions) -> Result<(Arc<AnyEngine>, RaftLog), String> {
    let engine =
        HybridEngine::open(dir, engine).map_err(|e| format!("the row engine in {}: {e}", dir.display()))?;
    let log = RaftLog::open(Arc::new(RealVfs), &dir.join(LOG), LogOptions::default())
        .map_err(|e| format!("the log in {}: {e}", dir.join(LOG).display()))?;
    Ok((Arc::new(AnyEngine::from(engine)), log))
}

/// The node's memory: the engine's part, and one that all others share. Nothing else of size is held: what does not fit spills
/// to the disk or is rejected with 53200.
pub(crate) struct Budget {
    /// Running queries, the column, row and scan caches, and open transactions.
    pub(crate) shared: Arc<NodeMemory>,
    pub(crate) all: usize,
    pub(crate) txn: Limits,
    engine: HybridOptions,
}

impl Budget {
    fn of(config: &Config) -> Budget {
        let all = usize::try_from(config.memory).unwrap_or(usize::MAX);
        let part = |percent: usize| all / 100 * percent;
        let txn = Limits {
            cache_bytes: part(15),
            scan_cache_bytes: part(5),
            buffer_bytes: (part(15) / 2).min(MAX_OF_ONE_TRANSACTION),
            buffers_bytes: part(15),
            gc_ttl: config.gc_ttl,
            btree_gc_ttl: config.btree_gc_ttl,
            ..Limits::default()
        };
        Budget { shared: NodeMemory::new(part(65)), all, txn, engine: HybridOptions::within(part(35)) }
    }
}
