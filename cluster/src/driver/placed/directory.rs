//! The directory: the meta group's copy of the descriptors of all placed ranges.
//!
//! A range's own log decides its descriptor, so the copy may lag. Replicas that are ahead of it tell the meta leader, which
//! records what it learns. Descriptors only ever supersede each other, so the order of these reports does not matter.
//!
//! An update looks only at the descriptors that have changed, or that have had to wait. Its cost does not grow with the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use storage::engine::{Engine as _, Iter as _, Op, RangeId, ReadMode, Snapshot as _, Space, WriteBatch};
use storage::mvcc::read_version;

use crate::command::Command;
use crate::driver::Driver;
use crate::group::Origin;
use crate::keys::{self, META};
use crate::ranges::{Descriptors, Table};
use crate::{Descriptor, Result};

#[derive(Default)]
pub(super) struct Directory {
    listed: Source,
    /// This node's replicas, also the global ones.
    own: Source,
    /// Those of them that are placed and ahead of the directory, encoded.
    unlisted: BTreeMap<RangeId, Bytes>,
    /// The ranges in which the directory is behind the table.
    unrecorded: BTreeSet<RangeId>,
    /// That has yet to be proposed.
    is_behind: bool,
    is_recording: bool,
}

/// Descriptors that the table learns from.
#[derive(Default)]
struct Source {
    all: Descriptors,
    /// Since the last update of the table. After it: those that the table cannot take without a gap.
    changed: BTreeSet<RangeId>,
}

impl Source {
    fn set(&mut self, range: RangeId, descriptor: Option<Arc<Descriptor>>) {
        match descriptor {
            Some(descriptor) => self.all.insert(range, descriptor),
            None => self.all.remove(&range),
        };
        self.changed.insert(range);
    }

    fn changed(&self) -> Vec<Arc<Descriptor>> {
        self.changed.iter().filter_map(|range| self.all.get(range)).cloned().collect()
    }

    fn keep_news(&mut self, table: &Table) {
        self.changed.retain(|range| self.all.get(range).is_some_and(|new| table.is_behind(new)));
    }
}

impl Directory {
    pub(super) fn lists(&self, range: RangeId) -> bool {
        self.listed.all.contains_key(&range)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.listed.all.is_empty()
    }

    /// Whether it has a range that the table cannot take without a gap.
    pub(super) fn is_ahead_of_table(&self) -> bool {
        !self.listed.changed.is_empty()
    }

    pub(super) fn own(&self) -> &Descriptors {
        &self.own.all
    }

    /// An update of the table must follow.
    pub(super) fn remove_own(&mut self, range: RangeId) {
        self.own.set(range, None);
    }

    pub(super) fn unlisted(&self) -> Vec<Bytes> {
        self.unlisted.values().cloned().collect()
    }

    /// After a change of a range, in the table or in either source.
    fn compare(&mut self, table: &Table, range: RangeId) {
        let listed = self.listed.all.get(&range);
        let is_ahead =
            |it: &&Arc<Descriptor>| it.is_placed() && listed.is_none_or(|listed| it.supersedes(listed));
        match self.own.all.get(&range).filter(is_ahead) {
            Some(own) => self.unlisted.insert(range, own.encode().into()),
            None => self.unlisted.remove(&range),
        };
        let is_unrecorded = match table.by_id.get(&range) {
            Some(known) => is_ahead(&known),
            None => {
                listed.is_some_and(|listed| table.replaced_by(listed).any(|known| known.supersedes(listed)))
            }
        };
        match is_unrecorded {
            true => self.unrecorded.insert(range),
            false => self.unrecorded.remove(&range),
        };
    }
}

impl<W> Driver<W> {
    /// After the groups have been opened: builds the table of ranges from nothing.
    pub(in crate::driver) fn load_ranges(&mut self) -> Result<()> {
        let (engine, span) = (self.engine.snapshot(), keys::directory());
        let (mut entries, mut listed) =
            (engine.iter(Space::Data, &span, ReadMode::Block)?, Source::default());
        let mut more = entries.seek_ge(&span.lo)?;
        while more {
            let descriptor = listed_descriptor(entries.value())?;
            listed.set(descriptor.range, Some(descriptor));
            more = entries.next()?;
        }
        // A snapshot of the global ranges takes the place of all other replicas.
        for range in self.shared.apply_states.ranges() {
            if !self.groups.contains_key(&range) {
                self.close_group(range);
            }
        }
        let mut own = Source::default();
        for range in self.ranges_where(|_| true) {
            match Descriptor::load(&engine, range)? {
                None if range > keys::FIRST_DATA => self.remove_undescribed(range)?,
                descriptor => own.set(range, descriptor.map(Arc::new)),
            }
        }
        self.placed.directory = Directory { listed, own, ..Directory::default() };
        self.placed.replicas.look_at_missing();
        self.update_table(self.shared.ranges.table().emptied(), &[]);
        Ok(())
    }

