//! Descriptor storage: rows of two system tables in the ordinary key space.
//!
//! | row | key | value |
//! |---|---|---|
//! | descriptor | `table prefix (sid 1, index 0) · database u32 · oid u32` | format byte 1, then JSON of `Descriptor` |
//! | name | `table prefix (sid 1, index 1) · database u32 · class text · schema u32 · name text` | oid, 4 bytes little-endian |
//! | signature of a function | `table prefix (sid 1, index 2) · database u32 · schema u32 · name text · argument types bytes` | the same; see `signature` |
//! | counter | `table prefix (sid 2, index 0) · name text` | next free value, 8 bytes little-endian |
//! | sequence | `table prefix (sid 3, index 0) · state u32`, of temporary ones sid 2³² + 3 | last value i64 little-endian, is_called u8 |
//! | statistics | `table prefix (sid 5, index 0) · table oid u32 · database u32` | see `statistics::store` |
//! | prepared transaction | `table prefix (sid 6, index 0) · gid text · part u32` | see `shared::prepared` |
//! | the list of its parts in tables | `table prefix (sid 6, index 1) · id u64` | the same |
//! | backups taken, and their schedules | `table prefix (sid 7) · …` | see `backup::state` |
//! | of the whole cluster | `table prefix (sid 8, index 0) · name bytes` | see `shared::system`, `shared::secret` |
//! | job | `table prefix (sid 16, index 0) · id u32` | see `jobs::record` |
//! | large object | `table prefix (sid 17) · …` | see `large_object::store` |
//! | commit mark | `table prefix (sid 18 or 64) · …` | see `commit_mark` |
//! | change log | `table prefix (sid 15, 63 or 64) · …` | see `txn::change_log` |
//! | archived descriptor | `table prefix (sid 19, index 0) · …` | see `archive` |
//! | progress of a subscription | `table prefix (sid 23) · …` | see `subscription::progress` |
//! | abandoned storage | `table prefix (sid 4, index 0) · first key bytes` | end of the span |
//! | unfinished storage, which a running `RESTORE` or load fills | the same with index 1 | the same |
//! | dropped or truncated tables | `table prefix (sid 4, index 2) · …` | see `access::drops` |
//!
//! Objects that all databases share (roles, databases, tablespaces) are stored under database 0. The name row is what makes a
//! name unique: two transactions that create it conflict on it.
//!
//! Each index has a fixed list of columns, so no key is a prefix of another (`storage::key`). A list is one `bytes` column.

pub mod archive;
mod offline;
mod remote;
pub(super) mod signature;

pub use offline::{has_catalog, stored_catalogs};
pub use remote::Subscribers;

use super::history::History;
use super::{CatalogSnapshot, Change, Descriptor, SequenceDescriptor};
use arc_swap::ArcSwap;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::Ts;
use storage::engine::{Direction, Span};
use storage::key::{
    ColumnOrder, KeyReader, KeyWriter, UNLOGGED_SIDS, prefix_span, split_table_prefix, table_prefix,
};
use tokio::sync::{Mutex, Notify, watch};
use txn::{Key, KvBlock, ReadView, Transaction, TxnDb, Uncancellable};

pub(super) const DESCRIPTORS: u64 = 1;
const COUNTERS: u64 = 2;
const SEQUENCES: u64 = 3;
const ABANDONED: u64 = 4;
const PREPARED: u64 = 6;
const SYSTEM: u64 = 8;
/// Replication slots lie under this index number of `SYSTEM`.
const SLOTS_INDEX: u32 = 1;
const JOBS: u64 = 16;
const FORMAT: u8 = 1;

/// Timeout for publishing the catalog changes of a commit.
const PUBLICATION_WAIT: Duration = Duration::from_secs(1);

/// The database of shared objects.
const SHARED: Oid = Oid::NONE;

