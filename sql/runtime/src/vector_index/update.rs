//! Moves writes from a segment's watch into its delta.
//!
//! A write leaves the watch only after the delta has it. A written span, such as a loaded file or everything after a restart,
//! is compared with the segment's fingerprints, so that only the rows that differ are encoded.

use super::ann_error;
use super::rows::{BLOCK_KEYS, Definition, Indexed, Version};
use super::segment::Segment;
use super::store::VectorStore;
use sql_ann::{Lists, Workers};
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use storage::engine::Span;
use storage::engine::hybrid::Written;

/// So many written keys are encoded in one step.
const STEP_KEYS: usize = 128;

pub(super) struct Update<'u> {
    pub(super) store: &'u VectorStore,
    pub(super) definition: &'u Definition,
    pub(super) segment: &'u Segment,
}

impl Update<'_> {
    /// Deals with the oldest writes. Returns whether another step is worthwhile at once.
    pub(super) fn step(&self) -> Result<bool> {
        let watch = &self.segment.watch;
        if watch.is_empty() || self.segment.is_damaged() || self.segment.is_delta_full(self.store) {
            return Ok(false);
        }
        let writes = watch.oldest(STEP_KEYS);
        let (is_full_step, mut keys, mut last, mut rest) =
            (writes.len() == STEP_KEYS, BTreeSet::new(), None, None);
        for (number, written) in writes {
            last = Some(number);
            match written {
                Written::Key(key) => keys.insert(key),
                Written::Span(span) => {
                    rest = Some(span);
                    break;
                }
            };
        }
        let Some(last) = last else { return Ok(false) };
        self.append(&self.read(keys)?)?;
        if let Some(span) = &mut rest {
            self.append(&self.evaluate(self.compare(span)?)?)?;
        }
        let has_more = is_full_step || rest.is_some();
        watch.forget(last, rest.filter(|rest| rest.lo < rest.hi));
        Ok(has_more)
    }

    /// Encodes the unreadable rows that have become readable.
    pub(super) fn retry_unreadable(&self) -> Result<()> {
        let keys = Vec::from_iter(self.segment.delta.read().unreadable.iter().cloned());
        for keys in keys.chunks(STEP_KEYS) {
            let mut changes = self.read(keys.iter().map(|key| key.to_vec()))?;
            changes.retain(|(_, indexed)| !matches!(indexed, Indexed::Unreadable(_)));
            self.append(&changes)?;
        }
        Ok(())
    }

    fn read(&self, keys: impl IntoIterator<Item = Vec<u8>>) -> Result<Vec<(Version, Indexed)>> {
        let snapshot = self.store.snapshot();
        self.evaluate(keys.into_iter().map(|key| Version::read(&snapshot, key)).collect::<Result<_>>()?)
    }

    fn evaluate(&self, versions: Vec<Version>) -> Result<Vec<(Version, Indexed)>> {
        let indexed = self.definition.evaluate(&self.store.options.node, &versions)?;
        Ok(versions.into_iter().zip(indexed).collect())
    }

    /// Returns the versions at the start of a span that the segment does not have, and leaves the rest in `span`.
    fn compare(&self, span: &mut Span) -> Result<Vec<Version>> {
        let lo = span.lo.clone();
        let mut versions = Version::read_block(&self.store.snapshot(), span, self.definition.block_keys())?;
        let (mut compared, mut known) = (Span { lo, hi: span.lo.clone() }, BTreeMap::new());
        let visited = self.segment.files.visit_keys(&compared, |key, fingerprint| {
            if known.len() == 2 * BLOCK_KEYS {
                return ControlFlow::Break(());
            }
            known.insert(key.to_vec(), fingerprint);
            ControlFlow::Continue(())
        });
        if let Some(end) = visited.inspect_err(|error| self.segment.set_damaged(self.store, error))? {
            span.lo.clone_from(&end);
            compared.hi = end;
        }
        known.extend(self.segment.delta.read().fingerprints(&compared));
        versions.retain(|it| it.key < compared.hi && known.remove(&it.key) != Some(it.fingerprint()));
        let vanished = known.into_iter().filter(|(_, fingerprint)| fingerprint.row_hash.is_some());
        versions.extend(vanished.map(|(key, _)| Version::absent(key)));
        Ok(versions)
    }

    /// Encodes into a copy of the lists, so that searches do not wait for it.
    fn append(&self, changes: &[(Version, Indexed)]) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        let (current, first) = {
            let delta = self.segment.delta.read();
            (delta.lists.clone(), delta.changes() as u64)
        };
        let rows =
            changes.iter().zip(first..).filter_map(|((it, indexed), tag)| indexed.as_row(&it.key, tag));
        let mut lists = Lists::clone(&current);
        lists.extend(&Vec::from_iter(rows), Workers::INLINE).map_err(ann_error)?;
        self.segment.delta.write().append(changes, lists);
        Ok(())
    }
}
