//! Brings this node's replicas in line with the directory: it fetches those that it lacks, one at a time, and removes the others.
//!
//! The spans of a node's replicas never overlap. A removed replica keeps its log and its hard state, and takes no part in raft
//! until it has a snapshot that is at least as up to date as what the log has lost. So it breaks no promise that it has made.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use raft::eraftpb::Entry;
use storage::engine::{ApplyState, Engine as _, RangeId, ReadMode, Snapshot as _};
use storage::engine::{Op, Space, Span};
use storage::log::LogBatch;

use crate::command::{merge_source, split_child};
use crate::driver::Driver;
use crate::driver::install::begin_behind;
use crate::keys::{self, FIRST_DATA};
use crate::limits::{BLOCKED_TIMEOUT, HEARTBEAT_INTERVAL};
use crate::metrics::Counters;
use crate::ranges::Table;
use crate::remote::Fetch;
use crate::removal::removal;
use crate::spill;
use crate::{Descriptor, Result, SpanSet};

/// The pause after a failed fetch doubles so often, from one heartbeat interval on.
const MAX_DOUBLINGS: u32 = 4;

#[derive(Default)]
pub(super) struct Replicas {
    /// The ranges that have changed, in the table or here.
    pub(super) due: BTreeSet<RangeId>,
    doomed: BTreeSet<RangeId>,
    /// Removed, while their entries are still in the log.
    removed: BTreeSet<RangeId>,
    /// With the number of failed fetches, and the time of the next.
    missing: BTreeMap<RangeId, (u32, Duration)>,
    fetching: Option<Arc<Descriptor>>,
    /// That fetch has ended, and whether with success.
    fetched: Option<bool>,
    /// The ranges whose next entry cannot be applied: its index, and since when.
    blocked: BTreeMap<RangeId, (u64, Duration)>,
}

impl Replicas {
    pub(super) fn is_doomed(&self, range: RangeId) -> bool {
        self.doomed.contains(&range)
    }

    /// The table is built again, and may not have them.
    pub(super) fn look_at_missing(&mut self) {
        self.due.extend(self.missing.keys());
    }
}

impl<W> Driver<W> {
    /// The replica is to be removed. It is fetched again if the directory lists it.
    pub(in crate::driver) fn doom(&mut self, range: RangeId) {
        self.placed.replicas.doomed.insert(range);
        self.placed.unreadable.insert(range);
    }

    pub(in crate::driver) fn fetching(&self) -> Option<&Arc<Descriptor>> {
        self.placed.replicas.fetching.as_ref()
    }

    pub(in crate::driver) fn on_fetched(&mut self, range: RangeId, is_installed: bool) {
        if self.fetching().is_some_and(|fetching| fetching.range == range) {
            self.placed.replicas.fetched = Some(is_installed);
        }
    }

    /// After a full disk it may be called again.
    pub(super) fn settle_replicas(&mut self) -> Result<()> {
        let has_ended = self.placed.replicas.fetched.is_some();
        if has_ended {
            self.end_fetch()?;
        }
        self.compare_with_directory();
        if !self.placed.replicas.doomed.is_empty() {
            self.remove_doomed()?;
            self.compare_with_directory();
        }
        if has_ended {
            self.fetch_next(self.env.mono());
        }
        Ok(())
    }

    pub(super) fn remove_doomed(&mut self) -> Result<()> {
        self.refresh_readable();
        while let Some(range) = self.placed.replicas.doomed.first().copied() {
            self.remove_replica(range)?;
        }
        self.learn(&[]);
        Ok(())
    }

