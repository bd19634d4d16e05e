//! A node over a data directory: storage, cluster, txn and sql on top of each other.
//!
//! | File in the data directory | What |
//! |---|---|
//! | `LOCK` | held while a process uses the directory |
//! | `STORE`, `FEATURES` | which builds may open it (`store`) |
//! | `log/` | the raft log |
//! | `lsm/` | the row engine |
//! | `certs/` | the certificate made at the first secure start |
//! | `postgres-password` | the password made at the first secure start |

use crate::config::Config;
use crate::private::make_private;
use crate::store::Store;
use cluster::{NodeOptions, ProposeError, SystemEnv};
use sql::node::{SqlNode, SqlOptions};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::engine::AnyEngine;
use storage::engine::lsm::{LsmEngine, LsmOptions};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::{DirLock, RealVfs, Vfs};
use txn::{Limits, Participant, TxnDb};

/// More than this in one write buffer makes nothing faster.
const MOST_OF_ONE_TRANSACTION: usize = 64 << 20;
/// How often ranges are looked at for their size.
const SPLIT_EVERY: Duration = Duration::from_secs(1);

/// Everything below the wire.
pub struct Node {
    pub sql: Arc<SqlNode>,
    pub(crate) cluster: Arc<cluster::Node>,
    /// Last: the directory is free when everything above has ended.
    _lock: DirLock,
}

impl Node {
    /// Opens the data directory and starts the layers, bottom up. Replays the log. The row engine keeps so many files
    /// open.
    pub async fn open(config: &Config, engine_files: usize) -> Result<Node, String> {
        let dir = config.data_dir.clone();
        make_private(&dir).map_err(|e| format!("cannot make {}: {e}", dir.display()))?;
        let lock = RealVfs.lock(&dir.join("LOCK")).map_err(|e| e.to_string())?;
        let store = Arc::new(Store::open(&dir)?);
        let mut budget = Budget::of(config.memory);
        budget.engine.open_files = engine_files;
        let (engine, participant_limits) = (budget.engine, limits(config, &budget));
        let participant = Participant::new(&participant_limits);
        let handler = participant.clone();
        let opened = tokio::task::spawn_blocking(move || open_cluster(&dir, engine, handler));
        let cluster = opened.await.map_err(|e| format!("the node did not start: {e}"))??;
        let db = TxnDb::new(cluster.clone(), participant, participant_limits)
            .map_err(|e| format!("transactions: {e}"))?;
        let options = SqlOptions {
            memory_bytes: budget.shared,
            limit_bytes: usize::try_from(config.memory).unwrap_or(usize::MAX),
            requirements: store.clone(),
            cluster: Arc::new(sql::shared::Alone),
        };
        let sql = sql::start(db, options).await.map_err(|e| format!("the catalog: {e}"))?;
        // Only now does the directory hold a database: an earlier crash begins anew.
        store.complete().map_err(|e| e.to_string())?;
        if let Some(most) = config.range_size {
            tokio::spawn(split_ranges(Arc::downgrade(&cluster), most));
        }
        Ok(Node { sql, cluster, _lock: lock })
    }

    /// Stops the layers, top down; what was committed is in the engine afterwards.
    pub async fn close(self) -> Result<(), String> {
        self.sql.stop().await;
        let cluster = self.cluster.clone();
        tokio::task::spawn_blocking(move || cluster.shutdown())
            .await
            .map_err(|e| format!("shutdown: {e}"))?
            .map_err(|e| format!("shutdown: {e}"))
    }
}

/// The node's memory: the engine's part, and one that all others share. Nothing else of size is held: what does
/// not fit spills to the disk or is refused with 53200.
struct Budget {
    /// Running queries, the columns that they keep, and the two below.
    shared: usize,
    /// The most that rows take that were read or written last.
    rows: usize,
    /// The most that writes of open transactions take.
    writes: usize,
    engine: LsmOptions,
}

impl Budget {
    fn of(memory: u64) -> Budget {
        let part = |percent: u64| usize::try_from(memory / 100 * percent).unwrap_or(usize::MAX);
        Budget { shared: part(65), rows: part(20), writes: part(15), engine: LsmOptions::within(part(35)) }
    }
}

fn limits(config: &Config, budget: &Budget) -> Limits {
    Limits {
        cache_bytes: budget.rows,
        buffer_bytes: (budget.writes / 2).min(MOST_OF_ONE_TRANSACTION),
        buffers_bytes: budget.writes,
        gc_ttl: config.gc_ttl,
        ..Limits::default()
    }
}

/// Splits ranges that have grown beyond `most` bytes, until the node is gone.
async fn split_ranges(cluster: Weak<cluster::Node>, most: u64) {
    loop {
        tokio::time::sleep(SPLIT_EVERY).await;
        let Some(cluster) = cluster.upgrade() else { return };
        match cluster.split_large(most).await {
            Ok(_) => {}
            Err(cluster::Error::ShuttingDown | cluster::Error::Propose(ProposeError::ShuttingDown)) => return,
            Err(error) => tracing::warn!(%error, "ranges that have grown too large were not split"),
        }
    }
}

fn open_cluster(
    dir: &Path,
    engine: LsmOptions,
    handler: Arc<Participant>,
) -> Result<Arc<cluster::Node>, String> {
    let engine = LsmEngine::open(&dir.join("lsm"), &engine)
        .map_err(|e| format!("the row engine in {}: {e}", dir.join("lsm").display()))?;
    let log = RaftLog::open(Arc::new(RealVfs), &dir.join("log"), LogOptions::default())
        .map_err(|e| format!("the log in {}: {e}", dir.join("log").display()))?;
    let env = Arc::new(SystemEnv::default());
    cluster::Node::start(NodeOptions::default(), Arc::new(AnyEngine::from(engine)), log, handler, env)
        .map_err(|e| format!("the node did not start: {e}"))
}
