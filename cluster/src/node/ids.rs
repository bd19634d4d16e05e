//! Id allocators: named counters in the meta group.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use storage::engine::{Engine as _, RangeId, WriteBatch};
use tokio::sync::Mutex;

use super::Leader;
use crate::keys::{self, META};
use crate::{Error, Result};

/// Serialises allocations: each reads what the one before has replicated.
#[derive(Default)]
pub(super) struct Allocators {
    allocation_lock: Mutex<()>,
    spare_range_ids: Mutex<Range<u64>>,
    /// Splits that have asked for an id and have not got one. A cancelled one only makes a block larger.
    waiting_splits: AtomicU64,
}

impl Allocators {
    /// Splits that wait together share one entry of the meta group, which every node has to apply.
    pub(super) async fn range_id(&self, node: &Leader) -> Result<RangeId> {
        self.waiting_splits.fetch_add(1, Relaxed);
        let mut spare = self.spare_range_ids.lock().await;
        let count = self.waiting_splits.fetch_sub(1, Relaxed);
        if spare.is_empty() {
            *spare = self.allocate(node, "range", keys::FIRST_DATA.0 + 1, count).await?;
        }
        Ok(RangeId(spare.next().expect("it has just been filled")))
    }

    pub(super) async fn allocate(
        &self,
        node: &Leader,
        name: &str,
        first: u64,
        count: u64,
    ) -> Result<Range<u64>> {
        let _guard = self.allocation_lock.lock().await;
        let key = keys::allocator(name);
        let stored = keys::get_u64(&node.engine().snapshot(), &key)?;
        let begin = stored.unwrap_or(first).max(first);
        let exhausted = Error::Storage(storage::Error::Malformed { what: "id allocator: no ids are left" });
        let end = begin.checked_add(count).ok_or(exhausted)?;
        let mut batch = WriteBatch::new();
        keys::put(&mut batch, key, &end.to_be_bytes());
        node.propose(META, batch).await?;
        Ok(begin..end)
    }
}
