//! Taking locks, once sessions are on several nodes. A lock is held in the lock table of every node on its way.
//!
//! | Lock | Taken at, in this order |
//! |---|---|
//! | a row | the range's leader; the session's node |
//! | a row, without waiting | the same in reverse, which needs no message if the row is held nearby |
//! | a table, up to ROW EXCLUSIVE; anything temporary | the session's node, after its turn (`queue`) |
//! | a table in SHARE UPDATE EXCLUSIVE mode; an advisory key | the meta leader; the session's node |
//! | a table, in a mode that excludes writers | the meta leader; all other gateways; the session's node; confirmed at the meta leader |
//!
//! So a session's node can restore its row locks at a range's next leader (`assign`). A request for a row holds nothing while
//! it waits, so others pass it as on one node. It starts again when the routing table has changed meanwhile.

pub(crate) mod queue;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, AwaitHolders, ConfirmLock, Hold, Holds, Lock, Locked};
use futures::future::BoxFuture;
use futures::future::{Either, select, try_join_all};
use futures::{FutureExt, pin_mut};

use super::epoch::{Epoch, Phase};
use super::peer::Peer;
use super::routing::Lead;
use super::{assign, deadlock, unlock, wire};
use crate::backend::QUEUE_PAUSE;
use crate::injected::Bug;
use crate::lock::acquire::Grant;
use crate::lock::object::LockObject;
use crate::lock::wait::within;
use crate::lock::{Modes, TxnId};
use crate::{Error, Key, Result, TableMode, TxnDb, WaitPolicy};

/// Which nodes have to know of a lock on a table or an advisory key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Local,
    MetaLeader,
    AllNodes,
}

impl Scope {
    pub(crate) fn of(object: LockObject, modes: Modes) -> Scope {
        match object {
            _ if modes.is_none() => Scope::Local,
            LockObject::Advisory { .. } => Scope::MetaLeader,
            LockObject::Table { .. } if modes.conflicts(TableMode::RowExclusive.into()) => Scope::AllNodes,
            LockObject::Table { .. } if modes.conflicts(modes) => Scope::MetaLeader,
            LockObject::Table { .. } => Scope::Local,
        }
    }
}

/// One request, at one node of its way.
#[derive(Clone, Copy)]
struct Request<'r> {
    db: &'r Arc<TxnDb>,
    owner: TxnId,
    key: &'r Key,
    modes: Modes,
    /// Without a timeout: the session's node keeps the time.
    wait: WaitPolicy,
}

/// The common case of `acquire`: a free row that this node leads. Returns what was held before.
pub(crate) fn try_lock_row_here(db: &TxnDb, owner: TxnId, key: &Key, modes: Modes) -> Option<Modes> {
    let (generation, participant) = (db.peers.routing.generation(), &db.participant);
    if modes.of_row() == 0 || !db.leads_key(key) || !db.unrestored.is_empty() {
        return None;
    }
    let before = participant.locks.try_acquire(owner, key, modes)?.before;
    if db.peers.routing.generation() == generation && participant.large.len() == 0 {
        return Some(before);
    }
    Undo::new(db, owner, modes).add(key, before);
    None
}

/// At the session's node. `None`: it was skipped.
pub(crate) fn acquire<'a>(
    db: &'a Arc<TxnDb>,
    owner: TxnId,
    key: &'a Key,
    modes: Modes,
    wait: WaitPolicy,
) -> BoxFuture<'a, Result<Option<Grant>>> {
    Box::pin(async move {
        let (wait, timeout) = match wait {
            WaitPolicy::Wait { timeout } => (WaitPolicy::Wait { timeout: None }, timeout),
            other => (other, None),
        };
        let request = Request { db, owner, key, modes, wait };
        within(timeout, key, async {
            match deadlock::breakable(db, owner, request.acquire()).await {
                // It may hold the key at one node only because it was there before another owner, for whom it waits at the next.
                Err(Error::Deadlock { cycle }) if cycle.last().is_some_and(|edge| edge.key == *key) => {
                    db.backend.pause(QUEUE_PAUSE).await;
                    deadlock::breakable(db, owner, request.acquire()).await
                }
                outcome => outcome,
            }
        })
        .await?
    })
}

