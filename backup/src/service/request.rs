//! Runs one backup, from the request to its record in the cluster's state. An `outage` can make it partial.

mod outage;

use cluster::SpanSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::Span;
use txn::{Export, ReadView, TxnDb};

use super::shares::{Channels, SharedBackup, close_timestamp};
use super::{Service, require_no_data_loss};
use crate::archive::partial;
use crate::manifest::Part;
use crate::state::{Last, Target};
use crate::store::Location;
use crate::take::{BackupSource, Progress, Share, check_files, complete, unchanged, write_omitting};
use crate::{
    BackupId, ClusterId, Error, Manifest, OwnershipPolicy, Repository, RepositoryConfig, Result, Work,
    contents, time,
};

/// Backups in a chain, the full one included: a restore reads all of them at once.
const MAX_CHAIN_LENGTH: usize = 32;

pub struct TakeRequest {
    pub place: RepositoryConfig,
    pub ownership: OwnershipPolicy,
    /// If the target's last backup is at the place, and its chain has room.
    pub incremental: bool,
    /// `None`: everything, as it is when the backup begins.
    pub database: Option<Database>,
    /// The requester: a session, or a schedule.
    pub pid: Option<i32>,
    pub schedule: Option<u32>,
}

pub struct Database {
    pub oid: u32,
    pub name: String,
    /// Its keys in `view`, in any order.
    pub spans: Vec<Span>,
    pub view: ReadView,
}

/// A backup in progress.
#[derive(Clone, Debug)]
pub struct Running {
    pub pid: Option<i32>,
    pub schedule: Option<u32>,
    pub location: String,
    pub database: Option<String>,
    pub incremental: bool,
    pub ts: Ts,
    pub entries_read: u64,
    pub bytes_written: u64,
    pub fraction_done: f64,
}

pub(super) struct Watched {
    pub(super) request: TakeRequest,
    cluster: ClusterId,
    pub(super) export: Export,
    pub(super) spans: Vec<Span>,
    /// It is empty unless the backup is partial.
    omitted: SpanSet,
    is_incremental: AtomicBool,
    pub(super) progress: Mutex<Progress>,
}

impl Service {
    /// Dropping the future cancels the backup. It fails with `Error::Partial` after it has written one without some tables.
    pub async fn take(self: &Arc<Self>, request: TakeRequest) -> Result<Manifest> {
        let location = Location::parse(&request.place.location)?;
        let mut target = Target {
            location: location.identity(),
            database: request.database.as_ref().map(|only| only.oid),
        };
        let _guard = self.target_lock(&target).lock_owned().await;
        if request.schedule.is_none() {
            super::create(request.place.clone()).await?;
        }
        let (repository, cluster) = self.claim(&request.place, request.ownership).await?;
        require_no_data_loss(&self.db, Ts::MAX)?;
        let mut epoch = self.epoch_of(&target).await;
        let (view, spans, omitted) = match &request.database {
            Some(only) => (only.view.clone(), in_order(only.spans.clone()), SpanSet::default()),
            None => {
                let view = self.db.view(self.db.now().await?).pinned();
                let (spans, omitted) = self.readable_spans(view.ts()).await?;
                (view, spans.to_vec(), omitted)
            }
        };
        let (ts, is_partial) = (view.ts(), !omitted.is_empty());
        if is_partial {
            (target.database, epoch) = (Some(outage::PARTIAL), None);
        }
        let lost = self.db.last_data_loss()?;
        let last = self.state.get().last(&target).cloned();
        let incremental = match &last {
            Some(last) if is_partial => self.is_partial_incremental(&request, last, ts)?,
            _ => request.incremental,
        };
        let last = last.filter(|last| incremental && last.ts <= ts && Some(last.ts) > lost);
        let (export, is_incremental) = (self.db.export(&spans, ts).await?, AtomicBool::new(last.is_some()));
        let progress = Mutex::default();
        let watched =
            Arc::new(Watched { request, cluster, export, spans, omitted, is_incremental, progress });
        self.watch(&watched);
        let (location, snapshot) = (location.name(), time(self.db.timeline().time_of(ts)));
        tracing::info!(location, snapshot, "a backup begins; garbage collection waits at its snapshot");

        let parent = last.as_ref().map(|last| last.id.clone());
        if let Some(run) = self.archiving_to(&target).filter(|_| parent.is_some()) {
            run.catch_up(ts).await;
        }
        let (mut followers, db) = (self.followers.lock().clone(), self.db.clone());
        followers.retain(|_, channel| db.ranges().has_placed() && !is_partial && !channel.is_closed());
        let write =
            move |work: &Work| watched.write(work, &Arc::new(repository), (parent, epoch), (&db, &followers));
        let backup = Work::run(write).await?;

        let full = last.filter(|_| backup.parent.is_some()).map_or(ts, |last| last.full);
        let last = Last { target, id: backup.id.clone(), ts, full };
        self.state
            .change(|state| {
                state.remember(last);
                Ok(())
            })
            .await?;
        if is_partial {
            return Err(Error::Partial { id: backup.id });
        }
        let (id, incremental) = (&backup.id.0, backup.parent.is_some());
        tracing::info!(
            location,
            id,
            incremental,
            bytes = backup.bytes(),
            entries_read = backup.entries_read,
            "a backup is complete"
        );
        Ok(backup)
    }

