//! Up to which timestamp this node's replica is complete, by index and range, for the ranges that other nodes lead.
//!
//! An entry says that every commit of the index up to its timestamp is decided, and applied here. That stays true whoever leads
//! the range later. It says nothing about another version of the range, which may have other keys.

use cluster::Descriptor;
use cluster::proto::txn::{Applied, ClosedIndex};
use parking_lot::RwLock;
use rustc_hash::FxHashMap;
use storage::Ts;
use storage::engine::RangeId;

/// Beyond so many indexes all are forgotten, which costs each reader a round trip.
const MAX_INDEXES: usize = 16_384;

/// The prefix that stands for all indexes.
pub(super) const ALL_INDEXES: &[u8] = &[];

/// The version of each range's spans, and the closed timestamp.
type ByRange = FxHashMap<RangeId, (u64, Ts)>;

#[derive(Default)]
pub(super) struct ClosedIndexes(RwLock<FxHashMap<Vec<u8>, ByRange>>);

impl ClosedIndexes {
    pub(super) fn covers(&self, prefix: &[u8], range: &Descriptor, ts: Ts) -> bool {
        let indexes = self.0.read();
        let entries = [prefix, ALL_INDEXES].into_iter().filter_map(|of| indexes.get(of)?.get(&range.range));
        entries.copied().any(|(version, closed)| version == range.version && ts <= closed)
    }

    /// The replica holds what `index` names.
    pub(super) fn add(&self, index: &ClosedIndex, ts: Ts) {
        let mut indexes = self.0.write();
        if indexes.len() >= MAX_INDEXES {
            indexes.clear();
        }
        let by_range = indexes.entry(index.prefix.to_vec()).or_default();
        for Applied { range, version, .. } in &index.ranges {
            let known = by_range.entry(RangeId(*range)).or_insert((*version, ts));
            if *known < (*version, ts) {
                *known = (*version, ts);
            }
        }
    }
}
