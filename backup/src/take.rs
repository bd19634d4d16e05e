//! Taking a backup: the rows of one timestamp, as versions, in `parts` that are made of `chunk`s. The backup is throttled
//! (`pace`).
//!
//! An incremental backup skips the chunks that the archive shows to be `unchanged`. It reads the others, and writes the rows that
//! are newer than its parent. Rows that are gone have left no trace, once garbage collection has passed. So each of these chunks is
//! compared with the parent's by the sum of its keys:
//! - the rows that are not newer have all its keys: rows were only added;
//! - all rows together have its keys: rows were only changed;
//! - otherwise some may be gone, and the chunk is written whole.
//!
//! That requires nothing of the time between two backups: no history is retained for it, and any node can take the next one.

pub(crate) mod chunk;
mod pace;
pub(crate) mod parts;
pub(crate) mod unchanged;

use std::collections::{HashSet, VecDeque};

use cluster::SpanSet;
use parking_lot::Mutex;
use storage::engine::Span;
use storage::{Ts, mvcc};
use txn::{Export, KvBlock};

use crate::archive::partial;
use crate::manifest::Part;
use crate::owner::require_owner;
use crate::{BackupId, Error, Manifest, Repository, Result, Work};
use chunk::{Chunk, KeySum};
use pace::Pace;
use parts::{CHUNK_BYTES, Parts};

/// A chunk of the parent that has grown to this is written whole without a look at its end.
const MAX_UNDECIDED: usize = 32 * CHUNK_BYTES;
/// Rows processed between two periodic checks.
const LOOK_UP_EVERY: u64 = 128;

/// How far a backup has come.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    pub(crate) entries_read: u64,
    pub(crate) bytes_written: u64,
    pub(crate) key: Vec<u8>,
    /// Of a backup in several shares. Otherwise `key` tells.
    pub(crate) fraction: Option<f64>,
}

/// What goes into one backup.
pub(crate) struct BackupSource<'b> {
    pub(crate) id: &'b BackupId,
    pub(crate) export: &'b Export,
    /// Ascending, apart from each other.
    pub(crate) spans: &'b [Span],
    pub(crate) parent: Option<&'b Manifest>,
    /// As `unchanged::find` gives them.
    pub(crate) unchanged: &'b SpanSet,
}

/// Some keys of a backup, which one node writes. A chunk of the parent that reaches into it from the share before is not compared.
pub(crate) struct Share {
    /// Zero for the first one.
    pub(crate) number: usize,
    pub(crate) keys: Span,
}

pub(crate) fn write_share(
    work: &Work,
    repository: &Repository,
    source: &BackupSource<'_>,
    share: &Share,
    progress: &Mutex<Progress>,
) -> Result<Vec<Part>> {
    write_omitting(work, repository, (source, &SpanSet::default()), share, progress)
}

/// As `write_share`. A backup that omits some spans has a single share, and names them in a header.
pub(crate) fn write_omitting(
    work: &Work,
    repository: &Repository,
    (source, omitted): (&BackupSource<'_>, &SpanSet),
    share: &Share,
    progress: &Mutex<Progress>,
) -> Result<Vec<Part>> {
    let parts = Parts::new(work, repository, source.id, share.number);
    let mut comparison =
        Comparison::new(Parent::new(work, repository, source.parent), parts, &share.keys.lo)?;
    if !omitted.is_empty() {
        let (key, value) = partial::header(omitted, source.export.ts());
        comparison.add(&key, &value)?;
    }
    let (mut pace, mut entries_read) = (Pace::new(), 0);
    let spans = SpanSet::from_iter(source.spans.iter().cloned()).intersection(&share.keys.clone().into());
    for span in spans.difference(comparison.skip(work, source, &spans)?).iter() {
        source.export.rows(span, |key, value| {
            entries_read += 1;
            if entries_read % LOOK_UP_EVERY == 0 {
                let bytes_written = comparison.parts.written.iter().map(|part| part.bytes).sum();
                *progress.lock() =
                    Progress { entries_read, bytes_written, key: key.to_vec(), fraction: None };
                work.check()?;
                pace.rest();
            }
            comparison.add(key, value)
        })?;
    }
    progress.lock().entries_read = entries_read;
    comparison.finish(&share.keys)
}

/// Writes a manifest whose parts have been written.
pub(crate) fn complete(work: &Work, repository: &Repository, manifest: Manifest) -> Result<Manifest> {
    check_files(work, repository, &manifest)?;
    manifest.cluster.map_or(Ok(()), |cluster| require_owner(work, repository, cluster))?;
    let json = serde_json::to_vec(&manifest).expect("a manifest is plain data");
    repository.put(work, &manifest.id.manifest_file(), &json)?;
    Ok(manifest)
}

/// Whether all parts are there, by their names: `prune` takes those of a backup that has stalled for leftovers.
pub(crate) fn check_files(work: &Work, repository: &Repository, backup: &Manifest) -> Result<()> {
    let listed = repository.store.list(work, &backup.id.directory())?;
    let listed: HashSet<String> = listed.into_iter().map(|file| file.name).collect();
    let mut files =
        (0..backup.parts.len()).flat_map(|part| [backup.rows_file(part), backup.chunks_file(part)]);
    match files.find(|file| !listed.contains(file)) {
        Some(file) => Err(Error::Missing { file: repository.store.show(&file) }),
        None => Ok(()),
    }
}

/// The chunks of the parent, if there is one, part after part.
struct Parent<'b> {
    work: &'b Work,
    repository: &'b Repository,
    backup: Option<&'b Manifest>,
    next_part: usize,
    chunks: VecDeque<Chunk>,
}

