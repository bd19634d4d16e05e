//! Statistics as rows: key `table prefix (sid 5, index 0) · table oid u32 · database oid u32`, value a format byte 1
//! and JSON of `TableStatistics`. Copies of a database share their OIDs; a key without its database is older than any copy.
//! A table without them gets a guess from the bytes that it takes.
//!
//! Every node stores these rows, so those of a regional table hold no column's statistics.

use super::TableStatistics;
use super::size_probes::SizeProbes;
use crate::catalog::TableDescriptor;
use crate::txn_error;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyReader, KeyWriter, prefix_span, table_prefix};
use txn::{Key, KvBlock, ReadView, TxnDb, TxnOptions, Uncancellable};

const STATISTICS: u64 = 5;
const FORMAT: u8 = 1;
/// How long a guess of a table's size is used: a query plans with it, no result depends on it.
const GUESS_LASTS: Duration = Duration::from_secs(5);
/// Bytes of a row in files, keys and compression considered.
pub const GUESSED_ROW: f64 = 60.0;

/// A table and its database.
pub type TableId = (Oid, Oid);

type Tables = FxHashMap<TableId, Arc<TableStatistics>>;

/// The statistics of all tables, in memory. One per node.
#[derive(Default)]
pub struct StatisticsStore {
    tables: ArcSwap<Tables>,
    /// Rows by the first key byte string of a table, and when they were guessed.
    guesses: Mutex<FxHashMap<Vec<u8>, (Instant, f64)>>,
    version: AtomicU64,
    /// Held from a commit to the change of `tables`, so that writers do not conflict.
    writing: tokio::sync::Mutex<()>,
    pub tries: SizeProbes,
}

impl StatisticsStore {
    pub async fn load(view: &ReadView) -> Result<StatisticsStore> {
        let mut tables = Tables::default();
        let prefix = table_prefix(STATISTICS, 0);
        let mut scan = view.scan(prefix_span(&prefix), Direction::Forward);
        let mut block = KvBlock::default();
        while scan.next_block(256, 1 << 20, &mut block).await.map_err(txn_error)? {
            for (key, value) in block.iter() {
                let mut key = KeyReader::new(&key[prefix.len()..]);
                let table = key.read_u32(ColumnOrder::KEY)?;
                let database = if key.rest().is_empty() { None } else { key.read_u32(ColumnOrder::KEY)? };
                tables.insert(
                    (table.map_or(Oid::NONE, Oid), database.map_or(Oid::NONE, Oid)),
                    Arc::new(TableStatistics::decode(value)?),
                );
            }
        }
        Ok(StatisticsStore { tables: ArcSwap::from_pointee(tables), ..StatisticsStore::default() })
    }

    /// Takes over what another node has stored.
    pub async fn reload(&self, view: &ReadView) -> Result<()> {
        self.tables.store(StatisticsStore::load(view).await?.tables.into_inner());
        self.version.fetch_add(1, Ordering::Release);
        Ok(())
    }

    pub fn of(&self, table: &TableDescriptor) -> Option<Arc<TableStatistics>> {
        let tables = self.tables.load();
        [table.database, Oid::NONE]
            .into_iter()
            .find_map(|database| tables.get(&(table.oid, database)))
            .cloned()
    }

    /// The tables that have statistics.
    pub fn tables(&self) -> impl Iterator<Item = TableId> + use<> {
        self.tables.load().keys().copied().collect::<Vec<_>>().into_iter()
    }

    /// Makes statistics durable and known to the planner, unless it has those of a later snapshot.
    pub async fn put(
        self: &Arc<Self>,
        db: &Arc<TxnDb>,
        table: TableId,
        statistics: TableStatistics,
    ) -> Result<()> {
        let (store, db, value) = (self.clone(), db.clone(), statistics.stored()?);
        let put = async move {
            let _alone = store.writing.lock().await;
            let known = store.tables.load().get(&table).and_then(|known| known.read_at);
            if known > statistics.read_at {
                return Ok(());
            }
            let mut txn = db.begin(TxnOptions::default());
            txn.start_statement();
            txn.put(key_of(table), value.into());
            txn.commit().await.map_err(txn_error)?;
            store.change(|tables| drop(tables.insert(table, Arc::new(statistics))));
            Ok(())
        };
        Uncancellable::new(put).await
    }

