//! Parallel commit, for transactions whose keys lie in several ranges: every range gets its part in the same raft round, and
//! the parts count together or not at all.
//!
//! One part is the primary. Its batch holds versions and the commit's record; every other batch holds versions and one lock,
//! the intent, which proves that this part is there. Batches are atomic, so one intent per part is enough.
//!
//! | entry | space | key | value |
//! |---|---|---|---|
//! | record | `Data`, at `Ts::ZERO` | `0x02 · primary range · 0x83 · commit timestamp u64 BE` | see `record` |
//! | lock | `Intent` | `first user key of the part · !commit timestamp u64 BE` | see `record` |
//!
//! **The one rule:** a commit has happened if and only if its record says "committed", or says "staged" and every intent that
//! it names is there.
//!
//! 1. All batches are proposed at once (`commit`). Readers at or above the timestamp wait meanwhile, as for any
//!    commit; what is applied early is no news to anybody, since the slot is divided.
//! 2. When the last one is applied the commit is acknowledged, without a second round trip.
//! 3. Later, many commits together (`resolve`): records become "committed", then the locks go, then the
//!    records. In this order, or a crash would find a staged record without its intents.
//! 4. If a part cannot be had, the others are rolled back: first all versions, then the locks, which name them. The record
//!    goes last: only it names the primary's keys, and without the intent that is missing it says all the time that nothing
//!    has happened.
//! 5. After a restart whoever serves the ranges goes by the rule: `recover` takes back what commits that have not
//!    happened have written, before anybody can read it. The same rule decides the `orphans` of a gateway that has died.
//!
//! A commit in both global and placed ranges takes two rounds, so that no node needs a placed range to read the catalog. The placed
//! parts go first. The primary is global, and its record names only the global intents: it is written when the others are there.
//! A commit with placed parts is rolled back range by range, so that no range waits for an unavailable one (`abort`).
//!
//! Until a commit is decided, its latches keep its keys exempt from garbage collection: old versions under its own may be needed again.

mod abort;
pub(crate) mod orphans;
mod record;
mod recover;
mod resolve;
#[cfg(test)]
pub(crate) mod steps;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use cluster::Route;
use cluster::proto::txn::GetKind;
use futures::FutureExt;
use futures::future::ready;
use storage::Ts;
use storage::engine::{RangeId, ReadMode, Snapshot as _, WriteBatch};
use txn_buffer::Write;

use crate::backend::{Backend, Parts, Proposed, QUEUE_PAUSE, Rejected};
use crate::commit::Stamped;
use crate::db::off_thread;
use crate::detach::Uncancellable;
use crate::distributed::get;
use crate::injected::Bug;
use crate::large;
use crate::participant::cache::Newest;
use crate::participant::decode;
use crate::{Key, Result, TxnDb};
pub(crate) use recover::recover;
pub(crate) use resolve::Resolver;

/// Pause after a full disk, before the rollback of a commit is retried.
const TAKE_BACK_PAUSE: std::time::Duration = std::time::Duration::from_millis(200);

/// A parallel commit as its record and intents on the disk name it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CommitMetadata {
    primary: RangeId,
    ts: Ts,
    /// The keys of its locks, ascending.
    intents: Vec<Key>,
}

/// One attempt to write the parts of a commit.
struct Prewrite {
    /// The primary is the first.
    parts: Parts,
    /// So many of the first parts decide the commit. The others are written before them.
    deciding: usize,
    /// The outcomes of the parts that are applied or may be, by their positions.
    sent: BTreeMap<usize, Proposed>,
}

/// Commits what is valid and has its timestamp. Dropping the future does not cancel the commit.
pub(crate) async fn commit(commit: Stamped, parts: Parts) -> Result<()> {
    commit.db.participant.metrics.range_spanning_commits.add(1);
    Uncancellable::new(run(commit, parts)).await
}

async fn run(commit: Stamped, mut parts: Parts) -> Result<()> {
    let db = commit.db.clone();
    if !db.participant.injected.has(Bug::PartsShowEarly) {
        commit.slot.divide();
    }
    let metadata = loop {
        let mut prewrite = Prewrite::new(&db, parts);
        let metadata = metadata(&commit, &prewrite.parts);
        let error = match prewrite.run(&commit).await {
            Ok(()) => break metadata,
            Err(Rejected::Busy | Rejected::Moved) => {
                // A range has split: its keys want another part, which the record does not name.
                let keys = &commit.work.keys;
                let undo = Box::pin(take_back(&db, commit.backend(), &metadata, keys));
                let undone = db.unless_unavailable(&|ranges| db.range_among(ranges, keys), undo).await;
                let Err(error) = undone.flatten() else {
                    db.backend.pause(QUEUE_PAUSE).await;
                    parts = db.backend.parts(keys).inspect_err(|_| commit.release())?;
                    continue;
                };
                error
            }
            Err(Rejected::Not(error)) => error,
            // The meta leader, or the next one, recovers the commit from its record and intents.
            Err(Rejected::Unknown(error)) => {
                abandon(&commit);
                return Err(error);
            }
        };
        if error.is_unavailable() || error.passes() && prewrite.has_placed_part(&db) {
            abort::abort(commit, prewrite).await?;
        } else {
            take_back_later(commit, metadata);
        }
        return Err(error);
    };
    if db.participant.injected.has(Bug::CommittedLocksBlock) {
        db.backend.spawn(Box::pin(async move { publish(&commit) }));
        db.resolver.add(&db, &*db.backend, metadata);
        return Ok(());
    }
    publish(&commit);
    db.resolver.add(&db, commit.backend(), metadata);
    Ok(())
}

