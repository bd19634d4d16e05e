//! Coordinates a commit whose keys any nodes lead. Each of them is a *participant*, and the local one is a function call.
//!
//! | Step | At each participant |
//! |---|---|
//! | `Latch` | It latches its keys and validates their writes (`latches`). |
//! | the timestamp | Nothing happens; it comes from the `oracle`. |
//! | `Stamp` and `Get` | Only if other reads have to be validated at other nodes, or wait for a commit. |
//! | `Propose` | It checks the `references` in its ranges, and replicates its parts (`propose`), which count by the rule of `parallel_commit`. |
//! | `Unlatch`, one way | The parts become visible. |
//!
//! An attempt starts again if one of its ranges loses its leader before it writes. Once it writes, its latches are restored at the
//! next leader instead (`assign`). So a coordinator always learns its outcome, unless its own epoch ends (`recovery`), or
//! the term (`in_doubt`).
//!
//! Waits cannot form a cycle. Readers wait for a commit whose timestamp is requested, and a reader may be a commit that holds
//! latches. So an attempt that tries all participants at once waits for no latch. If one is busy, the next attempt queues at one
//! participant after the other, in the order of their epochs, and requests the timestamp only when it has all latches.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Latch, Latched, RangeVersion, RequestStamp, RestoredCommit, Stamp, Unlatch};
use cluster::{Route, SpanSet, Spread};
use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::WriteBatch;
use storage::mvcc::TxnTag;
use txn_buffer::Write;

use super::own_epoch::GatewayTerm;
use super::peer::Peer;
use super::references::References;
use super::routing::Lead;
use super::{RoutedBackend, get, latches, wire};
use crate::backend::{Backend, Proposed, Rejected};
use crate::commit::{Stamped, Work, validate_reads};
use crate::injected::Bug;
use crate::participant::inflight::CommitSlot;
use crate::transaction::Require;
use crate::{Error, Key, Result, TxnDb};

/// The attempts that this node coordinates.
#[derive(Default)]
pub(super) struct Commits(Mutex<Attempts>);

#[derive(Default)]
struct Attempts {
    last: u64,
    /// Each with the keys that it has not released.
    open: BTreeMap<u64, (Phase, Vec<Key>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Validating,
    /// One of its ranges has lost its leader, and the latches with it.
    Lost,
    /// `is_restored`: the meta leader has taken over some of its latches.
    Writing {
        ts: Ts,
        is_restored: bool,
    },
}

impl Attempts {
    fn begin(&mut self, keys: Vec<Key>) -> u64 {
        self.last += 1;
        self.open.insert(self.last, (Phase::Validating, keys));
        self.last
    }

    /// `false`: it has to start again.
    fn begin_writing(&mut self, commit: u64, ts: Ts) -> bool {
        let Some((phase @ Phase::Validating, _)) = self.open.get_mut(&commit) else { return false };
        *phase = Phase::Writing { ts, is_restored: false };
        true
    }

    fn reassign(&mut self, spans: &SpanSet) -> Vec<RestoredCommit> {
        let mut restored = vec![];
        for (commit, (phase, keys)) in &mut self.open {
            let keys =
                Vec::from_iter(keys.iter().filter(|key| spans.contains(key)).map(|key| wire::bytes(key)));
            match phase {
                _ if keys.is_empty() => {}
                Phase::Validating | Phase::Lost => *phase = Phase::Lost,
                Phase::Writing { ts, is_restored } => {
                    *is_restored = true;
                    restored.push(RestoredCommit { commit: *commit, ts: ts.0, keys });
                }
            }
        }
        restored
    }

    /// Forgets some ascending keys of an attempt, or without any the attempt itself. `None`: it has ended before.
    fn release(&mut self, commit: u64, some: &[Key]) -> Option<Phase> {
        if some.is_empty() {
            return self.open.remove(&commit).map(|(phase, _)| phase);
        }
        let (phase, keys) = self.open.get_mut(&commit)?;
        keys.retain(|key| some.binary_search(key).is_err());
        Some(*phase)
    }
}

impl Commits {
    /// The term is over, in a change of the routing table. No attempt begins to write any more, and none is restored.
    pub(super) fn clear(&self) {
        self.0.lock().open.clear();
    }

