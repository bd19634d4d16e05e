//! A bulk lock in a spread cluster: each leader gets the keys of its ranges, and the owner's node keeps them all.
//!
//! The nodes are asked in the order of their epochs, so two loads of the same keys do not wait for each other at different nodes.

use std::pin::pin;
use std::sync::Arc;

use cluster::SpanSet;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, EndBulkLock};
use futures::future::{Either, select};
use storage::engine::Span;

use crate::distributed::peer::Peer;
use crate::distributed::routing::Lead;
use crate::distributed::{deadlock, wire};
use crate::injected::Bug;
use crate::large::Large;
use crate::large::bulk_locks::{self, BulkLock};
use crate::{Error, Result, Run, RunWrite, TxnDb};

/// Keys in one request.
const MAX_KEYS: usize = 65_536;

/// Takes the lock on all nodes. `Error::NotLeader`: the routing table has changed since `generation`, or is about to.
pub(crate) async fn settle(db: &Arc<TxnDb>, lock: &BulkLock, generation: u64) -> Result<()> {
    let settled = pin!(deadlock::breakable(db, lock.large.owner, at_each_node(db, lock)));
    match select(settled, pin!(db.peers.routing.changed_since(generation))).await {
        Either::Left((Err(error), _)) if error.asks_again() => Err(Error::NotLeader),
        Either::Left((settled, _)) => settled,
        Either::Right(_) => Err(Error::NotLeader),
    }
}

async fn at_each_node(db: &Arc<TxnDb>, lock: &BulkLock) -> Result<()> {
    let mut requests = requests(db, lock)?;
    requests.sort_by_key(|(peer, _)| peer.epoch);
    let later = requests.split_off(requests.partition_point(|(peer, _)| peer.epoch < db.peers.epoch()));
    send(requests).await?;
    bulk_locks::settle(db, &lock.large, lock.id, &lock.run, None).await?;
    send(later).await
}

async fn send(requests: Vec<(Peer, proto::BulkLock)>) -> Result<()> {
    for (peer, request) in requests {
        peer.call::<()>(Kind::BulkLock(request)).await?;
    }
    Ok(())
}

/// For the keys that other nodes lead.
fn requests(db: &TxnDb, lock: &BulkLock) -> Result<Vec<(Peer, proto::BulkLock)>> {
    let mut requests = vec![];
    for index in lock.run.indexes() {
        let mut keys = lock.run.new_keys(index).filter(|key| !storage::key::is_unlogged(key)).peekable();
        while let Some(first) = keys.peek() {
            let (route, part) = db.backend.first_part(&Span { lo: first.to_vec(), hi: vec![] })?;
            let some = std::iter::from_fn(|| keys.next_if(|key| part.contains(key)));
            match db.peers.routing.of_range(route.range) {
                Lead::At(peer) => requests.push((peer, message(&lock.large, lock.id, some.take(MAX_KEYS)))),
                Lead::Here | Lead::Draining => some.for_each(drop),
                _ if db.unavailable_ranges().contains(&route.range) => {
                    return Err(crate::outage::unavailable(route.range));
                }
                Lead::Leaving | Lead::Arriving => return Err(Error::NotLeader),
            }
        }
    }
    Ok(requests)
}

fn message<'k>(large: &Large, id: u64, keys: impl Iterator<Item = &'k [u8]>) -> proto::BulkLock {
    proto::BulkLock { id: large.id, run: id, keys: keys.map(wire::bytes).collect() }
}

fn run_of(request: &proto::BulkLock) -> Arc<Run> {
    let mut run = Run::new(1);
    request.keys.iter().for_each(|key| run.push(0, RunWrite { key, row: &[], unique: Some(0), mark: 0 }));
    Arc::new(run)
}

/// A leader's half of `settle`. The keys stay locked until the owner says otherwise, also after an error.
pub(in crate::distributed) async fn serve(db: &Arc<TxnDb>, request: proto::BulkLock) -> Result<()> {
    let (generation, large) =
        (db.peers.generation(), db.participant.large.find(request.id).ok_or(Error::LeadershipLost)?);
    let (first, last) = request.keys.first().zip(request.keys.last()).ok_or_else(wire::malformed)?;
    if !db.leads(&Span { lo: first.to_vec(), hi: [&last[..], &[0]].concat() }) {
        return Err(Error::NotLeader);
    }
    bulk_locks::settle(db, &large, request.run, &run_of(&request), None).await?;
    if db.peers.generation() == generation { Ok(()) } else { Err(Error::NotLeader) }
}

/// Ends a lock on all nodes. The guard orders this behind a `Restore` of it.
pub(crate) fn release(db: &TxnDb, large: &Large, id: u64) {
    let table = db.peers.routing.table();
    let links = db.peers.links.all();
    for peer in table.meta_leader().into_iter().chain(table.gateways()).chain(&links) {
        peer.notify(Kind::EndBulkLock(EndBulkLock { id: large.id, run: id }));
    }
}

pub(in crate::distributed) fn serve_release(db: &TxnDb, end: EndBulkLock) {
    db.participant.large.find(end.id).inspect(|large| large.end_bulk_lock(end.run));
}

/// What this node's loads hold in some spans, for their next leader.
pub(in crate::distributed) fn held_in(db: &TxnDb, spans: &SpanSet) -> Vec<proto::BulkLock> {
    let (mut held, restores) = (vec![], !db.participant.injected.has(Bug::LocksStayBehind));
    for large in
        db.participant.large.all().iter().filter(|large| restores && large.owner.epoch() == db.peers.epoch())
    {
        for (id, run) in large.bulk_locked_runs() {
            held.extend(
                run.indexes()
                    .map(|index| message(large, id, run.new_keys(index).filter(|key| spans.contains(key)))),
            );
        }
    }
    held.retain(|lock| !lock.keys.is_empty());
    held
}

/// The next leader's half of `held_in`.
pub(in crate::distributed) fn restore(db: &TxnDb, locks: Vec<proto::BulkLock>) {
    for lock in locks {
        db.participant.large.find(lock.id).inspect(|large| large.restore_bulk_lock(lock.run, run_of(&lock)));
    }
}
