//! The real node, under the meta leader's lease or a gateway's epoch.

use std::sync::Arc;
use std::time::Duration;

use cluster::{
    Applied, Descriptor, Gateway, Leader, Lease, Node, Proposal, ProposeError, RangeHandler, Ranges, Route,
    SpanSet, SplitAt, keys,
};
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use storage::Ts;
use storage::engine::{AnyEngine, RangeId, Span, WriteBatch};

use super::{Backend, Job, Proposed, Rejected};
use crate::detach::yield_once;
use crate::distributed::Role;
use crate::{Error, Limits, Participant, Result, TxnDb};

impl Backend for Leader {
    fn next_ts(&self) -> Result<Ts> {
        Backend::next_ts_reserving(self, 0)
    }

    fn next_ts_reserving(&self, reserved: u64) -> Result<Ts> {
        Leader::next_ts_reserving(self, reserved).map_err(|error| match error {
            cluster::Error::Propose(ProposeError::LeadershipLost) => Error::LeadershipLost,
            other => Error::Cluster(Box::new(other)),
        })
    }

    fn clock(&self) -> Ts {
        Leader::clock(self)
    }

    fn engine(&self) -> &AnyEngine {
        Node::engine(self)
    }

    fn ranges(&self) -> &Ranges {
        Node::ranges(self)
    }

    fn node(&self) -> Option<&Node> {
        Some(self)
    }

    fn leader(&self) -> Option<&Leader> {
        Some(self)
    }

    fn propose(&self, route: Route, batch: WriteBatch) -> Proposed {
        let copy = copy_if_placed(self, route, &batch);
        within_lease(self, Leader::propose(self, route, batch), copy)
    }

    fn propose_together(&self, batches: Vec<(Route, WriteBatch)>) -> Vec<Proposed> {
        let copies = Vec::from_iter(batches.iter().map(|(route, batch)| copy_if_placed(self, *route, batch)));
        let proposals = Leader::propose_together(self, batches).into_iter().zip(copies);
        proposals.map(|(proposal, copy)| within_lease(self, proposal, copy)).collect()
    }

    fn split_range<'a>(&'a self, parent: &'a Descriptor, at: SplitAt) -> BoxFuture<'a, cluster::Result<()>> {
        Leader::split_range(self, parent, at).map(|child| child.map(drop)).boxed()
    }

    fn move_spans(&self, source: Route, target: Route, spans: SpanSet) -> BoxFuture<'_, cluster::Result<()>> {
        Leader::move_spans(self, source, target, spans).map(|moved| Ok(moved.map(drop)?)).boxed()
    }

    fn loads_files(&self) -> bool {
        !self.has_network()
    }

    fn is_over(&self) -> bool {
        self.lease().is_over()
    }

    fn spawn(&self, job: Job) {
        spawn(job);
    }

    fn pause(&self, time: Duration) -> BoxFuture<'static, ()> {
        pause(time)
    }
}

impl Backend for Gateway {
    /// The oracle is a round trip away (`TxnDb::issue_ts`).
    fn next_ts(&self) -> Result<Ts> {
        Err(Error::NotLeader)
    }

    fn clock(&self) -> Ts {
        Gateway::clock(self)
    }

    fn engine(&self) -> &AnyEngine {
        Node::engine(self)
    }

    fn ranges(&self) -> &Ranges {
        Node::ranges(self)
    }

    fn node(&self) -> Option<&Node> {
        Some(self)
    }

    /// The gateway's term ends before the proposer hears of an unknown outcome.
    fn propose(&self, route: Route, batch: WriteBatch) -> Proposed {
        let (gateway, proposal) = (self.clone(), Gateway::propose(self, route, batch));
        result(async move {
            let outcome = until_ended(gateway.lease(), proposal).await;
            if outcome == Err(ProposeError::Unknown) {
                gateway.end();
            }
            outcome
        })
    }

    fn loads_files(&self) -> bool {
        false
    }

    fn is_over(&self) -> bool {
        self.lease().is_over()
    }

    fn spawn(&self, job: Job) {
        spawn(job);
    }

    fn pause(&self, time: Duration) -> BoxFuture<'static, ()> {
        pause(time)
    }
}

fn spawn(job: Job) {
    #[cfg(test)]
    if let Some(simulated) = simulator::tasks::Runtime::current() {
        return simulated.spawn(job);
    }
    let thread = std::thread::Builder::new().name("txn-resolve".into());
    let spawned = thread.spawn(move || futures::executor::block_on(job));
    if let Err(error) = spawned {
        // What the job would have moved stays readable where it is, until the next start.
        tracing::error!(%error, "could not start a thread to resolve a large transaction");
    }
}

