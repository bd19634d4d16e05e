//! Writes a schedule's archive, one segment per second.
//!
//! The archiver periodically commits its progress. Garbage collection stops at that timestamp, so the next leader finds all
//! later versions in its engine and continues without a gap.
//!
//! An unavailable range stops the epoch until it returns. A partial epoch archives the other ranges meanwhile. It does not count as
//! progress, so the complete one can catch up.

use std::sync::Arc;
use std::time::Duration;

use cluster::SpanSet;
use storage::Ts;
use tokio::time::{Instant, sleep, timeout};
use txn::{Feed, Window};

use super::{Run, Service, require_no_data_loss};
use crate::archive::{self, ArchiveEpoch};
use crate::error::wrong;
use crate::state::{Archived, everything_else};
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
    begun: Ts,
    complete: EpochWriter,
    partial: Option<EpochWriter>,
    remembered: Option<Instant>,
}

struct EpochWriter {
    epoch: ArchiveEpoch,
    /// It is empty unless the epoch is partial.
    omitted: SpanSet,
    /// `None` while a segment is written.
    feed: Option<Feed>,
    /// One that has failed. It is retried as it is, under the same names, so that tries leave no files behind.
    window: Option<Window>,
    repository: Option<Repository>,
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
        while self.reached() < Some(wanted) && began.elapsed() < CATCH_UP {
            sleep(POLL).await;
        }
    }

    fn reached(&self) -> Option<Ts> {
        let now = self.now.lock();
        now.archived_until.max(now.partial_until)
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
        let complete = EpochWriter::begin(service, run, parent, SpanSet::default()).await?;
        let epoch = complete.epoch;
        let (service, run, begun) =
            (service.clone(), run.clone(), parent.map_or(epoch.start, |parent| parent.begun));
        let archiver = Archiver { service, run, begun, complete, partial: None, remembered: None };
        if parent.is_none() {
            archiver.remember(epoch.from).await?;
        }
        archiver.run.now.lock().epoch = Some((epoch.start, begun));
        Ok(archiver)
    }

    /// Until the run ends, or the epoch cannot go on. `false`: neither can its history.
    async fn run_rounds(mut self) -> bool {
        let mut succeeded = Instant::now();
        while self.complete.feed.is_some() {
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
                Err(_) if succeeded.elapsed() > A_WHILE && self.complete.is_abandoned(&self.service) => {
                    return false;
                }
                Err(_) => {}
            }
            let _ = tokio::time::timeout_at(began + ARCHIVE_INTERVAL, self.run.ending.cancelled()).await;
        }
        true
    }

    async fn round(&mut self) -> Result<()> {
        let omitted = self.service.db.unavailable_indexes();
        let mut partial = match self.partial.take().filter(|it| it.omitted == omitted && it.feed.is_some()) {
            Some(partial) => partial,
            None => match self.complete_round().await {
                Err(Error::Txn(error)) if error.is_unavailable() => {
                    // The round has waited for the range, which may not have counted as unavailable before.
                    let omitted = self.service.db.unavailable_indexes();
                    if omitted.is_empty() {
                        return Err(Error::Txn(error));
                    }
                    let parent =
                        self.service.state.get().scheduled(self.run.schedule.id).and_then(|it| it.archived);
                    EpochWriter::begin(&self.service, &self.run, parent, omitted).await?
                }
                ended => return ended,
            },
        };
        let written = match partial.is_idle(&self.service, &self.run) {
            true => Ok(()),
            false => partial.write_segment(&self.service, &self.run).await.map(drop),
        };
        self.run.now.lock().partial_until = partial.feed.as_ref().map(Feed::from);
        self.partial = Some(partial);
        written.and(wrong("a range is unavailable, so only the tables in other ranges are archived"))
    }

    async fn complete_round(&mut self) -> Result<()> {
        if self.remembered.is_some() && self.complete.is_idle(&self.service, &self.run) {
            return Ok(());
        }
        let Some(until) = self.complete.write_segment(&self.service, &self.run).await? else { return Ok(()) };
        self.run.now.lock().archived_until = Some(until);
        if self.remembered.is_none_or(|remembered| remembered.elapsed() >= REMEMBER_EVERY) {
            self.remember(until).await?;
            self.remembered = Some(Instant::now());
        }
        Ok(())
    }

    async fn remember(&self, until: Ts) -> Result<()> {
        let (id, archived) =
            (self.run.schedule.id, Archived { epoch: self.complete.epoch.start, until, begun: self.begun });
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

impl EpochWriter {
    async fn begin(
        service: &Service,
        run: &Run,
        parent: Option<Archived>,
        omitted: SpanSet,
    ) -> Result<EpochWriter> {
        let (db, state) = (&service.db, service.state.get());
        let spans = SpanSet::from_iter(everything_else()).difference(&omitted).to_vec();
        let feed = db.feed(spans, parent.map(|parent| parent.until)).await?;
        let epoch = ArchiveEpoch {
            start: db.now().await?,
            parent: parent.map(|parent| parent.epoch),
            from: feed.from(),
            base: parent.and_then(|_| state.last(&run.target)).map(|last| last.ts),
            is_partial: !omitted.is_empty(),
        };
        Ok(EpochWriter { epoch, omitted, feed: Some(feed), window: None, repository: None })
    }

    fn lag(&self, service: &Service) -> Duration {
        let until = self.feed.as_ref().map_or(Ts::MAX, Feed::from);
        Duration::from_millis(service.db.clock().millis().saturating_sub(until.millis()))
    }

    /// Downtime does not count, because a wrong clock looks the same.
    fn is_abandoned(&self, service: &Service) -> bool {
        let until = self.feed.as_ref().map_or(Ts::MAX, Feed::from);
        service.db.timeline().elapsed(until, service.db.clock()) > TIMEOUT
    }

    /// Whether a segment would be empty, and is not due yet.
    fn is_idle(&self, service: &Service, run: &Run) -> bool {
        self.window.is_none()
            && self.lag(service) < IDLE_ARCHIVE_INTERVAL
            && self.feed.as_ref().is_some_and(|feed| feed.is_quiet() && feed.from() >= run.now.lock().wanted)
    }

    /// Returns the end of the segment. `None`: the feed is gone, and the epoch cannot go on.
    async fn write_segment(&mut self, service: &Service, run: &Run) -> Result<Option<Ts>> {
        let Some(feed) = &mut self.feed else { return Ok(None) };
        let window = match self.window.take() {
            Some(window) => window,
            None => feed.cut().await?,
        };
        let until = window.to();
        self.write(service, run, window).await.map(|()| Some(until))
    }

    async fn write(&mut self, service: &Service, run: &Run, window: Window) -> Result<()> {
        let writer = service.state.writer().await?;
        let (Some(mut feed), mut repository) = (self.feed.take(), self.repository.take()) else {
            return Ok(());
        };
        let (epoch, place) = (self.epoch, run.schedule.place.clone());
        let (db, omitted) = (service.db.clone(), self.omitted.clone());
        let written;
        (written, self.feed, self.window, self.repository) = Work::run(move |work| {
            let mut write = || {
                let open = match repository.take() {
                    Some(open) if open.is_there(work)? => open,
                    _ => {
                        let db = db.clone();
                        Repository::open(work, &place)?.for_source(move || db.format())
                    }
                };
                let open = repository.insert(open);
                writer.claim(work, open, OwnershipPolicy::IfFree)?;
                archive::write(work, open, (epoch, &omitted), &feed, &window, || {
                    require_no_data_loss(&db, epoch.start)
                })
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
}