    fn compare_with_directory(&mut self) {
        if self.placed.replicas.due.is_empty() {
            return;
        }
        let table = self.shared.ranges.table();
        for range in std::mem::take(&mut self.placed.replicas.due) {
            if self.own_descriptor(range).is_some_and(|own| self.is_obsolete(&table, own)) {
                self.doom(range);
            }
            let is_listed =
                table.by_id.get(&range).is_some_and(|it| it.is_placed() && it.has_replica(self.node));
            if is_listed && !self.groups.contains_key(&range) {
                self.placed.replicas.missing.entry(range).or_default();
            } else {
                self.placed.replicas.missing.remove(&range);
            }
        }
    }

    /// The ranges in which this node votes, and which it has yet to fetch.
    pub(super) fn missing_voters(&self) -> Vec<RangeId> {
        let missing = self.placed.replicas.missing.keys().filter_map(|range| self.shared.ranges.get(*range));
        missing
            .filter(|known| known.voters().contains(&self.node) || known.former_voters().contains(&self.node))
            .map(|known| known.range)
            .collect()
    }

    fn is_obsolete(&self, table: &Table, own: &Descriptor) -> bool {
        if own.range <= FIRST_DATA {
            return false;
        }
        if let Some(known) = table.by_id.get(&own.range) {
            return known.is_placed() && !known.has_replica(self.node) && !own.supersedes(known);
        }
        // It has been merged. A replica that has yet to apply the merge needs it for that.
        let will_merge = |known: &Arc<Descriptor>| {
            self.placed.directory.own().get(&known.range).is_some_and(|target| target.version < known.version)
        };
        table.replaced_by(own).any(|known| known.is_placed() && known.supersedes(own))
            && !table.replaced_by(own).any(will_merge)
    }

    fn remove_replica(&mut self, range: RangeId) -> Result<()> {
        if let Some(own) = self.placed.directory.own().get(&range).cloned() {
            self.remove_data(range, own.engine_spans())?;
            tracing::info!(range = range.0, "a replica is removed from this node");
            Counters::add(&self.shared.counters.replicas_removed, 1);
        }
        self.close_group(range);
        Ok(())
    }

    /// A range without a descriptor owns nothing, so only its own records go. The first two ranges are the exception: their
    /// first leader describes them.
    pub(in crate::driver) fn remove_undescribed(&mut self, range: RangeId) -> Result<()> {
        assert!(range > FIRST_DATA, "the first ranges are never removed");
        tracing::error!(range = range.0, "a replica has no descriptor, and is closed");
        self.remove_data(range, keys::all_local(range).into())?;
        self.close_group(range);
        Ok(())
    }

    fn remove_data(&mut self, range: RangeId, spans: SpanSet) -> Result<()> {
        let batch = removal(&self.engine, Some(range), &spans)?;
        self.engine.apply(&[(range, &batch, ApplyState::ABSENT)])?;
        let rows = spans.intersection(&keys::tables().into());
        let spilled = batch.iter().filter_map(|op| match op {
            Op::DeleteRange { space, lo, hi } if spill::split(lo).is_some() => {
                Some((space, Span { lo: lo.to_vec(), hi: hi.to_vec() }))
            }
            _ => None,
        });
        self.shared
            .removed_spans
            .lock()
            .extend(rows.iter().map(|span| (Space::Data, span.clone())).chain(spilled));
        self.disk.request_checkpoint(self.env.mono());
        Ok(())
    }

    /// The engine has the range no more.
    pub(in crate::driver) fn close_group(&mut self, range: RangeId) {
        self.surrender(range);
        self.leave_group(range);
        self.end_lead(range, None);
        self.groups.remove(&range);
        self.work.commits.retain(|(of, _)| *of != range);
        self.work.blocked.remove(&range);
        self.work.task.forget_commit_index(range);
        self.shared.progress.require(range, self.shared.apply_state(range).unwrap_or_default());
        self.shared.apply_states.closed(range);
        self.placed.directory.remove_own(range);
        self.placed.unreadable.insert(range);
        let replicas = &mut self.placed.replicas;
        replicas.doomed.remove(&range);
        replicas.removed.insert(range);
    }