    /// Takes the values out of the stored statistics of a table that has become regional.
    pub async fn make_regional(self: &Arc<Self>, db: &Arc<TxnDb>, table: TableId) -> Result<()> {
        let Some(known) = self.get(table).filter(|known| !known.is_regional) else { return Ok(()) };
        let copy = TableStatistics::decode(&known.encode()?)?;
        self.put(db, table, TableStatistics { is_regional: true, read_at: known.read_at, ..copy }).await
    }

    /// Forgets the statistics of tables that are gone.
    pub async fn remove(self: &Arc<Self>, db: &Arc<TxnDb>, gone: Vec<TableId>) -> Result<()> {
        if gone.is_empty() {
            return Ok(());
        }
        let (store, db) = (self.clone(), db.clone());
        let remove = async move {
            let _alone = store.writing.lock().await;
            let mut txn = db.begin(TxnOptions::default());
            txn.start_statement();
            gone.iter().for_each(|table| txn.delete(key_of(*table)));
            txn.commit().await.map_err(txn_error)?;
            store.change(|tables| gone.iter().for_each(|table| drop(tables.remove(table))));
            Ok(())
        };
        Uncancellable::new(remove).await
    }

    pub fn get(&self, table: TableId) -> Option<Arc<TableStatistics>> {
        self.tables.load().get(&table).cloned()
    }

    /// At a gateway: takes over what the meta leader has stored or removed. One caller at a time.
    pub fn follow(&self, table: TableId, statistics: Option<TableStatistics>) {
        match statistics {
            Some(new) if self.get(table).is_some_and(|known| known.read_at > new.read_at) => {}
            Some(new) => self.change(|tables| drop(tables.insert(table, Arc::new(new)))),
            None => self.change(|tables| drop(tables.remove(&table))),
        }
    }

    /// The caller must hold `writing`, or be the only writer.
    fn change(&self, change: impl FnOnce(&mut Tables)) {
        let mut tables = Tables::clone(&self.tables.load());
        change(&mut tables);
        self.tables.store(Arc::new(tables));
        self.version.fetch_add(1, Ordering::Release);
    }

    /// A number that changes with the statistics.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Rows that a table without statistics may have.
    pub fn guess(&self, view: &ReadView, span: &Span) -> Result<f64> {
        if let Some((at, rows)) = self.guesses.lock().get(&span.lo)
            && at.elapsed() < GUESS_LASTS
        {
            return Ok(*rows);
        }
        let rows = view.approx_bytes_with_spills(span).map_err(txn_error)? as f64 / GUESSED_ROW;
        self.guesses.lock().insert(span.lo.clone(), (Instant::now(), rows));
        Ok(rows)
    }
}

fn key_of((table, database): TableId) -> Key {
    let mut key = KeyWriter::table(STATISTICS, 0);
    key.push_u32(table.0, ColumnOrder::KEY);
    key.push_u32(database.0, ColumnOrder::KEY);
    key.finish().into()
}

impl TableStatistics {
    /// The value of its row.
    fn stored(&self) -> Result<Vec<u8>> {
        let (rows, storage) = (self.rows, self.storage);
        match self.is_regional {
            true => TableStatistics { rows, storage, is_regional: true, ..Default::default() }.encode(),
            false => self.encode(),
        }
    }

    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut value = vec![FORMAT];
        serde_json::to_writer(&mut value, self)
            .map_err(|e| SqlError::internal(format!("statistics: {e}")))?;
        Ok(value)
    }

    pub fn decode(value: &[u8]) -> Result<TableStatistics> {
        let damaged =
            |what: String| SqlError::new(SqlState::DATA_CORRUPTED, format!("statistics row: {what}"));
        match value.split_first() {
            Some((&FORMAT, json)) => serde_json::from_slice(json).map_err(|e| damaged(e.to_string())),
            _ => Err(damaged("unknown format".into())),
        }
    }
}
