//! Proposals to a range that another node leads: the parts of commits, their cleanup, and the writes of spill areas.
//!
//! When the answer is lost, the range gets another leader, which fences its log. A *probe* then asks that one whether the batch
//! has arrived. So an outcome is unknown only if the proposer's own term is over.

use std::sync::Arc;
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, Propose, Stamp};
use cluster::{Descriptor, Leader, Node, Ranges, Route, SpanSet, SplitAt};
use futures::FutureExt;
use futures::future::BoxFuture;
use storage::Ts;
use storage::engine::{AnyEngine, Op, RangeId, ReadMode, Snapshot as _, WriteBatch};

use super::latches::Proposing;
use super::peer::{Peer, Reply};
use super::references::{self, References};
use super::routing::Lead;
use super::{Peers, wire};
use crate::backend::{Backend, Job, Proposed, QUEUE_PAUSE, Rejected};
use crate::db::off_thread;
use crate::detach::yield_once;
use crate::injected::Bug;
use crate::large::spill_area;
use crate::outage::{OUTAGE_POLL, unavailable};

use crate::{Error, Participant, Result, TxnDb, Uncancellable};

/// The backend of a cluster's member: it proposes wherever the range is led.
#[derive(Clone)]
pub(crate) struct RoutedBackend {
    pub(crate) local: Arc<dyn Backend>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) participant: Arc<Participant>,
}

impl RoutedBackend {
    /// For the current term alone: once that is over, it takes no batch.
    pub(super) fn of(db: &TxnDb) -> RoutedBackend {
        RoutedBackend {
            local: db.peers.term().map_or_else(|| db.local_backend.clone(), |term| term.node.clone()),
            peers: db.peers.clone(),
            participant: db.participant.clone(),
        }
    }

    /// With a stamp the batches are parts of that commit. Any other batch ends only when this node can read it.
    pub(super) fn submit(
        &self,
        batches: Vec<(Route, WriteBatch)>,
        stamp: Option<Stamp>,
        references: Option<&References>,
    ) -> Vec<Proposed> {
        let (table, mut local, mut others) = (self.peers.routing.table(), vec![], vec![]);
        for (route, batch) in batches {
            let referenced = references.map(|references| references.of(route)).unwrap_or_default();
            others.push(match table.of_range(route.range) {
                _ if self.local.is_over() => Some(self.refuse(route.range)),
                Lead::Here | Lead::Draining if referenced.is_empty() => {
                    local.push((route, batch));
                    None
                }
                Lead::At(leader) if !leader.channel.is_closed() => {
                    let request = Propose { stamp, referenced, ..request(route, &batch) };
                    Some(self.forward(leader.clone(), request, route, batch))
                }
                _ => Some(self.refuse(route.range)),
            });
        }
        let mut local =
            if local.is_empty() { vec![] } else { self.local.propose_together(local) }.into_iter();
        others.into_iter().filter_map(|proposed| proposed.or_else(|| local.next())).collect()
    }

    /// The outcome of a batch for a range that is between two leaders.
    fn refuse(&self, range: RangeId) -> Proposed {
        let rejected = match self.peers.unavailable.borrow().contains(&range) {
            _ if self.local.is_over() => Rejected::Not(Error::LeadershipLost),
            true => Rejected::Not(unavailable(range)),
            false => Rejected::Busy,
        };
        yield_once().map(|()| Err(rejected)).boxed()
    }

    fn forward(&self, to: Peer, request: Propose, route: Route, batch: WriteBatch) -> Proposed {
        let has_feed = self.participant.taps.is_open() || self.participant.taps.relay.get().is_some();
        let (backend, reply) = (self.clone(), to.call(Kind::Propose(Propose { has_feed, ..request })));
        Box::pin(async move {
            match backend.outcome(reply, &to, route, &batch).await? {
                proto::Proposed { has_split: true, .. } => Err(Rejected::Moved),
                proto::Proposed { is_applied: false, .. } => Err(Rejected::Busy),
                proto::Proposed { applied: Some(applied), .. } => backend.reach(&applied, &batch).await,
                // Its owner reads a spill without asking the leader first, so this node has to know the entry. A repetition does no harm.
                proto::Proposed { applied: None, .. } if spill_area::written_by(&batch).is_some() => {
                    Err(Rejected::Busy)
                }
                proto::Proposed { applied: None, .. } => Ok(()),
            }
        })
    }

    async fn outcome(
        &self,
        reply: Reply<proto::Proposed>,
        leader: &Peer,
        route: Route,
        batch: &WriteBatch,
    ) -> Result<proto::Proposed, Rejected> {
        match reply.await {
            Ok(proposed) => Ok(proposed),
            Err(error) if error.passes() || matches!(error, Error::Cluster(_)) => Err(Rejected::Not(error)),
            Err(_) if leader.epoch == 0 => {
                leader.channel.close();
                Err(Rejected::Unknown(Error::OutcomeUnknown))
            }
            Err(_) if self.participant.injected.has(Bug::LostPartsCount) => {
                Ok(proto::Proposed { is_applied: true, ..proto::Proposed::default() })
            }
            Err(_) => {
                leader.channel.close();
                self.probe(route, batch).await
            }
        }
    }

    /// The channel to the range's last leader is closed, so only a later one can answer.
    async fn probe(&self, route: Route, batch: &WriteBatch) -> Result<proto::Proposed, Rejected> {
        loop {
            let answer = match self.peers.routing.of_range(route.range) {
                Lead::At(leader) if !leader.channel.is_closed() => {
                    leader.call(Kind::Propose(Propose { is_probe: true, ..request(route, batch) })).await
                }
                _ => self.probe_here(route.range, batch).await,
            };
            match answer {
                // The recovery of a later term may have changed what was read.
                Ok(proposed) if !self.local.is_over() => return Ok(proposed),
                _ => self.wait(OUTAGE_POLL).await?,
            }
        }
    }

