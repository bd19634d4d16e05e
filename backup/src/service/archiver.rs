//! Writes a schedule's archive, one segment per second.
//!
//! The archiver periodically commits its progress. Garbage collection stops at that timestamp, so the next leader finds all
//! later versions in its engine and continues without a gap.

use std::sync::Arc;
use std::time::Duration;

use storage::Ts;
use tokio::time::{Instant, sleep, timeout};
use txn::{Feed, Window};

use super::{Run, Service, require_no_data_loss};
use crate::archive::{self, ArchiveEpoch};
use crate::error::wrong;
use crate::state::Archived;
use crate::{Error, OwnershipPolicy, Repository, Result, Work};

const ARCHIVE_INTERVAL: Duration = Duration::from_secs(1);
/// An empty segment says that nothing was committed.
const IDLE_ARCHIVE_INTERVAL: Duration = Duration::from_secs(10);
const REMEMBER_EVERY: Duration = Duration::from_secs(5);
/// Time for the last segment when the node stops, or the schedule is removed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// An archive that is this far behind and fails restarts, with a gap: its old versions would fill the disk. It has to have
/// failed for a while, too: the node may have been off.
const TIMEOUT: Duration = Duration::from_secs(24 * 3600);
const A_WHILE: Duration = Duration::from_secs(600);
/// A round that takes longer shows as an error until it ends.
const OVERDUE: Duration = Duration::from_secs(15);
/// How long a restore waits for the archive to come to the present.
const CATCH_UP: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(10);

struct Archiver {
    service: Arc<Service>,
    run: Arc<Run>,
    epoch: ArchiveEpoch,
    begun: Ts,
    /// `None` while a segment is written.
    feed: Option<Feed>,
    /// One that has failed. It is retried as it is, under the same names, so that tries leave no files behind.
    window: Option<Window>,
    repository: Option<Repository>,
    remembered: Option<Instant>,
}

impl Run {
    /// The start of the epoch, and where its history has begun. `None`: the run has ended.
    pub(super) async fn await_epoch(&self) -> Option<(Ts, Ts)> {
        while self.now.lock().epoch.is_none() && !self.ending.is_cancelled() {
            sleep(POLL).await;
        }
        self.now.lock().epoch
    }

    /// Advances the archive to a timestamp, even if nothing was committed, and waits for that with a timeout.
    pub(super) async fn catch_up(&self, wanted: Ts) {
        self.want(wanted);
        let began = Instant::now();
        while self.now.lock().archived_until < Some(wanted) && began.elapsed() < CATCH_UP {
            sleep(POLL).await;
        }
    }

    fn want(&self, ts: Ts) {
        let mut now = self.now.lock();
        now.wanted = ts.max(now.wanted);
    }

    async fn watch(&self, round: impl Future<Output = Result<()>>) -> Result<()> {
        let mut round = std::pin::pin!(round);
        if let Ok(ended) = timeout(OVERDUE, &mut round).await {
            return ended;
        }
        self.report(&wrong(format!("a segment is not written after {} seconds", OVERDUE.as_secs())));
        round.await
    }

    /// Logs when failures begin and end.
    fn report(&self, round: &Result<()>) {
        let error = round.as_ref().err().map(ToString::to_string);
        let (before, schedule) =
            (std::mem::replace(&mut self.now.lock().archive_error, error.clone()), &self.schedule.name);
        match (before, error) {
            (None, Some(error)) => {
                tracing::error!(schedule, error, "the archive fails; garbage collection waits for it")
            }
            (Some(_), None) => tracing::info!(schedule, "the archive has caught up"),
            _ => {}
        }
    }
}

pub(super) async fn run(service: Arc<Service>, run: Arc<Run>) {
    let late = async {
        run.ending.cancelled().await;
        sleep(SHUTDOWN_TIMEOUT).await;
    };
    tokio::select! {
        () = late => {}
        () = epochs(&service, &run) => {}
    }
}

async fn epochs(service: &Arc<Service>, run: &Arc<Run>) {
    let mut goes_on = true;
    while !run.ending.is_cancelled() {
        match Archiver::begin(service, run, goes_on).await {
            Ok(archiver) => goes_on = archiver.run_rounds().await,
            Err(error) => {
                run.report(&Err(error));
                let _ = timeout(ARCHIVE_INTERVAL, run.ending.cancelled()).await;
            }
        }
    }
}

