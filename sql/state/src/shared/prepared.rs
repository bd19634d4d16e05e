//! Prepared transactions: they belong to no session, and survive restarts.
//!
//! A prepared transaction lives here with its locks, and its serialized state is stored in rows of its own
//! (`catalog::store::prepared_key`), written in one transaction before PREPARE TRANSACTION returns. COMMIT PREPARED deletes
//! those rows in the transaction itself, so that both happen or neither; when it fails, the transaction is there as before, and
//! has held its locks all the time. Both run to completion if the client disconnects. A restart restores the stored
//! transactions, before the first session begins.

use super::peers::MetaLeader;
use super::{RunningXid, XidStatus, Xids};
use crate::catalog::store::{catalog_span, prepared_key, prepared_span};
use crate::catalog::{PREPARED_SERIALIZABLE, Requirements};
use crate::words::Ending;
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::engine::Direction;
use txn::{KvBlock, Transaction, TxnDb, TxnOptions};

/// Maximum number of prepared transactions on a node. Each can hold its locks indefinitely.
const MAX_PREPARED: usize = 1000;
/// Maximum length of the identifier, as PostgreSQL has it.
const MAX_NAME_LENGTH: usize = 199;
/// Bytes of serialized state in one row.
const CHUNK: usize = 1 << 20;

/// What `pg_prepared_xacts` shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedInfo {
    pub gid: String,
    /// Stands for the transaction number.
    pub number: u32,
    /// Microseconds since 2000-01-01 UTC.
    pub at: i64,
    pub owner: Oid,
    pub database: Oid,
}

#[derive(Serialize, Deserialize)]
struct StoredInfo {
    #[serde(flatten)]
    info: PreparedInfo,
    /// `None`: it has no transaction id, or version 0.2.0 has stored it.
    xid: Option<u64>,
}

struct Entry {
    info: PreparedInfo,
    /// `false` while it is being prepared.
    stored: bool,
    /// Taken out while it is being prepared or finished.
    txn: Option<Transaction>,
    /// Its transaction id stays in progress.
    xid: Option<RunningXid>,
}

/// The prepared transactions of the cluster. The meta leader holds them all.
#[derive(Default)]
pub struct PreparedTransactions {
    all: Mutex<BTreeMap<String, Entry>>,
    /// Of a gateway.
    meta_leader: Option<Arc<dyn MetaLeader>>,
}

impl PreparedTransactions {
    pub fn of_gateway(meta_leader: Arc<dyn MetaLeader>) -> PreparedTransactions {
        PreparedTransactions { all: Mutex::default(), meta_leader: Some(meta_leader) }
    }

    /// Restores the transactions that were prepared before the node stopped. To be called before sessions begin.
    pub async fn load(db: &Arc<TxnDb>, xids: &Arc<Xids>) -> Result<PreparedTransactions> {
        let mut states: Vec<(StoredInfo, Vec<u8>)> = vec![];
        let mut scan = db.view(db.snapshot_ts()).scan(prepared_span(), Direction::Forward);
        let mut block = KvBlock::default();
        while scan.next_block(16, CHUNK, &mut block).await.map_err(txn_error)? {
            for (_, value) in block.iter() {
                match value.split_first() {
                    Some((0, info)) => states.push((serde_json::from_slice(info).map_err(damaged)?, vec![])),
                    Some((_, part)) => match states.last_mut() {
                        Some((_, serialized)) => serialized.extend_from_slice(part),
                        None => return Err(damaged("a part without its beginning")),
                    },
                    None => return Err(damaged("an empty row")),
                }
            }
        }
        let prepared = PreparedTransactions::default();
        for (StoredInfo { info, xid }, serialized) in states {
            let (txn, xid) = (db.restore(&serialized).map_err(txn_error)?, xid.map(|xid| xids.adopt(xid)));
            prepared.all.lock().insert(info.gid.clone(), Entry { info, stored: true, txn: Some(txn), xid });
        }
        Ok(prepared)
    }