    /// These spans go to the meta leader, in a change of the routing table. Returns the latches that it has to take over.
    pub(super) fn reassign(&self, db: &TxnDb, spans: &SpanSet) -> Vec<RestoredCommit> {
        if db.participant.injected.has(Bug::LatchesStayBehind) {
            vec![]
        } else {
            self.0.lock().reassign(spans)
        }
    }
}

/// What one participant has of a commit.
#[derive(Default)]
struct Share {
    /// `None`: it is this node.
    peer: Option<Peer>,
    ranges: Vec<RangeVersion>,
    /// The positions of its keys, ascending.
    positions: Vec<usize>,
}

/// One attempt. Until it writes, dropping it releases its latches; after that only `release` does.
pub(crate) struct Coordinator {
    db: Arc<TxnDb>,
    backend: RoutedBackend,
    /// Of a gateway.
    term: Option<Arc<GatewayTerm>>,
    commit: u64,
    /// In the order of their epochs.
    shares: Vec<Share>,
    references: Option<Arc<References>>,
    is_writing: bool,
}

/// How an attempt has ended, short of an error.
pub(super) enum Outcome {
    Committed(Ts),
    /// Another commit has one of the keys.
    Busy(Work),
    /// A large transaction is committing one of them.
    Fenced(Work),
    /// A range is between two leaders.
    Moving(Work),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Latching {
    AtOnce,
    InOrder,
}

/// None of the keys is temporary.
pub(super) async fn attempt(
    db: &Arc<TxnDb>,
    mut work: Work,
    tag: TxnTag,
    latching: Latching,
) -> Result<Outcome> {
    db.await_available(&work.keys).await?;
    db.keep_time().await;
    let Some(mut coordinator) = Coordinator::begin(db, &work.keys)? else { return Ok(Outcome::Moving(work)) };
    let answers = match coordinator.latch_all(&work, tag, latching).await {
        Err(error) if error.asks_again() => return Ok(Outcome::Moving(work)),
        answers => answers?,
    };
    if let Some(ts) = answers.iter().find_map(|latched| latched.committed_at) {
        return Ok(Outcome::Committed(Ts(ts)));
    }
    if answers.iter().any(|latched| latched.is_fenced) {
        return Ok(Outcome::Fenced(work));
    }
    if answers.iter().any(|latched| latched.is_busy) {
        return Ok(Outcome::Busy(work));
    }

    let stamp = db.commit_timestamp(&work).await?;
    let ts = stamp.ts;
    work.end_lsn = stamp.end_lsn;
    let slot = db.peers.latches.slot((db.peers.epoch(), coordinator.commit)).unwrap_or_else(CommitSlot::new);
    slot.stamp_requested(ts);
    let (spread, writes_nothing) =
        (db.backend.spread(&work.keys)?, work.writes.iter().all(Write::is_nothing));
    let (references, others) = References::take(db, &work, &spread, ts).filter(|_| !writes_nothing).unzip();
    coordinator.references = references;
    coordinator.check_reads(&work, others.as_ref().unwrap_or(&work.required), &slot, ts).await?;

    if !db.peers.commits.0.lock().begin_writing(coordinator.commit, ts) {
        return Ok(Outcome::Moving(work));
    }
    if writes_nothing {
        return Ok(Outcome::Committed(ts));
    }
    if matches!(spread, Spread::One(_)) {
        slot.unite();
    }
    debug_assert!(work.snapshot.is_none_or(|snapshot| snapshot < ts), "a commit lies above its snapshot");
    coordinator.is_writing = true;
    Stamped { db: db.clone(), work, ts, tag, slot, coordinator: Some(Box::new(coordinator)) }
        .write(spread)
        .await?;
    Ok(Outcome::Committed(ts))
}

impl Coordinator {
    /// `None`: a range is between two leaders, or the epoch has lapsed.
    fn begin(db: &Arc<TxnDb>, keys: &[Key]) -> Result<Option<Coordinator>> {
        let (table, mut shares) = (db.peers.routing.table(), BTreeMap::<u32, Share>::new());
        let (backend, term) = (RoutedBackend::of(db), db.peers.term());
        if term.as_ref().is_some_and(|term| term.is_over()) {
            return Ok(None);
        }
        for (route, positions) in db.backend.parts(keys)? {
            let peer = match table.of_range(route.range) {
                Lead::Here => None,
                Lead::At(peer) if !peer.channel.is_closed() => Some(peer.clone()),
                _ => return Ok(None),
            };
            let epoch = peer.as_ref().map_or(db.peers.epoch(), |peer| peer.epoch);
            let share = shares.entry(epoch).or_insert(Share { peer, ..Share::default() });
            let (version, is_placed) =
                (route.version.unwrap_or_default(), db.ranges().is_placed(route.range));
            share.ranges.push(RangeVersion { range: route.range.0, version, is_placed });
            share.positions.extend(positions);
        }
        shares.values_mut().for_each(|share| share.positions.sort_unstable());
        let (shares, keys) = (shares.into_values().collect(), keys.to_vec());
        let commit = db.peers.commits.0.lock().begin(keys);
        Ok(Some(Coordinator {
            db: db.clone(),
            backend,
            term,
            commit,
            shares,
            references: None,
            is_writing: false,
        }))
    }

