//! The backups of one lease: those that are requested (`request`), and those of each `schedule`, with its `archiver`.
//! Followers write `shares` of them (`share_writer`). A `probe` checks that all nodes can use a schedule's location.
//!
//! A recovery that loses data removes rows without a version that says so. Nothing that was written before it can be built on: the
//! archive begins a new history, and the next backup is full.

mod archiver;
mod probe;
mod request;
mod schedule;
mod share_writer;
mod shares;

pub use request::{Database, Running, TakeRequest};
pub use share_writer::ShareWriter;

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use cluster::rpc::Channel;
use parking_lot::Mutex;
use storage::Ts;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use txn::{ReadView, SpanPin, TxnDb, Uncancellable};

use crate::error::wrong;
use crate::owner::require_passphrase;
use crate::state::{Remembered, Scheduled, Target};
use crate::store::Location;
use crate::{
    ClusterId, DroppedSpans, Error, OwnershipPolicy, Repository, RepositoryConfig, Result, Schedule, Work,
};

/// Each archive copies all commits.
const MAX_SCHEDULES: usize = 8;

/// See the module documentation.
pub struct Service {
    db: Arc<TxnDb>,
    dropped_spans: DroppedSpans,
    state: Arc<Remembered>,
    /// By the schedule's id.
    runs: Mutex<HashMap<u32, Arc<Run>>>,
    /// One backup of a target runs at a time.
    target_locks: Mutex<HashMap<Target, Weak<tokio::sync::Mutex<()>>>>,
    running: Mutex<Vec<Weak<request::Watched>>>,
    followers: Mutex<shares::Channels>,
    stopping: CancellationToken,
}

/// A schedule while this lease runs it.
struct Run {
    schedule: Schedule,
    target: Target,
    /// The schedule is removed, or the node stops.
    ending: CancellationToken,
    tasks: TaskTracker,
    now: Mutex<Now>,
}

#[derive(Default)]
struct Now {
    /// The start of this lease's epoch, and where its history has begun.
    epoch: Option<(Ts, Ts)>,
    archived_until: Option<Ts>,
    /// A partial epoch has come this far.
    partial_until: Option<Ts>,
    /// Somebody waits for the archive to come this far.
    wanted: Ts,
    /// Keeps garbage collection below what the state has as archived.
    held: Option<ReadView>,
    /// Keeps the versions that the partial epochs omit.
    omitted: Option<SpanPin>,
    backup_error: Option<String>,
    archive_error: Option<String>,
    /// Why a follower cannot use the location.
    probe_error: Option<String>,
}

#[derive(Clone, Debug)]
pub struct ScheduleStatus {
    pub schedule: Schedule,
    pub is_paused: bool,
    pub last_backup: Option<Ts>,
    pub last_full_backup: Option<Ts>,
    pub archived_until: Option<Ts>,
    pub error: Option<String>,
}

impl Service {
    /// Must be called before garbage collection first runs: from here on it waits for the archives.
    pub async fn open(db: Arc<TxnDb>, dropped_spans: DroppedSpans) -> Result<Arc<Service>> {
        let state = Remembered::load(&db).await?;
        let (runs, target_locks, running, followers, stopping) = Default::default();
        let service = Service { db, dropped_spans, state, runs, target_locks, running, followers, stopping };
        service.state.get().schedules.into_iter().for_each(|scheduled| drop(service.enter(scheduled)));
        Ok(Arc::new(service))
    }

    /// The node at the other end has a [`ShareWriter`], once it knows placed ranges.
    pub fn add_follower(&self, channel: Arc<Channel>) {
        self.followers.lock().insert(channel.peer(), channel);
    }

    /// Lets the schedules run.
    pub fn start(self: &Arc<Self>) {
        self.runs.lock().values().for_each(|run| self.spawn(run));
    }

    /// Ends when the archives have got the last commits, or have had their time for it.
    pub async fn stop(&self) {
        self.stopping.cancel();
        let runs: Vec<_> = self.runs.lock().values().cloned().collect();
        for run in runs {
            run.end().await;
        }
    }

    /// Before a restore from a place: if this cluster archives to it, the archive comes to `at`, or to the present.
    pub async fn catch_up(&self, place: &RepositoryConfig, at: Option<Ts>) -> Result<()> {
        let target = Target { location: Location::parse(&place.location)?.identity(), database: None };
        if let Some(run) = self.archiving_to(&target) {
            run.catch_up(self.db.now().await?.min(at.unwrap_or(Ts::MAX))).await;
        }
        Ok(())
    }

