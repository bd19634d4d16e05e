//! Finds the chunks of a parent backup that have had no commit since, from the keys in the archive.
//!
//! The archive does not show that a dropped table or index has been erased. So each span lies within one index, and counts only
//! while it still has a row. A half erased index still has its record (`DroppedSpans`), which excludes it from a restore.

use std::collections::HashMap;

use cluster::SpanSet;
use storage::engine::Span;
use storage::key::split_table_prefix;
use storage::{Ts, mvcc};

use super::chunk::Chunk;
use crate::archive::read::{Changes, read};
use crate::{Contents, Manifest, Repository, Result, Work};

/// Memory for the bounds of the chunks. Beyond it, neighbouring chunks are taken together.
const MAX_BOUND_BYTES: usize = 8 << 20;
/// The system tables lie below this storage id. They are erased in parts, so they are always read.
const FIRST_USER_SID: u64 = 64;
/// A smaller archive is read even if the backups are smaller still.
const SMALL_ARCHIVE_BYTES: u64 = 1 << 20;

/// Empty if the history of the archive's `epoch` does not lead from the parent to `ts`, or if reading it costs more than it saves.
pub(crate) fn find(
    work: &Work,
    repository: &Repository,
    parent: &Manifest,
    epoch: Ts,
    ts: Ts,
) -> Result<SpanSet> {
    let contents = Contents::read(work, repository)?;
    let worth = SMALL_ARCHIVE_BYTES.max(contents.chain(parent)?.iter().map(Manifest::bytes).sum());
    let sizes: HashMap<&str, u64> =
        contents.archive.iter().map(|file| (&file.name[..], file.bytes)).collect();
    let is_worth = |files: &Vec<Changes>| {
        files.iter().filter_map(|changes| sizes.get(&changes.file.name()[..])).sum::<u64>() <= worth
    };
    let Some(files) = contents.changes_since(parent, epoch, ts).filter(is_worth) else {
        return Ok(SpanSet::default());
    };
    let bounds = bounds(work, repository, parent)?;
    // By the bound that ends a chunk.
    let (mut has_changed, mut pace) = (vec![false; bounds.len() + 1], super::Pace::new());
    read(work, repository, &files, |_, file| {
        let file = file?;
        let mut cursor = file.cursor();
        while cursor.advance()? {
            let (key, written) = mvcc::split(cursor.key())?;
            has_changed[bounds.partition_point(|bound| &bound[..] <= key)] |= written > parent.ts;
        }
        pace.rest();
        work.check()
    })?;
    let index = |key: &[u8]| {
        split_table_prefix(key).ok().map(|(index, _)| index).filter(|index| index.sid >= FIRST_USER_SID)
    };
    let unchanged = bounds.windows(2).zip(&has_changed[1..]).filter(|(_, has_changed)| !**has_changed);
    let spans = unchanged.map(|(ends, _)| Span { lo: ends[0].clone(), hi: ends[1].clone() });
    Ok(spans.filter(|span| index(&span.lo).is_some() && index(&span.lo) == index(&span.hi)).collect())
}

/// The first keys of the chunks, or of every second, fourth and so on.
fn bounds(work: &Work, repository: &Repository, backup: &Manifest) -> Result<Vec<Vec<u8>>> {
    let cost = |bound: &Vec<u8>| size_of::<Vec<u8>>() + bound.len();
    let (mut bounds, mut bytes, mut step, mut number) = (vec![], 0, 1, 0usize);
    for part in 0..backup.parts.len() {
        for Chunk { first, .. } in Chunk::of_part(work, repository, backup, part)? {
            if number.is_multiple_of(step) {
                bytes += cost(&first);
                bounds.push(first);
            }
            if bytes > MAX_BOUND_BYTES {
                bounds = bounds.into_iter().step_by(2).collect();
                (bytes, step) = (bounds.iter().map(cost).sum(), step.saturating_mul(2));
            }
            number += 1;
        }
    }
    Ok(bounds)
}
