//! Backups and their schedules. The meta leader does the work, so a path means the same wherever the session runs.

use super::client::LeaderClient;
use super::meta_leader::GatewayState;
use super::proto::backup_request::Kind;
use super::proto::leader_request::Kind as ToLeader;
use super::wire::{self, Reply, replied, reply};
use super::{proto, restore};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use prost::Message;
use sql_runtime::node::SqlNode;
use sql_state::shared::backups::{
    BackupListing, BackupLocation, BackupRequest, BackupSnapshot, Backups, DatabaseScope, ProgressRow,
    RestoreTarget, Schedule, ScheduleAction, ScheduleRow, Taken,
};
use sql_state::shared::peers::{Pending, block_on};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use storage::Ts;
use storage::engine::Span;
use txn::TxnDb;

/// The backups of a gateway.
#[derive(Clone)]
pub(super) struct RemoteBackups {
    leader: LeaderClient,
    last_handle: Arc<AtomicU64>,
}

impl RemoteBackups {
    pub(super) fn new(leader: LeaderClient) -> RemoteBackups {
        RemoteBackups { leader, last_handle: Arc::default() }
    }

    pub(super) fn ask<M: Message + Default + 'static>(&self, kind: Kind) -> Pending<M> {
        self.leader.ask(request(kind))
    }

    /// A number for an open backup or a scan.
    pub(super) fn next_handle(&self) -> u64 {
        self.last_handle.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn close(&self, handle: u64) {
        self.leader.notify(request(Kind::Close(handle)));
    }
}

fn request(kind: Kind) -> ToLeader {
    ToLeader::Backup(proto::BackupRequest { kind: Some(kind) })
}

impl Backups for RemoteBackups {
    fn take(&self, order: BackupRequest) -> BoxFuture<'_, Result<Taken>> {
        Box::pin(async move {
            // The view keeps the snapshot.
            let BackupRequest { place, take_over, incremental, view, database, pid } = order;
            let database = database.map(|DatabaseScope { oid, name, spans }| proto::DatabaseScope {
                oid: oid.0,
                name,
                spans: spans.into_iter().map(put_span).collect(),
            });
            let place = Some(put_location(place));
            let take = proto::TakeBackup { place, take_over, incremental, ts: view.ts().0, database, pid };
            self.leader.commit::<proto::BackupTaken>(request(Kind::Take(take))).await.map(taken)
        })
    }

    fn open(
        &self,
        place: BackupLocation,
        target: RestoreTarget,
    ) -> BoxFuture<'_, Result<Box<dyn BackupSnapshot>>> {
        restore::open_at_leader(self.clone(), place, target).boxed()
    }

    fn list(&self, place: BackupLocation) -> BoxFuture<'_, Result<BackupListing>> {
        Box::pin(async move {
            let sent = self.ask::<proto::BackupListing>(Kind::List(put_location(place))).await?;
            let backup = |listed: proto::BackupListed| -> Result<(Taken, Option<String>)> {
                Ok((taken(listed.backup.ok_or_else(wire::malformed)?), listed.database))
            };
            Ok(BackupListing {
                backups: sent.backups.into_iter().map(backup).collect::<Result<_>>()?,
                spans: sent.spans.iter().map(|span| (Ts(span.first_ts), Ts(span.last_ts))).collect(),
                warnings: sent.warnings,
            })
        })
    }

    fn add_schedule(&self, schedule: Schedule, take_over: bool) -> BoxFuture<'_, Result<()>> {
        let schedule = Some(put_schedule(schedule));
        self.leader.commit(request(Kind::AddSchedule(proto::AddSchedule { schedule, take_over })))
    }

    fn control_schedule(&self, id: Oid, how: ScheduleAction) -> BoxFuture<'_, Result<bool>> {
        let controlled = self.leader.commit(request(Kind::ControlSchedule(wire::put_control(id, how))));
        controlled.map_ok(|flag: proto::Flag| flag.value).boxed()
    }

    fn schedules(&self) -> Result<Vec<ScheduleRow>> {
        let listed: proto::ScheduleRows = block_on(self.ask(Kind::ListSchedules(proto::Empty {})))?;
        let row = |row: proto::ScheduleRow| {
            Ok(ScheduleRow {
                schedule: schedule(row.schedule)?,
                paused: row.paused,
                last_backup: row.last_backup.map(Ts),
                last_full_backup: row.last_full_backup.map(Ts),
                archived_until: row.archived_until.map(Ts),
                error: row.error,
            })
        };
        listed.rows.into_iter().map(row).collect()
    }

    fn progress(&self) -> Result<Vec<ProgressRow>> {
        let listed: proto::ProgressRows = block_on(self.ask(Kind::ListProgress(proto::Empty {})))?;
        let row = |row: proto::ProgressRow| ProgressRow {
            pid: row.pid,
            schedule: row.schedule.map(Oid),
            location: row.location,
            database: row.database,
            incremental: row.incremental,
            ts: Ts(row.ts),
            entries_read: row.entries_read,
            bytes_written: row.bytes_written,
            fraction_done: row.fraction_done,
        };
        Ok(listed.rows.into_iter().map(row).collect())
    }
}

