//! Backups as SQL requests them, done by the crate `backup`; RESTORE reads a `snapshot`. The command line: `commands` manages a
//! location, `client` requests a backup from a server, `restore` makes a data directory.

mod client;
pub mod commands;
pub mod restore;
mod snapshot;

use backup::{
    BackupId, Contents, DroppedSpans, Manifest, OwnershipPolicy, Repository, Restore, Service, TakeRequest,
    Work,
};
use futures::FutureExt;
use futures::future::BoxFuture;
use sql::catalog::store::{abandoned_records, read_abandoned};
use sql::shared::backups::{
    BackupListing, BackupLocation, BackupRequest, BackupSnapshot, Backups, ProgressRow, RestoreTarget,
    Schedule, ScheduleAction, ScheduleRow, Taken,
};
use sql::{Oid, Result, SqlError, SqlState};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::Ts;
use txn::TxnDb;

/// The backups of one lease.
pub(crate) struct LeaderBackups {
    pub(crate) service: Arc<Service>,
    db: Arc<TxnDb>,
    /// The absolute path of the data directory, where a restore sorts changes.
    data_dir: PathBuf,
}

impl LeaderBackups {
    pub(crate) async fn open(db: &Arc<TxnDb>, dir: &Path) -> backup::Result<Arc<LeaderBackups>> {
        let service = Service::open(db.clone(), dropped_spans()).await?;
        let data_dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
        Ok(Arc::new(LeaderBackups { service, db: db.clone(), data_dir }))
    }

    fn check_place(&self, place: &backup::RepositoryConfig) -> Result<()> {
        if Path::new(&place.location).starts_with(&self.data_dir) {
            let message = "the location lies in the data directory, and would be lost with it";
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        self.service.check_passphrase(place).map_err(sql_error)
    }
}

impl Backups for LeaderBackups {
    fn take(&self, order: BackupRequest) -> BoxFuture<'_, Result<Taken>> {
        let BackupRequest { place, take_over, incremental, view, database, pid } = order;
        let database = database.map(|only| backup::Database {
            oid: only.oid.0,
            name: only.name,
            spans: only.spans,
            view,
        });
        let (place, ownership) = (place_of(place), ownership_policy(take_over));
        let order = TakeRequest { place, ownership, incremental, database, pid: Some(pid), schedule: None };
        async move {
            self.check_place(&order.place)?;
            let backup = self.service.take(order).await.map_err(sql_error)?;
            Ok(taken(&backup, self.db.timeline().time_of(backup.ts)))
        }
        .boxed()
    }