/// Holds no thread of a runtime, if there is one.
fn pause(time: Duration) -> BoxFuture<'static, ()> {
    async move {
        #[cfg(test)]
        if let Some(simulated) = simulator::tasks::Runtime::current() {
            return simulated.sleep(time).await;
        }
        match tokio::runtime::Handle::try_current() {
            Ok(_) => tokio::time::sleep(time).await,
            Err(_) => {
                std::thread::sleep(time);
                // Otherwise a loop of retries could not be given up.
                yield_once().await;
            }
        }
    }
    .boxed()
}

/// This node may never apply it.
fn copy_if_placed(node: &Node, route: Route, batch: &WriteBatch) -> Option<WriteBatch> {
    (node.ranges().has_placed() && route.range > keys::FIRST_DATA).then(|| batch.clone())
}

fn within_lease(leader: &Leader, proposal: Proposal, copy: Option<WriteBatch>) -> Proposed {
    if !leader.has_network() {
        return result(proposal);
    }
    if let Some(batch) = copy {
        let leader = leader.clone();
        return result(async move {
            until_ended(leader.lease(), proposal).await.inspect(|at| leader.notify(*at, &batch))
        });
    }
    let lease = leader.lease().clone();
    result(async move { until_ended(&lease, proposal).await })
}

/// Nobody waits for a loop that hangs on its disk, once another node may have taken over.
async fn until_ended(lease: &Lease, proposal: Proposal) -> Result<Applied, ProposeError> {
    match select(proposal, std::pin::pin!(lease.ended())).await {
        Either::Left((outcome, _)) => outcome,
        Either::Right(_) => Err(ProposeError::Unknown),
    }
}

/// How a proposal ends, as this crate sees it.
pub(crate) fn result(
    proposal: impl Future<Output = Result<Applied, ProposeError>> + Send + 'static,
) -> Proposed {
    proposal.map(|outcome| outcome.map(drop).map_err(rejected)).boxed()
}

fn rejected(error: ProposeError) -> Rejected {
    match error {
        // A new range is served shortly.
        ProposeError::Overloaded | ProposeError::NotLeader => Rejected::Busy,
        ProposeError::RangeChanged => Rejected::Moved,
        ProposeError::DiskFull => Rejected::Not(Error::DiskFull),
        ProposeError::LeadershipLost => Rejected::Not(Error::LeadershipLost),
        ProposeError::Unavailable(range) => {
            Rejected::Not(storage::Error::Unavailable { range: range.0 }.into())
        }
        ProposeError::Unknown => Rejected::Unknown(Error::OutcomeUnknown),
        other => Rejected::Not(Error::Cluster(Box::new(other))),
    }
}

impl RangeHandler for Participant {
    fn applied(&self, range: RangeId, _index: u64, batch: &WriteBatch) {
        if range != keys::META {
            self.taps.relay(range, batch);
            self.on_applied(batch);
        }
    }

    fn gained(&self, spans: &[Span]) {
        self.on_gap(spans);
    }
}

impl TxnDb {
    /// The transactions of one lease. Takes up what those of the lease before have left behind; waits for the log.
    pub fn new(leader: Leader, limits: Limits) -> Result<Arc<TxnDb>> {
        cluster::rpc::block_on(TxnDb::lead(leader, Participant::new(&limits), limits))
    }

    /// As `new`. It blocks only on the disk.
    pub(crate) async fn lead(
        leader: Leader,
        participant: Arc<Participant>,
        limits: Limits,
    ) -> Result<Arc<TxnDb>> {
        participant.on_lease_gained(leader.lease().floor());
        leader.set_handler(participant.clone());
        let leader = Arc::new(leader);
        let role = if leader.has_network() { Role::MetaLeader(leader.clone()) } else { Role::Alone };
        TxnDb::with_role(leader, role, participant, limits).await
    }

    /// What `new` has made the node's handler: another one that takes its place has to pass everything on to it.
    pub fn handler(&self) -> Arc<dyn RangeHandler> {
        self.participant.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_without_a_runtime_can_be_given_up() {
        let retries = async {
            for _ in 0..100 {
                pause(Duration::ZERO).await;
            }
        };
        let first = cluster::rpc::block_on(select(retries.boxed(), std::future::ready(())));
        assert!(matches!(first, Either::Right(_)));
    }
}
