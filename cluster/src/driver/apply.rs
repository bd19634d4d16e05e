//! Applies committed entries to the engine as one batch, then notifies the handler, then replies to the proposers.

use raft::eraftpb::{ConfChangeV2, Entry};
use storage::engine::{ApplyState, Engine as _, Op, RangeId, Space, WriteBatch};

use super::move_spans::Moved;
use super::split::Halves;
use super::{Driver, Fence, InjectedBug};
use crate::command::Command;
use crate::group::Origin;
use crate::keys::{self, META};
use crate::lease::nanos;
use crate::metrics::Counters;
use crate::{Applied, Descriptor, ProposeError, Result};

/// A committed entry, ready to be applied.
pub(super) struct Committed<W> {
    range: RangeId,
    state: ApplyState,
    batch: WriteBatch,
    change: Option<Change>,
    origin: Option<Origin<W>>,
    begins_leadership: bool,
}

impl<W> Committed<W> {
    /// The next entry has to find a change of the range in the engine. And an iteration that a full disk stops is repeated,
    /// while the next checkpoint removes the files of a load that has succeeded.
    fn ends_iteration(&self) -> bool {
        self.change.is_some() || self.batch.is_load() || self.writes_first_descriptor()
    }

    /// The first descriptor of a range is an ordinary write, in a batch of its own.
    fn writes_first_descriptor(&self) -> bool {
        matches!(self.batch.iter().next(), Some(Op::Put { key, .. })
            if keys::owner(key).is_some() && key.starts_with(&keys::descriptor(self.range)))
    }
}

/// What an entry makes of its range, besides writing its batch.
enum Change {
    Split(Halves),
    Move(Moved),
    Replicas(ConfChangeV2, Descriptor),
    Marks(Descriptor),
    /// With the removal of what belongs to the source itself.
    Merge {
        merged: Descriptor,
        source: RangeId,
        removal: WriteBatch,
    },
}

impl<W> Driver<W> {
    /// Applies what is committed, up to an entry that ends an iteration. When the engine's device is full the call may be
    /// repeated.
    pub(super) fn apply(&mut self) -> Result<()> {
        while !self.work.iteration.last().is_some_and(Committed::ends_iteration)
            && let Some((range, entry)) = self.next_commit()?
        {
            let committed = self.committed(range, &entry)?;
            self.work.iteration.push(committed);
        }
        let begin = self.env.mono();
        self.write(&self.work.iteration)?;
        Counters::add(&self.shared.counters.apply_nanos, nanos(self.env.mono().saturating_sub(begin)));
        self.shared.apply_states.applied(self.work.iteration.iter().map(|entry| (entry.range, entry.state)));
        for committed in std::mem::take(&mut self.work.iteration) {
            self.applied_one(committed)?;
        }
        self.shared.apply_states.notified();
        self.unblock()?;
        self.advance_span_move();
        self.open_when_gathered()
    }

