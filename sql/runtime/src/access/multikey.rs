//! Scans of a path index, where a row may have several entries.

use super::read::first_key;
use rustc_hash::FxHashSet;
use sql_plan::plan::PathScan;
use sql_plan::table::IndexCodec;
use sql_types::{Result, SqlError, SqlState};
use storage::engine::Span;
use txn::{KvBlock, ReadView};

/// Of the rows that one scan remembers, each with what its place in the set takes.
const MAX_BYTES: usize = 256 << 20;
const ROW_BYTES: usize = 40;

/// The keys of the rows that a scan has returned.
#[derive(Default)]
pub(super) struct SeenRows {
    rows: FxHashSet<Box<[u8]>>,
    bytes: usize,
}

/// The spans to read, and whether a row may be in them more than once.
pub(super) async fn spans(scan: &PathScan, index: &IndexCodec, view: &ReadView) -> Result<(Vec<Span>, bool)> {
    let mut is_multikey = vec![false; scan.paths()];
    if !scan.is_of_one_key() && first_key(view, index.markers(0..scan.paths())).await?.is_some() {
        for (place, is) in is_multikey.iter_mut().enumerate() {
            *is = scan.paths() == 1 || first_key(view, index.markers(place..place + 1)).await?.is_some();
        }
    }
    Ok((scan.spans(index, &is_multikey)?, is_multikey.contains(&true)))
}

impl SeenRows {
    /// The entries of the rows that come for the first time.
    pub(super) fn first_entries(&mut self, index: &IndexCodec, entries: &KvBlock) -> Result<KvBlock> {
        let mut first = KvBlock::default();
        for (key, value) in entries.iter() {
            let row = index.row_suffix(key, value)?;
            if !self.rows.contains(row) {
                self.rows.insert(row.into());
                self.bytes += row.len() + ROW_BYTES;
                first.push(key, value);
            }
        }
        if self.bytes > MAX_BYTES {
            let message = format!("a scan of the multikey index \"{}\" finds too many rows", index.name);
            return Err(SqlError::new(SqlState::OUT_OF_MEMORY, message).with_hint("Read them in pages."));
        }
        Ok(first)
    }
}