    async fn latch_all(&self, work: &Work, tag: TxnTag, latching: Latching) -> Result<Vec<Latched>> {
        let request = |share: &Share, waits: bool, defers_stamp: bool| Latch {
            commit: self.commit,
            waits,
            defers_stamp,
            tag: tag.0,
            snapshot: work.snapshot.map(|ts| ts.0),
            ranges: share.ranges.clone(),
            writes: vec![],
        };
        let (last, earlier) = self.shares.split_last().expect("a commit has a key");
        if latching == Latching::AtOnce && !earlier.is_empty() {
            let waits = self.db.participant.injected.has(Bug::LatchesAwaitedAtOnce);
            let tries =
                Vec::from_iter(self.shares.iter().map(|it| self.latch(it, request(it, waits, false), work)));
            let mut answers = join_all(tries).await;
            // One node reports the first key that fails, and so does a cluster.
            answers.sort_by_key(|answer| match answer {
                Err(Error::DuplicateKey { key, .. } | Error::WriteConflict { key }) => Some(key.clone()),
                _ => None,
            });
            return answers.into_iter().collect();
        }
        let mut answers = vec![];
        for share in &self.shares {
            answers.push(self.latch(share, request(share, true, !std::ptr::eq(share, last)), work).await?);
            if answers.last().is_some_and(|latched: &Latched| latched.is_fenced) {
                return Ok(answers);
            }
        }
        try_join_all(Vec::from_iter(earlier.iter().map(|share| self.request_stamp(share)))).await?;
        Ok(answers)
    }

    async fn latch(&self, share: &Share, request: Latch, work: &Work) -> Result<Latched> {
        let writes = || share.positions.iter().map(|at| wire::put_checked_write(work, *at)).collect();
        match &share.peer {
            Some(peer) => peer.call(Kind::Latch(Latch { writes: writes(), ..request })).await,
            None if self.shares.len() == 1 => latches::latch_here(&self.db, &request, work).await,
            None => {
                latches::latch_here(&self.db, &request, &wire::checked_writes(writes(), request.snapshot)?)
                    .await
            }
        }
    }

    async fn request_stamp(&self, share: &Share) -> Result<()> {
        match &share.peer {
            Some(peer) => peer.call(Kind::RequestStamp(RequestStamp { commit: self.commit })).await,
            None => self.db.peers.latches.request_stamp(&self.db, (self.db.peers.epoch(), self.commit)),
        }
    }

    /// All participants get the timestamp before this waits. Otherwise they get it with their parts.
    async fn check_reads(
        &self,
        work: &Work,
        required: &[(Key, Require)],
        slot: &Arc<CommitSlot>,
        ts: Ts,
    ) -> Result<()> {
        let db = &self.db;
        let mut checked = pin!(async {
            let rest = get::check_remote(db, required, ts.prev()).await?;
            let is_own = |key: &Key| -> Result<bool> { Ok(work.keys.binary_search(key).is_ok()) };
            validate_reads(db, slot, &rest, &work.spans, ts, &is_own).await
        });
        if let Poll::Ready(checked) = futures::poll!(&mut checked) {
            return checked;
        }
        self.stamp_all(ts);
        checked.await
    }

