//! Proposals to a range that another node leads. The meta leader sends the parts of its commits and its cleanup to gateways; a
//! gateway sends only the writes of its spill areas.
//!
//! As with a local one, such a proposal ends when this node has applied it. If the gateway dies, the meta leader takes the range
//! back, and then finds in its own replica whether the batch has arrived: so its outcome is never unknown while the lease lasts.

use std::sync::Arc;
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, Propose};
use cluster::{Descriptor, Leader, Node, Ranges, Route, SpanSet, SplitAt};
use futures::FutureExt;
use futures::future::BoxFuture;
use storage::Ts;
use storage::engine::{AnyEngine, Op, RangeId, ReadMode, Snapshot as _, WriteBatch};

use super::peer::{Peer, Reply};
use super::routing::Lead;
use super::{Peers, wire};
use crate::backend::{Backend, Job, Proposed, QUEUE_PAUSE, Rejected};
use crate::db::off_thread;
use crate::injected::Bug;
use crate::participant::RANGE;
use crate::{Error, Participant, Result, TxnDb};

/// The backend of a cluster's member: it proposes wherever the range is led.
#[derive(Clone)]
pub(crate) struct RoutedBackend {
    pub(crate) local: Arc<dyn Backend>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) participant: Arc<Participant>,
}

impl RoutedBackend {
    fn leader_of(&self, range: RangeId) -> Option<Peer> {
        self.peers.has_remote_ranges().then(|| self.peers.routing.of_range(range).peer().cloned())?
    }

    fn forward(&self, to: Peer, route: Route, batch: WriteBatch) -> Proposed {
        let request =
            Propose { range: route.range.0, version: route.version, batch: wire::bytes(batch.as_bytes()) };
        let (backend, reply) = (self.clone(), to.call(Kind::Propose(request)));
        async move { backend.outcome(reply, &to, route.range, &batch).await }.boxed()
    }

    async fn outcome(
        &self,
        reply: Reply<proto::Proposed>,
        leader: &Peer,
        range: RangeId,
        batch: &WriteBatch,
    ) -> Result<(), Rejected> {
        match reply.await {
            Ok(proto::Proposed { applied: Some(applied), .. }) => {
                self.reach(&applied).await?;
                self.notify_if_placed(range, batch);
                Ok(())
            }
            Ok(proto::Proposed { has_split: true, .. }) => Err(Rejected::Moved),
            Ok(_) => Err(Rejected::Busy),
            Err(Error::DiskFull) => Err(Rejected::Not(Error::DiskFull)),
            // A spill area means nothing without its commit.
            Err(error) if self.peers.is_gateway() => Err(Rejected::Not(error)),
            Err(_) if self.participant.injected.has(Bug::LostPartsCount) => Ok(()),
            Err(_) => {
                leader.channel.close();
                while matches!(self.peers.routing.of_range(range), Lead::At(at) if at.epoch == leader.epoch) {
                    self.wait().await?;
                }
                // Proposing it again is right either way, but a change feed would hear of it twice.
                loop {
                    let (local, copy) = (self.local.clone(), batch.clone());
                    match off_thread(move || Ok(has_arrived(&*local, &copy)?)).await {
                        Ok(true) => break self.notify_if_placed(range, batch),
                        Err(error) if error.passes() => self.wait().await?,
                        Ok(false) | Err(_) => return Err(Rejected::Busy),
                    }
                }
                Ok(())
            }
        }
    }

    /// This node may never apply it. To hear of it twice does no harm.
    fn notify_if_placed(&self, range: RangeId, batch: &WriteBatch) {
        if self.local.ranges().is_placed(range) {
            self.participant.on_applied(batch);
        }
    }

    async fn reach(&self, applied: &proto::Applied) -> Result<(), Rejected> {
        let member = self.peers.member().map_err(Rejected::Unknown)?;
        while member.reach(wire::applied_indexes([applied])).await.is_err() {
            self.wait().await?;
        }
        Ok(())
    }