/// The newest committed catalog of every database, in memory.
pub struct CatalogStore {
    databases: ArcSwap<HashMap<Oid, Arc<CatalogSnapshot>>>,
    /// The timestamp of what was published last, set after `databases`: a session that knows it has the newest catalog.
    last_published: AtomicU64,
    published: Notify,
    /// Held over a commit and the publishing of its changes: a catalog has the changes of all commits up to its
    /// version. Readers only load the pointer.
    committing: Mutex<()>,
    /// At a gateway: whether the meta leader holds its `committing`.
    is_committing_remotely: watch::Sender<bool>,
    /// At the meta leader: the gateways.
    subscribers: OnceLock<Box<dyn Subscribers>>,
    history: History,
}

impl CatalogStore {
    /// Reads every descriptor that `view` shows.
    pub async fn load(view: &ReadView) -> Result<CatalogStore> {
        let mut by_database: HashMap<Oid, Vec<Descriptor>> = HashMap::new();
        let mut scan = view.scan(prefix_span(&table_prefix(DESCRIPTORS, 0)), Direction::Forward);
        let mut block = KvBlock::default();
        loop {
            let more = scan.next_block(1024, 1 << 20, &mut block).await.map_err(crate::txn_error)?;
            for (key, value) in block.iter() {
                let (database, descriptor) = decode(key, value)?;
                by_database.entry(database).or_default().push(descriptor);
            }
            if !more {
                break;
            }
        }
        let databases = shared(assemble(by_database, view.ts()));
        Ok(CatalogStore::new(databases, view.ts()))
    }

    /// Makes the catalog that a new leader has loaded valid for historical reads from its last change on.
    pub async fn with_history(self, db: &Arc<TxnDb>) -> Result<CatalogStore> {
        let start = db.last_change(catalog_span()).await.map_err(crate::txn_error)?;
        Ok(CatalogStore { history: History::new(start), ..self })
    }

    pub fn new(databases: HashMap<Oid, Arc<CatalogSnapshot>>, version: Ts) -> CatalogStore {
        CatalogStore {
            databases: ArcSwap::from_pointee(databases),
            last_published: AtomicU64::new(version.0),
            published: Notify::new(),
            committing: Mutex::new(()),
            is_committing_remotely: watch::Sender::new(false),
            subscribers: OnceLock::new(),
            history: History::new(version),
        }
    }

    /// Whether no snapshot taken so far sees a newer catalog than `version`; `false` says nothing.
    pub fn is_unchanged_since(&self, version: Ts) -> bool {
        self.committing.try_lock().is_ok()
            && !*self.is_committing_remotely.borrow()
            && self.last_published() == version.0
    }

    /// The newest committed catalog of a database.
    pub fn snapshot(&self, database: Oid) -> Option<Arc<CatalogSnapshot>> {
        self.databases.load().get(&database).cloned()
    }

    /// The catalog of a database as it was at `ts`; `None`: that is not known, since it changed again before the node started.
    pub fn as_of(&self, database: Oid, ts: Ts) -> Option<Arc<CatalogSnapshot>> {
        self.history.as_of(&self.databases.load(), database, ts)
    }

    /// The descriptors that commits after `ts` have replaced or removed, as far as this node remembers.
    pub fn replaced_since(&self, ts: Ts) -> Vec<Arc<Descriptor>> {
        self.history.replaced_since(ts)
    }

    /// Waits until `as_of` knows of all commits up to `ts`, which is sealed.
    pub async fn await_published(&self, ts: Ts) {
        if self.last_published() < ts.0 {
            self.await_commit().await;
        }
    }

    pub fn last_published(&self) -> u64 {
        self.last_published.load(Ordering::Acquire)
    }

    /// Waits until the catalog is newer than `than`. The committing session publishes DDL shortly after its commit. Returns
    /// `false` if nothing was published.
    pub async fn await_newer(&self, than: Ts) -> bool {
        let newer = async {
            loop {
                let published = self.published.notified();
                // Not the version of the snapshot: a session that goes on too early would keep its old one.
                if self.last_published() > than.0 {
                    return;
                }
                published.await;
            }
        };
        tokio::time::timeout(PUBLICATION_WAIT, newer).await.is_ok()
    }

