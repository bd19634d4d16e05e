//! Callbacks from the loop to the layer above.

use storage::engine::{RangeId, Span, WriteBatch};

/// Implemented by the layer that keeps something of the engine's contents in memory.
///
/// Every call comes from the loop thread, in log order for one range: an implementation must not
/// wait for a disk, a proposal or a lock that is held across either.
pub trait RangeHandler: Send + Sync + 'static {
    /// The engine holds `batch`, the effects of entry `index`; its proposer has not been woken yet. Not called while a
    /// node that starts replays its log.
    fn applied(&self, range: RangeId, index: u64, batch: &WriteBatch);
    /// The whole engine is about to be replaced by a snapshot of another node's, or just was. Never under a lease.
    fn replaced(&self) {}

    /// From now on reads of these spans are served by this node's engine. It may hold batches of which `applied` has not heard.
    fn gained(&self, _spans: &[Span]) {}
}

/// Ignores all calls: for tools and tests that only replicate.
#[derive(Debug, Default)]
pub struct NoHandler;

impl RangeHandler for NoHandler {
    fn applied(&self, _: RangeId, _: u64, _: &WriteBatch) {}
}
