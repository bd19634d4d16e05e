//! The keys of a table's rows, grouped by the values of the columns that vector searches filter by. With them a search skips the
//! candidates that fail its filter without fetching them, though the columns have no index.
//!
//! Groups show the table at one timestamp, and say nothing of rows that have changed since. They are built when searches have
//! wasted as much on rejected rows as the scan costs, and again by the same rule. So they at most double the work.

use super::HeldBytes;
use parking_lot::Mutex;
use sql_plan::table::TableCodec;
use sql_types::types::Datum;
use std::sync::{Arc, Weak};
use storage::Ts;
use txn::Key;

/// The cache knows at most so many sets of columns.
const MAX_ENTRIES: usize = 256;

pub struct KeyGroups {
    pub ts: Ts,
    /// Each combination of values, with the keys of its rows.
    pub groups: Vec<(Vec<Datum>, Vec<Key>)>,
    pub bytes: usize,
    pub held: HeldBytes,
}

pub struct KeyGroupCache {
    pub max_bytes: usize,
    /// The last one was used most recently.
    entries: Mutex<Vec<Entry>>,
}

struct Entry {
    codec: Weak<TableCodec>,
    columns: Vec<usize>,
    groups: Option<Arc<KeyGroups>>,
    /// The cost that newer groups would have saved.
    wasted: f64,
}

impl KeyGroupCache {
    pub(super) fn new(max_bytes: usize) -> KeyGroupCache {
        KeyGroupCache { max_bytes, entries: Mutex::default() }
    }

    pub fn get(&self, codec: &Arc<TableCodec>, columns: &[usize]) -> Option<Arc<KeyGroups>> {
        self.with(codec, columns, |entry| entry.groups.clone())
    }

    /// Adds to the wasted work, and returns whether the caller is to build the groups now, at `build_cost`.
    pub fn charge(&self, codec: &Arc<TableCodec>, columns: &[usize], wasted: f64, build_cost: f64) -> bool {
        self.with(codec, columns, |entry| {
            let is_due = entry.wasted + wasted >= build_cost;
            entry.wasted = if is_due { 0.0 } else { entry.wasted + wasted };
            is_due
        })
    }

    /// `None`: the groups are too large, and are not tried again while their entry lasts.
    pub fn put(&self, codec: &Arc<TableCodec>, columns: &[usize], groups: Option<Arc<KeyGroups>>) {
        self.with(codec, columns, |entry| {
            entry.wasted = if groups.is_some() { 0.0 } else { f64::NEG_INFINITY };
            entry.groups = groups;
        });
        let mut bytes = 0;
        for entry in self.entries.lock().iter_mut().rev() {
            bytes += entry.groups.as_ref().map_or(0, |groups| groups.bytes);
            if bytes > self.max_bytes {
                entry.groups = None;
            }
        }
    }

    fn with<R>(&self, codec: &Arc<TableCodec>, columns: &[usize], work: impl FnOnce(&mut Entry) -> R) -> R {
        let (mut entries, codec) = (self.entries.lock(), Arc::downgrade(codec));
        entries.retain(|entry| entry.codec.strong_count() > 0);
        let mut entry =
            match entries.iter().rposition(|entry| entry.codec.ptr_eq(&codec) && entry.columns == columns) {
                Some(at) => entries.remove(at),
                None => Entry { codec, columns: columns.to_vec(), groups: None, wasted: 0.0 },
            };
        let result = work(&mut entry);
        if entries.len() == MAX_ENTRIES {
            entries.remove(0);
        }
        entries.push(entry);
        result
    }
}
