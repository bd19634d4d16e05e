//! The meta leader's side of epochs that outlive a term.
//!
//! The meta group stores which epochs may resume. An epoch is added before it is told its number, and removed before any of its
//! locks goes. So an epoch that is stored has missed no lock, no change of the catalog and no recall of a read lease.
//!
//! A new meta leader recovers all commits as a lone node does. Then it waits until each stored epoch has sent what it holds, or
//! has been removed for being late. Only then does it grant a lock, move a safe point or remove a spill area.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::NodeId;
use cluster::keys::{self, META};
use cluster::proto::txn::{self as proto, Address, EpochRequest, Joined, Resume, Resumed};
use cluster::rpc::{Channel, Handler, Service};
use futures::FutureExt;
use futures::future::{BoxFuture, select};
use parking_lot::Mutex;
use prost::Message as _;
use storage::Ts;
use tokio::sync::{Notify, oneshot};

use super::epoch::{self, Epoch, RENEW_INTERVAL};
use super::own_epoch::MAX_LAPSE;
use super::{large, locks, placement, wire};
use crate::injected::Bug;
use crate::large::{Large, resolve};
use crate::lock::TxnId;
use crate::pins::Pin;
use crate::{Error, Result, TxnDb};

/// How long a new meta leader waits for the stored epochs, at the default election timeout. It serves nobody meanwhile.
const RESUME_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct StoredEpochs {
    record: Mutex<Record>,
    /// Held while the record is proposed, so that an older state cannot follow a newer one.
    storing: tokio::sync::Mutex<()>,
    /// `None`: no epoch can resume any more.
    awaited: Mutex<Option<Awaited>>,
    all_arrived: Notify,
}

#[derive(Default)]
struct Record {
    last_number: u32,
    epochs: BTreeMap<u32, NodeId>,
}

struct Awaited {
    arrivals: BTreeMap<u32, Arrival>,
    /// What the last term has left. The owners of the open ones may resume.
    large_transactions: Vec<Arc<Large>>,
    /// Holds the safe points where they are.
    _pin: Pin,
}

struct Arrival {
    channel: Arc<Channel>,
    held: Resume,
    reply: oneshot::Sender<Joined>,
}

impl StoredEpochs {
    /// Numbers a new epoch. `store` has to follow.
    pub(super) fn add(&self, node: NodeId) -> u32 {
        let mut record = self.record.lock();
        loop {
            let number = record.last_number % (TxnId::EARLIER_TERM.epoch() - 1) + 1;
            record.last_number = number;
            if let Entry::Vacant(free) = record.epochs.entry(number) {
                free.insert(node);
                return number;
            }
        }
    }
}

/// At the start of a term, before its recovery.
pub(crate) fn load(db: &TxnDb) -> Result<()> {
    let (Some(leader), stored) = (db.backend.leader(), &db.peers.stored_epochs) else { return Ok(()) };
    let Some(bytes) = keys::stored_epochs(&db.backend.snapshot())? else { return Ok(()) };
    let proto::StoredEpochs { last_number, floor, mut epochs } = wire::decode(bytes.into())?;
    // Their sessions may have seen commits that are lost.
    if leader.last_recovery()? > Some(Ts(floor)) {
        epochs.clear();
    }
    if !epochs.is_empty() {
        let _pin = db.pins.pin(Ts::ZERO);
        *stored.awaited.lock() =
            Some(Awaited { arrivals: BTreeMap::new(), large_transactions: vec![], _pin });
    }
    let epochs = epochs.into_iter().map(|it| (it.epoch, NodeId(it.node))).collect();
    *stored.record.lock() = Record { last_number, epochs };
    Ok(())
}

/// Resolves a large transaction of the last term, unless its owner resumes. The gateways take part, so it waits for them.
pub(crate) fn finish_when_resumed(db: &Arc<TxnDb>, large: Arc<Large>) {
    let removes_at_once = db.participant.injected.has(Bug::OpenSpillAreasRemoved);
    match &mut *db.peers.stored_epochs.awaited.lock() {
        Some(awaited) if !removes_at_once => awaited.large_transactions.push(large),
        _ => resolve::finish_later(db, &large),
    }
}

pub(super) async fn store(db: &TxnDb) -> Result<()> {
    let (stored, floor) = (&db.peers.stored_epochs, db.peers.leader_node()?.lease().floor().0);
    let _in_order = stored.storing.lock().await;
    let batch = || {
        let record = stored.record.lock();
        let epochs =
            record.epochs.iter().map(|(epoch, node)| Address { node: node.0, epoch: *epoch }).collect();
        keys::store_epochs(
            &proto::StoredEpochs { last_number: record.last_number, floor, epochs }.encode_to_vec(),
        )
    };
    db.backend.replicate(META.into(), batch).await.map(drop)
}

/// Returns when the epoch cannot resume any more, or the lease is over. `has_left`: the gateway has ended it itself.
pub(super) async fn remove(db: &TxnDb, epoch: u32, has_left: bool) {
    if db.participant.injected.has(Bug::EndOfEpochUnstored)
        || db.peers.stored_epochs.record.lock().epochs.remove(&epoch).is_none()
    {
        return;
    }
    store_removal(db, !has_left).await;
}