/// At the nodes behind it.
pub(super) async fn serve(db: &Arc<TxnDb>, lock: Lock) -> Result<Locked> {
    let wait = match lock.wait() {
        proto::Wait::Queue => WaitPolicy::Wait { timeout: None },
        proto::Wait::Fail => WaitPolicy::NoWait,
        proto::Wait::Skip => WaitPolicy::Skip,
    };
    let (owner, key, modes) = read_hold(db, &lock.hold.ok_or_else(wire::malformed)?);
    let Some(grant) = Request { db, owner, key: &key, modes, wait }.acquire().await? else {
        return Ok(Locked::default());
    };
    let newest = match grant.newest {
        None if LockObject::of_key(&key).is_none() => Some(db.read_newest(&key).await?),
        newest => newest,
    };
    Ok(Locked { is_granted: true, newest: newest.map(wire::put_version) })
}

/// The meta leader's half of `Request::is_unopposed`.
pub(super) fn confirm(db: &TxnDb, request: ConfirmLock) -> Result<Locked> {
    let (owner, key, modes) = read_hold(db, &request.hold.ok_or_else(wire::malformed)?);
    Ok(Locked { is_granted: !db.participant.locks.is_held(&key, modes, owner), newest: None })
}

impl<'r> Request<'r> {
    async fn acquire(self) -> Result<Option<Grant>> {
        loop {
            let outcome = match LockObject::of_key(self.key) {
                Some(object) => {
                    let _announced = self.announce(Scope::of(object, self.modes));
                    let term = self.db.peers.term().filter(|_| self.is_own());
                    match self.lock_object(object).await {
                        // Without a timer, since a thread may block on this.
                        Err(error) if error.asks_again() && term.is_some_and(|term| term.is_over()) => {
                            self.db.peers.own_epoch()?.await_term().await?;
                            continue;
                        }
                        outcome => outcome,
                    }
                }
                None => self.lock_row().await,
            };
            match outcome {
                Err(Error::NotLeader) if self.is_misrouted() => return Err(Error::NotLeader),
                Err(error) if error.asks_again() && self.may_repeat() => {
                    self.db.await_leader_of(self.key).await?
                }
                outcome => return outcome,
            }
        }
    }

    /// A gateway that fails a request for an object has lost its term.
    fn may_repeat(self) -> bool {
        !self.db.peers.is_gateway() || LockObject::of_key(self.key).is_none()
    }

    fn may_wait(self) -> bool {
        matches!(self.wait, WaitPolicy::Wait { .. })
    }

    fn is_own(self) -> bool {
        self.owner.epoch() == self.db.peers.epoch()
    }

    fn is_misrouted(self) -> bool {
        is_misrouted(self.db, self.owner, self.key)
    }

    async fn lock_row(self) -> Result<Option<Grant>> {
        let (routing, generation) = (&self.db.peers.routing, self.db.peers.routing.generation());
        if self.is_misrouted() {
            return Err(Error::NotLeader);
        }
        let undo = self.undo();
        let outcome = {
            let (attempt, changed) = (self.follow_route(), routing.changed_since(generation));
            pin_mut!(attempt, changed);
            match select(attempt, changed).await {
                Either::Left((outcome, _)) => outcome?,
                Either::Right(_) => return Err(Error::NotLeader),
            }
        };
        if routing.generation() != generation {
            return Err(Error::NotLeader);
        }
        Ok(outcome.inspect(|_| undo.keep()))
    }

    async fn follow_route(self) -> Result<Option<Grant>> {
        let before = self.db.participant.locks.held(self.owner, self.key);
        let is_held = self.is_own() && before.contains(self.modes);
        let peer = match self.db.lead_of(self.key) {
            lead if is_held || lead.is_here() => {
                return Ok(self.here().await?.map(|before| Grant { before, newest: None }));
            }
            Lead::At(peer) if self.is_own() => peer,
            _ => return Err(Error::NotLeader),
        };
        if !self.may_wait() && self.here().await?.is_none() {
            return Ok(None);
        }
        let Locked { is_granted, newest } = peer.call(self.message()).await?;
        if !is_granted || self.may_wait() && self.here().await?.is_none() {
            return Ok(None);
        }
        Ok(Some(Grant { before, newest: newest.map(|version| self.db.observed(version)) }))
    }