    pub fn running(&self) -> Vec<Running> {
        let all: Vec<_> = self.running.lock().iter().filter_map(std::sync::Weak::upgrade).collect();
        let row = |watched: Arc<Watched>| {
            let Progress { entries_read, bytes_written, key, fraction } = watched.progress.lock().clone();
            let TakeRequest { pid, schedule, place, database, .. } = &watched.request;
            Running {
                pid: *pid,
                schedule: *schedule,
                location: place.location.clone(),
                database: database.as_ref().map(|only| only.name.clone()),
                incremental: watched.is_incremental.load(Relaxed),
                ts: watched.export.ts(),
                entries_read,
                bytes_written,
                fraction_done: fraction
                    .map_or_else(|| self.fraction(&watched.spans, &key), |done| done.min(1.0)),
            }
        };
        all.into_iter().map(row).collect()
    }

    /// Of the bytes in some spans, those before a key.
    fn fraction(&self, spans: &[Span], key: &[u8]) -> f64 {
        let bytes = |span: Span| if span.lo < span.hi { self.db.approx_bytes(&span).unwrap_or(0) } else { 0 };
        let before = |span: &Span| Span { lo: span.lo.clone(), hi: key.min(&span.hi).to_vec() };
        let done: u64 = spans.iter().map(before).map(bytes).sum();
        (done as f64 / spans.iter().cloned().map(bytes).sum::<u64>().max(1) as f64).min(1.0)
    }

    fn target_lock(&self, target: &Target) -> Arc<tokio::sync::Mutex<()>> {
        let mut target_locks = self.target_locks.lock();
        target_locks.retain(|_, target_lock| target_lock.strong_count() > 0);
        let target_lock = target_locks.get(target).and_then(std::sync::Weak::upgrade).unwrap_or_default();
        target_locks.insert(target.clone(), Arc::downgrade(&target_lock));
        target_lock
    }

    fn watch(&self, watched: &Arc<Watched>) {
        let mut running = self.running.lock();
        running.retain(|other| other.strong_count() > 0);
        running.push(Arc::downgrade(watched));
    }

    /// The epoch of the target's archive, if it has one that is complete so far. It waits for the first segment, which `verify` looks for.
    async fn epoch_of(&self, target: &Target) -> Option<Ts> {
        let run = self.archiving_to(target)?;
        let (start, _) = run.await_epoch().await?;
        run.catch_up(start).await;
        run.now.lock().omitted.is_none().then_some(start)
    }
}

