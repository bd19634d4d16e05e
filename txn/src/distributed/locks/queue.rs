//! One order for the requests of a table on all nodes.
//!
//! A gateway grants a weak lock by itself, like PostgreSQL's fast path, unless the meta leader has announced a strong request for
//! the table, or the lock has to wait. Then it first takes its turn in the meta leader's queue, which alone has all strong requests.
//! This is only for fairness: conflicts are settled in each node's own lock table.

use std::collections::BTreeMap;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{AnnounceLock, Holds, Kept, Locked, Unlock};
use parking_lot::Mutex;

use super::{Request, Scope, hold};
use crate::distributed::peer::{Peer, Reply};
use crate::distributed::wire;
use crate::lock::Modes;
use crate::{Key, Result, TxnDb, WaitPolicy};

/// At a gateway: how many strong requests are announced for each table.
#[derive(Default)]
pub(in crate::distributed) struct Announced(Mutex<BTreeMap<Key, usize>>);

/// Whether a weak lock of a table has to take its turn.
pub(crate) fn is_announced(db: &TxnDb, key: &Key) -> bool {
    db.participant.locks.has_exclusions() && db.peers.announced.0.lock().contains_key(key)
}

/// Lasts until the meta leader cancels the call.
pub(in crate::distributed) async fn serve_announcement(db: &TxnDb, request: AnnounceLock) {
    let key = wire::key(&request.key);
    *db.peers.announced.0.lock().entry(key.clone()).or_default() += 1;
    db.participant.locks.begin_exclusion();
    let _announcement = Announcement { db, key };
    std::future::pending().await
}

struct Announcement<'d> {
    db: &'d TxnDb,
    key: Key,
}

impl Drop for Announcement<'_> {
    fn drop(&mut self) {
        let mut announced = self.db.peers.announced.0.lock();
        if let Some(count) = announced.remove(&self.key).filter(|count| *count > 1) {
            announced.insert(self.key.clone(), count - 1);
        }
        self.db.participant.locks.end_exclusion();
    }
}

/// A weak lock at the meta leader, held only until its gateway has granted it.
struct Turn<'r> {
    meta_leader: &'r Peer,
    request: Request<'r>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let keys = vec![Kept { key: wire::bytes(self.request.key), modes: 0 }];
        self.meta_leader.notify(Kind::Unlock(Unlock { owner: self.request.owner.0, keys }));
    }
}

impl Request<'_> {
    /// At the meta leader: tells the gateways of a strong request that may wait, until the result is dropped.
    pub(super) fn announce(self, scope: Scope) -> Vec<Reply<()>> {
        let Request { db, owner, key, modes, .. } = self;
        if scope != Scope::AllNodes
            || !self.may_wait()
            || db.participant.locks.held(owner, key).contains(modes)
        {
            return vec![];
        }
        let announce = |peer: &Peer| peer.call(Kind::AnnounceLock(AnnounceLock { key: wire::bytes(key) }));
        db.peers.routing.table().gateways().map(announce).collect()
    }

    /// A weak lock at a gateway, whose owner holds at most other weak modes of the table.
    pub(super) async fn in_turn(self, meta_leader: &Peer, held: Modes) -> Result<Option<Modes>> {
        if !is_announced(self.db, self.key) {
            if !self.may_wait() {
                return self.here().await;
            }
            if let Some(before) = (Request { wait: WaitPolicy::Skip, ..self }).here().await? {
                return Ok(Some(before));
            }
        }
        let _turn = Turn { meta_leader, request: self };
        // A request that waits for the owner must not hold it up. In the queue, the hold places it ahead of such a request. One that
        // the meta leader has granted already is waiting at this gateway.
        if !held.is_none() {
            meta_leader.notify(Kind::Holds(Holds { holds: vec![hold(self.db, self.owner, self.key, held)] }));
            if !self.is_unopposed(meta_leader, held).await? {
                return self.here().await;
            }
        }
        match meta_leader.call::<Locked>(self.message()).await?.is_granted {
            true => self.here().await,
            false => Ok(None),
        }
    }
}