    async fn lock_object(self, object: LockObject) -> Result<Option<Grant>> {
        let before = self.db.participant.locks.held(self.owner, self.key);
        let scope = Scope::of(object, self.modes);
        // Every strong request waits for a holder of a strong mode, who therefore passes the queue.
        if Scope::of(object, before.and(self.modes)) == Scope::Local
            && !before.contains(self.modes)
            && let Some(meta_leader) = self.db.peers.meta_leader()
        {
            return Ok(self
                .in_turn(&meta_leader, before)
                .await?
                .map(|before| Grant { before, newest: None }));
        }
        if scope == Scope::Local || self.is_own() && before.contains(self.modes) {
            return Ok(self.here().await?.map(|before| Grant { before, newest: None }));
        }
        loop {
            let (undo, term) = (self.undo(), self.db.peers.term());
            if !self.at_each_node(scope).await? {
                return Ok(None);
            }
            // The next meta leader may have got this node's locks before this one was among them.
            if term.is_some_and(|term| term.is_over()) {
                return Err(Error::Disconnected);
            }
            if scope != Scope::AllNodes || self.is_confirmed().await? {
                undo.keep();
                return Ok(Some(Grant { before, newest: None }));
            }
        }
    }

    /// `false`: it was skipped.
    async fn at_each_node(self, scope: Scope) -> Result<bool> {
        if let Some(meta_leader) = self.db.peers.meta_leader().filter(|_| self.is_own())
            && !meta_leader.call::<Locked>(self.message()).await?.is_granted
        {
            return Ok(false);
        }
        if !self.is_own() {
            self.db.participant.locks.note_exclusion(self.owner, self.key, self.modes);
        }
        if self.here().await?.is_none() {
            return Ok(false);
        }
        Ok(scope != Scope::AllNodes || self.db.peers.is_gateway() || self.at_gateways().await?)
    }

    /// Queues at all gateways at once, except the owner's. One that joins later finds the lock in the meta leader's table.
    async fn at_gateways(self) -> Result<bool> {
        let lock = async |epoch: Arc<Epoch>| match epoch.peer.call::<Locked>(self.message()).await {
            Err(Error::Disconnected | Error::LeadershipLost) => {
                epoch.reaches(Phase::Expired).await;
                Ok(true)
            }
            locked => locked.map(|locked| locked.is_granted),
        };
        let others = self.db.epochs().into_iter().filter(|epoch| epoch.peer.epoch != self.owner.epoch());
        Ok(try_join_all(others.map(lock)).await?.into_iter().all(|is_granted| is_granted))
    }

    /// A gateway's holder that was prepared meanwhile has brought its lock to the meta leader, past this request. So the session's
    /// node, which is the last on the way, looks there again.
    async fn is_confirmed(self) -> Result<bool> {
        match self.db.peers.meta_leader() {
            _ if !self.is_own() => Ok(true),
            None => Ok(!self.db.participant.locks.is_held(self.key, self.modes, self.owner)),
            Some(meta_leader) => self.is_unopposed(&meta_leader, self.modes).await,
        }
    }

    /// Whether no other holder at the meta leader conflicts with `modes`.
    async fn is_unopposed(self, meta_leader: &Peer, modes: Modes) -> Result<bool> {
        self.db.participant.metrics.remote_requests.add(1);
        let hold = Some(hold(self.db, self.owner, self.key, modes));
        Ok(meta_leader.call::<Locked>(Kind::ConfirmLock(ConfirmLock { hold })).await?.is_granted)
    }

    fn undo(self) -> Undo<'r> {
        let mut undo = Undo::new(self.db, self.owner, self.modes);
        undo.add(self.key, self.db.participant.locks.held(self.owner, self.key));
        undo
    }

    async fn here(self) -> Result<Option<Modes>> {
        self.db.acquire_here(self.owner, self.key, self.modes, self.wait).await
    }

    fn message(self) -> Kind {
        let wait = match self.wait {
            WaitPolicy::Wait { .. } => proto::Wait::Queue,
            WaitPolicy::NoWait => proto::Wait::Fail,
            WaitPolicy::Skip => proto::Wait::Skip,
        };
        self.db.participant.metrics.remote_requests.add(1);
        Kind::Lock(Lock { hold: Some(hold(self.db, self.owner, self.key, self.modes)), wait: wait.into() })
    }
}

