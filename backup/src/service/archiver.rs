//! Writes a schedule's archive, one segment per second.
//!
//! The archiver periodically commits its progress. Garbage collection stops at that timestamp, so the next leader finds all
//! later versions in its engine and continues without a gap.
//!
//! An unavailable range stops the complete epoch until it returns. Partial epochs archive the other ranges during that `outage`.

mod outage;

use std::sync::Arc;
use std::time::Duration;

use cluster::{Format, SpanSet};
use storage::Ts;
use tokio::time::{Instant, sleep, timeout};
use txn::{Feed, Window};

use super::{Run, Service, require_no_data_loss};
use crate::archive::{self, ArchiveEpoch};
use crate::error::wrong;
use crate::state::{Archived, HexSpans, PartlyArchived, everything_else};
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
    complete: ArchiveEpoch,
    /// It writes the complete epoch, or a partial one.
    writer: EpochWriter,
    /// When the state last got the progress of the writer's epoch.
    remembered: Option<Instant>,
    /// The complete epoch can never go on.
    has_gap: bool,
}

struct EpochWriter {
    epoch: ArchiveEpoch,
    /// It is empty unless the epoch is partial.
    omitted: SpanSet,
    /// Unavailable spans that it leaves out although it is complete, because they were dropped before its end.
    dropped: SpanSet,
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
                tracing::error!(
                    schedule,
                    error,
                    "the archive fails; the row versions that it lacks are retained"
                )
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
        let scheduled = state.scheduled(run.schedule.id);
        let (known, partial) = scheduled.map(|it| (it.archived, it.partial.clone())).unwrap_or_default();
        // A build that knows no backups may have collected garbage meanwhile.
        let is_kept = |until: Ts| partial.as_ref().map_or(until, |it| it.until) >= db.btree_safe_point();
        let parent = known.filter(|known| goes_on && is_kept(known.until));
        let lost = db.last_data_loss()?;
        let parent = parent.filter(|parent| Some(parent.begun) > lost);
        if known.is_some() && parent.is_none() {
            tracing::error!(
                schedule = run.schedule.name,
                "the archive has a gap, and restarts with the next backup"
            );
        }
        let (epoch, writer) = match parent {
            None => EpochWriter::first(service, run).await.map(|writer| (writer.epoch, writer))?,
            Some(parent) => {
                let epoch = new_epoch(service, run, Some(parent.epoch), parent.until).await?;
                let writer = match partial {
                    Some(it) => {
                        let left_out = (it.omitted.spans(), it.dropped.spans());
                        EpochWriter::partial(service, run, (it.epoch, it.until), left_out).await?
                    }
                    None => {
                        EpochWriter::open(
                            service,
                            (epoch, epoch.from),
                            SpanSet::default(),
                            SpanSet::default(),
                        )
                        .await?
                    }
                };
                (epoch, writer)
            }
        };
        let (service, run, begun) =
            (service.clone(), run.clone(), parent.map_or(epoch.start, |parent| parent.begun));
        let archiver =
            Archiver { service, run, begun, complete: epoch, writer, remembered: None, has_gap: false };
        if parent.is_none() {
            archiver.remember(epoch.from).await?;
        }
        archiver.run.now.lock().epoch = Some((epoch.start, begun));
        Ok(archiver)
    }

    /// Until the run ends, or the epoch cannot go on. `false`: neither can its history.
    async fn run_rounds(mut self) -> bool {
        let mut succeeded = Instant::now();
        while self.writer.feed.is_some() && !self.has_gap {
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
                Err(_) if succeeded.elapsed() > A_WHILE && self.writer.is_abandoned(&self.service) => {
                    return false;
                }
                Err(_) => {}
            }
            let _ = tokio::time::timeout_at(began + ARCHIVE_INTERVAL, self.run.ending.cancelled()).await;
        }
        !self.has_gap
    }

    async fn round(&mut self) -> Result<()> {
        match self.writer.epoch.is_partial {
            true => self.partial_round().await,
            false => self.complete_round().await,
        }
    }

    /// Writes the next segment if one is due, and commits the progress now and then.
    async fn advance(&mut self) -> Result<()> {
        if self.remembered.is_some() && self.writer.is_idle(&self.service, &self.run) {
            return Ok(());
        }
        let Some(until) = self.writer.write_segment(&self.service, &self.run).await? else { return Ok(()) };
        self.show_progress(until);
        if self.remembered.is_none_or(|remembered| remembered.elapsed() >= REMEMBER_EVERY) {
            self.remember(until).await?;
            self.remembered = Some(Instant::now());
        }
        Ok(())
    }

    fn show_progress(&self, until: Ts) {
        let mut now = self.run.now.lock();
        match self.writer.epoch.is_partial {
            true => now.partial_until = Some(until),
            false => now.archived_until = Some(until),
        }
    }

    /// Commits that the writer's epoch has come so far, and lets garbage collection follow.
    async fn remember(&self, until: Ts) -> Result<()> {
        let EpochWriter { epoch, omitted, dropped, .. } = &self.writer;
        // A meta leader of the previous release would continue the complete epoch, from its engine.
        if epoch.is_partial && self.service.db.format() < Format::CURRENT {
            return Ok(());
        }
        let (id, archived) =
            (self.run.schedule.id, Archived { epoch: epoch.start, until, begun: self.begun });
        let (omitted, dropped) = (HexSpans::of(omitted), HexSpans::of(dropped));
        let partial =
            epoch.is_partial.then_some(PartlyArchived { epoch: epoch.start, until, omitted, dropped });
        let held = self.service.db.view(until).pinned();
        let note = self.service.state.change(move |state| {
            if let Some(own) = state.scheduled(id) {
                own.archived = if partial.is_some() { own.archived } else { Some(archived) };
                own.partial = partial;
            }
            Ok(())
        });
        note.await?;
        let mut now = self.run.now.lock();
        now.held = Some(held);
        if !epoch.is_partial {
            (now.omitted, now.partial_until) = (None, None);
        }
        Ok(())
    }
}

/// An epoch that continues another one at a timestamp, or begins a history there.
async fn new_epoch(service: &Service, run: &Run, parent: Option<Ts>, from: Ts) -> Result<ArchiveEpoch> {
    let base = parent.and_then(|_| service.state.get().last(&run.target).map(|last| last.ts));
    Ok(ArchiveEpoch { start: service.db.now().await?, parent, from, base, is_partial: false })
}

impl EpochWriter {
    /// Follows the commits above `from`, except in the omitted and the dropped spans.
    async fn open(
        service: &Service,
        (epoch, from): (ArchiveEpoch, Ts),
        omitted: SpanSet,
        dropped: SpanSet,
    ) -> Result<EpochWriter> {
        let spans = SpanSet::from_iter(everything_else()).difference(&omitted).difference(&dropped);
        let feed = Some(service.db.feed(spans.to_vec(), Some(from)).await?);
        Ok(EpochWriter { epoch, omitted, dropped, feed, window: None, repository: None })
    }

    /// The first epoch of a history, which begins now.
    async fn first(service: &Service, run: &Run) -> Result<EpochWriter> {
        let feed = service.db.feed(everything_else(), None).await?;
        let (epoch, (omitted, dropped)) =
            (new_epoch(service, run, None, feed.from()).await?, Default::default());
        Ok(EpochWriter { epoch, omitted, dropped, feed: Some(feed), window: None, repository: None })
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
