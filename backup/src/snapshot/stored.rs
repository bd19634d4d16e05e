//! One backup as a layer: its parts are fetched as the scan reaches them.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::engine::Span;
use storage::kvf::{KvfCursor, KvfReader};

use super::merge::{Layer, user};
use crate::take::chunk::Chunk;
use crate::{Manifest, Repository, Result, Work};

/// A backup, and what was fetched last of it: scans of small tables meet the same part.
pub(super) struct Stored {
    repository: Arc<Repository>,
    manifest: Manifest,
    rows: Mutex<Option<(usize, Arc<KvfReader>)>>,
    chunks: Mutex<Option<(usize, Arc<Vec<Chunk>>)>>,
}

struct BackupReader {
    backup: Arc<Stored>,
    span: Span,
    next_part: usize,
    cursor: Option<KvfCursor<Arc<KvfReader>>>,
    /// Whether the chunk that was queried last is whole, and where it ends; empty: nowhere.
    chunk: Option<(bool, Vec<u8>)>,
}

impl Stored {
    pub(super) fn new(repository: Arc<Repository>, manifest: Manifest) -> Arc<Stored> {
        Arc::new(Stored { repository, manifest, rows: Mutex::default(), chunks: Mutex::default() })
    }

    /// From about the beginning of a span to about its end.
    pub(super) fn read(self: &Arc<Self>, span: &Span) -> Box<dyn Layer> {
        let next_part = self.manifest.part_of(&span.lo);
        Box::new(BackupReader {
            backup: self.clone(),
            span: span.clone(),
            next_part,
            cursor: None,
            chunk: None,
        })
    }

    /// Reads the parts that hold some of these spans, to find damage.
    pub(super) fn check(&self, work: &Work, spans: &[Span]) -> Result<()> {
        let parts = &self.manifest.parts;
        let end = |span: &Span| parts.partition_point(|part| span.hi.is_empty() || part.first.0 < span.hi);
        let wanted: BTreeSet<_> =
            spans.iter().flat_map(|span| self.manifest.part_of(&span.lo)..end(span)).collect();
        for part in wanted {
            self.rows(work, part)?;
            if self.manifest.parent.is_some() {
                self.chunk(work, &parts[part].first.0)?;
            }
        }
        Ok(())
    }

    fn rows(&self, work: &Work, part: usize) -> Result<Arc<KvfReader>> {
        let name = self.manifest.rows_file(part);
        cached(&self.rows, part, || self.repository.sorted(&name, self.repository.get(work, &name)?))
    }

    /// Whether the chunk of a key is whole, and where it ends.
    fn chunk(&self, work: &Work, key: &[u8]) -> Result<(bool, Vec<u8>)> {
        let part = self.manifest.part_of(key);
        let chunks =
            cached(&self.chunks, part, || Chunk::of_part(work, &self.repository, &self.manifest, part))?;
        let (before, behind) = chunks.split_at(chunks.partition_point(|chunk| &chunk.first[..] <= key));
        let next_part = self.manifest.parts.get(part + 1).map(|part| &part.first.0);
        let end = behind.first().map(|chunk| &chunk.first).or(next_part).cloned().unwrap_or_default();
        Ok((before.last().is_some_and(|chunk| chunk.is_whole), end))
    }
}

fn cached<T>(
    last: &Mutex<Option<(usize, Arc<T>)>>,
    part: usize,
    fetch: impl FnOnce() -> Result<T>,
) -> Result<Arc<T>> {
    let mut last = last.lock();
    match last.take_if(|(number, _)| *number == part) {
        Some(known) => Ok(last.insert(known).1.clone()),
        None => Ok(last.insert((part, Arc::new(fetch()?))).1.clone()),
    }
}

impl BackupReader {
    fn cursor(&self) -> &KvfCursor<Arc<KvfReader>> {
        self.cursor.as_ref().expect("the cursor is positioned at a version")
    }

    fn is_within(&self, key: &[u8]) -> bool {
        self.span.hi.is_empty() || key < &self.span.hi[..]
    }
}

impl Layer for BackupReader {
    fn advance(&mut self, work: &Work) -> Result<bool> {
        let mut found = self.cursor.as_mut().map_or(Ok(false), KvfCursor::advance)?;
        while !found {
            let part = self.backup.manifest.parts.get(self.next_part);
            if !part.is_some_and(|part| self.is_within(&part.first.0)) {
                return Ok(false);
            }
            let cursor = self.cursor.insert(KvfCursor::new(self.backup.rows(work, self.next_part)?));
            found = cursor.seek_ge(&self.span.lo)?;
            self.next_part += 1;
        }
        Ok(self.is_within(user(self.key())))
    }

    fn key(&self) -> &[u8] {
        self.cursor().key()
    }

    fn value(&self) -> &[u8] {
        self.cursor().value()
    }

    fn voids(&mut self, work: &Work, user: &[u8]) -> Result<bool> {
        match &self.chunk {
            Some((is_whole, end)) if end.is_empty() || user < &end[..] => Ok(*is_whole),
            _ => Ok(self.chunk.insert(self.backup.chunk(work, user)?).0),
        }
    }
}