    /// The catalogs of all databases but one.
    pub fn others(&self, database: Oid) -> Vec<(Oid, Arc<CatalogSnapshot>)> {
        let all = self.databases.load();
        let others = all.iter().filter(|(oid, _)| **oid != database);
        others.map(|(oid, catalog)| (*oid, catalog.clone())).collect()
    }

    /// The newest committed catalog of every database.
    pub fn all(&self) -> Vec<Arc<CatalogSnapshot>> {
        self.databases.load().values().cloned().collect()
    }

    /// Whether a table or a shadow table has this storage id.
    pub fn has_storage(&self, storage_id: u64) -> bool {
        let has_it = |object: &Arc<Descriptor>| match &**object {
            Descriptor::Table(table) => table.storage_id == storage_id,
            Descriptor::ShadowTable(shadow) => shadow.table.storage_id == storage_id,
            _ => false,
        };
        self.databases.load().values().any(|catalog| catalog.objects().any(has_it))
    }

    /// OID of a database by name.
    pub fn database_named(&self, name: &str) -> Option<Oid> {
        let all = self.databases.load();
        all.values().next().and_then(|any| any.database(name)).map(|d| d.oid)
    }

    pub fn is_empty(&self) -> bool {
        self.databases.load().is_empty()
    }

    /// Commits a transaction with DDL, and makes its changes the newest catalog: both or neither, even if the caller stops
    /// waiting. Snapshots below `safe_point` cannot be read any more.
    pub fn commit(
        self: &Arc<Self>,
        mut txn: Transaction,
        changes: Vec<Change>,
        safe_point: Ts,
    ) -> Uncancellable<txn::Result<Option<Ts>>> {
        let store = self.clone();
        Uncancellable::new(async move {
            txn.check_prefix_free()?;
            let _in_order = store.committing.lock().await;
            let next = store.with(&changes);
            next.values().try_for_each(|catalog| store.archive(&mut txn, &changes, catalog))?;
            if let Some(gateways) = store.subscribers.get() {
                gateways.begin_commit().await;
            }
            let committed = txn.commit_before_unlock().await.map(|commit| commit.ts);
            let ts = committed.as_ref().ok().copied().flatten();
            if let Some(ts) = ts {
                store.history.note(&store.databases.load(), &changes, ts, safe_point);
                store.publish(next, ts);
            }
            if let Some(gateways) = store.subscribers.get() {
                gateways.end_commit(&changes, ts).await;
            }
            // A statement that gets one of the transaction's locks finds the new catalog, on any node.
            drop(txn);
            committed
        })
    }

    /// The catalogs of all databases as they are after some changes.
    fn with(&self, changes: &[Change]) -> HashMap<Oid, CatalogSnapshot> {
        let committed = self.databases.load();
        let mut all =
            committed.iter().map(|(oid, snapshot)| (*oid, CatalogSnapshot::clone(snapshot))).collect();
        // A migration changes one table many times in a row.
        let runs = changes
            .chunk_by(|a, b| matches!((a, b), (Change::Put(a), Change::Put(b)) if is_same_object(a, b)));
        runs.filter_map(<[Change]>::last).for_each(|change| apply(&mut all, change));
        all
    }

    fn publish(&self, mut all: HashMap<Oid, CatalogSnapshot>, ts: Ts) {
        for snapshot in all.values_mut() {
            snapshot.version = snapshot.version.max(ts);
        }
        self.databases.store(Arc::new(shared(all)));
        self.last_published.fetch_max(ts.0, Ordering::Release);
        self.published.notify_waiters();
    }
}

fn is_same_object(a: &Descriptor, b: &Descriptor) -> bool {
    (a.database(), a.oid()) == (b.database(), b.oid())
}

fn shared(all: HashMap<Oid, CatalogSnapshot>) -> HashMap<Oid, Arc<CatalogSnapshot>> {
    all.into_iter().map(|(oid, snapshot)| (oid, Arc::new(snapshot))).collect()
}

