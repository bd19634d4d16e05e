//! Prepared transactions: they belong to no session, and survive restarts.
//!
//! A prepared transaction lives here with its locks, and its serialized state is `stored` before PREPARE TRANSACTION returns.
//! COMMIT PREPARED deletes those rows in the transaction itself, so that both happen or neither; when it fails, the transaction is
//! there as before, and has held its locks all the time. Both run to completion if the client disconnects. A restart restores the
//! stored transactions before the first session begins, except for the parts in unavailable ranges.

mod stored;

use super::peers::MetaLeader;
use super::{RunningXid, Xids};
use futures::future::try_join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::CatalogStore;
use sql_catalog::catalog::store::catalog_span;
use sql_catalog::txn_error;
use sql_syntax::words::Ending;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::Ts;
use storage::engine::RangeId;
use stored::{Header, Parts, RETRY_INTERVAL, Rows};
use txn::{Transaction, TxnDb, TxnOptions, UnrestoredTables};

/// Maximum number of prepared transactions on a node. Each can hold its locks indefinitely.
const MAX_PREPARED: usize = 1000;
/// Maximum length of the identifier, as PostgreSQL has it.
const MAX_NAME_LENGTH: usize = 199;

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

struct Entry {
    info: PreparedInfo,
    /// `false` while it is being prepared.
    stored: bool,
    /// Taken out while it is being prepared or finished.
    prepared: Option<Prepared>,
}

struct Prepared {
    txn: Transaction,
    /// Its transaction id stays in progress.
    xid: Option<RunningXid>,
    rows: Rows,
    restored: Restored,
}

/// Whether a transaction has the parts of its state that lie in tables.
enum Restored {
    Whole,
    /// They are in an unavailable range.
    NotYet {
        catalog: Arc<CatalogStore>,
        _tables: UnrestoredTables,
    },
    /// Some went with a lost range, so it can only be rolled back.
    Never,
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
    pub async fn load(
        db: &Arc<TxnDb>,
        xids: &Arc<Xids>,
        catalog: &Arc<CatalogStore>,
    ) -> Result<Arc<PreparedTransactions>> {
        let restore = async |(Header { info, xid, .. }, rows, state): (Header, Rows, Vec<u8>)| {
            let prepared = Prepared::restore(db, catalog, rows, &state, xid.map(|xid| xids.adopt(xid))).await;
            let prepared = Some(prepared.map_err(txn_error)?);
            Ok::<_, SqlError>((info.gid.clone(), Entry { info, stored: true, prepared }))
        };
        let entries = try_join_all(Vec::from_iter(stored::load(db).await?.into_iter().map(restore))).await?;
        let all = Mutex::new(entries.into_iter().collect());
        let loaded = Arc::new(PreparedTransactions { all, meta_leader: None });
        for (gid, entry) in loaded.all.lock().iter() {
            if let Some((parts, _)) = entry.prepared.as_ref().and_then(Prepared::missing_parts) {
                let (db, catalog) = (db.clone(), catalog.clone());
                tokio::spawn(loaded.clone().restore_later(db, catalog, gid.clone(), parts.clone()));
            }
        }
        Ok(loaded)
    }

