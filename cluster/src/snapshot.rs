//! Raft snapshots transfer the global ranges to a node that is new, or too far behind for the log. For a placed range see
//! `remote::fetch`.
//!
//! All global ranges travel together, from one snapshot of the engine, so that splits need no care: the spans tile the keys on both
//! sides. The leader reads chunks (`Export`), the other node writes them to sorted export files in its [`Inbox`] (`Import`);
//! its loop then puts them in place of all but its placed ranges (`driver::install`).
//!
//! | file in the inbox | content |
//! |---|---|
//! | `data.kvf`, `intent.kvf` | the two spaces (`storage::kvf`) |
//! | `MARKS` | for each range its id, applied index and term, varints; then their crc32c, u32 LE |
//!
//! `MARKS` is there from the decision to install until engine and log are durable: a start that finds it installs again.

use std::path::PathBuf;
use std::sync::Arc;

use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{
    AnyEngine, AnyIter, AnySnapshot, ApplyState, Engine as _, Iter as _, Op, RangeId, ReadMode,
    Snapshot as _, Space, Span, WriteBatch,
};
use storage::kvf::{KvfReader, KvfWriter};
use storage::vfs::{Vfs, read_file, replace_file};

use crate::keys::META;
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::{Descriptor, Ranges, Result, SpanSet};

/// How far each range is applied.
pub type AppliedIndexes = Vec<(RangeId, ApplyState)>;

const SPACES: [(Space, &str); 2] = [(Space::Data, "data.kvf"), (Space::Intent, "intent.kvf")];
const MARKS: &str = "MARKS";

/// Some ranges as they were at one point in time. It holds the engine's files until dropped.
pub struct Export {
    pub applied_indexes: AppliedIndexes,
    spans: SpanSet,
    /// The spaces that are left, the next one last; each cursor is positioned at an entry.
    cursors: Vec<(Space, AnyIter)>,
}

impl Export {
    /// Of the global ranges. For the loop: nothing may be applied meanwhile.
    pub(crate) fn take(engine: &AnyEngine, ranges: &Ranges) -> Result<Export> {
        let (global, mut applied_indexes) = (ranges.global(), engine.ranges()?);
        let spans = match ranges.has_placed() {
            true => global.values().flat_map(|range| range.engine_spans().to_vec()).collect(),
            false => SpanSet::default().complement(),
        };
        applied_indexes.retain(|(range, _)| !ranges.has_placed() || global.contains_key(range));
        Ok(Export::of(&engine.snapshot(), applied_indexes, spans)?)
    }

    pub(crate) fn of(
        engine: &AnySnapshot,
        applied_indexes: AppliedIndexes,
        spans: SpanSet,
    ) -> storage::Result<Export> {
        let (spans, mut cursors) = (crate::spill::with_images(engine, &spans)?, vec![]);
        for (space, _) in SPACES {
            // A snapshot alone does not keep versions from being collected; a cursor does.
            let mut cursor = engine.iter(space, &Span { lo: vec![], hi: vec![] }, ReadMode::Block)?;
            if cursor.seek_ge(&[])? && skip_gaps(&mut cursor, &spans)? {
                cursors.push((space, cursor));
            }
        }
        Ok(Export { applied_indexes, spans, cursors })
    }

    /// The next entries, in order within their space; `None` at the end. Reads the disk.
    pub fn next_chunk(&mut self) -> storage::Result<Option<WriteBatch>> {
        let Some((space, cursor)) = self.cursors.last_mut() else { return Ok(None) };
        let mut chunk = WriteBatch::new();
        while chunk.as_bytes().len() < SNAPSHOT_CHUNK_BYTES {
            chunk.put(*space, cursor.key(), cursor.value());
            if !cursor.next()? || !skip_gaps(cursor, &self.spans)? {
                self.cursors.pop();
                break;
            }
        }
        Ok(Some(chunk))
    }
}

