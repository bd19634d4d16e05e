//! The segments of a plan, sorted into a few runs on the local disk, with the newest version of each key.

use std::path::Path;
use std::sync::Arc;

use storage::engine::Span;
use storage::kvf::{KvfCursor, KvfReader, KvfWriter};
use storage::mvcc;
use storage::vfs::{VfsFile, unnamed_file};
use txn::KvBlock;

use super::merge::{Layer, Overlay, user};
use crate::archive::read::{Changes, read};
use crate::{Repository, Result, Work};

/// Bytes that are sorted in memory.
const RUN_BYTES: usize = 64 << 20;
/// So many runs of one size become one: each takes an open file.
const MERGED_AT: usize = 32;

/// See the module documentation. Their files have no names: they go with the process, however it ends.
#[derive(Default)]
pub(super) struct Runs {
    /// By how often they have been merged.
    levels: Vec<Vec<Arc<KvfReader>>>,
}

struct RunReader {
    cursor: KvfCursor<Arc<KvfReader>>,
    /// Until it has been sought.
    first: Option<Vec<u8>>,
}

impl Runs {
    /// `note` sees every version that counts.
    pub(super) fn gather(
        work: &Work,
        repository: &Repository,
        changes: &[Changes],
        scratch: &Path,
        mut note: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<Runs> {
        let (mut runs, mut versions) = (Runs::default(), KvBlock::new());
        read(work, repository, changes, |Changes { from, to, .. }, file| {
            let file = file?;
            let mut cursor = file.cursor();
            while cursor.advance()? {
                let (_, ts) = mvcc::split(cursor.key())?;
                if *from < ts && ts <= *to {
                    note(cursor.key(), cursor.value())?;
                    versions.push(cursor.key(), cursor.value());
                }
                if versions.bytes() >= RUN_BYTES {
                    runs.add(work, &mut versions, scratch)?;
                }
            }
            Ok(())
        })?;
        if !versions.is_empty() {
            runs.add(work, &mut versions, scratch)?;
        }
        Ok(runs)
    }

    /// From about the beginning of a span on.
    pub(super) fn read(&self, span: &Span) -> Option<Box<dyn Layer>> {
        merged(self.levels.iter().flatten().cloned(), &span.lo)
    }

    fn add(&mut self, work: &Work, versions: &mut KvBlock, scratch: &Path) -> Result<()> {
        let mut sorted: Vec<_> = versions.iter().collect();
        sorted.sort_unstable_by_key(|(key, _)| *key);
        sorted.dedup_by_key(|(key, _)| user(key));
        let mut run =
            write(scratch, |file| Ok(sorted.iter().try_for_each(|(key, value)| file.add(key, value))?))?;
        versions.clear();
        for level in &mut self.levels {
            if level.len() + 1 < MERGED_AT {
                level.push(run);
                return Ok(());
            }
            let mut all = merged(level.drain(..).chain([run]), &[]).expect("there is a run");
            run = write(scratch, |file| {
                while all.advance(work)? {
                    work.check()?;
                    file.add(all.key(), all.value())?;
                }
                Ok(())
            })?;
        }
        self.levels.push(vec![run]);
        Ok(())
    }
}

fn merged(runs: impl Iterator<Item = Arc<KvfReader>>, first: &[u8]) -> Option<Box<dyn Layer>> {
    let reader = |run| Box::new(RunReader { cursor: KvfCursor::new(run), first: Some(first.to_vec()) }) as _;
    Overlay::of_all(runs.map(reader).collect())
}

fn write(scratch: &Path, fill: impl FnOnce(&mut KvfWriter) -> Result<()>) -> Result<Arc<KvfReader>> {
    let path = scratch.join(format!("changes-{:016x}", rand::random::<u64>()));
    let file: Arc<dyn VfsFile> = unnamed_file(&path)?.into();
    let mut writer = KvfWriter::over(file.clone(), &path);
    fill(&mut writer)?;
    writer.finish()?;
    Ok(Arc::new(KvfReader::over(file, &path)?))
}

impl Layer for RunReader {
    fn advance(&mut self, _: &Work) -> Result<bool> {
        match self.first.take() {
            Some(first) => Ok(self.cursor.seek_ge(&first)?),
            None => Ok(self.cursor.advance()?),
        }
    }

    fn key(&self) -> &[u8] {
        self.cursor.key()
    }

    fn value(&self) -> &[u8] {
        self.cursor.value()
    }
}