    async fn probe_here(&self, range: RangeId, batch: &WriteBatch) -> Result<proto::Proposed> {
        if !self.peers.routing.of_range(range).is_here() {
            return Err(Error::NotLeader);
        }
        let lease = match self.peers.term() {
            Some(term) => term.node.lease().clone(),
            None => self.peers.leader_node()?.lease().clone(),
        };
        let (local, batch) = (self.local.clone(), batch.clone());
        let is_applied = off_thread(move || Ok(has_arrived(&*local, &batch)?)).await?;
        // The recovery of a later lease may have changed what was read.
        match lease.confirmed().await {
            true => Ok(proto::Proposed { is_applied, ..proto::Proposed::default() }),
            false => Err(Error::LeadershipLost),
        }
    }

    async fn reach(&self, applied: &proto::Applied, batch: &WriteBatch) -> Result<(), Rejected> {
        let member = self.peers.member().map_err(Rejected::Unknown)?;
        while member.reach(wire::applied_indexes([applied])).await.is_err() {
            self.wait(QUEUE_PAUSE).await?;
        }
        // This node may never apply it. To hear of it twice does no harm.
        if self.local.ranges().is_placed(RangeId(applied.range)) {
            self.participant.on_applied(batch);
        }
        Ok(())
    }

    async fn wait(&self, time: Duration) -> Result<(), Rejected> {
        if self.local.is_over() {
            return Err(Rejected::Unknown(Error::OutcomeUnknown));
        }
        self.local.pause(time).await;
        Ok(())
    }
}

impl TxnDb {
    /// As `backend`, but it does not follow a gateway into its next term.
    pub(crate) fn backend_of_term(&self) -> Arc<dyn Backend> {
        if self.peers.is_gateway() { Arc::new(RoutedBackend::of(self)) } else { self.backend.clone() }
    }
}

fn request(route: Route, batch: &WriteBatch) -> Propose {
    Propose {
        range: route.range.0,
        version: route.version,
        batch: wire::bytes(batch.as_bytes()),
        ..Propose::default()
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

    fn next_ts_reserving(&self, reserved: u64) -> Result<Ts> {
        self.local.next_ts_reserving(reserved)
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
        match self.peers.has_remote_ranges() {
            true => self.submit(vec![(route, batch)], None, None).swap_remove(0),
            false => self.local.propose(route, batch),
        }
    }

    fn propose_together(&self, batches: Vec<(Route, WriteBatch)>) -> Vec<Proposed> {
        self.submit(batches, None, None)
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

    fn has_ended(&self) -> bool {
        self.local.has_ended()
    }

    fn spawn(&self, job: Job) {
        self.local.spawn(job);
    }

    fn pause(&self, time: Duration) -> BoxFuture<'static, ()> {
        self.local.pause(time)
    }
}

/// Proposes before its first wait, and so in the order of the requests.
pub(super) async fn serve(db: &TxnDb, from: u32, request: Propose) -> Result<proto::Proposed> {
    let route = Route { range: RangeId(request.range), version: request.version };
    let batch = WriteBatch::from_bytes(request.batch.into())?;
    if request.is_probe {
        return RoutedBackend::of(db).probe_here(route.range, &batch).await;
    }
    if request.has_feed && db.peers.is_gateway() {
        db.begin_relay();
    }
    if let Some(stamp) = request.stamp {
        db.peers.latches.stamp(from, stamp);
        if db.participant.injected.has(Bug::PartsUnlatchThemselves) {
            db.peers.latches.slot((from, stamp.commit)).inspect(|slot| slot.unite());
        }
        if !references::are_present(db, &request.referenced, Ts(stamp.ts)) {
            return Ok(proto::Proposed::default());
        }
    }
    let proposing = Proposing::begin(db, from, route.range)?;
    let spill_area =
        spill_area::written_by(&batch).filter(|_| !db.participant.injected.has(Bug::LateSpillsTaken));
    let propose = || match db.peers.routing.table().of_range(route.range).is_here() {
        // The sender has not seen a merge yet.
        true if db.ranges().get(route.range).is_none() => std::future::ready(Err(Rejected::Moved)).boxed(),
        true => db.local_backend.propose(route, batch),
        false => RoutedBackend::of(db).refuse(route.range),
    };
    let proposed = match spill_area {
        None => propose(),
        Some(id) => {
            let proposed = db.participant.large.find(id).and_then(|large| large.unless_ended(propose));
            proposed.ok_or_else(|| Error::Cluster("the large transaction has ended".into()))?
        }
    };
    match Uncancellable::new(proposed.inspect(|_| drop(proposing))).await {
        Ok(()) => {
            let range = db.ranges().get(route.range).filter(|_| request.stamp.is_none());
            Ok(proto::Proposed {
                is_applied: true,
                applied: range.and_then(|range| db.applied(&range)),
                has_split: false,
            })
        }
        Err(Rejected::Busy) => Ok(proto::Proposed::default()),
        Err(Rejected::Moved) => Ok(proto::Proposed { has_split: true, ..proto::Proposed::default() }),
        Err(Rejected::Not(error)) => Err(error),
        Err(Rejected::Unknown(_)) => Err(Error::OutcomeUnknown),
    }
}
