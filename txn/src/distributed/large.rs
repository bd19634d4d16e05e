//! Large transactions in a spread cluster. Their rows go from the session's node straight to the leaders of their ranges, and stay
//! there (`Layout::InRanges`).
//!
//! Every node has each such transaction in its list, so a range can get any leader at any time. The owner sends each change of its
//! `Large` to the meta leader, and that passes the whole state on to all gateways; one that joins later gets it with `Joined`. The
//! state names spans and positions, and no row.
//!
//! - The owner writes to a span only when all nodes know of it. So the leader of a row finds the spilled lock, and the fence.
//! - A load takes its `bulk_locks` at the leaders, and restores them like row locks.
//! - For a gateway's transaction the meta leader has a *stand-in*: a transaction with the same owner and spill area, which
//!   commits or is rolled back like one of its own. The leaders validate and move the writes, in `steps`.
//! - A leader takes no entry of a transaction that it does not know, so none comes after the removal of the spill area.
//! - Each node reads the spill area of a committed transaction until it has caught up with the moved writes.
//! - An open transaction outlives the term: its gateway brings the state to the next meta leader. One that has sent its commit
//!   is decided by its record.

pub(crate) mod bulk_locks;
mod steps;

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{BeginLarge, EndLarge, LargeBegun, LargePhase, LargeState, MovedLarge, Ping};
use parking_lot::Mutex;
use storage::Ts;
use storage::mvcc::TxnTag;
use txn_buffer::Position;

use super::epoch::{self, Epoch};
use super::own_epoch::OwnEpoch;
use super::peer::Peer;
use super::wire;
use crate::injected::Bug;
use crate::large::contents::Contents;
use crate::large::spill_area::Layout;
use crate::large::{Large, Phase, resolve, spill};
use crate::lock::TxnId;
use crate::session::SessionState;
use crate::{Error, Result, Transaction, TxnDb, TxnOptions, Uncancellable};
pub(crate) use steps::Step;
pub(super) use steps::serve as serve_step;

/// At a gateway: makes the stand-in.
pub(crate) async fn begin(txn: &Transaction) -> Result<Arc<Large>> {
    let epoch = txn.db.peers.own_epoch()?;
    loop {
        let term = epoch.await_term().await?;
        let (meta_leader, request) =
            (term.meta_leader.clone(), BeginLarge { owner: txn.id.0, tag: txn.tag().0 });
        let reply = meta_leader.call::<LargeBegun>(Kind::BeginLarge(request));
        let begun = Uncancellable::new(async move {
            reply.await.map(|begun| Unclaimed { meta_leader, id: Some(begun.id) })
        });
        let begun = begun
            .await
            .map(|mut unclaimed| unclaimed.id.take().and_then(|id| txn.db.participant.large.find(id)));
        let mut open = epoch.open_large.lock();
        // Otherwise the next meta leader might not hear of it.
        if !term.is_over() {
            return begun?.inspect(|large| _ = open.insert(large.id)).ok_or(Error::LeadershipLost);
        }
    }
}

/// At the owner's gateway, before it sends the commit. If the term ends from here on, the transaction does not resume.
pub(super) async fn hand_over(db: &TxnDb, large: &Large) -> Result<()> {
    let epoch = db.peers.own_epoch()?;
    epoch.await_term().await?;
    epoch.open_large.lock().remove(&large.id);
    Ok(())
}

/// What the next meta leader needs to make the stand-ins again.
pub(super) fn open_here(db: &TxnDb, epoch: &OwnEpoch) -> Vec<LargeState> {
    let open = epoch.open_large.lock();
    open.iter()
        .filter_map(|id| db.participant.large.find(*id))
        .map(|large| state(&large, Phase::Open))
        .collect()
}

/// Ends a stand-in whose statement was cancelled while it began.
struct Unclaimed {
    meta_leader: Peer,
    id: Option<u64>,
}

impl Drop for Unclaimed {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.meta_leader.notify(Kind::EndLarge(EndLarge { id }));
        }
    }
}

/// At the owner's gateway: `spill::announce`.
pub(crate) async fn announce(db: &TxnDb, large: &Large) -> Result<()> {
    db.ask_meta_leader(|| Kind::UpdateLarge(state(large, Phase::Open))).await
}

/// At the owner's node: the transaction has given rows back, by a rollback to a savepoint.
pub(crate) fn release_some(db: &TxnDb, large: &Large, session: Option<&SessionState>) {
    notify(db, large);
    release(db, Kind::UpdateLarge(state(large, Phase::Open)), session);
}

