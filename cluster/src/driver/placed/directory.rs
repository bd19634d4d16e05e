//! The directory: the meta group's copy of the descriptors of all placed ranges.
//!
//! A range's own log decides its descriptor, so the copy may lag. Replicas that are ahead of it tell the meta leader, which
//! records what it learns. Descriptors only ever supersede each other, so the order of these reports does not matter.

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
    listed: Descriptors,
    /// Of this node's replicas, also the global ones.
    pub(super) own: Descriptors,
    /// Those of them that are placed and ahead of the directory, encoded.
    pub(super) unlisted: Vec<Bytes>,
    /// The table may have placed ranges that the directory lacks.
    is_behind: bool,
    is_recording: bool,
    /// It has a range that the table cannot take without a gap.
    pub(super) is_ahead_of_table: bool,
}

impl Directory {
    pub(super) fn lists(&self, range: RangeId) -> bool {
        self.listed.contains_key(&range)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }
}

impl<W> Driver<W> {
    /// After the groups have been opened: builds the table of ranges from nothing.
    pub(in crate::driver) fn load_ranges(&mut self) -> Result<()> {
        let (engine, span) = (self.engine.snapshot(), keys::directory());
        let (mut entries, mut listed) =
            (engine.iter(Space::Data, &span, ReadMode::Block)?, Descriptors::new());
        let mut more = entries.seek_ge(&span.lo)?;
        while more {
            let descriptor = listed_descriptor(entries.value())?;
            listed.insert(descriptor.range, descriptor);
            more = entries.next()?;
        }
        // A snapshot of the global ranges takes the place of all other replicas.
        for range in self.shared.apply_states.ranges() {
            if !self.groups.contains_key(&range) {
                self.close_group(range);
            }
        }
        let mut own = Descriptors::new();
        for range in self.groups.keys() {
            own.extend(Descriptor::load(&engine, *range)?.map(|descriptor| (*range, Arc::new(descriptor))));
        }
        self.placed.directory = Directory { listed, own, ..Directory::default() };
        self.update_table(self.shared.ranges.table().emptied(), &[]);
        Ok(())
    }

    /// The engine holds these descriptors of this node's replicas.
    pub(in crate::driver) fn put_replicas(&mut self, descriptors: impl IntoIterator<Item = Descriptor>) {
        let own = &mut self.placed.directory.own;
        let mut has_changed = false;
        for descriptor in descriptors {
            if own.get(&descriptor.range).is_none_or(|known| **known != descriptor) {
                own.insert(descriptor.range, Arc::new(descriptor));
                has_changed = true;
            }
        }
        if has_changed {
            self.learn(&[]);
        }
    }

    /// A group has been opened, or its replica has been found unfit and removed.
    pub(in crate::driver) fn put_opened(&mut self, range: RangeId, descriptor: Option<Descriptor>) {
        match descriptor {
            Some(descriptor) => self.placed.directory.own.insert(range, Arc::new(descriptor)),
            None => self.placed.directory.own.remove(&range),
        };
        self.learn(&[]);
    }

    /// A batch of the meta group is applied.
    pub(in crate::driver) fn follow_directory(&mut self, batch: &WriteBatch) -> Result<()> {
        let (listed, mut has_changed) = (&mut self.placed.directory.listed, false);
        for op in batch.iter() {
            let (Op::Put { key, .. } | Op::Delete { key, .. }) = op else { continue };
            let Some(range) = keys::listed_range(key) else { continue };
            match op {
                Op::Put { value, .. } => listed.insert(range, listed_descriptor(value)?),
                _ => listed.remove(&range),
            };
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
        let (own, listed) = (Vec::from_iter(own.values().cloned()), Vec::from_iter(listed.values().cloned()));
        // Each source may hold what the other needs to leave no gap.
        for source in [&own[..], &listed[..], reported, &own[..]] {
            let news = table.news(source.iter());
            if !news.is_empty() {
                self.replace_assignments(&table, &news);
                table = table.with(&news);
            }
        }
        if table.has_placed() {
            self.placed.unreadable.extend(self.placed.directory.own.keys());
            self.mark_readable(&mut table);
            self.mark_placed_groups(&table);
        }
        let is_news = |new: &Arc<Descriptor>| table.replaced_by(new).all(|known| new.supersedes(known));
        self.placed.directory.is_ahead_of_table = listed.iter().any(is_news);
        self.shared.is_directory_behind.store(table.has_placed(), SeqCst);
        self.shared.ranges.publish(table);
        let directory = &mut self.placed.directory;
        let is_ahead = |own: &&Arc<Descriptor>| {
            own.is_placed() && directory.listed.get(&own.range).is_none_or(|listed| own.supersedes(listed))
        };
        directory.unlisted = own.iter().filter(is_ahead).map(|own| own.encode().into()).collect();
        directory.is_behind = true;
        self.placed.replicas.is_due = true;
    }

    /// A replica may learn from the directory that it is placed, before it has applied that.
    fn mark_placed_groups(&mut self, table: &Table) {
        for (range, own) in &self.placed.directory.own {
            if (own.is_placed()
                || table.replaced_by(own).any(|known| known.is_placed()) && *range > keys::FIRST_DATA)
                && let Some(group) = self.groups.get_mut(range)
            {
                group.place();
            }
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
        for known in table.by_id.values().filter(|known| known.is_placed()) {
            if directory.listed.get(&known.range).is_none_or(|listed| known.supersedes(listed)) {
                keys::put(&mut batch, keys::directory_entry(known.range), &known.encode());
            }
        }
        for listed in directory.listed.values().filter(|listed| !table.by_id.contains_key(&listed.range)) {
            if table.replaced_by(listed).any(|known| known.supersedes(listed)) {
                keys::delete(&mut batch, keys::directory_entry(listed.range));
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
