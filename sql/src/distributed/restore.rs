//! RESTORE on a gateway: the meta leader opens the backup, and sends its rows block by block.

use super::backups::{RemoteBackups, location, put_location, put_span, span};
use super::meta_leader::GatewayState;
use super::proto::backup_request::Kind;
use super::{proto, wire};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_state::shared::backups::{
    BackupLocation, BackupSnapshot, Backups, DataSnapshot, RestoreTarget, SnapshotScan,
};
use sql_types::Result;
use sql_types::error::Notice;
use std::sync::Arc;
use storage::Ts;
use storage::engine::Span;
use txn::KvBlock;

/// A backup or a scan at the meta leader, until this is dropped.
struct Handle {
    backups: RemoteBackups,
    number: u64,
}

impl Handle {
    fn new(backups: &RemoteBackups) -> Handle {
        Handle { backups: backups.clone(), number: backups.next_handle() }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.backups.close(self.number);
    }
}

struct RemoteSnapshot {
    handle: Arc<Handle>,
    opened: proto::BackupOpened,
}

struct RemoteScan {
    backup: Arc<Handle>,
    handle: Handle,
    span: Span,
}

pub(super) async fn open_at_leader(
    backups: RemoteBackups,
    place: BackupLocation,
    RestoreTarget { at, backup: id, database }: RestoreTarget,
) -> Result<Box<dyn BackupSnapshot>> {
    let (handle, place, at) = (Arc::new(Handle::new(&backups)), Some(put_location(place)), at.map(|ts| ts.0));
    let opened =
        backups.ask(Kind::Open(proto::OpenBackup { backup: handle.number, place, at, id, database })).await?;
    Ok(Box::new(RemoteSnapshot { handle, opened }))
}

impl DataSnapshot for RemoteSnapshot {
    fn ts(&self) -> Ts {
        Ts(self.opened.ts)
    }

    fn scan(&self, span: Span) -> Box<dyn SnapshotScan> {
        Box::new(RemoteScan { backup: self.handle.clone(), handle: Handle::new(&self.handle.backups), span })
    }
}

impl BackupSnapshot for RemoteSnapshot {
    fn check(&mut self, spans: Vec<Span>) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let check = proto::CheckBackup {
                backup: self.handle.number,
                spans: spans.into_iter().map(put_span).collect(),
            };
            self.opened = self.handle.backups.ask(Kind::Check(check)).await?;
            self.opened.error.take().map_or(Ok(self.opened.is_intact), |error| Err(wire::error(error)))
        })
    }

    fn notices(&self) -> Vec<Notice> {
        let notice = |sent: &proto::Notice| {
            let severity = if sent.is_warning { "WARNING" } else { "NOTICE" };
            Some(Notice { severity, error: wire::error(sent.text.clone()?) })
        };
        self.opened.notices.iter().filter_map(notice).collect()
    }
}

impl SnapshotScan for RemoteScan {
    fn next_block<'s>(&'s mut self, out: &'s mut KvBlock) -> BoxFuture<'s, Result<bool>> {
        Box::pin(async move {
            let span = Some(put_span(self.span.clone()));
            let read = proto::ReadBackup { backup: self.backup.number, scan: self.handle.number, span };
            let block: proto::BackupRows = self.handle.backups.ask(Kind::Read(read)).await?;
            out.clear();
            block.keys.iter().zip(&block.rows).for_each(|(key, row)| out.push(key, row));
            Ok(block.has_rows)
        })
    }
}

/// What a gateway has open at the meta leader, by its numbers. A request takes out what it works on, and drops it if it is
/// cancelled.
#[derive(Default)]
pub(super) struct OpenBackups {
    backups: Mutex<FxHashMap<u64, Box<dyn BackupSnapshot>>>,
    scans: Mutex<FxHashMap<u64, Box<dyn SnapshotScan>>>,
}

impl OpenBackups {
    pub(super) fn close(&self, number: u64) {
        self.backups.lock().remove(&number);
        self.scans.lock().remove(&number);
    }

    fn keep(
        &self,
        number: u64,
        backup: Box<dyn BackupSnapshot>,
        checked: Result<bool>,
    ) -> proto::BackupOpened {
        let put = |notice: Notice| proto::Notice {
            is_warning: notice.severity == "WARNING",
            text: Some(wire::put_error(&notice.error)),
        };
        let (ts, notices) = (backup.ts().0, backup.notices().into_iter().map(put).collect());
        self.backups.lock().insert(number, backup);
        let error = checked.as_ref().err().map(wire::put_error);
        proto::BackupOpened { ts, notices, is_intact: checked.unwrap_or(false), error }
    }
}

/// An earlier meta leader has opened the backup.
fn not_open() -> sql_types::SqlError {
    sql_catalog::txn_error(txn::Error::LeadershipLost)
}

pub(super) async fn open(
    backups: Arc<dyn Backups>,
    gateway: Arc<GatewayState>,
    sent: proto::OpenBackup,
) -> Result<proto::BackupOpened> {
    let target = RestoreTarget { at: sent.at.map(Ts), backup: sent.id, database: sent.database };
    let backup = backups.open(location(sent.place)?, target).await?;
    Ok(gateway.restores.keep(sent.backup, backup, Ok(true)))
}

pub(super) async fn check(
    gateway: Arc<GatewayState>,
    sent: proto::CheckBackup,
) -> Result<proto::BackupOpened> {
    let mut backup = gateway.restores.backups.lock().remove(&sent.backup).ok_or_else(not_open)?;
    let checked = backup.check(sent.spans.into_iter().map(span).collect()).await;
    Ok(gateway.restores.keep(sent.backup, backup, checked))
}

pub(super) async fn read(gateway: Arc<GatewayState>, sent: proto::ReadBackup) -> Result<proto::BackupRows> {
    let open = &gateway.restores;
    let begin = || Some(open.backups.lock().get(&sent.backup)?.scan(span(sent.span?)));
    let begun = open.scans.lock().remove(&sent.scan);
    let (mut scan, mut block) = (begun.or_else(begin).ok_or_else(not_open)?, KvBlock::default());
    let has_rows = scan.next_block(&mut block).await?;
    open.scans.lock().insert(sent.scan, scan);
    let (keys, rows) =
        block.iter().map(|(key, row)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(row))).unzip();
    Ok(proto::BackupRows { has_rows, keys, rows })
}
