//! The keys of a hashed subquery, as in `NOT IN`. When the pool refuses their memory, they are sorted by their hashes into a temporary
//! file, and a lookup reads one page of it.
//!
//! In a page, each key follows its length, which is a native `usize`. Keys with the same hash are in the same page.

use crate::size::BATCH_BYTES;
use crate::sort::Sorter;
use datafusion::arrow::array::{AsArray, BinaryViewArray, RecordBatch, UInt64Array};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::common::Result as DfResult;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::Column;
use futures::TryStreamExt;
use rustc_hash::{FxBuildHasher, FxHashSet};
use sql_runtime::resources::error::from_df;
use sql_runtime::resources::{Extent, PageFile};
use sql_types::Result;
use std::hash::BuildHasher;
use std::sync::Arc;

/// A key takes about this much beside its bytes, in a hash table that has just grown.
const ENTRY_BYTES: usize = 80;
const PAGE_BYTES: usize = 4 << 10;

pub(super) enum KeySet {
    Memory {
        keys: FxHashSet<Vec<u8>>,
        _memory: Option<MemoryReservation>,
    },
    /// Each page has the hash of its last key.
    File {
        file: PageFile,
        pages: Vec<(u64, Extent)>,
    },
}

impl KeySet {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, KeySet::Memory { keys, .. } if keys.is_empty())
    }

    pub(super) fn contains(&self, key: &[u8]) -> Result<bool> {
        match self {
            KeySet::Memory { keys, .. } => Ok(keys.contains(key)),
            KeySet::File { file, pages } => {
                let hash = hash_of(key);
                let page = pages.get(pages.partition_point(|(last, _)| *last < hash));
                page.map_or(Ok(false), |(_, extent)| Ok(has_key(&file.read(*extent)?, key)))
            }
        }
    }
}

fn hash_of(key: &[u8]) -> u64 {
    FxBuildHasher.hash_one(key)
}

fn has_key(mut page: &[u8], key: &[u8]) -> bool {
    while let Some((length, rest)) = page.split_first_chunk()
        && let Some((first, rest)) = rest.split_at_checked(usize::from_ne_bytes(*length))
    {
        if first == key {
            return true;
        }
        page = rest;
    }
    false
}

#[derive(Default)]
pub(super) struct KeySetBuilder {
    /// The sorter does not have these yet.
    keys: FxHashSet<Vec<u8>>,
    bytes: usize,
    memory: Option<MemoryReservation>,
    sorter: Option<Box<Sorter>>,
}

impl KeySetBuilder {
    pub(super) fn insert(&mut self, key: Vec<u8>) {
        let bytes = key.capacity() + ENTRY_BYTES;
        if self.keys.insert(key) {
            self.bytes += bytes;
        }
    }

    /// Must be called between batches of keys.
    pub(super) async fn reserve_or_spill(&mut self, context: &TaskContext) -> Result<()> {
        let register =
            || MemoryConsumer::new("subquery").with_can_spill(true).register(context.memory_pool());
        let fits = self.bytes <= BATCH_BYTES
            || (self.sorter.is_none()
                && self.memory.get_or_insert_with(register).try_resize(self.bytes).is_ok());
        if fits {
            return Ok(());
        }
        (self.bytes, self.memory) = (0, None);
        let sorter = self.sorter.get_or_insert_with(|| {
            let by_hash = PhysicalSortExpr::new_default(Arc::new(Column::new("hash", 0)));
            Box::new(Sorter::new(schema(), [by_hash].into(), &Default::default(), context))
        });
        Box::pin(push_keys(sorter, std::mem::take(&mut self.keys))).await.map_err(from_df)
    }

    pub(super) async fn finish(self, context: &TaskContext) -> Result<KeySet> {
        let Some(mut sorter) = self.sorter else {
            return Ok(KeySet::Memory { keys: self.keys, _memory: self.memory });
        };
        Box::pin(push_keys(&mut sorter, self.keys)).await.map_err(from_df)?;
        Box::pin(write_pages(*sorter, context)).await
    }
}

fn schema() -> SchemaRef {
    let fields =
        vec![Field::new("hash", DataType::UInt64, false), Field::new("key", DataType::BinaryView, false)];
    Arc::new(Schema::new(fields))
}

async fn push_keys(sorter: &mut Sorter, keys: FxHashSet<Vec<u8>>) -> DfResult<()> {
    let (mut keys, mut batch, mut bytes) = (keys.into_iter(), Vec::<Vec<u8>>::new(), 0);
    while let Some(key) = keys.next() {
        bytes += key.len() + ENTRY_BYTES;
        batch.push(key);
        if bytes >= BATCH_BYTES || keys.len() == 0 {
            let hashes = UInt64Array::from_iter_values(batch.iter().map(|key| hash_of(key)));
            let values = BinaryViewArray::from_iter_values(batch.drain(..));
            sorter.push(RecordBatch::try_new(schema(), vec![Arc::new(hashes), Arc::new(values)])?).await?;
            bytes = 0;
        }
    }
    Ok(())
}

async fn write_pages(sorter: Sorter, context: &TaskContext) -> Result<KeySet> {
    let mut sorted = sorter.finish().await.map_err(from_df)?;
    let file = PageFile::create(&context.runtime_env().disk_manager)?;
    let (mut pages, mut page, mut last) = (vec![], Vec::<u8>::new(), 0);
    while let Some(batch) = sorted.try_next().await.map_err(from_df)? {
        let (hashes, keys) = (batch.column(0).as_primitive::<UInt64Type>(), batch.column(1).as_binary_view());
        for (hash, key) in hashes.values().iter().zip(keys.iter().flatten()) {
            if *hash != last && page.len() >= PAGE_BYTES {
                pages.push((last, file.append(&page)?));
                page.clear();
            }
            if *hash != last || !has_key(&page, key) {
                page.extend(key.len().to_ne_bytes());
                page.extend_from_slice(key);
            }
            last = *hash;
        }
    }
    pages.push((last, file.append(&page)?));
    Ok(KeySet::File { file, pages })
}