/// Parts of the commit may be in the engine. Those who wait for it may go on only when their reads fail anyway.
fn abandon(commit: &Stamped) {
    commit.coordinator.iter().for_each(|coordinator| coordinator.end_term());
    if commit.backend().is_over() {
        commit.release();
    }
}

/// What the commit will leave behind if its keys lie so. The primary has no lock: its record is there.
fn metadata(commit: &Stamped, parts: &[(Route, Vec<usize>)]) -> CommitMetadata {
    let mut intents = Vec::from_iter(parts[1..].iter().map(|(_, part)| commit.work.keys[part[0]].clone()));
    intents.sort_unstable();
    CommitMetadata { primary: parts[0].0.range, ts: commit.ts, intents }
}

fn keys_at(commit: &Stamped, positions: &[usize]) -> Vec<Key> {
    positions.iter().map(|at| commit.work.keys[*at].clone()).collect()
}

impl Prewrite {
    fn new(db: &TxnDb, parts: Parts) -> Prewrite {
        let (placed, mut parts): (Parts, Parts) =
            parts.into_iter().partition(|(route, _)| db.ranges().is_placed(route.range));
        let deciding = if parts.is_empty() { placed.len() } else { parts.len() };
        parts.extend(placed);
        Prewrite { parts, deciding, sent: BTreeMap::new() }
    }

    fn has_placed_part(&self, db: &TxnDb) -> bool {
        self.parts.iter().any(|(route, _)| db.ranges().is_placed(route.range))
    }

    /// Step 1. When it returns, all outcomes are known except those in unavailable ranges.
    async fn run(&mut self, commit: &Stamped) -> Result<(), Rejected> {
        if self.deciding < self.parts.len() {
            commit.coordinator.iter().for_each(|coordinator| coordinator.stamp_all(commit.ts));
            self.round(commit, self.deciding..self.parts.len()).await?;
        }
        self.round(commit, 0..self.deciding).await
    }

    /// Has these parts in flight at once.
    async fn round(&mut self, commit: &Stamped, positions: Range<usize>) -> Result<(), Rejected> {
        let (db, staged) = (&commit.db, metadata(commit, &self.parts[..self.deciding]));
        let batches = positions.clone().map(|at| self.batch(commit, &staged, at)).collect();
        let mut failures = vec![];
        for (at, mut proposed) in positions.zip(commit.propose_together(batches)) {
            let range = self.parts[at].0.range;
            let outcome = loop {
                match db.unless_unavailable(&|ranges| ranges.get(&range).copied(), &mut proposed).await {
                    Ok(Err(Rejected::Busy)) => db.backend.pause(QUEUE_PAUSE).await,
                    outcome => break outcome,
                }
                let (route, batch) = self.batch(commit, &staged, at);
                proposed = commit.propose(route, batch);
            };
            match outcome {
                Ok(Ok(())) => drop(self.sent.insert(at, ready(Ok(())).boxed())),
                Ok(Err(rejected)) => failures.push(rejected),
                Err(unavailable) => {
                    self.sent.insert(at, proposed);
                    failures.push(Rejected::Not(unavailable));
                }
            }
        }
        failures.into_iter().min_by_key(precedence).map_or(Ok(()), Err)
    }

    fn batch(&self, commit: &Stamped, staged: &CommitMetadata, at: usize) -> (Route, WriteBatch) {
        let (route, part) = &self.parts[at];
        let (mut batch, keys) = (commit.batch(part.iter().copied()), keys_at(commit, part));
        match at {
            0 => record::put_staged(&mut batch, staged, &keys, commit.db.epoch()),
            _ => record::put_lock(&mut batch, staged, &keys, commit.db.epoch()),
        }
        (*route, batch)
    }
}

/// Of several parts that have failed, the one with the lowest number determines how the commit goes on.
fn precedence(failure: &Rejected) -> u8 {
    match failure {
        Rejected::Unknown(_) => 0,
        Rejected::Not(error) if error.is_unavailable() => 1,
        Rejected::Not(_) => 2,
        Rejected::Busy | Rejected::Moved => 3,
    }
}

/// Step 2: what has been applied counts, for everybody at once.
fn publish(commit: &Stamped) {
    let row =
        |(key, write): (_, &Write)| (key, Newest { ts: commit.ts, tag: commit.tag, row: write.row.clone() });
    let versions = commit.work.keys.iter().zip(&commit.work.writes).filter(|(_, write)| !write.is_nothing());
    commit.db.participant.on_decided(&commit.slot, commit.ts, versions.map(row));
    commit.release();
}