    /// Until the transaction has its parts, or has ended.
    async fn restore_later(
        self: Arc<Self>,
        db: Arc<TxnDb>,
        catalog: Arc<CatalogStore>,
        gid: String,
        parts: Parts,
    ) {
        while !db.has_ended() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            let (read, mut all) = (parts.read(&db, &catalog).await, self.all.lock());
            let Some(entry) = all.get_mut(&gid) else { return };
            let Some(prepared) = &mut entry.prepared else { continue };
            if prepared.missing_parts().is_none() {
                return;
            }
            match read.and_then(|states| prepared.add_parts(states)) {
                Ok(()) => return tracing::info!(gid, "a prepared transaction is restored"),
                Err(error) => tracing::debug!(%error, gid, "a prepared transaction is not restored yet"),
            }
        }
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
        info: PreparedInfo,
        mut txn: Transaction,
        mut xid: Option<RunningXid>,
    ) -> Result<()> {
        xid.iter_mut().for_each(|xid| xid.record_commit_in(&mut txn));
        if let Some(meta_leader) = &self.meta_leader {
            return meta_leader.prepare(info, txn, xid).await;
        }
        self.reserve(&info)?;
        let (all, db) = (self.clone(), db.clone());
        to_the_end(async move {
            let (gid, named) = (info.gid.clone(), (info, xid.as_ref().map(|it| it.xid)));
            let stored = async {
                txn.prepare().await?;
                stored::store(&db, named, &txn).await
            };
            let rows = stored.await.inspect_err(|_| drop(all.all.lock().remove(&gid))).map_err(txn_error)?;
            all.put_back(&gid, Prepared { txn, xid, rows, restored: Restored::Whole });
            Ok(())
        })
        .await
    }

    fn put_back(&self, gid: &str, prepared: Prepared) {
        if let Some(entry) = self.all.lock().get_mut(gid) {
            (entry.stored, entry.prepared) = (true, Some(prepared));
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
        all.insert(gid.clone(), Entry { info: info.clone(), stored: false, prepared: None });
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
        let prepared = self.take(gid, may)?;
        let (all, db, gid) = (self.clone(), db.clone(), gid.to_owned());
        to_the_end(async move { all.end(&db, &gid, ending, prepared).await }).await
    }

    async fn end(&self, db: &Arc<TxnDb>, gid: &str, ending: Ending, mut prepared: Prepared) -> Result<()> {
        let outcome = match (prepared.rows.exist(db).await, ending) {
            (Err(error), _) => Err(txn_error(error)),
            // A commit with an unknown outcome.
            (Ok(false), Ending::Commit) => Ok(None),
            (Ok(false), Ending::Rollback) => {
                self.all.lock().remove(gid);
                return Err(unknown(gid));
            }
            (Ok(true), Ending::Commit) => prepared.commit(db, gid).await,
            (Ok(true), Ending::Rollback) => prepared.roll_back(db).await.map(|()| None),
        };
        let ts = match outcome {
            Ok(ts) => ts,
            Err(error) => {
                prepared.xid.iter().for_each(RunningXid::cancel_commit);
                self.put_back(gid, prepared);
                return Err(error);
            }
        };
        self.all.lock().remove(gid);
        let Prepared { txn, xid, rows, .. } = prepared;
        if let (Some(xid), Ending::Commit) = (xid, ending) {
            xid.commits(ts);
        }
        rows.parts.into_iter().for_each(|parts| parts.remove_later(db));
        txn.release_detached().await;
        Ok(())
    }

    fn take(&self, gid: &str, may: Finisher) -> Result<Prepared> {
        let mut all = self.all.lock();
        let entry = all.get_mut(gid).ok_or_else(|| unknown(gid))?;
        if entry.prepared.is_none() {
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
        Ok(entry.prepared.take().expect("just seen"))
    }
}

impl Prepared {
    async fn restore(
        db: &Arc<TxnDb>,
        catalog: &Arc<CatalogStore>,
        rows: Rows,
        state: &[u8],
        xid: Option<RunningXid>,
    ) -> txn::Result<Prepared> {
        let mut prepared = Prepared { txn: db.restore(state)?, xid, rows, restored: Restored::Whole };
        let Some(parts) = &prepared.rows.parts else { return Ok(prepared) };
        match parts.read(db, catalog).await {
            Err(txn::Error::Storage(storage::Error::Unavailable { range })) => {
                tracing::warn!(
                    range,
                    "the tables of a prepared transaction take no writes until this range returns"
                );
                let _tables = db.keep_unrestored(parts.tables(), RangeId(range));
                prepared.restored = Restored::NotYet { catalog: catalog.clone(), _tables };
            }
            read => prepared.add_parts(read?)?,
        }
        Ok(prepared)
    }

    fn missing_parts(&self) -> Option<(&Parts, &CatalogStore)> {
        let Restored::NotYet { catalog, .. } = &self.restored else { return None };
        Some((self.rows.parts.as_ref()?, catalog))
    }

    fn add_parts(&mut self, states: Option<Vec<Vec<u8>>>) -> txn::Result<()> {
        self.restored = match states {
            Some(states) => self.txn.restore_parts(&states).map(|()| Restored::Whole)?,
            None => Restored::Never,
        };
        Ok(())
    }

    async fn commit(&mut self, db: &Arc<TxnDb>, gid: &str) -> Result<Option<Ts>> {
        if let Some((parts, catalog)) = self.missing_parts() {
            parts.read(db, catalog).await.and_then(|states| self.add_parts(states)).map_err(txn_error)?;
        }
        if matches!(self.restored, Restored::Never) {
            let message = format!("prepared transaction with identifier \"{gid}\" has lost some of its rows");
            return Err(SqlError::new(SqlState::DATA_CORRUPTED, message)
                .with_detail("They were stored in a range that was recovered with data loss.")
                .with_hint("It can only be rolled back."));
        }
        // A prepared transaction must be able to commit, and its table locks have blocked all DDL that affects it. A table whose lock
        // it gave up at a savepoint may be gone.
        self.txn.forget_required(&catalog_span());
        let serialized = self.txn.serialize();
        self.rows.delete(&mut self.txn);
        self.xid.iter().for_each(RunningXid::begin_commit);
        self.txn.commit_detached(&serialized).await.map(|commit| commit.ts).map_err(txn_error)
    }

    async fn roll_back(&self, db: &Arc<TxnDb>) -> Result<()> {
        let mut txn = db.begin(TxnOptions::default());
        self.rows.delete(&mut txn);
        txn.commit().await.map(drop).map_err(txn_error)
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

/// The role and database of the session that finishes a prepared transaction.
#[derive(Clone, Copy, Debug)]
pub struct Finisher {
    pub role: Oid,
    pub superuser: bool,
    pub database: Oid,
}