    pub(super) fn fetch_next(&mut self, now: Duration) {
        let (replicas, table) = (&self.placed.replicas, self.shared.ranges.table());
        if replicas.fetching.is_some() || self.disk.is_low() || self.work.install.is_some() {
            return;
        }
        let due =
            replicas.missing.iter().filter(|(range, (_, at))| *at <= now && !self.groups.contains_key(range));
        let mut due = Vec::from_iter(due.filter_map(|(range, _)| table.by_id.get(range)));
        due.sort_by_key(|known| !known.voters().contains(&self.node));
        // A replica that overlaps is behind. It catches up, or is removed.
        let is_free = |known: &&Arc<Descriptor>| {
            self.placed
                .directory
                .own()
                .values()
                .all(|own| !known.spans.iter().any(|span| own.spans.meets(span)))
        };
        let Some((known, network)) = due.into_iter().find(is_free).zip(self.network.as_ref()) else { return };
        let (applied, term) = self.log.lock().state(known.range).map(|log| log.truncated).unwrap_or_default();
        network.transport.fetch(Fetch::new(known.clone(), ApplyState { applied, term }));
        self.placed.replicas.fetching = Some(known.clone());
    }

    fn end_fetch(&mut self) -> Result<()> {
        let Some(fetched) = self.fetching().cloned() else { return Ok(()) };
        let range = fetched.range;
        if self.placed.replicas.fetched == Some(true) {
            self.open_range(range)?;
            tracing::info!(range = range.0, "this node has fetched a replica");
            Counters::add(&self.shared.counters.replicas_fetched, 1);
        } else {
            if !removal(&self.engine, Some(range), &fetched.engine_spans())?.is_empty() {
                self.remove_data(range, fetched.engine_spans())?;
            }
            let (failures, next_at) = self.placed.replicas.missing.entry(range).or_default();
            *next_at = self.env.mono() + HEARTBEAT_INTERVAL * (1 << (*failures).min(MAX_DOUBLINGS));
            *failures += 1;
        }
        let replicas = &mut self.placed.replicas;
        (replicas.fetching, replicas.fetched) = (None, None);
        replicas.due.insert(range);
        Ok(())
    }

    /// Makes the log of a placed range fit what the engine holds, which may have been fetched. `false`: it cannot.
    pub(in crate::driver) fn fit_log(&mut self, range: RangeId) -> Result<bool> {
        let state = self.engine.snapshot().state(range)?.unwrap_or_default();
        let mut log = self.log.lock();
        let (index, term) = log.state(range).map(|log| log.truncated).unwrap_or_default();
        if (state.term, state.applied) < (term, index) {
            return Ok(false);
        }
        if log.term(range, state.applied)? != Some(state.term) {
            let mut batch = LogBatch::new();
            begin_behind(&log, &mut batch, range, state)?;
            log.append(&batch)?;
            log.sync()?;
        }
        Ok(true)
    }

    /// A replica is opened, or found unfit for that.
    pub(in crate::driver) fn opened_replica(&mut self, descriptor: &Descriptor, is_fit: bool) -> Result<()> {
        let state = self.engine.snapshot().state(descriptor.range)?.unwrap_or_default();
        if self.fetching().is_some_and(|fetching| fetching.range == descriptor.range) {
            self.shared.progress.require(descriptor.range, state);
        }
        self.placed.replicas.removed.remove(&descriptor.range);
        if is_fit { Ok(()) } else { self.remove_data(descriptor.range, descriptor.engine_spans()) }
    }

    /// At a start: what a fetch has left behind.
    pub(in crate::driver) fn remove_orphans(&mut self) -> Result<()> {
        let own = self.placed.directory.own().values().flat_map(|own| own.spans.iter().cloned());
        let orphans = SpanSet::from(keys::tables()).difference(&own.collect());
        let batch = removal(&self.engine, None, &orphans)?;
        if self.shared.ranges.has_placed() && !batch.is_empty() {
            self.engine.apply_unlogged(&batch, ReadMode::Block)?;
        }
        Ok(())
    }