/// At the owner's node: the transaction is rolled back, unless the meta leader has got its commit.
pub(crate) fn release_all(db: &Arc<TxnDb>, large: &Arc<Large>, session: Option<&SessionState>) {
    if let Ok(epoch) = db.peers.own_epoch() {
        epoch.open_large.lock().remove(&large.id);
    } else {
        resolve::give_up(db, large);
        resolve::finish_later(db, large);
    }
    release(db, Kind::EndLarge(EndLarge { id: large.id }), session);
}

/// A gateway sends the request, and the meta leader has done its work. The session's client waits until all nodes know.
fn release(db: &TxnDb, request: Kind, session: Option<&SessionState>) {
    match (db.peers.meta_leader(), session) {
        (Some(meta_leader), Some(session)) => session.add_unlock(meta_leader.call(request)),
        (Some(meta_leader), None) => meta_leader.notify(request),
        (None, Some(session)) => db
            .peers
            .routing
            .table()
            .gateways()
            .for_each(|peer| session.add_unlock(peer.call(Kind::Ping(Ping {})))),
        (None, None) => {}
    }
}

/// At the meta leader: sends the state to all gateways. None is sent after the end, which a gateway would take for a beginning.
pub(crate) fn notify(db: &TxnDb, large: &Large) {
    let (table, phase) = (db.peers.routing.table(), large.phase.lock());
    if large.layout == Layout::InRanges
        && !table.epochs.is_empty()
        && db.participant.large.find(large.id).is_some()
    {
        let state = state(large, *phase);
        table.gateways().for_each(|peer| peer.notify(Kind::UpdateLarge(state.clone())));
    }
}

/// The same, and waits until they have it.
pub(crate) async fn share(db: &TxnDb, large: &Large) {
    notify(db, large);
    if large.layout == Layout::InRanges {
        flush(db).await;
    }
}

/// At the meta leader, which has taken the transaction from its list.
pub(crate) fn notify_end(db: &TxnDb, large: &Large) {
    let (table, _phase) = (db.peers.routing.table(), large.phase.lock());
    table.gateways().for_each(|peer| peer.notify(Kind::EndLarge(EndLarge { id: large.id })));
}

/// At the meta leader: waits until the gateways have handled all that it has sent.
pub(crate) async fn flush(db: &TxnDb) {
    // A gateway can only fail to answer, and then its epoch has expired.
    drop(epoch::ask_all(db, || Kind::Ping(Ping {})).await);
}

/// At the meta leader, which has taken the transaction from its list: the gateways do the same.
pub(crate) async fn retire(db: &TxnDb, large: &Large) -> Result<()> {
    epoch::ask_all(db, || Kind::MovedLarge(MovedLarge { id: large.id })).await
}

/// A gateway's half of `retire`.
pub(super) async fn serve_retirement(db: &TxnDb, moved: MovedLarge) -> Result<()> {
    let Some(large) = db.participant.large.find(moved.id) else { return Ok(()) };
    if !db.participant.injected.has(Bug::RetiredUnreached) {
        db.catch_up(&large.spans()).await?;
    }
    resolve::retire(db, &large).await;
    Ok(())
}

/// What a new gateway has to know. The routing table is locked.
pub(super) fn current(db: &TxnDb) -> Vec<LargeState> {
    let shared = db.participant.large.all().into_iter().filter(|large| large.layout == Layout::InRanges);
    shared.map(|large| state(&large, *large.phase.lock())).collect()
}

/// A gateway's half of `current`. Those of an earlier term that are missing have been rolled back.
pub(super) fn replace_all(db: &TxnDb, states: Vec<LargeState>) {
    let mut ended = db.participant.large.all();
    ended.retain(|large| states.iter().all(|state| state.id != large.id));
    ended.iter().for_each(|large| resolve::forget(db, large));
    states.into_iter().for_each(|state| receive(db, state));
}

/// A gateway's half of `notify`.
pub(super) fn receive(db: &TxnDb, state: LargeState) {
    let (participant, ts) = (&db.participant, Ts(state.ts));
    let large = participant.large.find(state.id).unwrap_or_else(|| {
        let large = Large::new(state.id, TxnId(state.owner), TxnTag(state.tag), Layout::InRanges);
        participant.large.add(large.clone());
        large
    });
    let phase = state.phase();
    // Until the commit, the owner's own contents may be newer.
    if phase != LargePhase::Open || large.owner.epoch() != db.peers.epoch() {
        large.set_contents(contents(state));
    }
    match phase {
        LargePhase::Open => return,
        LargePhase::Fenced => {}
        LargePhase::Requested => large.slot.request_stamp(ts),
        LargePhase::Stamped => large.slot.stamp_requested(ts),
        LargePhase::Committed if large.slot.is_done() => {}
        LargePhase::Committed => participant.on_large_committed(&large, ts),
    }
    if !participant.injected.has(Bug::GatewaysUnfenced) {
        large.set_phase(Phase::Fenced);
    }
}