    fn open(
        &self,
        place: BackupLocation,
        target: RestoreTarget,
    ) -> BoxFuture<'_, Result<Box<dyn BackupSnapshot>>> {
        let target = backup::RestoreTarget {
            at: target.at,
            backup: target.backup.map(BackupId),
            database: Some(target.database),
        };
        let (place, scratch) = (place_of(place), self.data_dir.clone());
        async move {
            if target.at.is_some() || target.backup.is_none() {
                let at = target.at.and_then(|time| self.db.timeline().timestamps_at(time).pop());
                self.service.catch_up(&place, at).await.map_err(sql_error)?;
            }
            let cluster = self.service.cluster();
            let opened = Work::run(move |work| {
                let restore = Restore::new(work, Repository::open(work, &place)?, target)?;
                snapshot::Opened::new(work, restore, scratch, cluster)
            });
            let opened = opened.await.map_err(sql_error)?;
            if opened.format() > self.db.format() {
                sql::node::require_format(&self.db, "a backup of this version")?;
            }
            Ok(Box::new(opened) as _)
        }
        .boxed()
    }

    fn list(&self, place: BackupLocation) -> BoxFuture<'_, Result<BackupListing>> {
        let place = place_of(place);
        let listing = Work::run(move |work| {
            let contents = Contents::read(work, &Repository::open(work, &place)?)?;
            Ok(BackupListing {
                backups: contents
                    .backups
                    .iter()
                    .map(|backup| (taken(backup, contents.time_of(backup.ts)), backup.database.clone()))
                    .collect(),
                spans: contents
                    .restorable_times()
                    .into_iter()
                    .filter(|(first, last)| first != last)
                    .collect(),
                warnings: contents.unreadable.iter().map(ToString::to_string).collect(),
            })
        });
        listing.map(|listing| listing.map_err(sql_error)).boxed()
    }

    fn add_schedule(&self, schedule: Schedule, take_over: bool) -> BoxFuture<'_, Result<()>> {
        let Schedule { id: Oid(id), name, place, every, full_every, keep, archive } = schedule;
        let schedule =
            backup::Schedule { id, name, place: place_of(place), every, full_every, keep, archive };
        async move {
            self.check_place(&schedule.place)?;
            self.service.add_schedule(schedule, ownership_policy(take_over)).await.map_err(sql_error)
        }
        .boxed()
    }

    fn control_schedule(&self, Oid(id): Oid, how: ScheduleAction) -> BoxFuture<'_, Result<bool>> {
        async move {
            match how {
                ScheduleAction::Pause => self.service.pause_schedule(id, true).await,
                ScheduleAction::Resume => self.service.pause_schedule(id, false).await,
                ScheduleAction::Remove => self.service.remove_schedule(id).await,
            }
            .map_err(sql_error)
        }
        .boxed()
    }

    fn schedules(&self) -> sql::Result<Vec<ScheduleRow>> {
        let row = |status: backup::ScheduleStatus| {
            let backup::Schedule { id, name, place, every, full_every, keep, archive } = status.schedule;
            let place = BackupLocation { location: place.location, passphrase_file: place.passphrase_file };
            ScheduleRow {
                schedule: Schedule { id: Oid(id), name, place, every, full_every, keep, archive },
                paused: status.is_paused,
                last_backup: status.last_backup,
                last_full_backup: status.last_full_backup,
                archived_until: status.archived_until,
                error: status.error,
            }
        };
        Ok(self.service.schedules().into_iter().map(row).collect())
    }

    fn progress(&self) -> sql::Result<Vec<ProgressRow>> {
        let row = |running: backup::Running| ProgressRow {
            pid: running.pid,
            schedule: running.schedule.map(Oid),
            location: running.location,
            database: running.database,
            incremental: running.incremental,
            ts: running.ts,
            entries_read: running.entries_read,
            bytes_written: running.bytes_written,
            fraction_done: running.fraction_done,
        };
        Ok(self.service.running().into_iter().map(row).collect())
    }
}

fn taken(backup: &Manifest, time: Ts) -> Taken {
    let (entries, bytes) = (backup.entries(), backup.bytes());
    Taken { id: backup.id.0.clone(), incremental: backup.parent.is_some(), ts: time, entries, bytes }
}

fn ownership_policy(take_over: bool) -> OwnershipPolicy {
    if take_over { OwnershipPolicy::TakeOver } else { OwnershipPolicy::IfFree }
}

pub(crate) fn dropped_spans() -> DroppedSpans {
    DroppedSpans { records: abandoned_records(), read: read_abandoned }
}

fn place_of(place: BackupLocation) -> backup::RepositoryConfig {
    backup::RepositoryConfig { location: place.location, passphrase_file: place.passphrase_file }
}

fn sql_error(error: backup::Error) -> SqlError {
    use backup::Error;
    let code = match error {
        Error::Txn(error) => return sql::txn_error(error),
        Error::NotOwner { .. } => {
            return SqlError::new(SqlState::OBJECT_IN_USE, error.to_string())
                .with_hint("Use another location. If this cluster replaces that one, add WITH (take_over).");
        }
        Error::Wrong(_) | Error::Omitted => SqlState::INVALID_PARAMETER_VALUE,
        Error::Partial { .. } => SqlState::SYSTEM_ERROR,
        Error::Taken(_) => SqlState::DUPLICATE_OBJECT,
        Error::Store { .. } | Error::Storage(storage::Error::Io { .. }) => SqlState::IO_ERROR,
        Error::Storage(error) => return error.into(),
        Error::Missing { .. } | Error::Damaged { .. } => SqlState::DATA_CORRUPTED,
        Error::Newer { .. } => SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        Error::Cancelled => SqlState::QUERY_CANCELED,
    };
    SqlError::new(code, error.to_string())
}