    /// The id in this cluster's manifests; `None` before its first backup.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.state.cluster()
    }

    /// Fails if the place would get the rows of an encrypted cluster as plaintext. Writers check that too, but only after a new location
    /// has been marked as unencrypted.
    pub fn check_passphrase(&self, place: &RepositoryConfig) -> Result<()> {
        require_passphrase(self.state.is_encrypted(), place.passphrase_file.is_some())
    }

    /// Opens a repository for writing.
    async fn claim(
        &self,
        place: &RepositoryConfig,
        ownership: OwnershipPolicy,
    ) -> Result<(Repository, ClusterId)> {
        let (writer, place, db) = (self.state.writer().await?, place.clone(), self.db.clone());
        Work::run(move |work| {
            let repository = Repository::open(work, &place)?.for_source(move || db.format());
            writer.claim(work, &repository, ownership).map(|()| (repository, writer.cluster))
        })
        .await
    }

    fn archiving_to(&self, target: &Target) -> Option<Arc<Run>> {
        self.runs.lock().values().find(|run| run.target == *target && run.schedule.archive).cloned()
    }

    /// Begins a repository at the schedule's place, if there is none.
    pub async fn add_schedule(
        self: &Arc<Self>,
        schedule: Schedule,
        ownership: OwnershipPolicy,
    ) -> Result<()> {
        let target =
            Target { location: Location::parse(&schedule.place.location)?.identity(), database: None };
        let mut scheduled =
            Scheduled { schedule, target, repository: None, is_paused: false, archived: None, partial: None };
        check_room(&self.state.get().schedules, &scheduled)?;
        self.require_shared(&scheduled.schedule.place).await?;
        create(scheduled.schedule.place.clone()).await?;
        scheduled.repository = Some(self.claim(&scheduled.schedule.place, ownership).await?.0.id);
        let service = self.clone();
        Uncancellable::new(async move {
            let added = scheduled.clone();
            let add = service.state.change(move |state| {
                check_room(&state.schedules, &added).map(|()| state.schedules.push(added))
            });
            add.await.map(|()| service.spawn(&service.enter(scheduled)))
        })
        .await
    }

    /// `false`: there is no such schedule.
    pub async fn pause_schedule(&self, id: u32, is_paused: bool) -> Result<bool> {
        self.state
            .change(move |state| Ok(state.scheduled(id).map(|found| found.is_paused = is_paused).is_some()))
            .await
    }

    /// Its archive gets the last commits first. `false`: there is no such schedule.
    pub async fn remove_schedule(self: &Arc<Self>, id: u32) -> Result<bool> {
        let service = self.clone();
        Uncancellable::new(async move {
            let remove = service.state.change(move |state| {
                state.schedules.retain(|other| other.schedule.id != id);
                Ok(())
            });
            remove.await?;
            let Some(run) = service.runs.lock().remove(&id) else { return Ok(false) };
            run.end().await;
            Ok(true)
        })
        .await
    }

    pub fn schedules(&self) -> Vec<ScheduleStatus> {
        let (state, runs) = (self.state.get(), self.runs.lock());
        let status = |scheduled: &Scheduled| {
            let (now, last) = (runs.get(&scheduled.schedule.id)?.now.lock(), state.last(&scheduled.target));
            Some(ScheduleStatus {
                schedule: scheduled.schedule.clone(),
                is_paused: scheduled.is_paused,
                last_backup: last.map(|last| last.ts),
                last_full_backup: last.map(|last| last.full),
                archived_until: now.archived_until,
                error: [&now.archive_error, &now.backup_error, &now.probe_error]
                    .into_iter()
                    .flatten()
                    .next()
                    .cloned(),
            })
        };
        state.schedules.iter().filter_map(status).collect()
    }

    fn enter(&self, Scheduled { schedule, target, archived, partial, .. }: Scheduled) -> Arc<Run> {
        let archived_until = archived.map(|archived| archived.until);
        let partial_until = partial.as_ref().map(|partial| partial.until);
        let held = partial_until.or(archived_until).map(|until| self.db.view(until).pinned());
        let omitted = partial.zip(archived_until).map(|(it, ts)| self.db.pin_spans(it.omitted.spans(), ts));
        let now = Mutex::new(Now { archived_until, partial_until, held, omitted, ..Now::default() });
        let run = Arc::new(Run {
            schedule,
            target,
            ending: self.stopping.child_token(),
            tasks: TaskTracker::new(),
            now,
        });
        self.runs.lock().insert(run.schedule.id, run.clone());
        run
    }

    fn spawn(self: &Arc<Self>, run: &Arc<Run>) {
        run.tasks
            .spawn(run.ending.clone().run_until_cancelled_owned(schedule::run(self.clone(), run.clone())));
        run.tasks
            .spawn(run.ending.clone().run_until_cancelled_owned(probe::watch(self.clone(), run.clone())));
        if run.schedule.archive {
            run.tasks.spawn(archiver::run(self.clone(), run.clone()));
        }
    }
}

impl Run {
    async fn end(&self) {
        self.ending.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Fails if a recovery may have removed rows that the cluster had at `ts`. Must be called after the rows are read, and before the
/// file is written that makes them count.
fn require_no_data_loss(db: &TxnDb, ts: Ts) -> Result<()> {
    match db.last_data_loss()? {
        Some(Ts::MAX) => wrong("`phantomdb cluster recover` has begun; if it has failed, run it again"),
        Some(lost) if ts <= lost => wrong("a recovery has lost data since the time of this backup"),
        _ => Ok(()),
    }
}

async fn create(place: RepositoryConfig) -> Result<()> {
    Work::run(move |work| Repository::create(work, &place)).await
}

fn check_room(schedules: &[Scheduled], new: &Scheduled) -> Result<()> {
    for Scheduled { schedule: Schedule { name, .. }, target, repository, .. } in schedules {
        if *name == new.schedule.name {
            return Err(Error::Taken(format!("backup schedule \"{name}\" already exists")));
        }
        if *target == new.target || (repository.is_some() && *repository == new.repository) {
            return Err(Error::Taken(format!("backup schedule \"{name}\" already writes to this location")));
        }
    }
    if schedules.len() >= MAX_SCHEDULES {
        wrong(format!("there can be {MAX_SCHEDULES} backup schedules"))
    } else {
        Ok(())
    }
}