/// A gateway's half of `notify_end`.
pub(super) fn receive_end(db: &TxnDb, end: EndLarge) {
    db.participant.large.find(end.id).inspect(|large| resolve::forget(db, large));
}

fn state(large: &Large, phase: Phase) -> LargeState {
    let (phase, ts) = match (large.committed(), phase) {
        (Some(ts), _) => (LargePhase::Committed, ts),
        (None, Phase::Open) => (LargePhase::Open, Ts::ZERO),
        (None, Phase::Fenced) => (LargePhase::Fenced, Ts::ZERO),
        (None, Phase::Requested(above)) => (LargePhase::Requested, above),
        (None, Phase::Stamped(ts)) => (LargePhase::Stamped, ts),
    };
    let contents = large.contents.read();
    let [writes, reads, locks] = contents.extents.each_ref().map(|extent| wire::put_spans(&extent.spans()));
    LargeState {
        id: large.id,
        owner: large.owner.0,
        tag: large.tag.0,
        writes,
        reads,
        locks,
        rolled_back: contents.rolled_back.iter().flat_map(|(from, to)| [*from, *to]).collect(),
        spills: contents.spills.iter().map(|position| position.0).collect(),
        mixed_indexes: contents.mixed_indexes.iter().map(|index| wire::bytes(index)).collect(),
        phase: phase.into(),
        ts: ts.0,
    }
}

fn contents(state: LargeState) -> Contents {
    Contents {
        extents: [state.writes, state.reads, state.locks]
            .map(|spans| spans.into_iter().map(wire::span).collect()),
        rolled_back: state.rolled_back.as_chunks().0.iter().map(|[from, to]| (*from, *to)).collect(),
        spills: state.spills.into_iter().map(Position).collect(),
        mixed_indexes: state.mixed_indexes.into_iter().map(Into::into).collect(),
    }
}

/// The stand-ins of one epoch, by the id of the spill area.
#[derive(Default)]
pub(super) struct StandIns(Mutex<BTreeMap<u64, Transaction>>);

/// The meta leader's half of `begin`. The gateway gets the state before the response.
pub(super) async fn begin_stand_in(db: &Arc<TxnDb>, from: &Epoch, begin: BeginLarge) -> Result<LargeBegun> {
    let mut txn = Transaction::new(db.clone(), TxnId(begin.owner), TxnOptions::default());
    txn.set_tag(begin.tag);
    let id = spill::spill_area_of(&txn).await?.id;
    // An owner has one transaction at a time: an older stand-in is of a cancelled request, whose end is on its way.
    let mut stand_ins = from.stand_ins.0.lock();
    let older: Vec<_> = stand_ins.extract_if(.., |_, older| older.id == txn.id).collect();
    stand_ins.insert(id, txn);
    drop((stand_ins, older));
    Ok(LargeBegun { id })
}

impl StandIns {
    /// Makes the stand-in of a transaction that has begun in an earlier term.
    pub(super) fn resume(&self, db: &Arc<TxnDb>, state: LargeState) {
        let large = Large::new(state.id, TxnId(state.owner), TxnTag(state.tag), Layout::InRanges);
        let mut txn = Transaction::new(db.clone(), large.owner, TxnOptions::default());
        txn.set_tag(state.tag);
        large.set_contents(contents(state));
        db.participant.large.add(txn.large.get_or_init(|| large.clone()).clone());
        self.0.lock().insert(large.id, txn);
    }

    /// Dropping the result rolls the transaction back.
    pub(super) fn take(&self, id: u64) -> Option<Transaction> {
        let mut txn = self.0.lock().remove(&id)?;
        txn.note_write();
        Some(txn)
    }

    pub(super) fn clear(&self) {
        let all = std::mem::take(&mut *self.0.lock());
        drop(all);
    }

    /// The meta leader's half of `announce` and `release_some`.
    pub(super) async fn update(&self, db: &TxnDb, state: LargeState) -> Result<()> {
        let large = self
            .0
            .lock()
            .get(&state.id)
            .and_then(|txn| txn.large.get().cloned())
            .ok_or(Error::LeadershipLost)?;
        large.set_contents(contents(state));
        spill::announce(db, &large).await
    }

    /// Its half of `release_all`.
    pub(super) async fn end(&self, db: &TxnDb, end: EndLarge) {
        if self.take(end.id).map(drop).is_some() {
            flush(db).await;
        }
    }
}
