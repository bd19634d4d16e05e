//! Releasing locks on all the nodes that hold them (`locks`). Nobody waits for that, except a session before it answers its client.
//!
//! An unlock never goes back to its owner's node: there it could meet a lock of the session's next transaction.

use std::collections::BTreeMap;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{EndSession, Kept, Unlock};
use futures::future::join_all;

use super::locks::Scope;
use super::peer::{Peer, Reply};
use super::routing::RoutingTable;
use super::wire;
use crate::TxnDb;
use crate::injected::Bug;
use crate::lock::object::LockObject;
use crate::lock::{Modes, TxnId};
use crate::{Key, session::SessionState};

/// An unlock that another node has not confirmed yet.
pub(crate) type PendingUnlock = Reply<()>;

/// One key: the modes that stay, and modes that may be held elsewhere although this node has none of them.
struct Release<'k> {
    key: &'k Key,
    kept: Modes,
    attempted: Modes,
}

/// Takes each key back to the modes given. `attempted` is as in `Release`.
pub(crate) fn release<'k>(
    db: &TxnDb,
    owner: TxnId,
    keys: impl Iterator<Item = (&'k Key, Modes)>,
    attempted: Modes,
    session: Option<&SessionState>,
) {
    let releases = keys.map(|(key, kept)| Release { key, kept, attempted });
    let session = session.filter(|_| !db.participant.injected.has(Bug::UnlocksNotAwaited));
    release_all(db, owner, releases.collect(), |peer, unlock| match session {
        Some(session) => session.add_unlock(peer.call(unlock)),
        None => peer.notify(unlock),
    });
}

pub(super) async fn serve(db: &TxnDb, unlock: Unlock) {
    let keys: Vec<_> =
        unlock.keys.iter().map(|kept| (wire::key(&kept.key), wire::modes(kept.modes))).collect();
    let releases = keys.iter().map(|(key, kept)| Release { key, kept: *kept, attempted: Modes::NONE });
    let mut passed_on = vec![];
    release_all(db, TxnId(unlock.owner), releases.collect(), |peer, unlock| {
        passed_on.push(peer.call::<()>(unlock));
    });
    // A gateway that has gone holds nothing.
    join_all(passed_on).await;
}

/// Other nodes first: the next holder's request must come behind the unlock.
fn release_all(db: &TxnDb, owner: TxnId, releases: Vec<Release<'_>>, mut send: impl FnMut(&Peer, Kind)) {
    let table = db.peers.routing.table();
    let mut unlocks: BTreeMap<u32, (&Peer, Vec<Kept>)> = BTreeMap::new();
    let passes_on = !db.peers.is_gateway() || owner.epoch() == db.peers.epoch();
    for release in releases.iter().filter(|_| passes_on) {
        for peer in holders(db, &table, owner, release).filter(|peer| !is_node_of(db, peer, owner)) {
            let kept = Kept { key: wire::bytes(release.key), modes: release.kept.bits().into() };
            unlocks.entry(peer.epoch).or_insert((peer, vec![])).1.push(kept);
        }
    }
    unlocks.into_values().for_each(|(peer, keys)| send(peer, Kind::Unlock(Unlock { owner: owner.0, keys })));
    releases.iter().for_each(|release| db.participant.locks.release(owner, release.key, release.kept));
}

fn is_node_of(db: &TxnDb, peer: &Peer, owner: TxnId) -> bool {
    !db.peers.is_gateway() && peer.epoch == owner.epoch()
}

/// The next nodes that may hold what is released.
fn holders<'t>(
    db: &'t TxnDb,
    table: &'t RoutingTable,
    owner: TxnId,
    release: &Release<'_>,
) -> impl Iterator<Item = &'t Peer> + use<'t> {
    let (one, all) = match LockObject::of_key(release.key) {
        None => (table.of_key(db, release.key).peer().filter(|_| owner.epoch() == db.peers.epoch()), false),
        Some(object) => {
            let held = db.participant.locks.held(owner, release.key).and(release.attempted);
            let scope = Scope::of(object, held.without(release.kept));
            (table.meta_leader().filter(|_| scope != Scope::Local), scope == Scope::AllNodes)
        }
    };
    one.into_iter().chain(table.gateways().filter(move |_| all))
}

/// Other nodes may know a session's number for its locks' sake.
pub(crate) fn session_ended(db: &TxnDb, owner: TxnId) {
    let table = db.peers.routing.table();
    let others = table.meta_leader().into_iter().chain(table.gateways());
    for peer in others.filter(|peer| !is_node_of(db, peer, owner)) {
        peer.notify(Kind::EndSession(EndSession { owner: owner.0 }));
    }
}

pub(super) fn end_session(db: &TxnDb, end: EndSession) {
    db.participant.locks.leave_session(TxnId(end.owner));
    if !db.peers.is_gateway() {
        session_ended(db, TxnId(end.owner));
    }
}
