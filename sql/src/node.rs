//! What all sessions of one node share: the transactions, the catalog, counters, sequences, plans.

mod balance;
mod bootstrap;
mod collector;
mod counter;
mod exports;
mod prepared;
mod sequence;
mod temporary;
mod xids;

use counter::Counter;
pub use exports::{ExportedSnapshot, ExportedSnapshots, Exports};
pub use prepared::{Ending, Finisher, PreparedInfo, PreparedTransactions};
pub(crate) use sequence::check_bounds;
pub use sequence::{SequenceState, Sequences};

use crate::catalog::{CatalogSnapshot, CatalogStore, Requirements};
use crate::exec::{Bodies, PendingRows};
use crate::jobs::{self, Jobs};
use crate::pgcatalog::{CatalogShelf, index_columns};
use crate::privilege::tell::may_know;
use crate::saga::Sagas;
use crate::session::info::SessionInfo;
use crate::statistics::StatisticsStore;
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use std::sync::Arc;
use txn::TxnDb;
pub use xids::{RunningXid, XidSnapshot, XidStatus, Xids};

/// Bounds of the SQL layer of one node.
#[derive(Clone, Debug)]
pub struct SqlOptions {
    /// Bytes for running queries, the columns that they keep, the row cache and open transactions together.
    pub memory_bytes: usize,
    /// Bytes that the process should not go beyond.
    pub limit_bytes: usize,
    /// Where the storage says what its readers must know.
    pub requirements: Arc<dyn Requirements>,
}

pub struct SqlNode {
    pub db: Arc<TxnDb>,
    pub catalog: Arc<CatalogStore>,
    oids: Counter,
    row_ids: Counter,
    pub sequences: Sequences,
    pub prepared: Arc<PreparedTransactions>,
    pub options: SqlOptions,
    pub statistics: Arc<StatisticsStore>,
    /// Rows of the system catalogs that were looked up.
    pub(crate) catalogs: CatalogShelf,
    pub jobs: Arc<Jobs>,
    pub sagas: Arc<Sagas>,
    pub(crate) functions: Bodies,
    pub(crate) pending_rows: PendingRows,
    pub exported: ExportedSnapshots,
    pub xids: Arc<Xids>,
    /// Runs what the point path does not take.
    pub relational: crate::relational::Engine,
}

impl std::fmt::Debug for SqlNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SqlNode")
    }
}

impl SqlNode {
    /// Reads the catalog; a new data directory gets the built-in objects first.
    pub async fn start(db: Arc<TxnDb>, options: SqlOptions) -> Result<Arc<SqlNode>> {
        let load =
            async || CatalogStore::load(&db.view(db.snapshot_ts()), options.requirements.clone()).await;
        let mut catalog = load().await?;
        if catalog.is_empty() {
            bootstrap::create(&db).await?;
            catalog = load().await?;
        }
        let statistics = StatisticsStore::load(&db.view(db.snapshot_ts())).await?;
        let node = Arc::new(SqlNode {
            statistics: Arc::new(statistics),
            catalogs: CatalogShelf::default(),
            db: db.clone(),
            catalog: Arc::new(catalog),
            oids: Counter::new("oid", u64::from(Oid::FIRST_USER.0)),
            row_ids: Counter::new("row", 1),
            sequences: Sequences::default(),
            prepared: Arc::new(PreparedTransactions::load(&db).await?),
            jobs: Arc::new(Jobs::load(&db).await?),
            sagas: Arc::default(),
            functions: Bodies::default(),
            pending_rows: PendingRows::default(),
            exported: ExportedSnapshots::default(),
            xids: Xids::start(&db).await?,
            relational: crate::relational::Engine::new(options.memory_bytes)?,
            options,
        });
        node.drop_leftovers().await?;
        collector::start(&node);
        balance::start(&node);
        jobs::start(&node);
        Ok(node)
    }

    /// Ends the sagas, queries and jobs that still run: their threads read the store.
    pub async fn stop(&self) {
        self.sagas.stopped().await;
        self.jobs.stop().await;
        self.relational.stop().await;
    }

    /// A fresh OID, never used before on any node.
    pub async fn next_oid(&self) -> Result<Oid> {
        let value = self.oids.next(&self.db).await?;
        u32::try_from(value).map(Oid).map_err(|_| SqlError::internal("object identifiers are used up"))
    }

    /// A number that no start of a node had before.
    pub(crate) async fn next_start(&self) -> Result<i64> {
        let start = counter::reserve(&self.db, "start", 1, 1).await?;
        i64::try_from(start).map_err(|_| SqlError::internal("numbers of starts are used up"))
    }

    /// A row id for a table without primary key.
    pub async fn next_row_id(&self) -> Result<i64> {
        let value = self.row_ids.next(&self.db).await?;
        i64::try_from(value).map_err(|_| SqlError::internal("row ids are used up"))
    }

    /// What a client that acts as `role` is told of a commit that failed.
    pub fn commit_error(&self, error: txn::Error, catalog: &CatalogSnapshot, role: Oid) -> SqlError {
        match &error {
            txn::Error::DuplicateKey { key, constraint } => {
                duplicate_key(catalog, role, Oid(*constraint), key).unwrap_or_else(|| txn_error(error))
            }
            _ => txn_error(error),
        }
    }
}

/// 23505 for a key of the index `index`, with PostgreSQL's detail if `role` may know the key. `None`: no such index.
pub fn duplicate_key(catalog: &CatalogSnapshot, role: Oid, index: Oid, key: &[u8]) -> Option<SqlError> {
    let descriptor = catalog.index(index)?;
    let table = catalog.table(descriptor.table)?;
    let message = format!("duplicate key value violates unique constraint \"{}\"", descriptor.name);
    let error = SqlError::new(SqlState::UNIQUE_VIOLATION, message)
        .with_table(schema_name(catalog, table.schema), table.name.clone())
        .with_constraint(descriptor.name.clone());
    if !may_know(catalog, role, table, descriptor.columns.iter().map(|column| column.column)) {
        return Some(error);
    }
    let values = duplicate_key_of(catalog, index, key)?;
    Some(error.with_detail(format!("Key {values} already exists.")))
}

/// `(a, b)=(1, x)`: the columns and values of an index key, for error details.
pub fn duplicate_key_of(catalog: &CatalogSnapshot, index: Oid, key: &[u8]) -> Option<String> {
    let table = catalog.table(catalog.index(index)?.table)?;
    let values = catalog.codec(table.oid).ok()?.values_of_key(index, key, catalog).ok()?;
    let session = SessionInfo { search_path: [table.schema, Oid::PUBLIC].into(), ..SessionInfo::neutral() };
    Some(format!("({})=({values})", index_columns(catalog, &session, index)))
}

/// A schema's name, for error fields.
pub fn schema_name(catalog: &CatalogSnapshot, schema: Oid) -> String {
    catalog.get(schema).map_or_else(String::new, |d| d.name().to_owned())
}