    /// Lets go of the entries of replicas that are durably gone. `pressed`: those that keep the log above its size.
    pub(in crate::driver) fn release_logs(&mut self, pressed: &[RangeId]) -> Result<()> {
        let pressed = pressed.iter().filter(|_| self.shared.ranges.has_placed());
        for range in Vec::from_iter(self.placed.replicas.removed.iter().chain(pressed).copied()) {
            let is_wanted = self.groups.contains_key(&range)
                || self.placed.replicas.missing.contains_key(&range)
                || self.fetching().is_some_and(|fetching| fetching.range == range);
            if !is_wanted && self.engine.persisted(range)?.is_none() {
                let last = self.log.lock().state(range).map(|log| log.last);
                last.map_or(Ok(()), |last| self.cut(range, last))?;
                self.placed.replicas.removed.remove(&range);
            }
        }
        Ok(())
    }

    /// Whether this node's other replicas allow a merge or a split.
    pub(in crate::driver) fn fits_replicas(&self, range: RangeId, entry: &Entry) -> Result<bool> {
        if let Some((source, needed)) = merge_source(entry) {
            let engine = self.engine.snapshot();
            return Ok(self.groups.contains_key(&range)
                && self.groups.contains_key(&source)
                && engine.state(source)?.is_some_and(|state| state.applied >= needed.applied)
                && Descriptor::load(&engine, source)?.is_some_and(|own| own.frozen_for() == Some(range)));
        }
        // A later self of the new range may be here already, with other keys.
        let Some(child) = split_child(entry) else { return Ok(true) };
        Ok(self.fetching().is_none_or(|fetching| fetching.range != child)
            && (!self.shared.ranges.has_placed() || self.engine.snapshot().state(child)?.is_none()))
    }

    /// A merge says that its source's entries are committed. The source has no leader any more to say so.
    pub(in crate::driver) fn commit_merge_source(&mut self, entry: &Entry) {
        merge_source(entry).into_iter().for_each(|(source, state)| self.commit_to(source, state));
    }

    /// What an entry waits for may have left this node for good.
    pub(super) fn watch_blocked(&mut self, now: Duration) {
        let before = std::mem::take(&mut self.placed.replicas.blocked);
        if !self.shared.ranges.has_placed() && self.placed.directory.is_empty() {
            return;
        }
        let mut needs_snapshot = false;
        let firsts =
            self.work.blocked.iter().filter_map(|(range, entries)| Some((*range, entries.front()?.index)));
        // The table lacks a global range that was born in the log of a placed one.
        let gap = self.placed.directory.is_ahead_of_table().then_some((keys::META, 0));
        for (range, index) in Vec::from_iter(firsts.chain(gap)) {
            let since = before.get(&range).filter(|(at, _)| *at == index).map_or(now, |(_, since)| *since);
            self.placed.replicas.blocked.insert(range, (index, since));
            match self.groups.get(&range).is_some_and(|group| group.is_placed()) {
                _ if now < since + self.shared.scale(BLOCKED_TIMEOUT) => {}
                true => self.doom(range),
                false => needs_snapshot = true,
            }
        }
        if needs_snapshot || !before.is_empty() {
            self.shared.liveness.set_blank(needs_snapshot);
        }
    }

    /// The descriptor of this node's replica.
    pub(in crate::driver) fn own_descriptor(&self, range: RangeId) -> Option<&Arc<Descriptor>> {
        self.placed.directory.own().get(&range)
    }

    /// Whether a range is known not to be global any more.
    pub(in crate::driver) fn has_left_global(&self, range: RangeId) -> bool {
        self.placed.directory.lists(range)
            || self.placed.replicas.removed.contains(&range)
            || self.groups.get(&range).is_some_and(|group| group.is_placed())
    }
}
