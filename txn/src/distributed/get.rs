//! Reads single keys at their leaders, with one message for each node.
//!
//! Unlike a closed timestamp (`reads`), this waits only for the commits of these keys, and needs no replica. But it serves one
//! read only. So the first read of an index at a snapshot goes this way, and the next one closes the index.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Get, GetKind, Versions};
use futures::future::BoxFuture;
use futures::future::join_all;
use storage::Ts;

use super::routing::Lead;
use super::wire;
use crate::commit::check_required;
use crate::injected::Bug;
use crate::participant::cache::Newest;
use crate::transaction::Require;
use crate::{Error, Key, Result, TxnDb, parallel_commit};

/// A request has at most so many keys, which its leader may read on the connection's thread.
const MAX_KEYS: usize = 128;
/// A response takes no further row once it has so many bytes.
const MAX_ROW_BYTES: usize = 4 << 20;
const RECENT_SETS: usize = 64;
/// A statement may read an index and its table in turns, and so needs room for both in one set.
const RECENT_WAYS: usize = 4;

/// The hashes of the indexes and snapshots of recent reads, and how many there have been.
pub(super) struct RecentReads([[AtomicU64; RECENT_WAYS]; RECENT_SETS], AtomicUsize);

impl Default for RecentReads {
    fn default() -> RecentReads {
        RecentReads([const { [const { AtomicU64::new(0) }; RECENT_WAYS] }; RECENT_SETS], AtomicUsize::new(0))
    }
}

impl RecentReads {
    /// Notes a read, and returns whether it is the first of its index and snapshot. One that has been forgotten costs a message.
    fn is_first(&self, key: &[u8], ts: Ts) -> bool {
        let hash = txn_keys::hash(txn_keys::index_prefix(key)) ^ txn_keys::hash(&ts.0.to_be_bytes());
        let set = &self.0[txn_keys::shard_of(hash, RECENT_SETS)];
        let is_first = set.iter().all(|known| known.load(Relaxed) != hash);
        if is_first {
            set[self.1.fetch_add(1, Relaxed) % RECENT_WAYS].store(hash, Relaxed);
        }
        is_first
    }
}

/// Whether a read should ask the leader for its row. The meta leader is asked to close instead, which may bring a read lease.
pub(crate) fn is_preferred(db: &TxnDb, key: &[u8], ts: Ts) -> bool {
    !db.is_closed(key, ts)
        && db.lead_of(key).peer().is_some_and(|peer| peer.epoch != 0 || !db.ranges().is_local(key))
        && db.peers.recent_reads.is_first(key, ts)
}

pub(crate) fn row<'a>(db: &'a Arc<TxnDb>, key: &'a [u8], ts: Ts) -> BoxFuture<'a, Result<Newest>> {
    Box::pin(async move {
        at_leaders(db, &[wire::key(key)], ts, GetKind::Row).await?.pop().ok_or_else(wire::malformed)
    })
}

/// Validates the required reads that need a message, unless they are many. Returns the others.
pub(super) async fn check_remote<'r>(
    db: &Arc<TxnDb>,
    required: &'r [(Key, Require)],
    ts: Ts,
) -> Result<Cow<'r, [(Key, Require)]>> {
    let is_remote = |(key, _): &(Key, Require)| !db.is_closed(key, ts);
    let count = required.iter().filter(|it| is_remote(it)).count();
    if count == 0 || count > MAX_KEYS || db.participant.injected.has(Bug::OtherLocksBelieved) {
        return Ok(Cow::Borrowed(required));
    }
    let (remote, rest): (Vec<_>, Vec<_>) = required.iter().cloned().partition(is_remote);
    let keys = Vec::from_iter(remote.iter().map(|(key, _)| key.clone()));
    for ((key, require), version) in
        remote.iter().zip(Box::pin(at_leaders(db, &keys, ts, GetKind::Presence)).await?)
    {
        check_required(key, &version, *require)?;
    }
    Ok(Cow::Owned(rest))
}

/// Returns one version for each key. It follows ranges that move, and fails for one that is unavailable.
pub(crate) async fn at_leaders(db: &Arc<TxnDb>, keys: &[Key], ts: Ts, kind: GetKind) -> Result<Vec<Newest>> {
    let mut versions: Vec<Option<Newest>> = vec![None; keys.len()];
    for (keys, versions) in keys.chunks(MAX_KEYS).zip(versions.chunks_mut(MAX_KEYS)) {
        while let Some(first) = versions.iter().position(Option::is_none) {
            fill(db, keys, versions, Get { ts: ts.0, kind: kind.into(), keys: vec![] }).await?;
            if versions[first].is_none() {
                db.await_leader_of(&keys[first]).await?;
            }
        }
    }
    Ok(versions.into_iter().flatten().collect())
}

/// Asks once for the versions that are missing.
async fn fill(db: &Arc<TxnDb>, keys: &[Key], versions: &mut [Option<Newest>], request: Get) -> Result<()> {
    let mut by_leader: BTreeMap<Option<u32>, (Lead, Vec<usize>)> = BTreeMap::new();
    for at in (0..keys.len()).filter(|at| versions[*at].is_none()) {
        let lead = db.lead_of(&keys[at]);
        if !lead.is_moving() {
            by_leader.entry(lead.peer().map(|peer| peer.epoch)).or_insert((lead, vec![])).1.push(at);
        }
    }
    let mut calls = vec![];
    for (lead, positions) in by_leader.values() {
        let request = Get { keys: positions.iter().map(|at| wire::bytes(&keys[*at])).collect(), ..request };
        calls.push(async move {
            let Some(peer) = lead.peer() else { return serve(db, request).await };
            db.participant.metrics.remote_requests.add(1);
            peer.call::<Versions>(Kind::Get(request)).await
        });
    }
    for (response, (_, positions)) in join_all(calls).await.into_iter().zip(by_leader.values()) {
        let found = match response {
            Err(error) if error.asks_again() => continue,
            response => response?.versions,
        };
        positions.iter().zip(found).for_each(|(at, version)| versions[*at] = Some(wire::version(version)));
    }
    Ok(())
}

pub(super) async fn serve(db: &Arc<TxnDb>, request: Get) -> Result<Versions> {
    let (ts, mut versions, mut bytes) = (Ts(request.ts), vec![], 0);
    for key in &request.keys {
        if !db.leads_key(key) {
            return Err(Error::NotLeader);
        }
        let mut version = match request.kind() {
            GetKind::Row | GetKind::Presence => {
                db.close_key(txn_keys::hash(key), key, ts, None).await?;
                db.read_closed(txn_keys::hash(key), key, ts).await?
            }
            GetKind::Overwritten => parallel_commit::overwritten(db, wire::key(key), ts).await?,
        };
        if request.kind() == GetKind::Presence {
            version.row = version.row.map(|_| Bytes::new());
        }
        bytes += version.row.as_ref().map_or(0, Bytes::len);
        versions.push(wire::put_version(version));
        if bytes > MAX_ROW_BYTES {
            break;
        }
    }
    Ok(Versions { versions })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_and_its_table_that_are_read_in_turns_are_first_once() {
        let (recent, key) =
            (RecentReads::default(), |sid, index| [storage::key::table_prefix(sid, index), vec![1]].concat());
        for sid in 100..2000 {
            assert_eq!(
                [1, 0, 1, 0].map(|index| recent.is_first(&key(sid, index), Ts(7))),
                [true, true, false, false]
            );
        }
    }
}
