//! Where a commit runs, once sessions are on several nodes.
//!
//! | Keys | Way | Round trips before the Raft round |
//! |---|---|---|
//! | all led by the meta leader, which runs the session | as on a lone node | 0 |
//! | in one range that the session's gateway leads | there; the timestamp is fetched | 1 |
//! | any other | the meta leader coordinates: `Commit`, `Latch`, `Propose` | up to 3 |
//!
//! A commit is sent once and never again: when its answer is lost, so is the epoch, and the outcome is unknown. Writes to
//! temporary tables stay on the session's node, and are applied when the others have committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::NodeId;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{self as proto, Committed};
use cluster::rpc::Channel;
use storage::Ts;
use storage::mvcc::TxnTag;

use super::{export, wire};
use crate::commit::{Attempt, Commit, Stamped, Work, commit_once, validate_writes};
use crate::participant::inflight::CommitSlot;
use crate::session::SessionState;
use crate::{Error, Key, Result, Transaction, TxnDb, Uncancellable, unlogged};

/// Commits writes that fit into memory.
pub(crate) async fn commit(txn: &mut Transaction) -> Result<Ts> {
    let (db, tag, session) = (txn.db.clone(), txn.tag(), txn.session.clone());
    let mut work = Work::of(txn);
    let Some(temporary) = split_off_temporary(&db, &mut work, tag).await? else {
        return commit_logged(&db, work, tag, session.as_deref()).await;
    };
    Uncancellable::new(async move {
        let ts = commit_logged(&db, work, tag, session.as_deref()).await?;
        apply_temporary(&db, temporary, ts, tag).await.map(|()| ts)
    })
    .await
}

/// The validated writes to temporary tables, of a transaction that has others as well.
async fn split_off_temporary(db: &Arc<TxnDb>, work: &mut Work, tag: TxnTag) -> Result<Option<Work>> {
    match work.keys.first().is_some_and(|key| storage::key::is_unlogged(key)) {
        true => Ok(None),
        false => take_temporary(db, work, tag).await,
    }
}

pub(super) async fn take_temporary(db: &Arc<TxnDb>, work: &mut Work, tag: TxnTag) -> Result<Option<Work>> {
    let Some(temporary) = work.split_off_unlogged() else { return Ok(None) };
    validate_writes(db, &temporary, tag).await.map(|_| Some(temporary))
}

/// No latches: only the session that commits can touch these keys.
pub(super) async fn apply_temporary(db: &Arc<TxnDb>, work: Work, ts: Ts, tag: TxnTag) -> Result<()> {
    let (db, slot, remote) = (db.clone(), CommitSlot::new(), Default::default());
    unlogged::commit(Stamped { db, work, ts, tag, slot, remote }).await
}

async fn commit_logged(
    db: &Arc<TxnDb>,
    work: Work,
    tag: TxnTag,
    session: Option<&SessionState>,
) -> Result<Ts> {
    let leader = leader_of_most(db, &work.keys);
    let (ts, leader) = match commit_once(db, work, tag).await? {
        Attempt::Committed(ts) => (ts, leader),
        Attempt::AtMetaLeader(work) => {
            let Committed { ts, leader } = forward(db, export::of_work(work, tag)).await?;
            (Ts(ts.ok_or_else(wire::malformed)?), leader.map(NodeId))
        }
    };
    session.inspect(|session| session.note_commit(leader));
    Ok(ts)
}

/// Commits a gateway's large transaction.
pub(crate) async fn commit_large(txn: &mut Transaction) -> Result<Commit> {
    let (db, state) = (txn.db.clone(), txn.export_state().await?);
    let commit = Commit { ts: forward(&db, state).await?.ts.map(Ts) };
    txn.finish_export(commit).await.map(|()| commit)
}

async fn forward(db: &TxnDb, transaction: proto::Transaction) -> Result<Committed> {
    let meta_leader = db.peers.meta_leader().ok_or(Error::NotLeader)?;
    if meta_leader.channel.is_closed() {
        return Err(Error::LeadershipLost);
    }
    db.participant.metrics.forwarded_commits.add(1);
    match meta_leader.call::<Committed>(Kind::Commit(proto::Commit { transaction: Some(transaction) })).await
    {
        Err(Error::Disconnected) => Err(Error::OutcomeUnknown),
        committed => committed.inspect(|committed| db.observe(Ts(committed.ts.unwrap_or_default()))),
    }
}

/// The meta leader's half of `forward`.
pub(super) async fn coordinate(db: &Arc<TxnDb>, from: &Channel, request: proto::Commit) -> Result<Committed> {
    let state = request.transaction.ok_or_else(wire::malformed)?;
    // A stand-in has to be taken before the request behind this one ends it. Anything else leaves the connection's thread first.
    if state.large.is_some() || state.writes.len() <= export::FEW_WRITES {
        return commit_copy(db, state).await;
    }
    let db = db.clone();
    let commit = async move {
        export::yield_once().await;
        commit_copy(&db, state).await
    };
    from.offload(Box::pin(commit)).await
}

async fn commit_copy(db: &Arc<TxnDb>, state: proto::Transaction) -> Result<Committed> {
    let (mut txn, session) = (export::adopt(db, state)?, Arc::new(SessionState::default()));
    txn.session = Some(session.clone());
    let commit = crate::commit::commit(&mut txn).await;
    txn.forget_outcome();
    Ok(Committed { ts: commit?.ts.map(|ts| ts.0), leader: session.take_commit_leader().map(|node| node.0) })
}

/// `None`: they are temporary, or a gateway does not know.
fn leader_of_most(db: &TxnDb, keys: &[Key]) -> Option<NodeId> {
    let own = db.peers.member().ok()?.id();
    let mut keys_led: BTreeMap<NodeId, usize> = BTreeMap::new();
    let parts = db.backend.parts(keys).ok().filter(|_| !storage::key::is_unlogged(&keys[0]))?;
    for (route, positions) in parts {
        let leader =
            db.peers.routing.table().of_range(route.range).peer().map_or(own, |at| at.channel.peer());
        *keys_led.entry(leader).or_default() += positions.len();
    }
    keys_led.into_iter().max_by_key(|(_, keys)| *keys).map(|(node, _)| node)
}