fn assemble(mut by_database: HashMap<Oid, Vec<Descriptor>>, version: Ts) -> HashMap<Oid, CatalogSnapshot> {
    let shared = by_database.remove(&SHARED).unwrap_or_default();
    let databases = shared.iter().filter_map(|d| match d {
        Descriptor::Database(database) => Some(database.oid),
        _ => None,
    });
    databases
        .collect::<Vec<_>>()
        .into_iter()
        .map(|database| {
            let own = by_database.remove(&database).unwrap_or_default();
            let snapshot = CatalogSnapshot::of(database, shared.iter().cloned().chain(own));
            (database, CatalogSnapshot { version, ..snapshot })
        })
        .collect()
}

pub(super) fn apply(all: &mut HashMap<Oid, CatalogSnapshot>, change: &Change) {
    match change {
        Change::Put(descriptor) => match home(descriptor) {
            Home::Shared => {
                for snapshot in all.values_mut() {
                    snapshot.put(descriptor.clone());
                }
                if let Descriptor::Database(database) = &**descriptor
                    && !all.contains_key(&database.oid)
                {
                    all.insert(database.oid, new_database(all, database.oid));
                }
            }
            Home::Database(database) => {
                if let Some(snapshot) = all.get_mut(&database) {
                    snapshot.put(descriptor.clone());
                }
            }
        },
        Change::Remove { database: SHARED, oid } => {
            all.remove(oid);
            for snapshot in all.values_mut() {
                snapshot.remove(*oid);
            }
        }
        Change::Remove { database, oid } => {
            if let Some(snapshot) = all.get_mut(database) {
                snapshot.remove(*oid);
            }
        }
    }
}

/// The catalog of a new database: the shared objects.
fn new_database(all: &HashMap<Oid, CatalogSnapshot>, database: Oid) -> CatalogSnapshot {
    let mut snapshot = CatalogSnapshot { database, ..Default::default() };
    if let Some(any) = all.values().next() {
        for descriptor in any.objects().filter(|d| matches!(home(d), Home::Shared)) {
            snapshot.put(descriptor.clone());
        }
    }
    snapshot
}

enum Home {
    Shared,
    Database(Oid),
}

fn home(descriptor: &Descriptor) -> Home {
    match descriptor.database() {
        SHARED => Home::Shared,
        database => Home::Database(database),
    }
}

/// Key of a descriptor's row.
pub fn descriptor_key(database: Oid, oid: Oid) -> Vec<u8> {
    let mut key = KeyWriter::table(DESCRIPTORS, 0);
    key.push_u32(database.0, ColumnOrder::KEY);
    key.push_u32(oid.0, ColumnOrder::KEY);
    key.finish()
}

/// Key of a name's row.
pub fn name_key(descriptor: &Descriptor) -> Result<Vec<u8>> {
    let (class, schema) = match descriptor {
        Descriptor::Database(_) => ("database", Oid::NONE),
        Descriptor::Role(_) => ("role", Oid::NONE),
        Descriptor::Tablespace(_) => ("tablespace", Oid::NONE),
        Descriptor::Schema(_) => ("schema", Oid::NONE),
        Descriptor::Table(d) => ("relation", d.schema),
        Descriptor::Index(d) => ("relation", d.schema),
        Descriptor::Sequence(d) => ("relation", d.schema),
        Descriptor::View(d) => ("relation", d.schema),
        Descriptor::Composite(d) => ("relation", d.schema),
        Descriptor::Type(d) => ("type", d.schema),
        Descriptor::Function(d) => return signature::key(d),
        Descriptor::Collation(d) => ("collation", d.schema),
        Descriptor::Publication(_) => ("publication", Oid::NONE),
        Descriptor::Saga(d) => ("saga", d.schema),
        Descriptor::Extension(_) => ("extension", Oid::NONE),
        Descriptor::Builtin(d) => ("builtin", d.object),
        Descriptor::TextSearchConfiguration(d) => ("text search configuration", d.schema),
        Descriptor::TextSearchDictionary(d) => ("text search dictionary", d.schema),
        Descriptor::Foreign(d) => (if d.wrapper.is_some() { "server" } else { "wrapper" }, Oid::NONE),
        Descriptor::EventTrigger(_) => ("event trigger", Oid::NONE),
        Descriptor::Subscription(_) => ("subscription", Oid::NONE),
        Descriptor::Rule(d) => ("rule", d.relation),
        Descriptor::OperatorFamily(d) => {
            let name = format!("{} {}", d.method.name(), d.name);
            return Ok(name_of(d.database, d.kind().word(), d.schema, &name)?.finish());
        }
        Descriptor::Operator(d) => {
            let name = format!("{} {} {}", d.left, d.name, d.right);
            return Ok(name_of(d.database, "operator", d.schema, &name)?.finish());
        }
        // One per table.
        Descriptor::ShadowTable(d) => ("successor", d.table.schema),
    };
    Ok(name_of(descriptor.database(), class, schema, descriptor.name())?.finish())
}

