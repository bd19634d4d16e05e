//! The cluster's stored backup state: rows of JSON under `table prefix (sid 7, index 0) · one byte`.
//!
//! | byte | row |
//! |---|---|
//! | 0 | `BackupState`. Version 0.1 rewrites it without the fields that it does not know |
//! | 1 | `ClusterId`, from the first backup on |
//! | 2 | `Origin`, in a cluster that was restored |
//! | 3 | `PendingRestore`, until the rows of the tables are loaded |
//! | 4 | for that restore: pairs of a range's id and the bytes that it gets |
//!
//! Backups exclude these rows. So a restored cluster writes nowhere until it is instructed to, and begins with a full backup.
//! And a parent is always a backup of the cluster's own history, also in a data directory that was copied.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use storage::Ts;
use storage::engine::{AnySnapshot, ReadMode, Snapshot as _, Span};
use storage::key::{prefix_end, table_prefix};
use storage::mvcc;
use storage::vfs::encrypts_temporary_files;
use txn::{Key, SpanSet, TxnDb, TxnOptions, Uncancellable};

use crate::manifest::{Hex, number};
use crate::owner::{Origin, Writer};
use crate::{BackupId, ClusterId, RepositoryConfig, Result};

const SID: u64 = 7;
/// Locations whose last backup is remembered, besides those of schedules. The next one to a forgotten location is full.
const MAX_REMEMBERED: usize = 64;

#[derive(Clone, Copy)]
pub(crate) enum Row {
    BackupState = 0,
    Cluster = 1,
    Origin = 2,
    Restore = 3,
    RestoreSizes = 4,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct BackupState {
    pub(crate) schedules: Vec<Scheduled>,
    /// Oldest first.
    last: Vec<Last>,
}

/// A recurring backup of the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub id: u32,
    pub name: String,
    pub place: RepositoryConfig,
    pub every: Duration,
    pub full_every: Duration,
    pub keep: Duration,
    pub archive: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Scheduled {
    pub(crate) schedule: Schedule,
    pub(crate) target: Target,
    /// The id that the location had then: it may have other names.
    pub(crate) repository: Option<Hex>,
    pub(crate) is_paused: bool,
    pub(crate) archived: Option<Archived>,
    /// It is present while the archive is complete only up to `archived`, because a range is unavailable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partial: Option<PartlyArchived>,
}

/// How far the partial epochs have come. Garbage collection stays below it, and spares the spans that they omit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PartlyArchived {
    /// The start of the last one.
    #[serde(with = "number")]
    pub(crate) epoch: Ts,
    #[serde(with = "number")]
    pub(crate) until: Ts,
    pub(crate) omitted: HexSpans,
    /// The unavailable spans that no epoch needs, because they had been dropped where the complete one ends.
    pub(crate) dropped: HexSpans,
}

/// Spans as they are stored: each is a pair of keys in hexadecimal digits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HexSpans(Vec<(Hex, Hex)>);

impl HexSpans {
    pub(crate) fn of(spans: &SpanSet) -> HexSpans {
        HexSpans(spans.iter().map(|span| (Hex(span.lo.clone()), Hex(span.hi.clone()))).collect())
    }

    pub(crate) fn spans(&self) -> SpanSet {
        self.0.iter().map(|(Hex(lo), Hex(hi))| Span { lo: lo.clone(), hi: hi.clone() }).collect()
    }
}

/// How far the archive is known to be complete. Garbage collection stays below it, unless partial epochs continue it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Archived {
    #[serde(with = "number")]
    #[serde(rename = "stint")]
    pub(crate) epoch: Ts,
    #[serde(with = "number")]
    pub(crate) until: Ts,
    /// Where it has begun, without a parent: it is of no use before a backup that is newer.
    #[serde(with = "number")]
    pub(crate) begun: Ts,
}

/// The location and scope of backups.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) location: String,
    pub(crate) database: Option<u32>,
}

/// The newest backup of a target.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Last {
    pub(crate) target: Target,
    pub(crate) id: BackupId,
    #[serde(with = "number")]
    pub(crate) ts: Ts,
    /// Of the full backup that its chain begins with.
    #[serde(with = "number")]
    pub(crate) full: Ts,
}

impl BackupState {
    pub(crate) fn last(&self, target: &Target) -> Option<&Last> {
        self.last.iter().find(|last| last.target == *target)
    }

    /// Whether a backup is the last one of some target.
    pub(crate) fn has_taken(&self, id: &BackupId) -> bool {
        self.last.iter().any(|last| last.id == *id)
    }

    pub(crate) fn remember(&mut self, last: Last) {
        self.last.retain(|other| other.target != last.target);
        self.last.push(last);
        let is_idle = |last: &Last| self.schedules.iter().all(|scheduled| scheduled.target != last.target);
        if self.last.len() > MAX_REMEMBERED + self.schedules.len()
            && let Some(oldest) = self.last.iter().position(is_idle)
        {
            self.last.remove(oldest);
        }
    }

