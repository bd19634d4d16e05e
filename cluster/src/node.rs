//! A node: the driver with threads around it.
//!
//! Two threads: the loop (`threads`), which alone touches driver, log and raft groups, and the
//! checkpointer (`checkpoint`), which makes the engine durable in the background. Everyone else
//! talks to the loop through the `mailbox`; proposals come from the `leader` or a `gateway`. An error or panic of either thread
//! ends the process: what is on the disk is right, what is in memory may not be. The simulator only `open`s a node, and
//! runs its loop itself.

mod checkpoint;
mod gateway;
mod ids;
mod leader;
mod mailbox;
mod open;
mod reads;
mod status;
mod threads;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use storage::engine::{AnyEngine, ApplyState, Engine as _, RangeId, Span, WriteBatch};
use storage::log::RaftLog;
use tokio::sync::{oneshot, watch};

use crate::driver::{Event, Followers, Network, Shared};
use crate::latency::Latencies;
use crate::metrics::Counters;
use crate::remote::Reads;
use crate::snapshot::AppliedIndexes;
use crate::transport::{Frame, Full};
use crate::{
    Applied, Env, Error, Lease, Leaseholder, Liveness, Members, NodeId, NodeMetrics, ProposeError,
    RangeHandler, Ranges, ReserveOptions, Result, Term, Tso,
};
use checkpoint::Checkpointer;
pub use gateway::Gateway;
pub use leader::Leader;
use mailbox::Mailbox;
pub use mailbox::Ticket;
pub use status::NodeStatus;

/// What a node needs to know of itself.
#[derive(Clone)]
pub struct NodeOptions {
    pub node_id: NodeId,
    /// Applied bytes after which the engine is checkpointed and the log truncated.
    pub checkpoint_bytes: u64,
    /// `None`: it is alone.
    pub network: Option<Network>,
    /// `None`: no disk space is held back.
    pub reserve: Option<ReserveOptions>,
}

impl Default for NodeOptions {
    fn default() -> NodeOptions {
        NodeOptions {
            node_id: NodeId::FIRST_NODE,
            checkpoint_bytes: crate::limits::CHECKPOINT_BYTES,
            network: None,
            reserve: None,
        }
    }
}

/// A running node. Dropping it without [`Node::shutdown`] stops the threads and leaves the engine as
/// a crash would: the next start replays the log.
pub struct Node {
    id: NodeId,
    has_network: bool,
    engine: Arc<AnyEngine>,
    env: Arc<dyn Env>,
    tso: Arc<Tso>,
    mailbox: Arc<Mailbox>,
    shared: Arc<Shared>,
    handler: Arc<Switch>,
    reads: Arc<Reads>,
    ids: ids::Allocators,
    threads: Mutex<Option<threads::Threads>>,
}

/// The current handlers, of the leaseholder, a gateway and follower reads: the layer above is recreated when the node's role changes.
struct Switch([ArcSwap<Arc<dyn RangeHandler>>; 3]);

impl RangeHandler for Switch {
    fn applied(&self, range: RangeId, index: u64, batch: &WriteBatch) {
        self.0.iter().for_each(|handler| handler.load().applied(range, index, batch));
    }

    fn replaced(&self) {
        self.0.iter().for_each(|handler| handler.load().replaced());
    }

    fn gained(&self, spans: &[Span]) {
        self.0.iter().for_each(|handler| handler.load().gained(spans));
    }
}

