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
//!    happened have written, before anybody can read it.
//!
//! Until a commit is decided its timestamp is pinned: old versions under its own may be needed again.

mod record;
mod recover;
mod resolve;
#[cfg(test)]
pub(crate) mod steps;

use std::sync::Arc;

use cluster::Route;
use storage::Ts;
use storage::engine::{RangeId, ReadMode, Snapshot as _, WriteBatch};

use crate::backend::{Parts, QUEUE_PAUSE, Rejected};
use crate::buffer::Write;
use crate::commit::Stamped;
use crate::db::off_thread;
use crate::detach::Uncancellable;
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

/// Commits what is valid and has its timestamp. Dropping the future does not cancel the commit.
pub(crate) async fn commit(commit: Stamped, parts: Parts) -> Result<()> {
    commit.db.participant.metrics.range_spanning_commits.add(1);
    Uncancellable::new(run(commit, parts)).await
}

async fn run(commit: Stamped, mut parts: Parts) -> Result<()> {
    let db = commit.db.clone();
    let pin = db.pins.pin(commit.ts.prev());
    if !db.participant.injected.has(Bug::PartsShowEarly) {
        commit.slot.divide();
    }
    let metadata = loop {
        let metadata = metadata(&commit, &parts);
        match prewrite(&commit, &parts, &metadata).await {
            Ok(()) => break metadata,
            Err(Rejected::Busy | Rejected::Moved) => {
                // A range has split: its keys want another part, which the record does not name.
                if let Err(error) = take_back(&db, &metadata, &commit.work.keys).await {
                    take_back_later(commit, metadata, pin);
                    return Err(error);
                }
                db.backend.pause(QUEUE_PAUSE).await;
                parts = db.backend.parts(&commit.work.keys)?;
            }
            Err(Rejected::Not(error)) => {
                take_back_later(commit, metadata, pin);
                return Err(error);
            }
            // The next leaseholder recovers the commit from its record and intents.
            Err(Rejected::Unknown(error)) => {
                abandon(&commit);
                return Err(error);
            }
        }
    };
    match db.participant.injected.has(Bug::CommittedLocksBlock) {
        true => db.backend.spawn(Box::pin(async move { publish(&commit) })),
        false => publish(&commit),
    }
    db.resolver.add(&db, metadata);
    Ok(())
}

/// Parts of the commit may be in the engine. Those who wait for it may go on only when their reads fail anyway.
fn abandon(commit: &Stamped) {
    if commit.db.backend.is_over() {
        commit.release();
    }
}

/// What the commit will leave behind if its keys lie so. The primary has no lock: its record is there.
fn metadata(commit: &Stamped, parts: &Parts) -> CommitMetadata {
    let intents = parts[1..].iter().map(|(_, part)| commit.work.keys[part[0]].clone());
    CommitMetadata { primary: parts[0].0.range, ts: commit.ts, intents: intents.collect() }
}

/// Step 1: every part in flight at once. All outcomes are known when it returns.
async fn prewrite(commit: &Stamped, parts: &Parts, metadata: &CommitMetadata) -> Result<(), Rejected> {
    let backend = &commit.db.backend;
    let batch = |at: usize| -> (Route, WriteBatch) {
        let (route, part) = &parts[at];
        let mut batch = commit.batch(part.iter().copied());
        let keys: Vec<Key> = part.iter().map(|at| commit.work.keys[*at].clone()).collect();
        match at {
            0 => record::put_staged(&mut batch, metadata, &keys),
            _ => record::put_lock(&mut batch, metadata, &keys),
        }
        (*route, batch)
    };
    let proposed = backend.propose_together((0..parts.len()).map(&batch).collect());
    let mut outcome = Ok(());
    for (at, mut proposed) in proposed.into_iter().enumerate() {
        let result = loop {
            match proposed.await {
                Err(Rejected::Busy) => backend.pause(QUEUE_PAUSE).await,
                result => break result,
            }
            let (route, batch) = batch(at);
            proposed = backend.propose(route, batch);
        };
        outcome = match (outcome, result) {
            // That the node stops weighs most, then that a part was rejected for good.
            (Err(Rejected::Unknown(error)), _) | (_, Err(Rejected::Unknown(error))) => {
                Err(Rejected::Unknown(error))
            }
            (Err(Rejected::Not(error)), _) | (_, Err(Rejected::Not(error))) => Err(Rejected::Not(error)),
            (Ok(()), result) => result,
            (moved, _) => moved,
        };
    }
    outcome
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
async fn take_back(db: &Arc<TxnDb>, metadata: &CommitMetadata, keys: &[Key]) -> Result<()> {
    if db.participant.injected.has(Bug::RecordGoesFirst) {
        remove_record(db, metadata).await?;
    }
    let (at, looked_at, ts) = (db.clone(), keys.to_vec(), metadata.ts);
    let undone =
        off_thread(move || looked_at.into_iter().map(|key| Undone::read(&at, key, ts)).collect()).await;
    let undone: Vec<Undone> = undone?;
    let versions = db.backend.replicate_by_key(&undone, |undone| {
        let mut batch = WriteBatch::new();
        undone.iter().for_each(|write| write.put(&mut batch, ts));
        batch
    });
    let locks = db.backend.replicate_by_key(&metadata.intents, |intents| {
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
    remove_record(db, metadata).await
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
        let before = large::newest(&unresolved, &snapshot, &key, ts.prev(), found)?;
        Ok(Undone { key, before })
    }

    fn put(&self, batch: &mut WriteBatch, ts: Ts) {
        match &self.before.row {
            Some(row) => record::put_version(batch, &self.key, ts, self.before.tag, row),
            None => record::delete_version(batch, &self.key, ts),
        }
    }
}

impl AsRef<[u8]> for Undone {
    fn as_ref(&self) -> &[u8] {
        &self.key
    }
}

async fn remove_record(db: &TxnDb, metadata: &CommitMetadata) -> Result<()> {
    let removal = || record::removal(&[metadata.ts], metadata.primary);
    db.backend.replicate(metadata.primary.into(), removal).await.map(drop)
}

/// The client need not wait for it; whoever wants the same keys has to.
fn take_back_later(commit: Stamped, metadata: CommitMetadata, pin: crate::pins::Pin) {
    let backend = commit.db.backend.clone();
    backend.spawn(Box::pin(async move {
        let _pin = pin;
        loop {
            match take_back(&commit.db, &metadata, &commit.work.keys).await {
                Ok(()) => break,
                // What has not happened must not be read.
                Err(error) if error.passes() && !commit.db.backend.is_over() => {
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
