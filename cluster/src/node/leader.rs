//! The proposal interface of a node under one lease. A batch validated under this lease is accepted under no other.

use std::ops::{Deref, Range};
use std::sync::Arc;

use storage::Ts;
use storage::engine::{RangeId, WriteBatch};
use tokio::sync::oneshot;

use super::mailbox::Ticket;
use super::{Node, Proposal, ProposalState};
use crate::driver::Event;
use crate::metrics::Counters;
use crate::{Descriptor, Error, Lease, ProposeError, Result, Route, SplitAt, keys, split};

/// See the module documentation. When the lease is over everything is rejected with `LeadershipLost`.
#[derive(Clone)]
pub struct Leader {
    pub(super) node: Arc<Node>,
    pub(super) lease: Arc<Lease>,
}

impl Deref for Leader {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Leader {
    pub fn lease(&self) -> &Arc<Lease> {
        &self.lease
    }

    /// A timestamp above every one that any node has issued before.
    pub fn next_ts(&self) -> Result<Ts> {
        let next = self.tso.next();
        if self.lease.is_over() { Err(ProposeError::LeadershipLost.into()) } else { next }
    }

    /// The time that timestamps follow.
    pub fn clock(&self) -> Ts {
        self.tso.clock()
    }

    /// Replicates `batch` in a range: when the proposal returns `Ok`, the batch is durable in the logs of a majority, applied
    /// to the engine, and the handler has been notified of it. Never blocks; dropping the proposal does not take the batch
    /// back.
    pub fn propose(&self, route: impl Into<Route>, batch: WriteBatch) -> Proposal {
        let (event, proposal) = self.admit(route.into(), batch);
        event.into_iter().for_each(|event| self.mailbox.post(event));
        proposal
    }

    /// As `propose` for each of several batches, which share the loop's iteration and its sync.
    pub fn propose_together(&self, batches: impl IntoIterator<Item = (Route, WriteBatch)>) -> Vec<Proposal> {
        let (events, proposals): (Vec<_>, Vec<_>) =
            batches.into_iter().map(|(route, batch)| self.admit(route, batch)).unzip();
        self.mailbox.post_all(events.into_iter().flatten());
        proposals
    }

    fn admit(&self, route: Route, batch: WriteBatch) -> (Option<Event<Ticket>>, Proposal) {
        // The loop checks again; but it may hang, and nobody should wait for it.
        let is_lost = self.lease.is_over() && self.has_network;
        match if is_lost {
            Err(ProposeError::LeadershipLost)
        } else {
            self.mailbox.admit(batch.as_bytes().len())
        } {
            Ok(bytes) => {
                let (sender, receiver) = oneshot::channel();
                let (term, waiter) = (self.lease.term(), Ticket { sender, bytes });
                (
                    Some(Event::Propose { term, route, batch, waiter }),
                    Proposal(ProposalState::Waiting(receiver)),
                )
            }
            Err(error) => {
                Counters::add(&self.shared.counters.rejected, 1);
                (None, Proposal(ProposalState::Rejected(error)))
            }
        }
    }

    /// Splits the range that holds `key`, a key of a table without version: from it on the range's keys belong to a new one.
    /// `RangeChanged` when `key` begins a range already.
    pub async fn split(&self, key: &[u8]) -> Result<RangeId> {
        let parent = self.ranges().find(key).ok_or(ProposeError::NotLeader)?;
        self.split_range(&parent, SplitAt::Key(key.to_vec())).await
    }

    /// Gives some keys of a range to a new one, which is served shortly after this returns. `RangeChanged` when the range has
    /// split since `parent` was read, or when either would be left without keys.
    pub async fn split_range(&self, parent: &Descriptor, at: SplitAt) -> Result<RangeId> {
        if !parent.can_split(&at) {
            return Err(ProposeError::RangeChanged.into());
        }
        let child = RangeId(self.allocate_ids("range", keys::FIRST_DATA.0 + 1, 1).await?.start);
        let (term, route) = (self.lease.term(), parent.route());
        self.submit(|waiter| Event::Split { term, route, at, child, waiter }).await?;
        Ok(child)
    }

    /// Splits every range of tables that holds more than `max` bytes, in the middle; returns how many. Must be called
    /// periodically; reads the engine.
    pub async fn split_large(&self, max: u64) -> Result<usize> {
        let mut count = 0;
        for descriptor in self.ranges().all().into_values().filter(|d| d.range != keys::META) {
            let engine = Arc::clone(&self.engine);
            let chosen = tokio::task::spawn_blocking(move || split::choose(&engine, &descriptor.spans, max));
            let Some(key) = chosen.await.map_err(|_| Error::ShuttingDown)?? else { continue };
            match self.split(&key).await {
                Ok(_) => count += 1,
                Err(error) if error.retry() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(count)
    }

    /// Takes `count` ids that nobody has taken before from the replicated allocator `name`, which
    /// begins at `first`. Ids taken and not used are lost. One raft round.
    pub async fn allocate_ids(&self, name: &str, first: u64, count: u64) -> Result<Range<u64>> {
        self.ids.allocate(self, name, first, count).await
    }
}
