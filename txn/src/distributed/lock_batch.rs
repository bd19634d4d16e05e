//! Locks many rows with one message for each node, on the way that `locks` describes.
//!
//! A batch never waits. Each node stops at the first key that somebody else holds, and a change of the routing table refuses the
//! whole batch: the caller then locks what is missing one by one.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{LockBatch, Locked, LockedBatch};
use futures::future::join_all;

use super::locks::{self, Undo};
use super::peer::Peer;
use super::wire;
use crate::lock::acquire::Grant;
use crate::lock::object::LockObject;
use crate::lock::{Modes, TxnId};
use crate::{Key, Result, TxnDb, WaitPolicy};

/// Bytes of rows in one response. Later rows are locked all the same, and read one by one.
const MAX_ROW_BYTES: usize = 4 << 20;

/// For each of some distinct keys of rows, its grant; `None`: it is not locked.
pub(crate) async fn acquire(
    db: &Arc<TxnDb>,
    owner: TxnId,
    keys: &[Key],
    modes: Modes,
) -> Result<Vec<Option<Grant>>> {
    let generation = db.peers.routing.generation();
    let mut undo = Undo::new(db, owner, modes);
    let mut grants: Vec<Option<Grant>> = keys.iter().map(|_| None).collect();
    let mut by_leader: BTreeMap<u32, (Peer, Vec<usize>)> = BTreeMap::new();
    for (at, key) in keys.iter().enumerate() {
        let lead = db.lead_of(key);
        if lead.is_moving() || !lead.is_here() && owner.epoch() != db.peers.epoch() {
            break;
        }
        let Some(before) = db.acquire_here(owner, key, modes, WaitPolicy::Skip).await? else { break };
        undo.add(key, before);
        grants[at] = Some(Grant { before, newest: None });
        if let Some(peer) = lead.peer() {
            by_leader.entry(peer.epoch).or_insert((peer.clone(), vec![])).1.push(at);
        }
    }
    let ask = |(peer, positions): &(Peer, Vec<usize>)| {
        peer.call::<LockedBatch>(request(db, owner, positions.iter().map(|at| &keys[*at]), modes))
    };
    let responses = join_all(by_leader.values().map(ask).collect::<Vec<_>>()).await;
    for ((_, positions), response) in by_leader.values().zip(responses) {
        let mut rows = match response {
            Err(error) if error.asks_again() => vec![].into_iter(),
            response => response?.rows.into_iter(),
        };
        for at in positions {
            let granted = rows.next().filter(|locked| locked.is_granted).zip(grants[*at].take());
            grants[*at] = granted.map(|(locked, grant)| Grant {
                newest: locked.newest.map(|version| db.observed(version)),
                ..grant
            });
        }
    }
    if db.peers.routing.generation() != generation {
        return Ok(vec![]);
    }
    undo.keep_where(|at| grants[at].is_some());
    Ok(grants)
}

fn request<'k>(db: &TxnDb, owner: TxnId, keys: impl Iterator<Item = &'k Key>, modes: Modes) -> Kind {
    db.participant.metrics.remote_requests.add(1);
    let keys = keys.map(|key| wire::bytes(key)).collect();
    Kind::LockBatch(LockBatch { hold: Some(locks::hold(db, owner, &[], modes)), keys })
}

/// At the leader of the rows.
pub(super) async fn serve(db: &Arc<TxnDb>, batch: LockBatch) -> Result<LockedBatch> {
    let (owner, _, modes) = locks::read_hold(db, &batch.hold.ok_or_else(wire::malformed)?);
    let keys: Vec<Key> = batch.keys.iter().map(|key| wire::key(key)).collect();
    if keys.iter().any(|key| LockObject::of_key(key).is_some()) {
        return Err(wire::malformed());
    }
    let (mut rows, mut bytes) = (Vec::with_capacity(keys.len()), 0);
    for (key, grant) in keys.iter().zip(acquire(db, owner, &keys, modes).await?) {
        let is_granted = grant.is_some();
        let newest = match grant.map(|grant| grant.newest) {
            _ if bytes > MAX_ROW_BYTES => None,
            Some(None) if db.leads_key(key) => Some(db.read_newest(key).await?),
            sent => sent.flatten(),
        };
        bytes += newest.as_ref().and_then(|newest| newest.row.as_ref()).map_or(0, |row| row.len());
        rows.push(Locked { is_granted, newest: newest.map(wire::put_version) });
    }
    Ok(LockedBatch { rows })
}
