//! The proposal interface of a follower in one epoch. A batch validated in this epoch is accepted in no other.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use storage::Ts;
use storage::engine::{RangeId, WriteBatch};

use super::{Node, Proposal};
use crate::driver::Event;
use crate::limits::GATEWAY_STALL;
use crate::{Lease, Moment, Route};

/// See the module documentation. When the epoch is over everything is rejected with `LeadershipLost`. The node ends it by
/// itself when it loses a range that it has not given back, learns of a later meta term, or installs a snapshot.
#[derive(Clone)]
pub struct Gateway {
    pub(super) node: Arc<Node>,
    pub(super) lease: Arc<Lease>,
}

impl Deref for Gateway {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Node {
    /// Whether this node has been unable to apply for so long that it must not be a gateway: its disk hangs, or its engine has no room.
    pub fn is_stalled(&self) -> bool {
        self.liveness().is_stalled_for(self.scale(GATEWAY_STALL))
    }

    /// Whether this node may become a gateway: its sessions would not wait for its replicas.
    pub fn can_be_gateway(&self) -> bool {
        self.is_caught_up() && !self.has_full_disk() && !self.is_stalled()
    }
}

impl Gateway {
    /// The epoch.
    pub fn lease(&self) -> &Arc<Lease> {
        &self.lease
    }

    /// See [`Lease::renew_since`].
    pub fn renew(&self, sent: Moment, granted: Duration) {
        self.lease.renew_since(sent, granted);
    }

    /// Ends the epoch. The node gives up its ranges, and their proposals in flight end with `Unknown`.
    pub fn end(&self) {
        self.lease.end();
        self.mailbox.post(Event::EpochEnded);
    }

    /// Completes when this node leads the range and has applied all entries of earlier leaders; the range then takes this
    /// epoch's proposals. May come before or after [`Leader::delegate`](super::Leader::delegate). `NotLeader` after
    /// [`ACCEPT_TIMEOUT`](crate::limits::ACCEPT_TIMEOUT); `CannotDelegate` if it has been accepted and not given back.
    /// `version` is that of the range's spans at the meta leader, which this node has to reach first. `after` is the index with
    /// which the meta leader has [reclaimed](super::Leader::reclaim) it just before.
    pub fn accept(&self, range: RangeId, version: u64, after: u64) -> Proposal {
        self.submit(|waiter| Event::Accept { epoch: self.lease.clone(), range, version, after, waiter })
    }

    /// The range takes no more proposals (`NotLeader`). Completes when all earlier ones are applied.
    pub fn give_back(&self, range: RangeId) -> Proposal {
        self.submit(|waiter| Event::GiveBack { epoch: self.lease.clone(), range, waiter })
    }

    /// As [`Leader::propose`](super::Leader::propose), in a range that has been accepted.
    pub fn propose(&self, route: impl Into<Route>, batch: WriteBatch) -> Proposal {
        let (waiter, proposal) = self.admit(&self.lease, &batch);
        if let Some(waiter) = waiter {
            let (epoch, route) = (self.lease.clone(), route.into());
            self.mailbox.post(Event::ProposeInEpoch { epoch, route, batch, waiter });
        }
        proposal
    }

    /// This node's wall clock, as a timestamp.
    pub fn clock(&self) -> Ts {
        self.tso.clock()
    }
}