    pub fn list(&self) -> Result<Vec<PreparedInfo>> {
        if let Some(meta_leader) = &self.meta_leader {
            return meta_leader.prepared();
        }
        Ok(self.all.lock().values().filter(|entry| entry.stored).map(|entry| entry.info.clone()).collect())
    }

    /// Stores a transaction under its name. On an error it is rolled back.
    pub async fn prepare(
        self: &Arc<Self>,
        db: &Arc<TxnDb>,
        requirements: &dyn Requirements,
        info: PreparedInfo,
        txn: Transaction,
        xid: Option<RunningXid>,
    ) -> Result<()> {
        if let Some(meta_leader) = &self.meta_leader {
            return meta_leader.prepare(info, txn, xid).await;
        }
        if txn.isolation() == txn::Isolation::Serializable {
            requirements.require(&PREPARED_SERIALIZABLE)?;
        }
        self.reserve(&info)?;
        let (all, db) = (self.clone(), db.clone());
        to_the_end(async move { all.keep(&db, info, txn, xid).await }).await
    }

    async fn keep(
        &self,
        db: &Arc<TxnDb>,
        info: PreparedInfo,
        mut txn: Transaction,
        xid: Option<RunningXid>,
    ) -> Result<()> {
        let (gid, info) = (info.gid.clone(), StoredInfo { info, xid: xid.as_ref().map(|it| it.xid) });
        let stored = async {
            txn.prepare().await.map_err(txn_error)?;
            store(db, &info, &txn.serialize()).await
        };
        let stored = stored.await;
        let mut all = self.all.lock();
        match stored {
            Ok(()) => {
                if let Some(entry) = all.get_mut(&gid) {
                    (entry.stored, entry.txn, entry.xid) = (true, Some(txn), xid);
                }
                Ok(())
            }
            Err(error) => {
                all.remove(&gid);
                Err(error)
            }
        }
    }