/// `name_key` of a relation.
pub fn relation_name_key(database: Oid, schema: Oid, name: &str) -> Result<Vec<u8>> {
    Ok(name_of(database, "relation", schema, name)?.finish())
}

fn name_of(database: Oid, class: &str, schema: Oid, name: &str) -> Result<KeyWriter> {
    let mut key = KeyWriter::table(DESCRIPTORS, 1);
    key.push_u32(database.0, ColumnOrder::KEY);
    key.push_text(class, ColumnOrder::KEY)?;
    key.push_u32(schema.0, ColumnOrder::KEY);
    key.push_text(name, ColumnOrder::KEY)?;
    Ok(key)
}

/// Key of a counter's row.
pub fn counter_key(name: &str) -> Result<Vec<u8>> {
    let mut key = KeyWriter::table(COUNTERS, 0);
    key.push_text(name, ColumnOrder::KEY)?;
    Ok(key.finish())
}

/// Key of the row that keeps a sequence's count.
pub fn sequence_key(sequence: &SequenceDescriptor) -> Vec<u8> {
    let sid = if sequence.temporary { UNLOGGED_SIDS + SEQUENCES } else { SEQUENCES };
    let mut key = KeyWriter::table(sid, 0);
    key.push_u32(sequence.state().0, ColumnOrder::KEY);
    key.finish()
}

/// Key of one part of a prepared transaction.
pub fn prepared_key(gid: &str, part: u32) -> txn::Key {
    let mut key = KeyWriter::table(PREPARED, 0);
    key.push_bytes(gid.as_bytes(), ColumnOrder::KEY);
    key.push_u32(part, ColumnOrder::KEY);
    key.finish().into()
}

/// The parts of all prepared transactions.
pub fn prepared_span() -> Span {
    prefix_span(&table_prefix(PREPARED, 0))
}

/// The lists of the parts that prepared transactions have in tables.
pub fn prepared_parts_span() -> Span {
    prefix_span(&table_prefix(PREPARED, 1))
}

/// Key of a row that the whole cluster has once.
pub fn system_key(name: &str) -> Key {
    let mut key = KeyWriter::table(SYSTEM, 0);
    key.push_bytes(name.as_bytes(), ColumnOrder::KEY);
    key.finish().into()
}

/// Key of a replication slot's row.
pub fn slot_key(name: &str) -> Key {
    let mut key = KeyWriter::table(SYSTEM, SLOTS_INDEX);
    key.push_bytes(name.as_bytes(), ColumnOrder::KEY);
    key.finish().into()
}

/// The rows of all replication slots.
pub fn slots_span() -> Span {
    prefix_span(&table_prefix(SYSTEM, SLOTS_INDEX))
}

/// Key of a job's row.
pub fn job_key(id: Oid) -> Key {
    let mut key = KeyWriter::table(JOBS, 0);
    key.push_u32(id.0, ColumnOrder::KEY);
    key.finish().into()
}

/// The rows of all jobs.
pub fn jobs_span() -> Span {
    prefix_span(&table_prefix(JOBS, 0))
}

/// Key of the record of a span of keys that nothing refers to any more.
pub fn abandoned_key(span: &Span) -> Vec<u8> {
    span_record_key(0, span)
}

/// The same of a span that nothing refers to yet.
pub fn unfinished_key(span: &Span) -> Vec<u8> {
    span_record_key(1, span)
}