    fn write(&self, entries: &[Committed<W>]) -> Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        if self.injected == Some(InjectedBug::IndexApartFromData) {
            self.write_index_ahead(entries)?;
        }
        let mut iteration = Vec::with_capacity(entries.len());
        for committed in entries {
            iteration.push((committed.range, &committed.batch, committed.state));
            if let Some(Change::Split(halves)) = &committed.change {
                self.make_group(halves)?;
                iteration.push(halves.birth());
            }
            if let Some(Change::Merge { source, removal, .. }) = &committed.change {
                iteration.push((*source, removal, ApplyState::ABSENT));
            }
        }
        Ok(self.engine.apply(&iteration)?)
    }

    /// Who waits for the entry, or its own bytes.
    fn committed(&mut self, range: RangeId, entry: &Entry) -> Result<Committed<W>> {
        let group = self.groups.get_mut(&range).expect("commits come from a group of this node");
        debug_assert!(
            entry.index > group.applied_index(),
            "an entry is applied once, in the order of its log"
        );
        let mut lost = vec![];
        let waiting = group.waiting_for(entry, &mut lost);
        let begins_leadership = group.begins_leadership(entry);
        lost.into_iter().for_each(|origin| self.reply(origin, Err(ProposeError::Unknown)));
        let (command, origin) = match waiting {
            Some(waiting) => (waiting.command, Some(waiting.origin)),
            None => (Command::of_entry(range, entry)?, None),
        };
        Ok(Committed { origin, begins_leadership, ..self.effects(range, entry, command)? })
    }

    fn effects(&self, range: RangeId, entry: &Entry, command: Command) -> Result<Committed<W>> {
        let (batch, change) = match command {
            Command::Write(batch) => (batch, None),
            Command::Split(split) => {
                let halves = self.halves(range, &split)?;
                (halves.shrink(), Some(Change::Split(halves)))
            }
            Command::MoveSpans(command) => {
                let moved = self.moved(range, &command)?;
                (moved.stored(), Some(Change::Move(moved)))
            }
            Command::Replicas(change) => {
                let descriptor = self.descriptor(range)?.changed(&change);
                (descriptor.stored(), Some(Change::Replicas(change, descriptor)))
            }
            Command::Place { term, .. } => {
                let descriptor = self.descriptor(range)?.marked(Default::default());
                let mut batch = descriptor.stored();
                Fence::of_term(term).put(&mut batch, range);
                (batch, Some(Change::Marks(descriptor)))
            }
            Command::Mark(marks) => {
                let descriptor = self.descriptor(range)?.marked(marks);
                (descriptor.stored(), Some(Change::Marks(descriptor)))
            }
            Command::Merge { source, .. } => {
                let merged = self.descriptor(range)?.merged(&self.descriptor(source)?);
                let (own, mut removal) = (keys::all_local(source), WriteBatch::new());
                removal.delete_range(Space::Data, &own.lo, &own.hi);
                (merged.stored(), Some(Change::Merge { merged, source, removal }))
            }
        };
        let state = ApplyState { applied: entry.index, term: entry.term };
        Ok(Committed { range, state, batch, change, origin: None, begins_leadership: false })
    }

    fn applied_one(&mut self, committed: Committed<W>) -> Result<()> {
        let Committed { range, state, batch, change, origin, begins_leadership } = committed;
        match change {
            Some(Change::Split(halves)) => self.has_split(halves)?,
            Some(Change::Move(moved)) => {
                // A gateway may be waiting to serve it.
                self.touch(moved.source());
                self.has_moved(moved);
            }
            Some(Change::Replicas(change, descriptor)) => self.replicas_changed(&change, descriptor)?,
            Some(Change::Marks(descriptor)) => self.put_replicas([descriptor]),
            Some(Change::Merge { merged, source, .. }) => {
                tracing::info!(source = source.0, target = range.0, "two ranges have merged");
                self.close_group(source);
                self.put_replicas([merged]);
            }
            None => {}
        }
        self.with_group(range, |group| group.applied(state.applied));
        if !batch.is_empty() {
            self.applied_bytes += batch.as_bytes().len() as u64;
            Counters::add(&self.shared.counters.batches, 1);
            Counters::add(&self.shared.counters.bytes, batch.as_bytes().len() as u64);
            if self.is_heard(range, state.applied) {
                self.handler.applied(range, state.applied, &batch);
            }
        }
        let is_member = |op| matches!(op, Op::Put { key, .. } if keys::is_of_members(key));
        if range == META && batch.iter().any(is_member) {
            self.load_members()?;
        }
        let is_timeline = |op| matches!(op, Op::Put { key, .. } if key.starts_with(&keys::timeline()) || key.starts_with(&keys::format()));
        if range == META && batch.iter().any(is_timeline) {
            self.load_timeline()?;
        }
        if range == META {
            self.follow_directory(&batch)?;
        }
        match origin {
            Some(Origin::TsoLimit(limit)) => self.tso.raise(limit),
            Some(Origin::Descriptor) => self.begin_leadership(range, state.term)?,
            Some(Origin::Opening { stored, limit }) => self.serve(stored, limit)?,
            Some(client) => self.reply(client, Ok(Applied { range, index: state.applied })),
            None if begins_leadership => self.begin_leadership(range, state.term)?,
            None => {}
        }
        Ok(())
    }

    /// The injected bug: index first, data after it.
    fn write_index_ahead(&self, entries: &[Committed<W>]) -> Result<()> {
        let nothing = WriteBatch::new();
        let states: Vec<_> = entries.iter().map(|c| (c.range, &nothing, c.state)).collect();
        self.engine.apply(&states)?;
        // Simulates the checkpoint thread, which may run at any time.
        if self.env.mono().as_millis().is_multiple_of(4) {
            self.engine.checkpoint()?;
        }
        Ok(())
    }
}