/// Moves a cursor on until it is in one of the spans; `false`: it has no more entries there.
fn skip_gaps(cursor: &mut AnyIter, spans: &SpanSet) -> storage::Result<bool> {
    while !spans.contains(cursor.key()) {
        let next = spans.get(spans.partition_point(|span| &span.lo[..] <= cursor.key()));
        if !next.map_or(Ok(false), |span| cursor.seek_ge(&span.lo))? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The directory in which a snapshot arrives. One at a time: from `receive` until the loop has replied.
#[derive(Clone)]
pub struct Inbox {
    pub vfs: Arc<dyn Vfs>,
    pub dir: PathBuf,
}

/// A snapshot that arrives.
pub struct Import {
    inbox: Inbox,
    files: [KvfWriter; 2],
}

impl Import {
    pub fn add(&mut self, chunk: &WriteBatch) -> Result<()> {
        for op in chunk.iter() {
            let Op::Put { space, key, value } = op else {
                return Err(storage::Error::Malformed { what: "chunk of a snapshot" }.into());
            };
            self.files[space as usize].add(key, value)?;
        }
        Ok(())
    }

    /// Makes the files durable.
    pub fn finish(self) -> Result<()> {
        for file in self.files {
            file.finish()?;
        }
        Ok(self.inbox.vfs.sync_dir(&self.inbox.dir)?)
    }
}

impl Inbox {
    pub fn receive(&self) -> Result<Import> {
        self.vfs.create_dir_all(&self.dir)?;
        self.dir.parent().map(|parent| self.vfs.sync_dir(parent)).transpose()?;
        let [data, intent] = SPACES.map(|(_, name)| KvfWriter::create(&*self.vfs, &self.dir.join(name)));
        Ok(Import { inbox: self.clone(), files: [data?, intent?] })
    }

    /// Removes what has arrived, and the decision to install it.
    pub fn clear(&self) -> Result<()> {
        for name in [MARKS].into_iter().chain(SPACES.map(|(_, name)| name)) {
            if self.vfs.exists(&self.dir.join(name))? {
                self.vfs.remove(&self.dir.join(name))?;
                self.vfs.sync_dir(&self.dir)?;
            }
        }
        Ok(())
    }

    /// Removes what has arrived, unless its installation has begun: the next start finishes that.
    pub fn discard(&self) -> Result<()> {
        if self.decided()?.is_none() { self.clear() } else { Ok(()) }
    }

    /// After this call the installation cannot be aborted.
    pub(crate) fn decide(&self, applied_indexes: &AppliedIndexes) -> Result<()> {
        assert!(applied_indexes.iter().any(|(range, _)| *range == META), "a snapshot brings the meta range");
        let mut bytes = encode_applied_indexes(applied_indexes);
        bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
        Ok(replace_file(&*self.vfs, &self.dir.join(MARKS), &bytes)?)
    }

    /// The snapshot that was being installed when the process ended.
    pub(crate) fn decided(&self) -> Result<Option<AppliedIndexes>> {
        let path = self.dir.join(MARKS);
        if !self.vfs.exists(&path)? {
            return Ok(None);
        }
        // Its name may not be durable yet, and the engine is about to depend on it.
        self.vfs.sync_dir(&self.dir)?;
        let bytes = read_file(&*self.vfs, &path)?;
        let checked = bytes
            .split_last_chunk()
            .filter(|(applied_indexes, sum)| crc32c::crc32c(applied_indexes).to_le_bytes() == **sum);
        let damaged = storage::Error::Corruption { path, what: "its checksum does not match".to_owned() };
        Ok(Some(
            checked
                .and_then(|(applied_indexes, _)| decode_applied_indexes(applied_indexes))
                .ok_or(damaged)?,
        ))
    }

    /// Makes the engine hold the snapshot and the ranges that are `kept`, and nothing else, durably. Idempotent.
    pub(crate) fn load(
        &self,
        engine: &AnyEngine,
        applied_indexes: &AppliedIndexes,
        kept: &[Descriptor],
    ) -> Result<()> {
        let nothing = WriteBatch::new();
        let is_gone = |range: &RangeId| {
            applied_indexes.iter().all(|(of, _)| of != range) && kept.iter().all(|kept| kept.range != *range)
        };
        let gone = engine.ranges()?.into_iter().map(|(range, _)| range).filter(is_gone);
        engine.apply(&Vec::from_iter(gone.map(|range| (range, &nothing, ApplyState::ABSENT))))?;
        let kept = SpanSet::from_iter(kept.iter().flat_map(|kept| kept.engine_spans().to_vec()));
        let replaced = crate::spill::with_images(&engine.snapshot(), &kept)?.complement();
        for (space, name) in SPACES {
            let file = KvfReader::open(&*self.vfs, &self.dir.join(name))?;
            let (mut entries, mut chunk) = (file.cursor(), WriteBatch::new());
            replaced.iter().for_each(|span| chunk.delete_range(space, &span.lo, &span.hi));
            while entries.advance()? {
                if chunk.as_bytes().len() >= SNAPSHOT_CHUNK_BYTES {
                    engine.apply_unlogged(&std::mem::take(&mut chunk), ReadMode::Block)?;
                }
                chunk.put(space, entries.key(), entries.value());
            }
            engine.apply_unlogged(&chunk, ReadMode::Block)?;
        }
        engine.apply(
            &applied_indexes.iter().map(|(range, state)| (*range, &nothing, *state)).collect::<Vec<_>>(),
        )?;
        Ok(engine.checkpoint()?)
    }
}

pub(crate) fn encode_applied_indexes(applied_indexes: &AppliedIndexes) -> Vec<u8> {
    let mut bytes = vec![];
    for (range, state) in applied_indexes {
        [range.0, state.applied, state.term].into_iter().for_each(|number| put_varint(&mut bytes, number));
    }
    bytes
}

pub(crate) fn decode_applied_indexes(mut bytes: &[u8]) -> Option<AppliedIndexes> {
    let mut applied_indexes = vec![];
    while !bytes.is_empty() {
        let mut number = || get_varint(&mut bytes);
        applied_indexes.push((RangeId(number()?), ApplyState { applied: number()?, term: number()? }));
    }
    Some(applied_indexes)
}