    fn reserve(&self, info: &PreparedInfo) -> Result<()> {
        let gid = &info.gid;
        if gid.len() > MAX_NAME_LENGTH {
            let message = format!("transaction identifier \"{gid}\" is too long");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let mut all = self.all.lock();
        if all.contains_key(gid) {
            let message = format!("transaction identifier \"{gid}\" is already in use");
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        if all.len() >= MAX_PREPARED {
            let error =
                SqlError::new(SqlState::OUT_OF_MEMORY, "maximum number of prepared transactions reached");
            return Err(
                error.with_hint(format!("Increase max_prepared_transactions (currently {MAX_PREPARED})."))
            );
        }
        all.insert(gid.clone(), Entry { info: info.clone(), stored: false, txn: None, xid: None });
        Ok(())
    }

    /// Ends a prepared transaction. On an error it stays prepared.
    pub async fn finish(
        self: &Arc<Self>,
        db: &Arc<TxnDb>,
        gid: &str,
        ending: Ending,
        may: Finisher,
    ) -> Result<()> {
        if let Some(meta_leader) = &self.meta_leader {
            return meta_leader.finish_prepared(gid, ending, may).await;
        }
        let (txn, xid) = self.take(gid, may)?;
        let (all, db, gid) = (self.clone(), db.clone(), gid.to_owned());
        to_the_end(async move { all.end(&db, &gid, ending, txn, xid).await }).await
    }

    async fn end(
        &self,
        db: &Arc<TxnDb>,
        gid: &str,
        ending: Ending,
        mut txn: Transaction,
        xid: Option<RunningXid>,
    ) -> Result<()> {
        let outcome = match (is_stored(db, gid).await, ending) {
            (Err(error), _) => Err(error),
            // A commit with an unknown outcome.
            (Ok(false), Ending::Commit) => Ok(()),
            (Ok(false), Ending::Rollback) => {
                self.all.lock().remove(gid);
                return Err(unknown(gid));
            }
            (Ok(true), Ending::Commit) => commit(&mut txn, gid).await,
            (Ok(true), Ending::Rollback) => forget(db, &txn, gid).await,
        };
        if let Err(error) = outcome {
            if let Some(entry) = self.all.lock().get_mut(gid) {
                (entry.txn, entry.xid) = (Some(txn), xid);
            }
            return Err(txn_error(error));
        }
        self.all.lock().remove(gid);
        if let (Some(xid), Ending::Commit) = (xid, ending) {
            xid.ends(XidStatus::Committed);
        }
        txn.release_detached().await;
        Ok(())
    }

    fn take(&self, gid: &str, may: Finisher) -> Result<(Transaction, Option<RunningXid>)> {
        let mut all = self.all.lock();
        let entry = all.get_mut(gid).ok_or_else(|| unknown(gid))?;
        if entry.txn.is_none() {
            let message = format!("prepared transaction with identifier \"{gid}\" is busy");
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if !may.superuser && may.role != entry.info.owner {
            let message = "permission denied to finish prepared transaction";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
                .with_hint("Must be superuser or the user that prepared the transaction."));
        }
        if may.database != entry.info.database {
            let message = "prepared transaction belongs to another database";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("Connect to the database where the transaction was prepared to finish it."));
        }
        let txn = entry.txn.take().expect("just seen");
        Ok((txn, entry.xid.take()))
    }
}

/// Runs `work` to completion even if the caller stops waiting.
async fn to_the_end(work: impl Future<Output = Result<()>> + Send + 'static) -> Result<()> {
    tokio::spawn(work).await.map_err(|failed| SqlError::internal(failed.to_string()))?
}

fn unknown(gid: &str) -> SqlError {
    let message = format!("prepared transaction with identifier \"{gid}\" does not exist");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

async fn is_stored(db: &Arc<TxnDb>, gid: &str) -> txn::Result<bool> {
    Ok(db.begin(TxnOptions::default()).get_latest(&prepared_key(gid, 0)).await?.is_some())
}

/// The keys of the rows of a transaction with this serialized state.
fn rows(gid: &str, serialized: &[u8]) -> impl Iterator<Item = txn::Key> {
    (0..=serialized.len().div_ceil(CHUNK) as u32).map(move |part| prepared_key(gid, part))
}

async fn commit(txn: &mut Transaction, gid: &str) -> txn::Result<()> {
    // A prepared transaction must be able to commit, and its table locks have blocked all DDL that affects it.
    txn.require_only_alive(&catalog_span());
    let serialized = txn.serialize();
    rows(gid, &serialized).for_each(|key| txn.delete(key));
    txn.commit_detached(&serialized).await.map(drop)
}

async fn forget(db: &Arc<TxnDb>, txn: &Transaction, gid: &str) -> txn::Result<()> {
    let mut forget = db.begin(TxnOptions::default());
    rows(gid, &txn.serialize()).for_each(|key| forget.delete(key));
    forget.commit().await.map(drop)
}

/// The role and database of the session that finishes a prepared transaction.
#[derive(Clone, Copy, Debug)]
pub struct Finisher {
    pub role: Oid,
    pub superuser: bool,
    pub database: Oid,
}

/// Row 0 holds `00 · JSON of the info`, the others `01 · a part of the state`.
async fn store(db: &Arc<TxnDb>, stored: &StoredInfo, serialized: &[u8]) -> Result<()> {
    let mut txn = db.begin(TxnOptions::default());
    let mut first = vec![0];
    serde_json::to_writer(&mut first, stored).map_err(|e| SqlError::internal(e.to_string()))?;
    txn.put(prepared_key(&stored.info.gid, 0), first.into());
    for (at, part) in serialized.chunks(CHUNK).enumerate() {
        let row = [&[1], part].concat();
        txn.put(prepared_key(&stored.info.gid, at as u32 + 1), row.into());
        txn.spill_if_needed().await.map_err(txn_error)?;
    }
    txn.commit().await.map(drop).map_err(txn_error)
}

fn damaged(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("prepared transaction: {what}"))
}