/// Undoes what a commit that has not happened has written. Idempotent.
async fn take_back(
    db: &Arc<TxnDb>,
    backend: &dyn Backend,
    metadata: &CommitMetadata,
    keys: &[Key],
) -> Result<()> {
    if db.participant.injected.has(Bug::RecordGoesFirst) {
        remove_record(backend, metadata).await?;
    }
    undo_writes(db, backend, metadata.ts, &metadata.intents, keys).await?;
    remove_record(backend, metadata).await
}

/// Undoes the versions of some keys, and then removes the locks that name them. Both lists ascend.
async fn undo_writes(
    db: &Arc<TxnDb>,
    backend: &dyn Backend,
    ts: Ts,
    intents: &[Key],
    keys: &[Key],
) -> Result<()> {
    let undone = Undone::read_all(db, keys, ts).await?;
    let versions = backend.replicate_by_key(&undone, |undone| {
        let mut batch = WriteBatch::new();
        undone.iter().for_each(|write| write.put(&mut batch, ts));
        batch
    });
    let locks = backend.replicate_by_key(intents, |intents| {
        let mut batch = WriteBatch::new();
        intents.iter().for_each(|intent| record::delete_lock(&mut batch, intent, ts));
        batch
    });
    // Only its lock names the keys of a part, and after a split they lie in several logs.
    if db.participant.injected.has(Bug::LocksGoBeforeVersions) {
        locks.await?;
        versions.await?;
    } else {
        versions.await?;
        locks.await?;
    }
    Ok(())
}

/// A write that is rolled back, and what was there before it; nothing, if the write has not arrived.
///
/// To delete the version is not enough: the engine may drop an older one for it as soon as the safe point allows, and
/// need not have noticed the deletion by then. So the row that was there is written in its place.
struct Undone {
    key: Key,
    before: Newest,
}

impl Undone {
    async fn read_all(db: &Arc<TxnDb>, keys: &[Key], ts: Ts) -> Result<Vec<Undone>> {
        if db.peers.has_remote_ranges() {
            let before = Box::pin(get::at_leaders(db, keys, ts, GetKind::Overwritten)).await?;
            return Ok(keys
                .iter()
                .cloned()
                .zip(before)
                .map(|(key, before)| Undone { key, before })
                .collect());
        }
        let (db, keys) = (db.clone(), keys.to_vec());
        off_thread(move || keys.into_iter().map(|key| Undone::read(&db, key, ts)).collect()).await
    }

    fn read(db: &TxnDb, key: Key, ts: Ts) -> Result<Undone> {
        // List the large transactions before taking the snapshot: one that is resolved in between is then in the data space.
        let unresolved = db.participant.large.unresolved(ts);
        let snapshot = db.backend.snapshot_with(cluster::Access::Recovery);
        let written = snapshot.get_le_ts(&key, ts, ReadMode::Block)?;
        let injected = db.participant.injected.has(Bug::TakenBackVanishes);
        if injected || written.is_none_or(|(at, _)| at != ts) {
            return Ok(Undone { key, before: Newest::NEVER });
        }
        let found = snapshot.get_le_ts(&key, ts.prev(), ReadMode::Block)?;
        let found = found.map_or(Ok(Newest::NEVER), |(ts, value)| decode(ts, value))?;
        let before = large::newest(&unresolved, &snapshot, (&key, ts.prev()), ReadMode::Block, found)?;
        Ok(Undone { key, before })
    }

    fn put(&self, batch: &mut WriteBatch, ts: Ts) {
        match &self.before.row {
            Some(row) => record::put_version(batch, &self.key, ts, self.before.tag, row),
            None => record::delete_version(batch, &self.key, ts),
        }
    }
}

/// At the leader of a key: the version that a commit at `ts` has written over.
pub(crate) async fn overwritten(db: &Arc<TxnDb>, key: Key, ts: Ts) -> Result<Newest> {
    let db = db.clone();
    off_thread(move || Ok(Undone::read(&db, key, ts)?.before)).await
}

impl AsRef<[u8]> for Undone {
    fn as_ref(&self) -> &[u8] {
        &self.key
    }
}

async fn remove_record(backend: &dyn Backend, metadata: &CommitMetadata) -> Result<()> {
    let removal = || record::removal(&[metadata.ts], metadata.primary);
    backend.replicate(metadata.primary.into(), removal).await.map(drop)
}

/// The client need not wait for it; whoever wants the same keys has to.
fn take_back_later(commit: Stamped, metadata: CommitMetadata) {
    let backend = commit.db.backend.clone();
    backend.spawn(Box::pin(async move {
        loop {
            match take_back(&commit.db, commit.backend(), &metadata, &commit.work.keys).await {
                Ok(()) => break,
                // What has not happened must not be read.
                Err(error) if error.passes() && !commit.backend().is_over() => {
                    commit.db.backend.pause(TAKE_BACK_PAUSE).await
                }
                Err(error) => {
                    tracing::warn!(%error, "a commit that has not happened is taken back by the next leader");
                    return abandon(&commit);
                }
            }
        }
        commit.release();
    }));
}