    async fn wait(&self) -> Result<(), Rejected> {
        if self.local.is_over() {
            return Err(Rejected::Unknown(Error::OutcomeUnknown));
        }
        self.local.pause(QUEUE_PAUSE).await;
        // Without a runtime the pause blocks, and the proposer could never stop waiting for an unavailable range.
        super::export::yield_once().await;
        Ok(())
    }
}

/// Whether a batch would change nothing.
fn has_arrived(backend: &dyn Backend, batch: &WriteBatch) -> storage::Result<bool> {
    let snapshot = backend.snapshot();
    for op in batch.iter() {
        let (space, key, value) = match op {
            Op::Put { space, key, value } => (space, key, Some(value)),
            Op::Delete { space, key } => (space, key, None),
            _ => return Ok(false),
        };
        if snapshot.get(space, key, ReadMode::Block)?.as_deref() != value {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Backend for RoutedBackend {
    fn next_ts(&self) -> Result<Ts> {
        self.local.next_ts()
    }

    fn clock(&self) -> Ts {
        self.local.clock()
    }

    fn engine(&self) -> &AnyEngine {
        self.local.engine()
    }

    fn node(&self) -> Option<&Node> {
        self.local.node()
    }

    fn leader(&self) -> Option<&Leader> {
        self.local.leader()
    }

    fn ranges(&self) -> &Ranges {
        self.local.ranges()
    }

    fn propose(&self, route: Route, batch: WriteBatch) -> Proposed {
        match self.leader_of(route.range) {
            Some(leader) => self.forward(leader, route, batch),
            None => self.local.propose(route, batch),
        }
    }

    fn propose_together(&self, batches: Vec<(Route, WriteBatch)>) -> Vec<Proposed> {
        let (mut local, mut forwarded) = (vec![], vec![]);
        for (route, batch) in batches {
            forwarded.push(match self.leader_of(route.range) {
                Some(leader) => Some(self.forward(leader, route, batch)),
                None => {
                    local.push((route, batch));
                    None
                }
            });
        }
        let mut local = self.local.propose_together(local).into_iter();
        forwarded.into_iter().filter_map(|proposed| proposed.or_else(|| local.next())).collect()
    }

    fn split_range<'a>(&'a self, parent: &'a Descriptor, at: SplitAt) -> BoxFuture<'a, cluster::Result<()>> {
        self.local.split_range(parent, at)
    }

    fn move_spans(&self, source: Route, target: Route, spans: SpanSet) -> BoxFuture<'_, cluster::Result<()>> {
        self.local.move_spans(source, target, spans)
    }

    fn loads_files(&self) -> bool {
        self.local.loads_files()
    }

    fn is_over(&self) -> bool {
        self.local.is_over()
    }

    fn spawn(&self, job: Job) {
        self.local.spawn(job);
    }

    fn pause(&self, time: Duration) -> BoxFuture<'static, ()> {
        self.local.pause(time)
    }
}

/// Proposes before its first wait, and so in the order of the requests.
pub(super) async fn serve(db: &TxnDb, request: Propose) -> Result<proto::Proposed> {
    let route = Route { range: RangeId(request.range), version: request.version };
    let batch = WriteBatch::from_bytes(request.batch.into())?;
    if !db.peers.is_gateway() && route.range != RANGE {
        return Err(wire::malformed());
    }
    match db.local_backend.propose(route, batch).await {
        Ok(()) => {
            let applied = db.backend.ranges().get(route.range).and_then(|range| db.applied(&range));
            Ok(proto::Proposed { applied: Some(applied.ok_or(Error::OutcomeUnknown)?), has_split: false })
        }
        Err(Rejected::Busy) => Ok(proto::Proposed::default()),
        Err(Rejected::Moved) => Ok(proto::Proposed { applied: None, has_split: true }),
        Err(Rejected::Not(error) | Rejected::Unknown(error)) => Err(error),
    }
}