    pub(crate) fn stamp_all(&self, ts: Ts) {
        self.peers().for_each(|peer| peer.notify(Kind::Stamp(Stamp { commit: self.commit, ts: ts.0 })));
    }

    pub(crate) fn propose(&self, ts: Ts, parts: Vec<(Route, WriteBatch)>) -> Vec<Proposed> {
        let stamp = Stamp { commit: self.commit, ts: ts.0 };
        let proposed = self.backend.submit(parts, Some(stamp), self.references.as_deref());
        let Some(references) = &self.references else { return proposed };
        let peers: Arc<[Peer]> = self.peers().cloned().collect();
        let check_if_refused = |proposed: Proposed| -> Proposed {
            let (db, references, peers) = (self.db.clone(), references.clone(), peers.clone());
            Box::pin(async move {
                let outcome = proposed.await;
                if matches!(outcome, Err(Rejected::Busy | Rejected::Moved)) {
                    peers.iter().for_each(|peer| peer.notify(Kind::Stamp(stamp)));
                    Box::pin(references.check(&db)).await.map_err(Rejected::Not)?;
                }
                outcome
            })
        };
        proposed.into_iter().map(check_if_refused).collect()
    }

    pub(crate) fn backend(&self) -> &dyn Backend {
        &self.backend
    }

    /// At a gateway: leaves the decision of the commit to this meta leader or the next one.
    pub(crate) fn end_term(&self) {
        self.term.iter().for_each(|term| term.node.end());
    }

    /// Releases the latches of some ascending keys, or without any all of them. Their parts count, or have been withdrawn.
    pub(crate) fn release(&self, keys: &[Key]) {
        let (db, keys_sent) = (&self.db, keys.iter().map(|key| wire::bytes(key)).collect());
        let unlatch = Unlatch { commit: self.commit, keys: keys_sent };
        // The guard orders this behind a `Restore` of the same latches.
        let table = db.peers.routing.table();
        // The outcome may be unknown, so the other nodes keep their latches for the recovery. So does a gateway, whose readers go on.
        let is_in_doubt = self.is_writing && self.backend.is_over();
        if !is_in_doubt || self.term.is_none() {
            db.peers.latches.unlatch(db, db.peers.epoch(), &unlatch);
        }
        if is_in_doubt {
            return;
        }
        let Some(phase) = db.peers.commits.0.lock().release(self.commit, keys) else { return };
        let next_leader =
            table.meta_leader().filter(|_| matches!(phase, Phase::Writing { is_restored: true, .. }));
        self.peers().chain(next_leader).for_each(|peer| peer.notify(Kind::Unlatch(unlatch.clone())));
    }

    fn peers(&self) -> impl Iterator<Item = &Peer> {
        self.shares.iter().filter_map(|share| share.peer.as_ref())
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        if !self.is_writing {
            self.release(&[]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reserved::span_of;

    #[test]
    fn a_move_restarts_an_attempt_until_it_writes_and_restores_it_afterwards() {
        let [a, b] = [b"a", b"b"].map(|key| Key::copy_from_slice(key));
        let (mut attempts, moved) = (Attempts::default(), SpanSet::from(span_of(&a)));
        let [early, late, apart] =
            [vec![a.clone()], vec![a.clone(), b.clone()], vec![b]].map(|it| attempts.begin(it));
        assert!(attempts.begin_writing(late, Ts(7)));
        assert_eq!(
            attempts.reassign(&moved),
            [RestoredCommit { commit: late, ts: 7, keys: vec!["a".into()] }]
        );
        assert_eq!([early, apart].map(|commit| attempts.begin_writing(commit, Ts(8))), [false, true]);

        assert_eq!(attempts.release(late, &[a]), Some(Phase::Writing { ts: Ts(7), is_restored: true }));
        assert_eq!(attempts.reassign(&moved), []);
        assert!(attempts.release(late, &[]).is_some() && attempts.release(late, &[]).is_none());
    }
}
