//! Tracks the last key of each index of a temporary table. Rows mostly arrive in key order, and a key after the last one needs
//! no uniqueness lookup.
//!
//! An end says: no key behind it has a version in the engine, or anywhere else. Why it holds:
//! 1. It was read from the engine when there was no large transaction, whose writes lie elsewhere (`TxnDb::is_new`).
//! 2. A version that was applied before that snapshot is in it. A later one meets `note`: it raises an end that is
//!    known, and what is being read does not count (`Known::noted`).
//! 3. `note` comes before its commit leaves the in-flight map: whoever has waited for a commit of a key finds the key
//!    before the end.
//! 4. What comes by another way than a batch's versions is announced (`forget`), large transactions when they commit.
//!
//! Removing versions can leave the recorded end too high, which is safe.

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use storage::engine::Span;

use txn_keys as key;

#[derive(Default)]
pub struct Ends(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// By index.
    ends: FxHashMap<Vec<u8>, Vec<u8>>,
    /// Changes with every version of such a table, and whenever ends are forgotten.
    noted: u64,
}

/// The generation before the engine was read.
#[derive(Clone, Copy, Debug)]
pub struct Generation(u64);

impl Ends {
    /// Whether a key lies behind the end of its index; `None`: the end is not known.
    pub fn is_behind(&self, key: &[u8]) -> Option<bool> {
        self.0.lock().ends.get(key::index_prefix(key)).map(|end| key > &end[..])
    }

    pub fn now(&self) -> Generation {
        Generation(self.0.lock().noted)
    }

    /// The engine was read after `since`: the last key of the index was `end`.
    pub fn learn(&self, since: Generation, index: &[u8], end: &[u8]) {
        let mut known = self.0.lock();
        if known.noted == since.0 {
            known.ends.insert(index.to_vec(), end.to_vec());
        }
    }

    /// A version of `key` has been applied; the caller has the engine's change behind it.
    pub fn note(&self, key: &[u8]) {
        let mut known = self.0.lock();
        known.noted += 1;
        if let Some(end) = known.ends.get_mut(key::index_prefix(key))
            && key > &end[..]
        {
            end.clear();
            end.extend_from_slice(key);
        }
    }

    /// Anything may have come in these spans.
    pub fn forget(&self, spans: &[Span]) {
        let mut known = self.0.lock();
        known.noted += 1;
        known.ends.retain(|index, _| {
            let whole = Span { lo: index.clone(), hi: key::prefix_end(index) };
            let apart = |span: &Span| {
                (!span.hi.is_empty() && span.hi <= whole.lo) || (!whole.hi.is_empty() && whole.hi <= span.lo)
            };
            spans.iter().all(apart)
        });
    }
}
