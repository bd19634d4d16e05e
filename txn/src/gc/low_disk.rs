//! Frees space on a full disk by compacting the indexes that hold expired versions.
//!
//! `sweep` relies on counts of this leader's own commits, and the engine compacts only while writes arrive. So a follower, or a
//! node that has restarted, would keep its garbage for as long as that garbage fills the disk. This pass finds it by reading.

use storage::engine::{AnyEngine, Engine as _, Iter, ReadMode, SafePoint, Snapshot, Space, Span, btree_span};
use storage::key::{prefix_span, table_prefix};
use storage::mvcc;

use crate::{Result, TxnDb};

impl TxnDb {
    /// Compacts each index of the LSM tree that has much garbage, if the new files need at most `max_bytes`. Proposes nothing, so
    /// a follower may call it. Blocks, and reads at most `max_bytes` of each index besides its garbage.
    pub fn compact_within(&self, max_bytes: u64) -> Result<()> {
        let (engine, safe_point) = (self.backend.engine(), self.gc.lock().stored.clone());
        let mut remaining = Span { lo: table_prefix(0, 0), hi: btree_span().lo };
        while let Some(index) = first_index(engine, &remaining)? {
            // Other indexes' rows lie in the same files, and are written again too.
            let other_bytes = engine.compacted_with(&index)?.saturating_sub(engine.approx_bytes(&index)?);
            if let Some(max_live) = max_bytes.checked_sub(other_bytes)
                && let Some(garbage) = garbage_bytes(engine, &index, &safe_point, max_live)?
                && garbage > self.limits.gc_bytes as u64
            {
                engine.compact(&index)?;
            }
            remaining.lo = index.hi;
        }
        Ok(())
    }
}

fn first_index(engine: &AnyEngine, span: &Span) -> Result<Option<Span>> {
    let snapshot = engine.snapshot();
    let mut iter = snapshot.iter(Space::Data, span, ReadMode::Block)?;
    Ok(iter.seek_ge(&span.lo)?.then(|| prefix_span(txn_keys::index_prefix(iter.key()))))
}

/// The size of the versions that no reader can see; `None` if the others take more than `max_live` bytes.
fn garbage_bytes(
    engine: &AnyEngine,
    index: &Span,
    safe_point: &SafePoint,
    max_live: u64,
) -> Result<Option<u64>> {
    let snapshot = engine.snapshot();
    let mut iter = snapshot.iter(Space::Data, index, ReadMode::Block)?;
    // Versions come newest first. Those of `settled_key` that are still to come are garbage.
    let (mut live, mut garbage, mut settled_key) = (0, 0, vec![]);
    let mut valid = iter.seek_ge(&index.lo)?;
    while valid && live <= max_live {
        let (key, ts) = mvcc::split(iter.key())?;
        let bytes = (iter.key().len() + iter.value().len()) as u64;
        if settled_key == key {
            garbage += bytes;
        } else {
            live += bytes;
            if ts <= safe_point.ts && !safe_point.exempts(key) {
                key.clone_into(&mut settled_key);
            }
        }
        valid = iter.next()?;
    }
    Ok((live <= max_live).then_some(garbage))
}
