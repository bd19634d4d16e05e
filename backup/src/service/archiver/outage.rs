//! The archive while a range is unavailable.
//!
//! 1. The complete epoch goes on if all that it cannot read had been dropped before its end.
//! 2. Otherwise a partial epoch continues it, and another one after each failover or further outage. Their progress lets garbage
//!    collection go on, except in the spans that they omit.
//! 3. When those spans can be read again, one segment brings the complete epoch up to that progress, without a gap.
//! 4. If they are dropped instead, they cannot be restored after `--gc-ttl` anyway. The archive then begins a new history.

use cluster::SpanSet;
use storage::Ts;
use txn::Feed;

use super::{Archiver, EpochWriter, new_epoch};
use crate::archive::{ArchiveEpoch, partial};
use crate::error::wrong;
use crate::service::{Run, Service, require_no_data_loss};
use crate::{Error, OwnershipPolicy, Result, Work};

fn is_unavailable(round: &Result<()>) -> bool {
    matches!(round, Err(Error::Txn(error)) if error.is_unavailable())
}

fn union(one: &SpanSet, other: &SpanSet) -> SpanSet {
    one.iter().chain(other.iter()).cloned().collect()
}

impl Archiver {
    pub(super) async fn complete_round(&mut self) -> Result<()> {
        let dropped = &self.writer.dropped;
        if !dropped.is_empty() && self.service.unavailable_spans().intersection(dropped).is_empty() {
            self.leave_out(SpanSet::default()).await?;
        }
        let round = self.advance().await;
        let Some(from) = self.position().filter(|_| is_unavailable(&round)) else { return round };
        // The round has waited for the range, which may not have counted as unavailable before.
        let unavailable = self.service.unavailable_spans();
        let dropped = union(&self.service.dropped_among(&unavailable, from).await?, &self.writer.dropped);
        let omitted = unavailable.difference(&dropped);
        if !omitted.is_empty() {
            self.omit(omitted, dropped).await?;
        } else if dropped != self.writer.dropped {
            self.leave_out(dropped).await?;
        }
        round
    }

    pub(super) async fn partial_round(&mut self) -> Result<()> {
        if self.awaited().is_empty() {
            // A new meta leader does not know yet which ranges are unavailable.
            let caught_up = self.catch_up().await;
            if !is_unavailable(&caught_up) {
                return caught_up;
            }
        }
        let round = self.advance().await;
        if is_unavailable(&round) {
            let EpochWriter { omitted, dropped, .. } = &self.writer;
            let more = union(omitted, &self.service.unavailable_spans().difference(dropped));
            if more != *omitted {
                self.omit(more, dropped.clone()).await?;
            }
        }
        round?;
        let (awaited, safe_point) = (self.awaited(), self.service.db.gc_safe_point());
        self.has_gap =
            !awaited.is_empty() && self.service.dropped_among(&awaited, safe_point).await? == awaited;
        wrong("a range is unavailable, so only the tables in other ranges are archived")
    }

    /// Where the writer's next segment begins.
    fn position(&self) -> Option<Ts> {
        self.writer.feed.as_ref().map(Feed::from)
    }

    /// Goes on with the complete epoch, without these dropped spans.
    async fn leave_out(&mut self, dropped: SpanSet) -> Result<()> {
        if let Some(from) = self.position() {
            self.writer =
                EpochWriter::open(&self.service, (self.complete, from), SpanSet::default(), dropped).await?;
        }
        Ok(())
    }

    /// Those of the omitted spans that are unavailable now.
    fn awaited(&self) -> SpanSet {
        self.service.unavailable_spans().intersection(&self.writer.omitted)
    }

    /// What the state has: the end of the complete epoch, and the last epoch of either kind with its end. It fails once the
    /// schedule has been removed.
    fn progress(&self) -> Result<(Ts, (Ts, Ts))> {
        let mut state = self.service.state.get();
        let own = state.scheduled(self.run.schedule.id).ok_or(Error::Cancelled)?;
        let complete = own.archived.ok_or(Error::Cancelled)?;
        let last = own.partial.as_ref().map_or((complete.epoch, complete.until), |it| (it.epoch, it.until));
        Ok((complete.until, last))
    }

    /// Begins a partial epoch where the writer has stopped.
    async fn omit(&mut self, omitted: SpanSet, dropped: SpanSet) -> Result<()> {
        let (_, (_, remembered)) = self.progress()?;
        if let Some(position) = self.position().filter(|position| *position > remembered) {
            self.remember(position).await?;
        }
        let (complete_until, parent) = self.progress()?;
        let pin = self.service.db.pin_spans(omitted.clone(), complete_until);
        self.writer = EpochWriter::partial(&self.service, &self.run, parent, (omitted, dropped)).await?;
        (self.run.now.lock().omitted, self.remembered) = (Some(pin), None);
        Ok(())
    }

    /// Step 3, and the return to the complete epoch.
    async fn catch_up(&mut self) -> Result<()> {
        let (service, epoch) = (self.service.clone(), self.complete);
        let pin = self.run.now.lock().omitted.clone().expect("a partial epoch has a pin");
        let (from, (last, until)) = self.progress()?;
        if from < until {
            let (export, db) = (service.db.export(pin.spans(), until).await?, service.db.clone());
            let (repository, _) = service.claim(&self.run.schedule.place, OwnershipPolicy::IfFree).await?;
            let confirm = move || require_no_data_loss(&db, epoch.start);
            let copy = move |work: &Work| {
                partial::complete(work, &repository, (epoch, last), (&export, &pin), confirm)
            };
            Work::run(copy).await.inspect_err(|error| self.has_gap = error.lost_file().is_some())?;
        }
        let dropped = self.writer.dropped.clone();
        let writer = EpochWriter::open(&service, (epoch, until), SpanSet::default(), dropped).await?;
        let partial = std::mem::replace(&mut self.writer, writer);
        if from == until {
            let mut now = self.run.now.lock();
            (now.omitted, now.partial_until) = (None, None);
        } else if let Err(error) = self.remember(until).await {
            self.writer = partial;
            return Err(error);
        }
        self.remembered = None;
        self.show_progress(until);
        Ok(())
    }
}

impl EpochWriter {
    /// A new partial epoch that continues another epoch at a timestamp.
    pub(super) async fn partial(
        service: &Service,
        run: &Run,
        (parent, from): (Ts, Ts),
        (omitted, dropped): (SpanSet, SpanSet),
    ) -> Result<EpochWriter> {
        let epoch = ArchiveEpoch { is_partial: true, ..new_epoch(service, run, Some(parent), from).await? };
        EpochWriter::open(service, (epoch, from), omitted, dropped).await
    }
}
