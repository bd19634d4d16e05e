//! Keeps the store's indexes equal to those of the catalog. It reads the catalog from the engine, as a follower has no other.

use super::files::{SegmentFiles, SegmentName};
use super::index::{Index, IndexId};
use super::rows::{BLOCK_KEYS, Definition, Version};
use super::segment::Segment;
use super::store::{VectorStore, VectorStoreOptions, definition_of};
use sql_catalog::catalog::migrate::IndexFormat;
use sql_catalog::catalog::store::{has_catalog, stored_catalogs};
use sql_catalog::catalog::{Descriptor, IndexKind};
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use txn::SpanSet;

/// An index whose transaction has not committed after this time is dropped. A later commit has it built again.
const UNCOMMITTED_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Discovery {
    /// The segments that the last process has left, until the catalog has been read.
    on_disk: BTreeSet<SegmentName>,
}

impl Discovery {
    pub(super) fn new(VectorStoreOptions { vfs, directory, .. }: &VectorStoreOptions) -> Result<Discovery> {
        let files = if vfs.exists(directory)? { vfs.list(directory)? } else { vec![] };
        Ok(Discovery { on_disk: files.iter().filter_map(|file| SegmentName::parse(file)).collect() })
    }

    pub(super) fn next_serial(&self) -> u64 {
        self.on_disk.iter().map(|name| name.serial.saturating_add(1)).max().unwrap_or(0)
    }

    pub(super) fn run(&mut self, store: &VectorStore) -> Result<()> {
        let writes = store.catalog_watch.oldest(usize::MAX);
        // The catalog is missing for a while when a Raft snapshot replaces it.
        if let Some(&(last, _)) = writes.last()
            && has_catalog(&store.snapshot())?
        {
            let written = SpanSet::from_iter(writes.into_iter().map(|(_, written)| written.into_span()));
            let has_indexes = !self.on_disk.is_empty() || !store.indexes.read().is_empty();
            if has_indexes || has_marker(store, &written)? {
                self.adopt(store, definitions(store)?);
            }
            store.catalog_watch.forget(last, None);
        }
        drop_indexes(store, |index| {
            index.uncommitted_since.lock().is_some_and(|since| since.elapsed() > UNCOMMITTED_TIMEOUT)
        });
        Ok(())
    }

    fn adopt(&mut self, store: &VectorStore, definitions: BTreeMap<IndexId, Arc<Definition>>) {
        drop_indexes(store, |index| {
            index.uncommitted_since.lock().is_none() && !definitions.contains_key(&index.id)
        });
        let index_of = |(id, definition): (&IndexId, &Arc<Definition>)| {
            (*id, store.indexes.read().get(id).cloned().unwrap_or_else(|| Index::new(definition.clone())))
        };
        let indexes = BTreeMap::from_iter(definitions.iter().map(index_of));
        // A later segment replaces those that it overlaps, and the files of unknown indexes are removed.
        for name in std::mem::take(&mut self.on_disk) {
            let files = SegmentFiles::new(&store.options.vfs, &store.options.directory, name);
            let (Some(index), stem) = (indexes.get(&name.index), files.stem().to_owned()) else { continue };
            match Segment::open(store, files, None) {
                Ok(segment) => index.install(vec![segment]),
                Err(error) => store.report_damage(&stem, &error),
            }
        }
        for (found, definition) in indexes.into_values().zip(definitions.into_values()) {
            let index = store.insert(found);
            *index.definition.write() = definition;
            *index.uncommitted_since.lock() = None;
        }
    }
}

/// Whether a written descriptor is that of an index with segments. Until one is, the catalog is not decoded.
fn has_marker(store: &VectorStore, written: &SpanSet) -> Result<bool> {
    for mut span in written.iter().cloned() {
        while span.lo < span.hi {
            let versions = Version::read_block(&store.snapshot(), &mut span, BLOCK_KEYS)?;
            let mut texts = versions.iter().filter_map(|version| str::from_utf8(version.row.as_ref()?).ok());
            if texts.any(|text| text.contains(IndexFormat::SEGMENTS_MARKER)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn definitions(store: &VectorStore) -> Result<BTreeMap<IndexId, Arc<Definition>>> {
    let mut all = BTreeMap::new();
    for catalog in stored_catalogs(&store.snapshot())? {
        for object in catalog.objects() {
            if let Descriptor::Index(index) = &**object
                && index.kind() == IndexKind::Segments
            {
                match definition_of(&catalog, index.oid) {
                    Ok(found) => all.extend(found.map(|it| (IndexId::of(&it.codec, &it.index), it))),
                    Err(error) => {
                        tracing::warn!(%error, index = index.name, "a vector index gets no segments")
                    }
                }
            }
        }
    }
    Ok(all)
}

fn drop_indexes(store: &VectorStore, is_gone: impl Fn(&Index) -> bool) {
    for index in store.all().iter().filter(|index| is_gone(index)) {
        store.indexes.write().remove(&index.id);
        index.set_dropped();
    }
}