fn span_record_key(index: u32, span: &Span) -> Vec<u8> {
    let mut key = KeyWriter::table(ABANDONED, index);
    key.push_bytes(&span.lo, ColumnOrder::KEY);
    key.finish()
}

/// The records of abandoned spans that `view` shows, each with its key.
pub async fn abandoned(view: &ReadView) -> Result<Vec<(Key, Span)>> {
    span_records(view, abandoned_records()).await
}

/// The same of unfinished ones.
pub async fn unfinished(view: &ReadView) -> Result<Vec<(Key, Span)>> {
    span_records(view, prefix_span(&table_prefix(ABANDONED, 1))).await
}

async fn span_records(view: &ReadView, records: Span) -> Result<Vec<(Key, Span)>> {
    let mut scan = view.scan(records, Direction::Forward);
    let (mut block, mut found) = (KvBlock::default(), vec![]);
    while scan.next_block(1024, 1 << 20, &mut block).await.map_err(crate::txn_error)? {
        for (key, row) in block.iter() {
            found.push((Key::copy_from_slice(key), read_abandoned(key, row)?));
        }
    }
    Ok(found)
}

/// The keys of all such records.
pub fn abandoned_records() -> Span {
    prefix_span(&table_prefix(ABANDONED, 0))
}

/// The keys of the records behind `pg_drops`.
pub fn drop_records() -> Span {
    prefix_span(&table_prefix(ABANDONED, 2))
}

/// The span that a record of abandoned storage names.
pub fn read_abandoned(key: &[u8], row: &[u8]) -> storage::Result<Span> {
    let lo = KeyReader::new(split_table_prefix(key)?.1).read_bytes(ColumnOrder::KEY)?;
    let lo = lo.ok_or(storage::Error::Malformed { what: "record of abandoned storage" })?;
    Ok(Span { lo: lo.into_owned(), hi: row.to_vec() })
}

/// All keys of the catalog itself.
pub fn catalog_span() -> Span {
    prefix_span(&table_prefix(DESCRIPTORS, 0))
}

/// The descriptors of one database; of `Oid::NONE`: the shared ones.
pub fn descriptors_span(database: Oid) -> Span {
    let mut key = KeyWriter::table(DESCRIPTORS, 0);
    key.push_u32(database.0, ColumnOrder::KEY);
    prefix_span(&key.finish())
}

/// The rows of all counters.
pub fn counters_span() -> Span {
    prefix_span(&table_prefix(COUNTERS, 0))
}

/// The counts of all sequences that are not temporary.
pub fn sequences_span() -> Span {
    prefix_span(&table_prefix(SEQUENCES, 0))
}

/// Buffers a new object: its row and its name.
pub fn insert(txn: &mut Transaction, object: &Descriptor) -> Result<()> {
    txn.insert(descriptor_key(object.database(), object.oid()).into(), encode(object)?.into(), 0);
    txn.insert(name_key(object)?.into(), object.oid().0.to_le_bytes().to_vec().into(), 0);
    Ok(())
}

pub fn encode(descriptor: &Descriptor) -> Result<Vec<u8>> {
    let mut value = vec![FORMAT];
    serde_json::to_writer(&mut value, descriptor)
        .map_err(|e| SqlError::internal(format!("descriptor: {e}")))?;
    Ok(value)
}

/// The object of a descriptor's row, with its database.
pub fn decode(key: &[u8], value: &[u8]) -> Result<(Oid, Descriptor)> {
    let descriptor = decode_row(value)?;
    let database = descriptor.database();
    if key != descriptor_key(database, descriptor.oid()) {
        return Err(damaged(format!("object {} is stored under another key", descriptor.oid())));
    }
    Ok((database, descriptor))
}

/// The inverse of `encode`.
pub fn decode_row(value: &[u8]) -> Result<Descriptor> {
    let (&format, json) = value.split_first().ok_or_else(|| damaged("empty".into()))?;
    if format != FORMAT {
        return Err(damaged(format!("unknown format {format}")));
    }
    serde_json::from_slice(json).map(super::migrate::decoded).map_err(|e| damaged(e.to_string()))
}

fn damaged(what: String) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("catalog row: {what}"))
}