/// At the meta leader.
pub(super) fn serve(node: &SqlNode, gateway: Arc<GatewayState>, request: proto::BackupRequest) -> Reply {
    let Some(backups) = node.options.backups.clone() else {
        return replied::<()>(Err(SqlError::not_built("a backup on this node")));
    };
    let work = match request.kind {
        Some(Kind::Take(order)) => reply(take(node.db.clone(), backups, order)),
        Some(Kind::AddSchedule(add)) => {
            reply(async move { backups.add_schedule(schedule(add.schedule)?, add.take_over).await })
        }
        Some(Kind::ControlSchedule(control)) => reply(async move {
            let (id, action) = wire::control(&control);
            Ok(proto::Flag { value: backups.control_schedule(id, action).await? })
        }),
        Some(Kind::ListSchedules(_)) => return replied(list_schedules(&*backups)),
        Some(Kind::ListProgress(_)) => return replied(list_progress(&*backups)),
        Some(Kind::List(place)) => reply(list(backups, place)),
        Some(Kind::Open(open)) => reply(restore::open(backups, gateway, open)),
        Some(Kind::Check(check)) => reply(restore::check(gateway, check)),
        Some(Kind::Read(read)) => reply(restore::read(gateway, read)),
        Some(Kind::Close(handle)) => {
            gateway.restores.close(handle);
            return replied(Ok(()));
        }
        None => return replied::<()>(Err(wire::malformed())),
    };
    // Files are not touched on the channel's thread.
    tokio::task::yield_now().then(|()| work).boxed()
}

async fn take(
    db: Arc<TxnDb>,
    backups: Arc<dyn Backups>,
    sent: proto::TakeBackup,
) -> Result<proto::BackupTaken> {
    let proto::TakeBackup { place, take_over, incremental, ts, database, pid } = sent;
    let database = database.map(|scope| DatabaseScope {
        oid: Oid(scope.oid),
        name: scope.name,
        spans: scope.spans.into_iter().map(span).collect(),
    });
    let (place, view) = (location(place)?, db.view(Ts(ts)).pinned());
    backups.take(BackupRequest { place, take_over, incremental, view, database, pid }).await.map(put_taken)
}

async fn list(backups: Arc<dyn Backups>, place: proto::Location) -> Result<proto::BackupListing> {
    let listing = backups.list(location(Some(place))?).await?;
    let backup = |(backup, database)| proto::BackupListed { backup: Some(put_taken(backup)), database };
    let span = |(Ts(first_ts), Ts(last_ts))| proto::BackupSpan { first_ts, last_ts };
    Ok(proto::BackupListing {
        backups: listing.backups.into_iter().map(backup).collect(),
        spans: listing.spans.into_iter().map(span).collect(),
        warnings: listing.warnings,
    })
}

fn put_taken(Taken { id, incremental, ts, entries, bytes }: Taken) -> proto::BackupTaken {
    proto::BackupTaken { id, incremental, ts: ts.0, entries, bytes }
}

fn taken(proto::BackupTaken { id, incremental, ts, entries, bytes }: proto::BackupTaken) -> Taken {
    Taken { id, incremental, ts: Ts(ts), entries, bytes }
}

fn list_schedules(backups: &dyn Backups) -> Result<proto::ScheduleRows> {
    let put = |row: ScheduleRow| proto::ScheduleRow {
        schedule: Some(put_schedule(row.schedule)),
        paused: row.paused,
        last_backup: row.last_backup.map(|ts| ts.0),
        last_full_backup: row.last_full_backup.map(|ts| ts.0),
        archived_until: row.archived_until.map(|ts| ts.0),
        error: row.error,
    };
    Ok(proto::ScheduleRows { rows: backups.schedules()?.into_iter().map(put).collect() })
}

fn list_progress(backups: &dyn Backups) -> Result<proto::ProgressRows> {
    let put = |row: ProgressRow| proto::ProgressRow {
        pid: row.pid,
        schedule: row.schedule.map(|id| id.0),
        location: row.location,
        database: row.database,
        incremental: row.incremental,
        ts: row.ts.0,
        entries_read: row.entries_read,
        bytes_written: row.bytes_written,
        fraction_done: row.fraction_done,
    };
    Ok(proto::ProgressRows { rows: backups.progress()?.into_iter().map(put).collect() })
}

fn put_schedule(schedule: Schedule) -> proto::Schedule {
    proto::Schedule {
        id: schedule.id.0,
        name: schedule.name,
        place: Some(put_location(schedule.place)),
        every_micros: wire::micros(schedule.every),
        full_every_micros: wire::micros(schedule.full_every),
        keep_micros: wire::micros(schedule.keep),
        archive: schedule.archive,
    }
}

fn schedule(sent: Option<proto::Schedule>) -> Result<Schedule> {
    let sent = sent.ok_or_else(wire::malformed)?;
    Ok(Schedule {
        id: Oid(sent.id),
        name: sent.name,
        place: location(sent.place)?,
        every: Duration::from_micros(sent.every_micros),
        full_every: Duration::from_micros(sent.full_every_micros),
        keep: Duration::from_micros(sent.keep_micros),
        archive: sent.archive,
    })
}

pub(super) fn put_location(BackupLocation { location, passphrase_file }: BackupLocation) -> proto::Location {
    proto::Location { location, passphrase_file }
}

pub(super) fn location(sent: Option<proto::Location>) -> Result<BackupLocation> {
    let proto::Location { location, passphrase_file } = sent.ok_or_else(wire::malformed)?;
    Ok(BackupLocation { location, passphrase_file })
}

pub(super) fn put_span(span: Span) -> cluster::proto::txn::Span {
    cluster::proto::txn::Span { lo: span.lo.into(), hi: span.hi.into() }
}

pub(super) fn span(sent: cluster::proto::txn::Span) -> Span {
    Span { lo: sent.lo.into(), hi: sent.hi.into() }
}