impl Watched {
    fn write(
        self: &Arc<Self>,
        work: &Work,
        repository: &Arc<Repository>,
        (parent, epoch): (Option<BackupId>, Option<Ts>),
        cluster: (&TxnDb, &Channels),
    ) -> Result<Manifest> {
        let parent = match parent.map(|id| usable(work, repository, id)).transpose() {
            Err(error @ (Error::Missing { .. } | Error::Damaged { .. })) => {
                tracing::warn!(%error, "the last backup cannot be built on, so this one is full");
                None
            }
            parent => parent?.flatten(),
        };
        self.is_incremental.store(parent.is_some(), Relaxed);
        let id = BackupId::new(cluster.0.timeline().time_of(self.export.ts()));
        let manifest = Manifest {
            id: id.clone(),
            cluster: Some(self.cluster),
            ts: self.export.ts(),
            parent: parent.as_ref().map(|parent| parent.id.clone()),
            database: match &self.request.database {
                Some(only) => Some(only.name.clone()),
                None => (!self.omitted.is_empty()).then(|| partial::SCOPE.to_owned()),
            },
            epoch: epoch.map(|start| start.0),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            entries_read: None,
            has_timeline: true,
            parts: vec![],
        };
        let find = |(parent, epoch)| unchanged::find(work, repository, parent, epoch, self.export.ts());
        let unchanged = match parent.as_ref().zip(epoch).map(find).transpose() {
            Err(error) if error.lost_file().is_some() => {
                tracing::warn!(%error, "the archive cannot tell what has changed, so this backup reads all rows");
                SpanSet::default()
            }
            found => found?.unwrap_or_default(),
        };
        let parts = self.write_parts(work, repository, &id, (parent, unchanged), cluster);
        let entries_read = Some(self.progress.lock().entries_read);
        parts
            .and_then(|parts| require_no_data_loss(cluster.0, self.export.ts()).map(|()| parts))
            .and_then(|parts| complete(work, repository, Manifest { parts, entries_read, ..manifest }))
            .inspect_err(|error| {
                // A full store needs the room. The manifest may have arrived although its response has not, so it goes first.
                if !matches!(error, Error::Cancelled | Error::Store { .. }) {
                    let _ = remove(work, repository, &id);
                }
            })
    }

    fn write_parts(
        self: &Arc<Self>,
        work: &Work,
        repository: &Arc<Repository>,
        id: &BackupId,
        (parent, unchanged): (Option<Manifest>, SpanSet),
        (db, followers): (&TxnDb, &Channels),
    ) -> Result<Vec<Part>> {
        if !followers.is_empty() {
            if let Some(closed) = work.wait(close_timestamp(db, self.export.ts()))? {
                let (watched, repository, parent) = (self.clone(), repository.clone(), parent.map(Arc::new));
                return work.wait(
                    SharedBackup {
                        watched,
                        repository,
                        id: id.clone(),
                        parent,
                        unchanged: Arc::new(unchanged),
                        closed,
                    }
                    .write(db, followers),
                );
            }
            tracing::warn!("some range has no leader, so this node writes the whole backup");
        }
        let source = BackupSource {
            id,
            export: &self.export,
            spans: &self.spans,
            parent: parent.as_ref(),
            unchanged: &unchanged,
        };
        write_omitting(
            work,
            repository,
            (&source, &self.omitted),
            &Share { number: 0, keys: Span { lo: vec![], hi: vec![] } },
            &self.progress,
        )
    }
}

/// The backup, unless its chain is as long as one may be. Fails if a file of the chain is missing.
pub(super) fn usable(work: &Work, repository: &Repository, id: BackupId) -> Result<Option<Manifest>> {
    let (mut last, mut next) = (None, id);
    for _ in 1..MAX_CHAIN_LENGTH {
        let name = next.manifest_file();
        let backup = contents::manifest(repository, &name, &repository.get(work, &name)?)?;
        check_files(work, repository, &backup)?;
        let parent = backup.parent.clone();
        last.get_or_insert(backup);
        match parent {
            Some(parent) => next = parent,
            None => return Ok(last),
        }
    }
    Ok(None)
}

fn remove(work: &Work, repository: &Repository, id: &BackupId) -> Result<()> {
    repository.store.remove(work, &[&id.manifest_file()])?;
    let parts = repository.store.list(work, &id.directory())?;
    repository.store.remove(work, &parts.iter().map(|part| &part.name[..]).collect::<Vec<_>>())
}

/// Ascending, and joined where they overlap.
fn in_order(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_by(|one, other| one.lo.cmp(&other.lo));
    spans.dedup_by(|next, last| {
        let overlaps = next.lo <= last.hi;
        if overlaps && next.hi > last.hi {
            last.hi = std::mem::take(&mut next.hi);
        }
        overlaps
    });
    spans
}