impl<'b> Parent<'b> {
    fn new(work: &'b Work, repository: &'b Repository, backup: Option<&'b Manifest>) -> Parent<'b> {
        Parent { work, repository, backup, next_part: 0, chunks: VecDeque::new() }
    }

    /// Passes over the chunks that begin before a key.
    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.next_part = self.backup.map_or(0, |backup| backup.part_of(key));
        while self.next_if(|chunk| &chunk.first[..] < key)?.is_some() {}
        Ok(())
    }

    fn next_if(&mut self, is_wanted: impl FnOnce(&mut Chunk) -> bool) -> Result<Option<Chunk>> {
        if self.chunks.is_empty()
            && let Some(backup) = self.backup.filter(|backup| self.next_part < backup.parts.len())
        {
            self.chunks = Chunk::of_part(self.work, self.repository, backup, self.next_part)?.into();
            self.next_part += 1;
        }
        Ok(self.chunks.pop_front_if(is_wanted))
    }
}

/// Today's rows beside the parent's chunks.
struct Comparison<'b> {
    parent: Parent<'b>,
    since: Ts,
    parts: Parts<'b>,
    /// The parent's chunk in which the rows lie, until it is decided how they are written.
    undecided: Option<Chunk>,
    rows: KvBlock,
    all_keys: KeySum,
    old_keys: KeySum,
    /// Chunks whose rows are not added.
    skipped: SpanSet,
}

impl<'b> Comparison<'b> {
    fn new(mut parent: Parent<'b>, mut parts: Parts<'b>, first: &[u8]) -> Result<Comparison<'b>> {
        parent.seek(first)?;
        let (since, undecided) = (
            parent.backup.map_or(Ts::ZERO, |backup| backup.ts),
            parent.next_if(|chunk| chunk.first == first)?,
        );
        if undecided.is_none() {
            parts.switch_chunk(first, true)?;
        }
        let (all_keys, old_keys, skipped) = Default::default();
        Ok(Comparison { parent, since, parts, undecided, rows: KvBlock::new(), all_keys, old_keys, skipped })
    }

    /// Decides what need not be read of `spans`.
    fn skip(&mut self, work: &Work, source: &BackupSource<'_>, spans: &SpanSet) -> Result<&SpanSet> {
        // The keys before the first chunk that begins in this share are written whole.
        let first = self.undecided.as_ref().or(self.parent.chunks.front());
        let compared = SpanSet::from_iter(first.map(|chunk| Span { lo: chunk.first.clone(), hi: vec![] }));
        let mut skipped = vec![];
        for span in source.unchanged.intersection(&compared).intersection(spans).iter() {
            work.check()?;
            skipped.extend(source.export.has_rows(span)?.then(|| span.clone()));
        }
        self.skipped = skipped.into_iter().collect();
        Ok(&self.skipped)
    }

    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let (user, ts) = mvcc::split(key)?;
        self.leave_chunks(|next| &next.first[..] <= user)?;
        if self.undecided.is_none() {
            return self.parts.add(user, (key, value), true);
        }
        self.rows.push(key, value);
        self.all_keys.add(user);
        if ts <= self.since {
            self.old_keys.add(user);
        }
        if self.rows.bytes() >= MAX_UNDECIDED { self.decide(|_| true) } else { Ok(()) }
    }

    fn finish(mut self, keys: &Span) -> Result<Vec<Part>> {
        self.leave_chunks(|next| keys.contains(&next.first))?;
        self.end_chunk()?;
        self.parts.finish()
    }

    fn leave_chunks(&mut self, has_begun: impl Fn(&Chunk) -> bool) -> Result<()> {
        while let Some(next) = self.parent.next_if(|next| has_begun(next))? {
            self.end_chunk()?;
            self.undecided = Some(next);
        }
        Ok(())
    }

    fn end_chunk(&mut self) -> Result<()> {
        if let Some(chunk) = self.undecided.take_if(|chunk| self.skipped.contains(&chunk.first)) {
            return self.parts.keep(&chunk);
        }
        let today = [self.all_keys, self.old_keys];
        self.decide(|chunk| !today.contains(&chunk.keys))
    }

    fn decide(&mut self, is_whole: impl FnOnce(&Chunk) -> bool) -> Result<()> {
        let Some(chunk) = self.undecided.take() else { return Ok(()) };
        self.parts.switch_chunk(&chunk.first, is_whole(&chunk))?;
        for (key, value) in self.rows.iter() {
            let (user, ts) = mvcc::split(key)?;
            self.parts.add(user, (key, value), ts > self.since)?;
        }
        self.rows.clear();
        (self.all_keys, self.old_keys) = Default::default();
        Ok(())
    }
}
