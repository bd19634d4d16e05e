//! Which of its replicas a node reads itself.
//!
//! A reader names the entry that it has to see. If the replica applies that soon, the reader waits. Otherwise the entry becomes
//! *required* (`remote::Progress`): reads go to other nodes until the replica has it, and the handler does not hear of the entries
//! up to it. So whatever the handler remembers of a range is right while the range is readable, and is dropped when it becomes so.

use storage::engine::{ApplyState, RangeId, Span};

use crate::driver::Driver;
use crate::keys::FIRST_DATA;
use crate::ranges::Table;

impl<W> Driver<W> {
    /// Whether a reader need wait no longer for an entry; `None`: the range is global. `is_late`: it has waited for a while.
    pub(in crate::driver) fn reach_placed(
        &mut self,
        range: RangeId,
        state: ApplyState,
        is_late: bool,
    ) -> Option<bool> {
        let table = self.shared.ranges.table();
        let known = table.by_id.get(&range);
        if !table.has_placed() || known.is_some_and(|known| !known.is_placed()) {
            return None;
        }
        if !is_late && known.is_none_or(|known| table.is_local(known)) {
            return Some(false);
        }
        self.require(range, state);
        Some(true)
    }

    pub(super) fn require(&mut self, range: RangeId, state: ApplyState) {
        self.shared.progress.require(range, state);
        self.placed.unreadable.insert(range);
        self.commit_to(range, state);
    }

    /// Whether the handler is to be notified of an entry.
    pub(in crate::driver) fn is_heard(&self, range: RangeId, index: u64) -> bool {
        !self.shared.ranges.has_placed() || self.shared.progress.required(range).applied < index
    }

    /// Must come between a change of what is required and the next entry that is applied, or the next reply.
    pub(in crate::driver) fn refresh_readable(&mut self) {
        if self.placed.unreadable.is_empty() {
            return;
        }
        let table = self.shared.ranges.table();
        let has_changed =
            |range: &RangeId| self.readable_version(&table, *range) != table.readable_version(*range);
        if self.placed.unreadable.iter().any(has_changed) {
            let mut table = Table::clone(&table);
            self.mark_readable(&mut table);
            self.shared.ranges.publish(table);
        } else {
            let own = self.placed.directory.own();
            self.placed
                .unreadable
                .retain(|range| own.contains_key(range) && table.readable_version(*range).is_none());
        }
    }

    /// In a table that is about to be published.
    pub(super) fn mark_readable(&mut self, table: &mut Table) {
        let mut gained: Vec<Span> = vec![];
        for range in
            std::mem::take(&mut self.placed.unreadable).into_iter().filter(|range| *range > FIRST_DATA)
        {
            let version = self.readable_version(table, range);
            match self.placed.directory.own().get(&range) {
                Some(_) if version.is_none() => drop(self.placed.unreadable.insert(range)),
                Some(own) if version != table.readable_version(range) => {
                    gained.extend(own.spans.iter().cloned())
                }
                _ => {}
            }
            table.set_readable(range, version);
        }
        if !gained.is_empty() {
            self.handler.gained(&gained);
        }
    }

    fn readable_version(&self, table: &Table, range: RangeId) -> Option<u64> {
        let (own, known) = self.placed.directory.own().get(&range).zip(table.by_id.get(&range))?;
        let progress = &self.shared.progress;
        let is_readable = own.version == known.version
            && range > FIRST_DATA
            && progress.gate(range).is_none()
            && progress.required(range).applied <= self.groups.get(&range)?.applied_index()
            && !self.placed.replicas.is_doomed(range);
        is_readable.then_some(own.version)
    }
}