impl Node {
    /// Opens what the disk holds, replays the log and starts the threads. A node that is the only voter leads when it
    /// returns. Blocks: replay reads up to a gigabyte of log.
    pub fn start(
        options: NodeOptions,
        engine: Arc<AnyEngine>,
        log: RaftLog,
        env: Arc<dyn Env>,
    ) -> Result<Arc<Node>> {
        let checkpoint_bytes = options.checkpoint_bytes;
        let (node, mut driver) = Node::open(options, engine, log, env, None)?;
        threads::begin(&mut driver)?;
        let mailbox = node.mailbox.clone();
        let checkpointer =
            Checkpointer::new(node.engine.clone(), mailbox.clone(), node.shared.clone(), checkpoint_bytes);
        let tick_at = (node.has_network || node.ranges().has_placed()).then_some(Duration::ZERO);
        let threads =
            threads::Threads::spawn(driver, mailbox, Arc::new(checkpointer), node.env.clone(), tick_at)?;
        *node.threads.lock() = Some(threads);
        Ok(node)
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Whether other nodes may hold replicas, now or later: what it proposes must carry its contents.
    pub fn has_network(&self) -> bool {
        self.has_network
    }

    /// This node under the lease that it has now.
    pub fn leader(self: &Arc<Self>) -> Option<Leader> {
        let Leaseholder::Here(lease) = self.leaseholder().borrow().clone() else { return None };
        Some(Leader { node: self.clone(), lease })
    }

    /// Begins an epoch under the leaseholder of `term`, and ends the one before. It is not valid before its first renewal.
    /// On the leaseholder's own node it can lead no range.
    pub fn gateway(self: &Arc<Self>, term: Term) -> Gateway {
        let lease = Lease::epoch(term, self.env.clone());
        if self.leader().is_none_or(|leader| leader.lease().term() != term) {
            self.mailbox.post(Event::BeginEpoch(lease.clone()));
        }
        Gateway { node: self.clone(), lease }
    }

    /// Subscribes to changes of the leaseholder.
    pub fn leaseholder(&self) -> watch::Receiver<Leaseholder> {
        self.shared.liveness.leaseholder()
    }

    /// Replaces the handler that is notified of every applied batch.
    pub fn set_handler(&self, handler: Arc<dyn RangeHandler>) {
        self.handler.0[0].store(Arc::new(handler));
    }

    /// Replaces a second handler: a gateway's sessions go on when its node gets the lease.
    pub fn set_gateway_handler(&self, handler: Arc<dyn RangeHandler>) {
        self.handler.0[1].store(Arc::new(handler));
    }

    /// Replaces a third handler, which is notified last: a gateway also serves follower reads.
    pub fn set_replica_handler(&self, handler: Arc<dyn RangeHandler>) {
        self.handler.0[2].store(Arc::new(handler));
    }

    /// Ends the lease, if this node has it and another one can take it.
    pub fn hand_over(&self) {
        self.mailbox.post(Event::HandOver);
    }

    /// Waits until this node has applied what another one had, and the handler has been notified of it; for two seconds at most.
    /// Of a placed range it is enough that later snapshots will show it.
    pub fn reach(&self, applied_indexes: AppliedIndexes) -> Proposal {
        match self.shared.reached(&applied_indexes) {
            Some(applied) => Proposal(ProposalState::Done(Ok(applied))),
            None => self.submit(|waiter| Event::Reach { applied_indexes, waiter }),
        }
    }

    /// How far a range is applied, without a look at the engine. Includes an entry before the handler is notified of it.
    pub fn apply_state(&self, range: RangeId) -> Option<ApplyState> {
        self.shared.apply_state(range)
    }

    /// Stretches a timeout that detects a failure by this node's election timeout.
    pub fn scale(&self, timeout: Duration) -> Duration {
        self.shared.scale(timeout)
    }

    pub fn env(&self) -> &Arc<dyn Env> {
        &self.env
    }

    pub fn engine(&self) -> &Arc<AnyEngine> {
        &self.engine
    }

    /// The ranges that this node knows of.
    pub fn ranges(&self) -> &Ranges {
        &self.shared.ranges
    }

    pub fn members(&self) -> &Members {
        &self.shared.members
    }

    /// The format that may be written now. It only rises.
    pub fn format(&self) -> crate::Format {
        if self.has_network { self.members().format() } else { crate::Format::CURRENT }
    }

    /// How the others keep up; empty unless this node leads.
    pub fn followers(&self) -> Arc<Followers> {
        self.shared.followers.load_full()
    }

    pub fn metrics(&self) -> NodeMetrics {
        self.shared.counters.read(self.mailbox.queued_bytes())
    }

    /// How long the syncs of the log took.
    pub fn sync_latencies(&self) -> Latencies {
        self.shared.counters.syncs.read()
    }

    pub(crate) fn liveness(&self) -> &Liveness {
        &self.shared.liveness
    }

    pub(crate) fn deliver(&self, from: NodeId, frames: Vec<Frame>) -> Result<(), Full> {
        self.mailbox.post_frames(from, frames)
    }

    /// Installs the snapshot that lies in the inbox.
    pub(crate) fn install(&self, applied_indexes: AppliedIndexes) -> Proposal {
        self.submit(|waiter| Event::Install { applied_indexes, waiter })
    }

    pub(crate) fn snapshot_sent(&self, to: NodeId, installed: bool) {
        self.mailbox.post(Event::SnapshotSent { to, installed });
    }

    /// Takes a batch's share of the budget of proposals. Without a ticket the proposal is rejected already.
    fn admit(&self, lease: &Lease, batch: &WriteBatch) -> (Option<Ticket>, Proposal) {
        // The loop checks again; but it may hang, and nobody should wait for it.
        let admitted = match lease.is_over() && self.has_network {
            true => Err(ProposeError::LeadershipLost),
            false => self.mailbox.admit(batch.as_bytes().len()),
        };
        match admitted {
            Ok(bytes) => {
                let (sender, receiver) = oneshot::channel();
                (Some(Ticket { sender, bytes }), Proposal(ProposalState::Waiting(receiver)))
            }
            Err(error) => {
                Counters::add(&self.shared.counters.rejected, 1);
                (None, Proposal(ProposalState::Done(Err(error))))
            }
        }
    }

    /// Posts an event that takes nothing of the budget of proposals.
    fn submit(&self, event: impl FnOnce(Ticket) -> Event<Ticket>) -> Proposal {
        let (sender, receiver) = oneshot::channel();
        self.mailbox.post(event(Ticket { sender, bytes: 0 }));
        Proposal(ProposalState::Waiting(receiver))
    }

    /// Completes pending proposals, makes engine and log durable and stops the threads. Later proposals are rejected. Blocks; a
    /// second call does nothing.
    pub fn shutdown(&self) -> Result<()> {
        self.stop(mailbox::Ending::Clean)?;
        // Everything is durable: a long rewriting of files need not be waited for.
        self.engine.end_background_work();
        Ok(())
    }

    fn stop(&self, ending: mailbox::Ending) -> Result<()> {
        match self.threads.lock().take() {
            Some(threads) => threads.stop(&self.mailbox, ending),
            None => Ok(()),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Err(error) = self.stop(mailbox::Ending::Abrupt) {
            tracing::error!(%error, "node did not stop cleanly");
        }
    }
}

/// The outcome of a proposed batch, to be awaited, or waited for from a thread.
#[must_use = "only the outcome tells whether the batch was replicated"]
#[derive(Debug)]
pub struct Proposal(ProposalState);

#[derive(Debug)]
enum ProposalState {
    Done(Result<Applied, ProposeError>),
    Waiting(oneshot::Receiver<Result<Applied, ProposeError>>),
}

impl Proposal {
    /// Waits on the calling thread, which must not be one of an async runtime.
    pub fn wait(self) -> Result<Applied, ProposeError> {
        match self.0 {
            ProposalState::Done(outcome) => outcome,
            ProposalState::Waiting(receiver) => {
                receiver.blocking_recv().unwrap_or(Err(ProposeError::Unknown))
            }
        }
    }
}

impl Future for Proposal {
    type Output = Result<Applied, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            ProposalState::Done(outcome) => Poll::Ready(*outcome),
            ProposalState::Waiting(receiver) => {
                Pin::new(receiver).poll(context).map(|reply| reply.unwrap_or(Err(ProposeError::Unknown)))
            }
        }
    }
}

/// The error of a start or an iteration that found the log's device full.
fn device_full() -> Error {
    Error::Propose(ProposeError::DiskFull)
}