    /// The engine holds these descriptors of this node's replicas.
    pub(in crate::driver) fn put_replicas(&mut self, descriptors: impl IntoIterator<Item = Descriptor>) {
        let own = &mut self.placed.directory.own;
        let mut has_changed = false;
        for descriptor in descriptors {
            if own.all.get(&descriptor.range).is_none_or(|known| **known != descriptor) {
                own.set(descriptor.range, Some(Arc::new(descriptor)));
                has_changed = true;
            }
        }
        if has_changed {
            self.learn(&[]);
        }
    }

    /// A group has been opened, or its replica has been found unfit and removed.
    pub(in crate::driver) fn put_opened(&mut self, range: RangeId, descriptor: Option<Descriptor>) {
        self.placed.directory.own.set(range, descriptor.map(Arc::new));
        self.learn(&[]);
    }

    /// A batch of the meta group is applied.
    pub(in crate::driver) fn follow_directory(&mut self, batch: &WriteBatch) -> Result<()> {
        let (listed, mut has_changed) = (&mut self.placed.directory.listed, false);
        for op in batch.iter() {
            let (Op::Put { key, .. } | Op::Delete { key, .. }) = op else { continue };
            let Some(range) = keys::listed_range(key) else { continue };
            match op {
                Op::Put { value, .. } => listed.set(range, Some(listed_descriptor(value)?)),
                _ => listed.set(range, None),
            }
            has_changed = true;
        }
        if has_changed {
            self.learn(&[]);
        }
        Ok(())
    }

    pub(super) fn learn_reported(&mut self, encoded: &[Bytes]) {
        let decoded = encoded.iter().filter_map(|bytes| Descriptor::decode(bytes).ok());
        let reported = Vec::from_iter(decoded.filter(Descriptor::is_placed).map(Arc::new));
        if !reported.is_empty() && !self.shared.ranges.table().news(reported.iter()).is_empty() {
            self.learn(&reported);
        }
    }

    pub(super) fn learn(&mut self, reported: &[Arc<Descriptor>]) {
        self.update_table(Table::clone(&self.shared.ranges.table()), reported);
    }

    fn update_table(&mut self, mut table: Table, reported: &[Arc<Descriptor>]) {
        let Directory { own, listed, .. } = &self.placed.directory;
        let (mut changed, had_placed) = (&own.changed | &listed.changed, table.has_placed());
        let (own, listed) = (own.changed(), listed.changed());
        // Each source may hold what the other needs to leave no gap.
        for source in [&own[..], &listed[..], reported, &own[..]] {
            let news = table.news(source.iter());
            if !news.is_empty() {
                changed.extend(
                    news.iter().flat_map(|new| table.replaced_by(new).chain([new])).map(|it| it.range),
                );
                self.replace_assignments(&table, &news);
                table = table.with(&news);
            }
        }
        let directory = &mut self.placed.directory;
        if table.has_placed() && !had_placed {
            changed.extend(directory.own.all.keys());
        }
        [&mut directory.own, &mut directory.listed].into_iter().for_each(|source| source.keep_news(&table));
        changed.iter().for_each(|range| directory.compare(&table, *range));
        directory.is_behind = true;
        self.shared.is_directory_behind.fetch_or(!directory.unrecorded.is_empty(), SeqCst);
        if table.has_placed() {
            // A replica that is not the table's is unreadable, and any change of its keys may concern it.
            changed.extend(&self.placed.unreadable);
            self.placed.unreadable.extend(&changed);
            self.mark_readable(&mut table);
            changed.iter().for_each(|range| self.mark_placed_group(&table, *range));
            self.placed.replicas.due.extend(changed);
        }
        self.shared.ranges.publish(table);
    }

    /// A replica may learn from the directory that it is placed, before it has applied that.
    fn mark_placed_group(&mut self, table: &Table, range: RangeId) {
        let Some((own, group)) = self.placed.directory.own().get(&range).zip(self.groups.get_mut(&range))
        else {
            return;
        };
        if own.is_placed()
            || range > keys::FIRST_DATA && table.replaced_by(own).any(|known| known.is_placed())
        {
            group.place();
        }
    }

    /// At the meta leader, one proposal at a time.
    pub(super) fn record_directory(&mut self) {
        let has_lease = self.lease().is_some();
        let directory = &mut self.placed.directory;
        if !has_lease || directory.is_recording || !std::mem::take(&mut directory.is_behind) {
            return;
        }
        let (table, mut batch) = (self.shared.ranges.table(), WriteBatch::new());
        for range in &directory.unrecorded {
            match table.by_id.get(range) {
                Some(known) => keys::put(&mut batch, keys::directory_entry(*range), &known.encode()),
                None => keys::delete(&mut batch, keys::directory_entry(*range)),
            }
        }
        self.shared.is_directory_behind.store(!batch.is_empty(), SeqCst);
        if !batch.is_empty() {
            directory.is_recording = true;
            self.propose(META, Command::Write(batch), Origin::Directory);
        }
    }

    /// That proposal has ended, or a lease has begun.
    pub(in crate::driver) fn directory_recorded(&mut self) {
        (self.placed.directory.is_recording, self.placed.directory.is_behind) = (false, true);
    }
}

fn listed_descriptor(version: &[u8]) -> Result<Arc<Descriptor>> {
    Descriptor::decode(read_version(version)?.row.unwrap_or_default()).map(Arc::new)
}