    pub(crate) fn scheduled(&mut self, id: u32) -> Option<&mut Scheduled> {
        self.schedules.iter_mut().find(|scheduled| scheduled.schedule.id == id)
    }
}

/// The rows, and their copy in memory.
pub(crate) struct Remembered {
    db: Arc<TxnDb>,
    state: Mutex<BackupState>,
    cluster: tokio::sync::OnceCell<ClusterId>,
    origin: Option<Origin>,
    writing: tokio::sync::Mutex<()>,
}

impl Remembered {
    pub(crate) async fn load(db: &Arc<TxnDb>) -> Result<Arc<Remembered>> {
        Ok(Arc::new(Remembered {
            db: db.clone(),
            state: Mutex::new(read(db, Row::BackupState).await?.unwrap_or_default()),
            cluster: tokio::sync::OnceCell::new_with(read(db, Row::Cluster).await?),
            origin: read(db, Row::Origin).await?,
            writing: tokio::sync::Mutex::new(()),
        }))
    }

    pub(crate) fn get(&self) -> BackupState {
        self.state.lock().clone()
    }

    /// `None`: the cluster has never written a backup.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster.get().copied()
    }

    /// Whether this node or another member has a master key.
    pub(crate) fn is_encrypted(&self) -> bool {
        encrypts_temporary_files()
            || self.db.node().is_some_and(|node| !node.members().encrypted().is_empty())
    }

    /// The first call commits the cluster's id, even if the caller is cancelled.
    pub(crate) fn writer(self: &Arc<Self>) -> Uncancellable<Result<Writer>> {
        let own = self.clone();
        Uncancellable::new(async move {
            let drawn = ClusterId(rand::random());
            let store = || async { write(&own.db, Row::Cluster, &drawn).await.map(|()| drawn) };
            let cluster = *own.cluster.get_or_try_init(store).await?;
            Ok(Writer {
                cluster,
                origin: own.origin.clone(),
                state: own.get(),
                now: own.db.clock(),
                timeline: own.db.timeline(),
                is_encrypted: own.is_encrypted(),
            })
        })
    }

    /// Commits a change, even if the caller is cancelled.
    pub(crate) fn change<T: Send + 'static>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut BackupState) -> Result<T> + Send + 'static,
    ) -> Uncancellable<Result<T>> {
        let own = self.clone();
        Uncancellable::new(async move {
            let _in_order = own.writing.lock().await;
            let mut state = own.get();
            let result = change(&mut state)?;
            write(&own.db, Row::BackupState, &state).await?;
            *own.state.lock() = state;
            Ok(result)
        })
    }
}

fn key(row: Row) -> Key {
    [table_prefix(SID, 0), vec![row as u8]].concat().into()
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the state is plain data")
}

async fn read<T: DeserializeOwned>(db: &Arc<TxnDb>, row: Row) -> Result<Option<T>> {
    decode(db.view(db.snapshot_ts()).get(&key(row)).await?.as_deref())
}

/// Without a transaction, so it works on any node.
pub(crate) fn read_newest<T: DeserializeOwned>(engine: &AnySnapshot, row: Row) -> Result<Option<T>> {
    let Some((_, version)) = engine.get_le_ts(&key(row), Ts::MAX, ReadMode::Block)? else { return Ok(None) };
    decode(mvcc::read_version(&version)?.row)
}

fn decode<T: DeserializeOwned>(json: Option<&[u8]>) -> Result<Option<T>> {
    let decoded = json.map(serde_json::from_slice).transpose();
    Ok(decoded.map_err(|_| storage::Error::Malformed { what: "state of backups" })?)
}

pub(crate) async fn write(db: &Arc<TxnDb>, row: Row, value: &impl Serialize) -> Result<()> {
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    txn.put(key(row), encode(value).into());
    txn.commit().await?;
    Ok(())
}

pub(crate) async fn delete(db: &Arc<TxnDb>, rows: &[Row]) -> Result<()> {
    let mut txn = db.begin(TxnOptions::default());
    rows.iter().for_each(|row| txn.delete(key(*row)));
    txn.commit().await?;
    Ok(())
}

/// Adds a row to a store that is being restored to `ts`. Blocks.
pub(crate) fn import(db: &Arc<TxnDb>, row: Row, value: &impl Serialize, ts: Ts) -> Result<()> {
    Ok(futures::executor::block_on(db.import_row(&key(row), &encode(value), ts))?)
}

/// All keys that a backup of the cluster holds. The change log is not among them, since no slot outlasts a restore.
pub(crate) fn everything_else() -> Vec<Span> {
    let (all, own) = (txn::lasting(), table_prefix(SID, 0));
    let hi = prefix_end(&own);
    // Without the index number, a zero: a bound that ends in one represents the end of a key.
    let others = [Span { lo: all.lo, hi: own[..own.len() - 1].to_vec() }, Span { lo: hi, hi: all.hi }];
    SpanSet::from_iter(others).difference(&SpanSet::from_iter(txn::change_log_spans())).to_vec()
}
