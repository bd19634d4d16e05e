//! Replaces the global ranges with a snapshot.
//!
//! The decision is made durable first, then the engine, then the log; finally the decision is removed. A restart that finds the
//! decision repeats the installation (`open`), so a partial one is never visible.

use storage::engine::{ApplyState, Engine as _, RangeId};
use storage::log::{HardState, LogBatch, RaftLog};

use super::{Driver, LeaseState, Work};
use crate::keys::META;
use crate::metrics::Counters;
use crate::snapshot::{AppliedIndexes, Inbox};
use crate::{Applied, Descriptor, ProposeError, Result};

pub(super) struct Install<W> {
    applied_indexes: AppliedIndexes,
    waiter: W,
    /// A full disk has interrupted it: the engine may hold any part of it.
    is_decided: bool,
}

/// Whether a snapshot has everything that an engine has of its ranges, which is applied up to `own`. A range that it lacks is
/// placed, or else has split off one in which it is behind.
pub fn covers(snapshot: &AppliedIndexes, own: &AppliedIndexes) -> bool {
    let has = |range, applied| snapshot.iter().any(|(of, state)| *of == range && state.applied >= applied);
    let lacks = |range| snapshot.iter().all(|(of, _)| *of != range);
    has(META, 1) && own.iter().all(|(range, state)| has(*range, state.applied) || lacks(*range))
}

impl<W> Driver<W> {
    pub(super) fn offer_snapshot(&mut self, applied_indexes: AppliedIndexes, waiter: W) {
        match self.work.install {
            None => self.work.install = Some(Install { applied_indexes, waiter, is_decided: false }),
            Some(_) => self.replies.push((waiter, Err(ProposeError::Overloaded))),
        }
    }

    /// Nothing may be appended and not synced, or half applied.
    pub(super) fn install(&mut self) -> Result<()> {
        let inbox = self.network.as_ref().map(|network| network.inbox.clone());
        let install = self.work.install.as_mut().expect("checked by the caller");
        let is_welcome = install.is_decided
            || matches!(self.lease_state, LeaseState::Following)
                && covers(&install.applied_indexes, &self.engine.ranges()?);
        let reply = match inbox.filter(|_| is_welcome) {
            Some(inbox) => {
                install.is_decided = true;
                let applied_indexes = install.applied_indexes.clone();
                Ok(self.replace_engine(&inbox, &applied_indexes)?)
            }
            None => Err(ProposeError::RangeChanged),
        };
        self.replies.extend(self.work.install.take().map(|install| (install.waiter, reply)));
        Ok(())
    }

    fn replace_engine(&mut self, inbox: &Inbox, applied_indexes: &AppliedIndexes) -> Result<Applied> {
        self.end_epoch();
        self.end_leads();
        // The groups have sent no message about state that they have not written yet.
        self.groups.clear();
        self.shared.apply_states.set_installing(true);
        let (install, reaches) = (self.work.install.take(), std::mem::take(&mut self.work.reaches));
        self.work = Work { install, reaches, ..Work::default() };
        self.handler.replaced();
        inbox.decide(applied_indexes)?;
        self.finish_install(inbox, applied_indexes)?;
        self.open_all()?;
        inbox.clear()?;
        self.handler.replaced();
        self.shared.apply_states.set_installing(false);
        Counters::add(&self.shared.counters.snapshots_installed, 1);
        tracing::info!(ranges = applied_indexes.len(), "a snapshot is installed");
        Ok(Applied { range: META, index: self.groups.get(&META).map_or(0, |meta| meta.applied_index()) })
    }

    /// Engine, then log. Idempotent.
    pub(super) fn finish_install(&self, inbox: &Inbox, applied_indexes: &AppliedIndexes) -> Result<()> {
        let (engine, mut kept) =
            (self.engine.snapshot(), Vec::from_iter(self.fetching().map(|it| Descriptor::clone(it))));
        for (range, _) in self.engine.ranges()? {
            kept.extend(Descriptor::load(&engine, range)?.filter(Descriptor::is_placed));
        }
        drop(engine);
        inbox.load(&self.engine, applied_indexes, &kept)?;
        let (mut log, mut batch) = (self.log.lock(), LogBatch::new());
        for (range, state) in applied_indexes {
            begin_behind(&log, &mut batch, *range, *state)?;
        }
        log.append(&batch)?;
        Ok(log.sync()?)
    }
}

/// Makes a group's log fit an engine that holds everything up to `state`. Entries that follow that one stay: they may
/// have been acknowledged. So does the vote.
pub(super) fn begin_behind(
    log: &RaftLog,
    batch: &mut LogBatch,
    range: RangeId,
    state: ApplyState,
) -> Result<()> {
    let mut hard_state = log.state(range).map(|group| group.hard_state).unwrap_or_default();
    if log.term(range, state.applied)? != Some(state.term) {
        batch.install_snapshot(range, state.applied, state.term);
    }
    if hard_state.term < state.term {
        hard_state = HardState { term: state.term, vote: 0, ..hard_state };
    }
    batch.hard_state(range, HardState { commit: hard_state.commit.max(state.applied), ..hard_state });
    Ok(())
}