/// Where a full disk keeps the record as it is, this waits until the gateways have given up instead.
async fn store_removal(db: &TxnDb, may_resume: bool) {
    let Ok(node) = db.peers.leader_node() else { return };
    // An eighth more, for clocks that differ in rate.
    let deadline = node.mono() + node.scale(MAX_LAPSE) * 9 / 8;
    while store(db).await.is_err() && may_resume && !db.backend.is_over() && node.mono() < deadline {
        db.backend.pause(RENEW_INTERVAL).await;
    }
}

impl TxnDb {
    /// At the meta leader, as early as it can: lets the other end of a channel resume its epoch.
    pub fn serve_resumption(self: &Arc<Self>, channel: &Arc<Channel>) {
        channel.serve(Service::Epoch, Arc::new(EpochService(Arc::downgrade(self))));
    }

    /// At a new meta leader: whether gateways of an earlier term may still have sessions. Holds until `resume_epochs`.
    pub fn awaits_epochs(&self) -> bool {
        self.peers.stored_epochs.awaited.lock().is_some()
    }

    /// At a new meta leader, after its prepared transactions are restored and before anything else takes a lock: waits for the
    /// gateways of the last term, and takes over what they hold.
    pub async fn resume_epochs(self: &Arc<Self>) -> Result<()> {
        if !self.awaits_epochs() {
            return Ok(());
        }
        let (node, stored) = (self.peers.leader_node()?, &self.peers.stored_epochs);
        let timeout = match self.participant.injected.has(Bug::EpochsNotAwaited) {
            true => Duration::ZERO,
            false => node.scale(RESUME_TIMEOUT),
        };
        select(
            pin!(stored.all_arrived.notified()),
            select(self.backend.pause(timeout), pin!(node.lease().ended())),
        )
        .await;
        let Some(Awaited { arrivals, large_transactions, _pin }) = stored.awaited.lock().take() else {
            return Ok(());
        };
        let late = {
            let mut record = stored.record.lock();
            let late = record.epochs.len() - arrivals.len();
            // Sessions on this node end with it, so the next meta leader need not wait for them.
            record.epochs.retain(|epoch, at| arrivals.contains_key(epoch) && *at != node.id());
            late
        };
        store_removal(self, late > 0).await;
        if self.backend.is_over() {
            arrivals.values().for_each(|arrival| arrival.channel.close());
            return Err(Error::LeadershipLost);
        }
        tracing::info!(resumed = arrivals.len(), late, "the gateways of the last term have been waited for");
        admit(self, arrivals, node.lease().floor());
        for large in large_transactions {
            if large.committed().is_some() || self.participant.large.find(large.id).is_none() {
                resolve::finish_later(self, &large);
            }
        }
        Ok(())
    }
}

fn admit(db: &Arc<TxnDb>, arrivals: BTreeMap<u32, Arrival>, floor: Ts) {
    let mut resumed = vec![];
    for (number, Arrival { channel, held, reply }) in arrivals {
        assert!(db.epoch_of(number).is_none(), "an epoch resumes once in a term");
        let epoch = Epoch::new(number, channel, Ts(held.oldest_snapshot));
        locks::install(db, held.holds);
        held.large_transactions.into_iter().for_each(|state| epoch.stand_ins.resume(db, state));
        large::bulk_locks::restore(db, held.bulk_locks);
        if held.reservations.into_iter().try_for_each(|sent| placement::restore(db, sent)).is_err() {
            epoch.peer.channel.close();
        }
        resumed.push((epoch, reply));
    }
    // Each gateway gets the locks of all others.
    for (epoch, reply) in resumed {
        // If nobody listens, the channel has closed, and the epoch ends as any other.
        let _ = reply.send(epoch::begin(db, epoch, floor));
    }
}

struct EpochService(Weak<TxnDb>);

impl Handler for EpochService {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (db, channel) = (self.0.upgrade(), from.clone());
        async move {
            let Some((db, request)) = db.zip(wire::decode::<EpochRequest>(body).ok()) else {
                channel.close();
                return Bytes::new();
            };
            let Some(held) = request.resume else {
                epoch::serve_resumed(&db, &channel);
                return Bytes::new();
            };
            let joined = arrive(&db, channel.clone(), held).await.ok();
            // A refusal ends the epoch, which the next meta leader may still accept.
            if db.backend.is_over() {
                channel.close();
            }
            Resumed { joined }.encode_to_vec().into()
        }
        .boxed()
    }
}

/// The result fails if the epoch is refused.
fn arrive(db: &TxnDb, channel: Arc<Channel>, held: Resume) -> oneshot::Receiver<Joined> {
    let (stored, (reply, joined)) = (&db.peers.stored_epochs, oneshot::channel());
    let (mut awaited, record) = (stored.awaited.lock(), stored.record.lock());
    if let Some(awaited) =
        awaited.as_mut().filter(|_| record.epochs.get(&held.epoch) == Some(&channel.peer()))
    {
        awaited.arrivals.insert(held.epoch, Arrival { channel, held, reply });
        if awaited.arrivals.len() == record.epochs.len() {
            stored.all_arrived.notify_one();
        }
    }
    joined
}