impl Archiver {
    async fn begin(service: &Arc<Service>, run: &Arc<Run>, goes_on: bool) -> Result<Archiver> {
        let (db, mut state) = (&service.db, service.state.get());
        require_no_data_loss(db, Ts::MAX)?;
        let known = state.scheduled(run.schedule.id).and_then(|scheduled| scheduled.archived);
        // A build that knows no backups may have collected garbage meanwhile.
        let parent = known.filter(|known| goes_on && known.until >= db.btree_safe_point());
        let lost = db.last_data_loss()?;
        let parent = parent.filter(|parent| Some(parent.begun) > lost);
        if known.is_some() && parent.is_none() {
            tracing::error!(
                schedule = run.schedule.name,
                "the archive has a gap, and restarts with the next backup"
            );
        }
        let feed = db.feed(crate::state::everything_else(), parent.map(|parent| parent.until)).await?;
        let epoch = ArchiveEpoch {
            start: db.now().await?,
            parent: parent.map(|parent| parent.epoch),
            from: feed.from(),
            base: parent.and_then(|_| state.last(&run.target)).map(|last| last.ts),
        };
        let (service, run, begun) =
            (service.clone(), run.clone(), parent.map_or(epoch.start, |parent| parent.begun));
        let archiver = Archiver {
            service,
            run,
            epoch,
            begun,
            feed: Some(feed),
            window: None,
            repository: None,
            remembered: None,
        };
        if parent.is_none() {
            archiver.remember(epoch.from).await?;
        }
        archiver.run.now.lock().epoch = Some((epoch.start, begun));
        Ok(archiver)
    }

    /// Until the run ends, or the epoch cannot go on. `false`: neither can its history.
    async fn run_rounds(mut self) -> bool {
        let mut succeeded = Instant::now();
        while self.feed.is_some() {
            let (began, is_last) = (Instant::now(), self.run.ending.is_cancelled());
            let round = self.run.clone().watch(self.round()).await;
            if is_last {
                break;
            }
            self.run.report(&round);
            match round {
                Ok(()) => succeeded = began,
                // The new owner's history follows here. Should the location come back, a new one follows that.
                Err(Error::NotOwner { .. }) => {
                    self.run.now.lock().epoch = None;
                    let _ = timeout(IDLE_ARCHIVE_INTERVAL, self.run.ending.cancelled()).await;
                    return false;
                }
                Err(_) if succeeded.elapsed() > A_WHILE && self.lag() > TIMEOUT => return false,
                Err(_) => {}
            }
            let _ = tokio::time::timeout_at(began + ARCHIVE_INTERVAL, self.run.ending.cancelled()).await;
        }
        true
    }

    fn lag(&self) -> Duration {
        let until = self.feed.as_ref().map_or(Ts::MAX, Feed::from);
        Duration::from_millis(self.service.db.clock().millis().saturating_sub(until.millis()))
    }

    async fn round(&mut self) -> Result<()> {
        let is_fresh =
            self.window.is_none() && self.remembered.is_some() && self.lag() < IDLE_ARCHIVE_INTERVAL;
        let Some(feed) = &mut self.feed else { return Ok(()) };
        if is_fresh && feed.is_quiet() && feed.from() >= self.run.now.lock().wanted {
            return Ok(());
        }
        let window = match self.window.take() {
            Some(window) => window,
            None => feed.cut().await?,
        };
        let until = window.to();
        self.write(window).await?;
        self.run.now.lock().archived_until = Some(until);
        if self.remembered.is_none_or(|remembered| remembered.elapsed() >= REMEMBER_EVERY) {
            self.remember(until).await?;
            self.remembered = Some(Instant::now());
        }
        Ok(())
    }

    async fn write(&mut self, window: Window) -> Result<()> {
        let writer = self.service.state.writer().await?;
        let (Some(mut feed), mut repository) = (self.feed.take(), self.repository.take()) else {
            return Ok(());
        };
        let (epoch, place, features) =
            (self.epoch, self.run.schedule.place.clone(), self.service.features.clone());
        let db = self.service.db.clone();
        let written;
        (written, self.feed, self.window, self.repository) = Work::run(move |work| {
            let mut write = || {
                let open = match repository.take() {
                    Some(open) if open.is_there(work)? => open,
                    _ => Repository::open(work, &place, features.clone())?,
                };
                let open = repository.insert(open);
                writer.claim(work, open, OwnershipPolicy::IfFree)?;
                archive::write(work, open, epoch, &feed, &window, || require_no_data_loss(&db, epoch.start))
            };
            let (written, mut failed) = (write(), None);
            match written {
                Ok(()) => feed.pass(window),
                Err(_) => failed = Some(window),
            }
            Ok((written, Some(feed), failed, repository))
        })
        .await?;
        written
    }

    async fn remember(&self, until: Ts) -> Result<()> {
        let (id, archived) =
            (self.run.schedule.id, Archived { epoch: self.epoch.start, until, begun: self.begun });
        let held = self.service.db.view(until).pinned();
        let note = self
            .service
            .state
            .change(move |state| Ok(state.scheduled(id).map(|own| own.archived = Some(archived))));
        note.await?;
        self.run.now.lock().held = Some(held);
        Ok(())
    }
}
