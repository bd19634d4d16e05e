//! The backup interface that SQL uses. The server implements it with the crate `backup`.
//!
//! Dropping a future cancels its work. The caller checks privileges.

use futures::future::BoxFuture;
use sql_catalog::txn_error;
use sql_types::error::Notice;
use sql_types::{Oid, Result};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;
use storage::engine::{Direction, Span};
use txn::{KvBlock, ReadView, Scan};

pub trait Backups: Send + Sync {
    /// Ends when the backup is complete at its location.
    fn take(&self, order: BackupRequest) -> BoxFuture<'_, Result<Taken>>;
    /// Opens the backups that hold the state at `target`.
    fn open(
        &self,
        place: BackupLocation,
        target: RestoreTarget,
    ) -> BoxFuture<'_, Result<Box<dyn BackupSnapshot>>>;
    /// Reads what can be restored from a location.
    fn list(&self, place: BackupLocation) -> BoxFuture<'_, Result<BackupListing>>;
    /// Tests the location, stores the schedule in a transaction of its own, and starts it. 42710 if the name or the location
    /// has one.
    fn add_schedule(&self, schedule: Schedule, take_over: bool) -> BoxFuture<'_, Result<()>>;
    /// `false`: there is none with this id.
    fn control_schedule(&self, id: Oid, how: ScheduleAction) -> BoxFuture<'_, Result<bool>>;
    fn schedules(&self) -> Result<Vec<ScheduleRow>>;
    /// The backups that are running.
    fn progress(&self) -> Result<Vec<ProgressRow>>;
}

impl Debug for dyn Backups {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Backups")
    }
}

/// A backup location, as the user wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupLocation {
    /// An absolute path, or the URL of an object store. It holds no secret.
    pub location: String,
    /// A file of the server's machine.
    pub passphrase_file: Option<String>,
}

pub struct BackupRequest {
    pub place: BackupLocation,
    /// Without it, 55006 if the location belongs to another cluster.
    pub take_over: bool,
    /// Only what has changed since the last backup of the same scope that went to this location.
    pub incremental: bool,
    /// The pinned snapshot to back up.
    pub view: ReadView,
    /// `None`: everything.
    pub database: Option<DatabaseScope>,
    /// Of the session that waits.
    pub pid: i32,
}

/// One database.
pub struct DatabaseScope {
    pub oid: Oid,
    pub name: String,
    /// All keys that restoring it reads, in any order.
    pub spans: Vec<Span>,
}

/// A backup that is complete.
#[derive(Clone, Debug)]
pub struct Taken {
    pub id: String,
    pub incremental: bool,
    pub ts: Ts,
    /// Rows and index entries that were written.
    pub entries: u64,
    pub bytes: u64,
}

/// The contents of a backup location.
#[derive(Clone, Debug)]
pub struct BackupListing {
    /// The oldest comes first. A backup of one database has that database's name.
    pub backups: Vec<(Taken, Option<String>)>,
    /// The archive can restore any time in these spans, which include both ends.
    pub spans: Vec<(Ts, Ts)>,
    /// Each says why a manifest could not be read.
    pub warnings: Vec<String>,
}

/// Which state to restore. Without `at` and `backup`: the newest one there is.
#[derive(Clone, Debug, Default)]
pub struct RestoreTarget {
    /// Commits up to and including this timestamp are restored.
    pub at: Option<Ts>,
    /// The id of the backup to begin with. Without `at`: just that backup.
    pub backup: Option<String>,
    /// The name of the database that is wanted: backups of only that one serve too.
    pub database: String,
}

/// All keys of a cluster, or of a `DatabaseScope`, at one timestamp.
pub trait DataSnapshot: Send + Sync {
    fn ts(&self) -> Ts;
    /// Keys ascending. Fetches only the files that hold some of the span.
    fn scan(&self, span: Span) -> Box<dyn SnapshotScan>;
}

/// A snapshot that is assembled from backups.
pub trait BackupSnapshot: DataSnapshot {
    /// Looks for corruption in the files of these spans. `false`: there was some, and this is now the snapshot of an older
    /// backup, perhaps of an earlier timestamp.
    fn check(&mut self, spans: Vec<Span>) -> BoxFuture<'_, Result<bool>>;
    /// For the client: its backups and its timestamp, and the backups that were skipped.
    fn notices(&self) -> Vec<Notice>;
}

pub trait SnapshotScan: Send {
    /// Replaces `out` by the next keys with their rows; `false`: there are no more.
    fn next_block<'s>(&'s mut self, out: &'s mut KvBlock) -> BoxFuture<'s, Result<bool>>;
}

/// A schedule of recurring backups of the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// Among the ids of jobs.
    pub id: Oid,
    pub name: String,
    pub place: BackupLocation,
    pub every: Duration,
    /// The backups in between are incremental.
    pub full_every: Duration,
    /// How far back a restore can go. What that does not need is removed.
    pub keep: Duration,
    /// Whether commits are archived too, for point-in-time recovery.
    pub archive: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleAction {
    /// No more backups begin. The archive goes on.
    Pause,
    Resume,
    /// What is at the location stays there.
    Remove,
}

#[derive(Clone, Debug)]
pub struct ScheduleRow {
    pub schedule: Schedule,
    pub paused: bool,
    pub last_backup: Option<Ts>,
    pub last_full_backup: Option<Ts>,
    /// All commits up to here are at the location.
    pub archived_until: Option<Ts>,
    /// Why the last backup, or the last archiving round, has failed.
    pub error: Option<String>,
}

#[derive(Clone, Debug)]
pub struct ProgressRow {
    /// The session that waits, or the schedule.
    pub pid: Option<i32>,
    pub schedule: Option<Oid>,
    pub location: String,
    pub database: Option<String>,
    pub incremental: bool,
    /// Its snapshot: garbage collection does not pass it.
    pub ts: Ts,
    pub entries_read: u64,
    pub bytes_written: u64,
    /// An estimate, from 0 to 1.
    pub fraction_done: f64,
}

/// `None` where backups are unavailable: in a follower's reads, and over a bare store.
pub type MaybeBackups = Option<Arc<dyn Backups>>;

impl DataSnapshot for ReadView {
    fn ts(&self) -> Ts {
        ReadView::ts(self)
    }

    fn scan(&self, span: Span) -> Box<dyn SnapshotScan> {
        Box::new(ReadView::scan(self, span, Direction::Forward))
    }
}

impl SnapshotScan for Scan {
    fn next_block<'s>(&'s mut self, out: &'s mut KvBlock) -> BoxFuture<'s, Result<bool>> {
        Box::pin(async move { Scan::next_block(self, 1024, 1 << 20, out).await.map_err(txn_error) })
    }
}