/// Whether another node's request for a row has no business here: the sender has to look again who leads.
pub(super) fn is_misrouted(db: &TxnDb, owner: TxnId, key: &[u8]) -> bool {
    owner.epoch() != db.peers.epoch() && LockObject::of_key(key).is_none() && !db.lead_of(key).is_here()
}

/// Takes an attempt back on all nodes, wherever it has stopped.
pub(super) struct Undo<'r> {
    db: &'r TxnDb,
    owner: TxnId,
    modes: Modes,
    /// Each with what the owner held of it before.
    keys: Vec<(&'r Key, Modes)>,
}

impl<'r> Undo<'r> {
    pub(super) fn new(db: &'r TxnDb, owner: TxnId, modes: Modes) -> Undo<'r> {
        Undo { db, owner, modes, keys: vec![] }
    }

    pub(super) fn add(&mut self, key: &'r Key, before: Modes) {
        self.keys.push((key, before));
    }

    fn keep(mut self) {
        self.keys.clear();
    }

    /// Keeps the locks of some keys, by their positions.
    pub(super) fn keep_where(mut self, is_kept: impl Fn(usize) -> bool) {
        let mut positions = 0..;
        self.keys.retain(|_| !positions.next().is_some_and(&is_kept));
    }
}

impl Drop for Undo<'_> {
    fn drop(&mut self) {
        let Undo { db, owner, modes, .. } = *self;
        for (key, kept) in &mut self.keys {
            // If the range has left, no unlock will come this way for what the owner held before.
            if is_misrouted(db, owner, key) && !matches!(db.lead_of(key), Lead::Arriving) {
                *kept = Modes::NONE;
            }
        }
        if !self.keys.is_empty() {
            unlock::release(db, owner, self.keys.drain(..), modes, None);
        }
    }
}

pub(super) fn hold(db: &TxnDb, owner: TxnId, key: &[u8], modes: Modes) -> Hold {
    let session = db.participant.locks.number_of(owner);
    Hold { owner: owner.0, session, key: wire::bytes(key), modes: modes.bits().into() }
}

/// Also learns the number of the owner's session.
pub(super) fn read_hold(db: &TxnDb, hold: &Hold) -> (TxnId, Key, Modes) {
    let owner = TxnId(hold.owner);
    if let Some(number) = hold.session.filter(|_| db.participant.locks.number_of(owner).is_none()) {
        db.participant.locks.enter_session(owner, number);
    }
    (owner, wire::key(&hold.key), wire::modes(hold.modes))
}

pub(super) fn holds_where(db: &TxnDb, wanted: impl Fn(&[u8], TxnId, Modes) -> bool) -> Vec<Hold> {
    let holds = db.participant.locks.holds_where(wanted);
    holds.into_iter().map(|(key, owner, modes)| hold(db, owner, &key, modes)).collect()
}

fn is_everywhere(key: &[u8], modes: Modes) -> bool {
    LockObject::of_key(key).is_some_and(|object| Scope::of(object, modes) == Scope::AllNodes)
}

/// What the gateway of an epoch has to hold for the others.
pub(super) fn held_everywhere(db: &TxnDb, epoch: u32) -> Vec<Hold> {
    holds_where(db, |key, owner, modes| owner.epoch() != epoch && is_everywhere(key, modes))
}

/// At a gateway: what a meta leader that leads all ranges has to hold for its sessions.
pub(super) fn held_beyond_this_node(db: &TxnDb) -> Vec<Hold> {
    let shared = |(key, owner, modes): (Key, TxnId, Modes)| {
        let modes = match LockObject::of_key(&key) {
            None if storage::key::is_unlogged(&key) => Modes::NONE,
            None => modes,
            Some(object) => {
                let each = modes.of_table().map(Modes::from);
                each.filter(|mode| Scope::of(object, *mode) != Scope::Local).fold(Modes::NONE, Modes::and)
            }
        };
        (!modes.is_none()).then(|| hold(db, owner, &key, modes))
    };
    let own = db.participant.locks.holds_where(|_, owner, _| owner.epoch() == db.peers.epoch());
    own.into_iter().filter_map(shared).collect()
}

