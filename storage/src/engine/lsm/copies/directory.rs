//! The segments of an engine, and what writes do to them.
//!
//! The in-memory directory changes first. Its pending records are added to every batch until one is written, so no row reaches
//! the database without its delta key, even after a failure. Every change holds the engine's writer lock.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};

use super::super::read::Shared;
use super::super::store::Store;
use super::record::{self, Record};
use super::segment_builder::Watch;
use super::{CopyTotals, Segment};
use crate::engine::{ApplyState, Op, RangeId, ReadMode, Space, Span, versioned};
use crate::vfs::{DiskSpace, RealVfs, Vfs};
use crate::{Error, Result};

/// The directory of the files, inside of the database's.
const DIRECTORY: &str = "col";

pub(in crate::engine::lsm) struct Directory {
    directory: PathBuf,
    next_id: AtomicU64,
    /// Bytes that all delta keys together may take.
    budget: usize,
    shared: Arc<Shared>,
    state: RwLock<DirectoryState>,
    /// Nobody but the holder of the writer's lock takes it.
    unwritten: Mutex<Vec<Record>>,
}

#[derive(Default)]
struct DirectoryState {
    /// By first key; apart from each other.
    segments: BTreeMap<Vec<u8>, Arc<Segment>>,
    builders: Vec<Weak<Watch>>,
    /// Their files wait for the last reader.
    ended: Vec<Arc<Segment>>,
    delta_key_bytes: usize,
}

impl Directory {
    /// Drops the entries that have no file, and the files that have no entry: a crash leaves both.
    pub(in crate::engine::lsm) fn open(
        store: &Store,
        shared: Arc<Shared>,
        states: &[(RangeId, ApplyState)],
        budget: usize,
    ) -> Result<Directory> {
        let directory = store.dir().join(DIRECTORY);
        let found = record::read(store, states, shared.version(), |id| file(&directory, id))?;
        let next_id = AtomicU64::new(found.last_key_value().map_or(0, |(id, _)| id + 1));
        let names = if RealVfs.exists(&directory)? { RealVfs.list(&directory)? } else { vec![] };
        let mut files: BTreeSet<_> = names.iter().map(|name| directory.join(name)).collect();
        let (mut state, mut unwritten) = (DirectoryState::default(), vec![]);
        for (id, segment) in found {
            match segment.filter(|segment| files.remove(segment.path())) {
                Some(segment) => {
                    state.delta_key_bytes += segment.delta_key_bytes();
                    state.segments.insert(segment.span.lo.clone(), Arc::new(segment));
                }
                None => unwritten.push(Record::Erase(id)),
            }
        }
        let ours = |path: &&PathBuf| path.extension().is_some_and(|ending| ending == "parquet");
        files.iter().filter(ours).try_for_each(|path| RealVfs.remove(path))?;
        let (state, unwritten) = (RwLock::new(state), Mutex::new(unwritten));
        Ok(Directory { directory, next_id, budget, shared, state, unwritten })
    }

    pub(super) fn within(&self, span: &Span) -> Vec<Arc<Segment>> {
        self.state.read().within(span)
    }

    pub(super) fn totals(&self) -> CopyTotals {
        let state = self.state.read();
        let file_bytes = state.segments.values().map(|segment| segment.contents.bytes()).sum();
        CopyTotals { segments: state.segments.len(), file_bytes, delta_bytes: state.delta_key_bytes }
    }

    pub(super) fn new_file(&self) -> Result<(u64, PathBuf)> {
        RealVfs.create_dir_all(&self.directory)?;
        let id = self.next_id.fetch_add(1, Relaxed);
        match DiskSpace::at(&self.directory)?.is_scarce() {
            true => Err(Error::DiskFull { op: "spare the room for", path: file(&self.directory, id) }),
            false => Ok((id, file(&self.directory, id))),
        }
    }

    pub(super) fn sync_names(&self) -> Result<()> {
        RealVfs.create_dir_all(&self.directory)?;
        RealVfs.sync_dir(&self.directory)
    }

    /// Ended segments that nobody holds.
    pub(super) fn unused(&self) -> Vec<Arc<Segment>> {
        if self.state.read().ended.is_empty() {
            return vec![];
        }
        self.state.write().ended.extract_if(.., |segment| Arc::strong_count(segment) == 1).collect()
    }

    pub(super) fn watch(&self, span: &Span) -> Arc<Watch> {
        let watch = Arc::new(Watch::new(span.clone()));
        self.state.write().builders.push(Arc::downgrade(&watch));
        watch
    }

    /// Takes a segment with the delta keys of its builder; `false`: it has ended at once.
    pub(super) fn add(
        &self,
        segment: &Arc<Segment>,
        watch: &Watch,
        states: impl FnOnce() -> Result<Vec<(RangeId, ApplyState)>>,
    ) -> Result<bool> {
        let (mut unwritten, mut state) = (self.unwritten.lock(), self.state.write());
        let Some(written) = watch.take() else {
            state.ended.push(segment.clone());
            return Ok(false);
        };
        if state.segments.is_empty() {
            unwritten
                .extend(states()?.into_iter().map(|(range, state)| Record::apply_state_copy(range, state)));
        }
        state.end_within(&segment.span, &mut unwritten);
        state.segments.insert(segment.span.lo.clone(), segment.clone());
        unwritten.push(Record::entry(segment));
        for key in written.iter().filter(|key| segment.span.contains(key)) {
            self.add_delta_key(&mut state, key, &mut unwritten);
        }
        Ok(state.has(segment))
    }

