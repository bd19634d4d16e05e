//! The first phase of a commit that the meta leader coordinates: the leaders of its keys latch them.
//!
//! From its answer until `Stamp`, a gateway cannot tell whether the commit lies below a reader's snapshot, so readers wait. Such
//! a reader may be a commit that holds latches of its own. Hence the coordinator never waits for a latch while it holds one at a
//! gateway: it tries all gateways at once, and if one is busy, it lets go, queues there, and tries the others again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Latch, Latched, Stamp, Unlatch};
use futures::future::try_join_all;
use parking_lot::Mutex;
use storage::Ts;

use super::peer::Peer;
use super::routing::Lead;
use super::wire;
use crate::injected::Bug;
use crate::participant::inflight::{CommitSlot, Latches};
use crate::{Error, Key, Participant, Result, TxnDb};

/// What a commit that holds its local latches is to do.
pub(crate) enum Admission {
    Latched(RemoteLatches),
    /// A range is between two leaders: let go, and try again.
    Moving,
    /// A gateway cannot commit these keys by itself.
    AtMetaLeader,
}

/// A commit's latches at gateways, until it is dropped.
#[derive(Default)]
pub(crate) struct RemoteLatches {
    commit: u64,
    peers: Vec<Peer>,
}

impl RemoteLatches {
    /// Must be called before the commit waits for any other.
    pub(crate) fn stamp(&self, ts: Ts) {
        self.peers.iter().for_each(|peer| peer.notify(Kind::Stamp(Stamp { commit: self.commit, ts: ts.0 })));
    }
}

impl Drop for RemoteLatches {
    fn drop(&mut self) {
        self.peers.iter().for_each(|peer| peer.notify(Kind::Unlatch(Unlatch { commit: self.commit })));
    }
}

/// The keys of a commit, by the epoch that leads them.
type Participants = BTreeMap<u32, (Peer, Vec<Bytes>)>;

/// When this returns `Latched`, this node's replica holds the newest version of every key, and nobody else can add one.
pub(crate) async fn admit(db: &TxnDb, keys: &[Key]) -> Result<Admission> {
    let (parts, mut participants) = (db.backend.parts(keys)?, Participants::new());
    for (route, positions) in &parts {
        match db.peers.routing.of_range(route.range) {
            Lead::Here if parts.len() == 1 => {}
            _ if db.peers.is_gateway() => return Ok(Admission::AtMetaLeader),
            Lead::Here => {}
            Lead::Draining | Lead::Arriving(_) => return Ok(Admission::Moving),
            Lead::At(_) if db.participant.injected.has(Bug::LeadersNotLatched) => {}
            Lead::At(peer) => {
                let (_, of_peer) = participants.entry(peer.epoch).or_insert((peer, vec![]));
                of_peer.extend(positions.iter().map(|at| wire::bytes(&keys[*at])));
            }
        }
    }
    super::read_lease::recall_for_keys(db, keys).await;
    if participants.is_empty() {
        return Ok(Admission::Latched(RemoteLatches::default()));
    }
    participants.values_mut().for_each(|(_, keys)| keys.sort_unstable());
    match latch_all(db, &participants).await {
        Err(error) if error.asks_again() => Ok(Admission::Moving),
        latched => latched.map(Admission::Latched),
    }
}

async fn latch_all(db: &TxnDb, participants: &Participants) -> Result<RemoteLatches> {
    // With one participant there is nothing to let go of.
    let mut queue_at = participants.keys().next().copied().filter(|_| participants.len() == 1);
    loop {
        let peers = participants.values().map(|(peer, _)| peer.clone()).collect();
        let latches = RemoteLatches { commit: db.peers.last_commit.fetch_add(1, Relaxed) + 1, peers };
        let latch = |epoch: u32| {
            let (peer, keys) = &participants[&epoch];
            let latch = Latch { commit: latches.commit, keys: keys.clone(), waits: Some(epoch) == queue_at };
            let reply = peer.call::<Latched>(Kind::Latch(latch));
            async move { reply.await.map(|latched| (epoch, latched)) }
        };
        let mut answers = try_join_all(queue_at.map(latch)).await?;
        let others = participants.keys().copied().filter(|epoch| Some(*epoch) != queue_at);
        answers.extend(try_join_all(others.map(latch)).await?);
        let Some((busy, _)) = answers.iter().find(|(_, latched)| latched.is_busy) else {
            db.reach(wire::applied_indexes(answers.iter().flat_map(|(_, latched)| &latched.ranges))).await?;
            return Ok(latches);
        };
        queue_at = Some(*busy);
    }
}

/// A gateway's latches for the meta leader's commits.
#[derive(Default)]
pub(super) struct HeldLatches(Mutex<BTreeMap<u64, Held>>);

struct Held {
    participant: Arc<Participant>,
    slot: Arc<CommitSlot>,
    keys: Vec<Key>,
}

impl Drop for Held {
    fn drop(&mut self) {
        self.keys.iter().for_each(|key| self.participant.inflight.unlatch(key, &self.slot));
        self.slot.end();
    }
}

impl HeldLatches {
    pub(super) async fn latch(&self, db: &TxnDb, latch: Latch) -> Result<Latched> {
        let keys: Vec<Key> = latch.keys.iter().map(|key| wire::key(key)).collect();
        if keys.is_empty() || !keys.is_sorted_by(|a, b| a < b) {
            return Err(wire::malformed());
        }
        let (participant, slot) = (db.participant.clone(), CommitSlot::foreign());
        let inflight = &db.participant.inflight;
        match latch.waits {
            true => Latches::acquire(inflight, slot.clone(), &keys).await.keep(),
            false => match Latches::try_acquire(inflight, slot.clone(), &keys) {
                Some(latches) => latches.keep(),
                None => return Ok(Latched { is_busy: true, ranges: vec![] }),
            },
        }
        let held = Held { participant, slot, keys };
        let mut ranges = vec![];
        for (route, _) in db.backend.parts(&held.keys).map_err(|_| Error::NotLeader)? {
            let led = db.backend.ranges().get(route.range);
            let led = led.filter(|_| db.peers.routing.of_range(route.range).is_here());
            ranges.push(led.and_then(|range| db.applied(&range)).ok_or(Error::NotLeader)?);
        }
        if !db.participant.injected.has(Bug::UnstampedCommitsPassed) {
            held.slot.request_stamp(db.snapshot_ts());
        }
        self.0.lock().insert(latch.commit, held);
        Ok(Latched { is_busy: false, ranges })
    }

    pub(super) fn stamp(&self, stamp: Stamp) {
        if let Some(held) = self.0.lock().get(&stamp.commit) {
            held.slot.stamp_requested(Ts(stamp.ts));
        }
    }

    pub(super) fn unlatch(&self, unlatch: Unlatch) {
        let held = self.0.lock().remove(&unlatch.commit);
        drop(held);
    }
}
