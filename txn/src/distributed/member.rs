//! What a member of a cluster needs from its node, beside the `Backend`.

use std::sync::Arc;
use std::time::Duration;

use cluster::snapshot::AppliedIndexes;
use cluster::{Applied, Descriptor, Leader, Lease, Node, NodeId, ProposeError};
use futures::FutureExt;
use futures::future::BoxFuture;
use storage::engine::{ApplyState, RangeId};

/// The outcome of a request to the node's loop, which is under way whether or not this is polled.
pub(crate) type Outcome = BoxFuture<'static, Result<Applied, ProposeError>>;

pub(crate) trait Member: Send + Sync + 'static {
    fn id(&self) -> NodeId;

    /// The monotonic clock.
    fn mono(&self) -> Duration;
    /// Stretches a timeout by the node's election timeout.
    fn scale(&self, timeout: Duration) -> Duration;
    /// At or beyond every entry that the participant has been notified of. `None`: the range cannot be read now.
    fn apply_state(&self, range: RangeId) -> Option<ApplyState>;
    /// Ends when the participant has been notified of these entries.
    fn reach(&self, applied_indexes: AppliedIndexes) -> Outcome;
}

/// See `cluster::Leader`.
pub(crate) trait LeaderNode: Member {
    fn lease(&self) -> &Arc<Lease>;
    fn delegate(&self, range: RangeId, to: NodeId) -> Outcome;
    fn reclaim(&self, range: RangeId) -> Outcome;
    fn can_lead(&self, node: NodeId, range: &Descriptor) -> bool;
}

impl<N: std::ops::Deref<Target = Node> + Send + Sync + 'static> Member for N {
    fn id(&self) -> NodeId {
        Node::id(self)
    }

    fn mono(&self) -> Duration {
        Node::env(self).mono()
    }

    fn scale(&self, timeout: Duration) -> Duration {
        Node::scale(self, timeout)
    }

    fn apply_state(&self, range: RangeId) -> Option<ApplyState> {
        Node::known_state(self, range)
    }

    fn reach(&self, applied_indexes: AppliedIndexes) -> Outcome {
        Node::reach(self, applied_indexes).boxed()
    }
}

impl LeaderNode for Leader {
    fn lease(&self) -> &Arc<Lease> {
        Leader::lease(self)
    }

    fn delegate(&self, range: RangeId, to: NodeId) -> Outcome {
        Leader::delegate(self, range, to).boxed()
    }

    fn reclaim(&self, range: RangeId) -> Outcome {
        Leader::reclaim(self, range).boxed()
    }

    fn can_lead(&self, node: NodeId, range: &Descriptor) -> bool {
        Leader::can_lead_range(self, node, range)
    }
}