    pub(super) fn remove(&self, segments: &[Arc<Segment>]) {
        let (mut unwritten, mut state) = (self.unwritten.lock(), self.state.write());
        segments.iter().for_each(|segment| state.end(segment, &mut unwritten));
    }

    /// These effects are about to be written, with these apply states.
    pub(in crate::engine::lsm) fn note<'o>(
        &self,
        ops: impl Iterator<Item = Op<'o>>,
        states: impl Iterator<Item = (RangeId, ApplyState)>,
    ) {
        if self.state.read().is_empty() {
            return;
        }
        let (mut unwritten, mut state) = (self.unwritten.lock(), self.state.write());
        let builders = state.builders();
        for op in ops {
            match op {
                Op::Put { space: Space::Data, key, .. } | Op::Delete { space: Space::Data, key } => {
                    let Some((key, _)) = versioned(key) else { continue };
                    builders
                        .iter()
                        .filter(|segment_builder| segment_builder.span.contains(key))
                        .for_each(|segment_builder| segment_builder.note(key));
                    self.add_delta_key(&mut state, key, &mut unwritten);
                }
                Op::DeleteRange { space: Space::Data, lo, hi } => {
                    state.outdate(&Span { lo: lo.to_vec(), hi: hi.to_vec() }, &mut unwritten);
                }
                // A purge removes a tombstone below every reader: the key stays without a row.
                _ => {}
            }
        }
        if !state.segments.is_empty() {
            unwritten.extend(states.map(|(range, state)| Record::apply_state_copy(range, state)));
        }
    }

    /// Unknown keys of a span are about to be written.
    pub(in crate::engine::lsm) fn note_span(&self, span: &Span) {
        let mut unwritten = self.unwritten.lock();
        self.state.write().outdate(span, &mut unwritten);
    }

    /// Writes a batch, and with it what has been noted.
    pub(in crate::engine::lsm) fn write(
        &self,
        store: &Store,
        mut out: rocksdb::WriteBatch,
        mode: ReadMode,
    ) -> Result<()> {
        let mut unwritten = self.unwritten.lock();
        unwritten.iter().for_each(|record| record.push(store, &mut out));
        store.write(out, mode)?;
        unwritten.clear();
        Ok(())
    }

    fn add_delta_key(&self, state: &mut DirectoryState, key: &[u8], unwritten: &mut Vec<Record>) {
        let Some(segment) = state.holding(key) else { return };
        let bytes = segment.add_delta_key(key, self.shared.version());
        if bytes == 0 {
            return;
        }
        let segment = segment.clone();
        state.delta_key_bytes += bytes;
        match segment.delta_keys() > segment.max_delta_keys() || state.delta_key_bytes > self.budget {
            true => state.end(&segment, unwritten),
            false => unwritten.push(Record::add_delta_key(segment.id, key)),
        }
    }
}

impl DirectoryState {
    fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.builders.is_empty()
    }

    fn builders(&mut self) -> Vec<Arc<Watch>> {
        self.builders.retain(|segment_builder| segment_builder.strong_count() > 0);
        self.builders.iter().filter_map(Weak::upgrade).collect()
    }

    fn has(&self, segment: &Segment) -> bool {
        self.segments.get(&segment.span.lo).is_some_and(|known| known.id == segment.id)
    }

    fn holding(&self, key: &[u8]) -> Option<&Arc<Segment>> {
        let (_, segment) =
            self.segments.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        Some(segment).filter(|segment| segment.span.contains(key))
    }

    fn within(&self, span: &Span) -> Vec<Arc<Segment>> {
        let behind = self.segments.range::<[u8], _>((Bound::Excluded(&span.lo[..]), Bound::Unbounded));
        let all = self.holding(&span.lo).into_iter().chain(behind.map(|(_, segment)| segment));
        all.take_while(|segment| segment.span.meets(span)).cloned().collect()
    }

    /// Nothing that was read of a span holds any more.
    fn outdate(&mut self, span: &Span, unwritten: &mut Vec<Record>) {
        self.builders()
            .iter()
            .filter(|segment_builder| segment_builder.span.meets(span))
            .for_each(|segment_builder| segment_builder.spoil());
        self.end_within(span, unwritten);
    }

    fn end_within(&mut self, span: &Span, unwritten: &mut Vec<Record>) {
        self.within(span).iter().for_each(|segment| self.end(segment, unwritten));
    }

    fn end(&mut self, segment: &Arc<Segment>, unwritten: &mut Vec<Record>) {
        if self.has(segment) {
            self.segments.remove(&segment.span.lo);
            self.delta_key_bytes -= segment.delta_key_bytes();
            self.ended.push(segment.clone());
            unwritten.push(Record::Erase(segment.id));
        }
    }
}

fn file(directory: &Path, id: u64) -> PathBuf {
    directory.join(format!("{id:010}.parquet"))
}