/// Takes over locks that were granted elsewhere.
pub(super) fn install(db: &TxnDb, holds: Vec<Hold>) {
    for (owner, key, modes) in holds.iter().map(|hold| read_hold(db, hold)) {
        db.participant.locks.note_exclusion(owner, &key, modes);
        db.participant.locks.force(owner, &key, modes);
    }
}

/// At the meta leader: a prepared transaction, `to`, has taken over these keys from a session. The future ends when it holds them
/// on all nodes.
pub(crate) fn hand_over<'k, K: Iterator<Item = &'k Key>>(
    db: &TxnDb,
    from: TxnId,
    to: TxnId,
    keys: K,
) -> Result<BoxFuture<'static, Result<()>>> {
    let (table, mut by_epoch) = (db.peers.routing.table(), BTreeMap::<u32, Vec<Hold>>::new());
    // The end of an epoch releases its locks, and others may have taken them since.
    if db.peers.latches.is_fenced(from.epoch()) {
        return Err(Error::LeadershipLost);
    }
    for key in keys.filter(|_| !table.epochs.is_empty()) {
        let modes = db.participant.locks.held(to, key);
        let is_row =
            LockObject::of_key(key).is_none() && !db.participant.injected.has(Bug::PreparedLocksStayHome);
        let leader = is_row.then(|| table.of_key(db, key).peer()).flatten();
        for peer in leader.into_iter().chain(table.gateways().filter(|_| is_everywhere(key, modes))) {
            by_epoch.entry(peer.epoch).or_default().push(hold(db, to, key, modes));
        }
    }
    let mut replies = vec![];
    for (epoch, holds) in
        by_epoch.into_iter().filter_map(|(epoch, holds)| Some((table.epochs.get(&epoch)?, holds)))
    {
        let keys = holds.iter().map(|hold| proto::Kept { key: hold.key.clone(), modes: 0 }).collect();
        replies.push(assign::ask(epoch.clone(), Kind::Holds(Holds { holds })));
        // A gateway releases its own when it has the answer.
        if from.epoch() == 0 {
            epoch.peer.notify(Kind::Unlock(proto::Unlock { owner: from.0, keys }));
        }
    }
    Ok(try_join_all(replies).map(|replies| replies.map(drop)).boxed())
}

/// Waits for those on other nodes who hold an object now. Must come before the wait for this node's own holders: a transaction
/// that is prepared meanwhile brings its locks to the meta leader.
pub(crate) async fn await_remote_holders(
    db: &Arc<TxnDb>,
    owner: TxnId,
    key: &Key,
    modes: Modes,
    timeout: Option<Duration>,
) -> Result<()> {
    within(timeout, key, deadlock::breakable(db, owner, ask_for_holders(db, owner, key, modes))).await?
}

async fn ask_for_holders(db: &TxnDb, owner: TxnId, key: &Key, modes: Modes) -> Result<()> {
    let request = || Kind::AwaitHolders(AwaitHolders { hold: Some(hold(db, owner, key, modes)) });
    if db.peers.is_gateway() {
        return db.ask_meta_leader(request).await;
    }
    let ask = async |epoch: Arc<Epoch>| match epoch.peer.call(request()).await {
        Err(Error::Disconnected) => epoch.reaches(Phase::Ended).map(Ok).await,
        ended => ended,
    };
    try_join_all(db.epochs().into_iter().map(ask)).await.map(drop)
}

pub(super) async fn serve_holders(db: &Arc<TxnDb>, request: AwaitHolders) -> Result<()> {
    let (owner, key, modes) = read_hold(db, &request.hold.ok_or_else(wire::malformed)?);
    if !db.peers.is_gateway() {
        ask_for_holders(db, owner, &key, modes).await?;
    }
    db.await_holders_here(owner, &key, modes, None, |_| {}).await
}
