//! Removes the records and intents of commits that have happened, many at a time and in the background.
//!
//! Three rounds, each for all ranges at once: records say "committed", locks go, records go. A crash in between
//! leaves something that `recover` reads the same way. A commit in an unavailable range goes as far as it can without that range,
//! and is set aside until the range returns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{RangeId, WriteBatch};

use super::{CommitMetadata, record};
use crate::injected::Bug;
use crate::outage::RangeSet;
use crate::{Key, Result, TxnDb};

/// The commits whose records and intents can go.
#[derive(Default)]
pub(crate) struct Resolver {
    waiting: Mutex<Vec<CommitMetadata>>,
    running: AtomicBool,
}

impl Resolver {
    /// Takes over a commit that has happened.
    pub(super) fn add(&self, db: &Arc<TxnDb>, metadata: CommitMetadata) {
        self.waiting.lock().push(metadata);
        if !self.running.swap(true, SeqCst) {
            db.backend.spawn(Box::pin(run(db.clone())));
        }
    }

    /// Ends the work if nothing waits. The next commit begins it again.
    fn try_end(&self) -> bool {
        let waiting = self.waiting.lock();
        if waiting.is_empty() {
            self.running.store(false, SeqCst);
        }
        waiting.is_empty()
    }
}

async fn run(db: Arc<TxnDb>) {
    let (mut deferred, mut unavailable) = (Vec::<CommitMetadata>::new(), RangeSet::new());
    loop {
        // A pause lets more come together: these rounds share the log with everybody's commits.
        db.backend.pause(db.limits.resolve_pause).await;
        if (deferred.is_empty() || db.backend.is_over()) && db.resolver.try_end() {
            return;
        }
        let mut commits = std::mem::take(&mut *db.resolver.waiting.lock());
        let before = std::mem::replace(&mut unavailable, db.unavailable_ranges());
        if before != unavailable {
            commits.append(&mut deferred);
        }
        let rounds = Box::pin(db.backend.with_retries(|| resolve(&db, &commits, &unavailable)));
        let resolved =
            db.unless_unavailable(&|now| now.difference(&unavailable).next().copied(), rounds).await;
        match resolved {
            Ok(Ok(())) => deferred.extend(commits.into_iter().filter(|it| needs(&db, it, &unavailable))),
            Ok(Err(error)) => {
                tracing::debug!(%error, "records and intents of parallel commits stay until the next start");
            }
            // A further range has become unavailable.
            Err(_) => db.resolver.waiting.lock().extend(commits),
        }
    }
}

fn needs(db: &TxnDb, commit: &CommitMetadata, ranges: &RangeSet) -> bool {
    ranges.contains(&commit.primary) || db.range_among(ranges, &commit.intents).is_some()
}

fn by_primary(commits: &[&CommitMetadata]) -> BTreeMap<RangeId, Vec<Ts>> {
    let mut by_primary: BTreeMap<RangeId, Vec<Ts>> = BTreeMap::new();
    commits.iter().for_each(|commit| by_primary.entry(commit.primary).or_default().push(commit.ts));
    by_primary
}

/// Idempotent.
async fn resolve(db: &Arc<TxnDb>, commits: &[CommitMetadata], unavailable: &RangeSet) -> Result<()> {
    // A primary that has merged away had no record left.
    let can_decide = |primary: RangeId| !unavailable.contains(&primary) && db.ranges().get(primary).is_some();
    let commits = Vec::from_iter(commits.iter().filter(|commit| can_decide(commit.primary)));
    let (mut locks, mut complete) = (vec![], vec![]);
    for commit in commits.iter().copied() {
        let is_available = |key: &&Key| db.range_among(unavailable, std::slice::from_ref(*key)).is_none();
        let before = locks.len();
        locks.extend(commit.intents.iter().filter(is_available).map(|key| Intent { key, ts: commit.ts }));
        // A lock that stays would mean the opposite without its record.
        complete.extend((locks.len() - before == commit.intents.len()).then_some(commit));
    }
    if !db.participant.injected.has(Bug::LocksGoFirst) {
        for (primary, all) in &by_primary(&commits) {
            db.backend.replicate((*primary).into(), || committed(*primary, all)).await?;
        }
    }
    locks.sort_by_key(|intent| intent.key);
    db.backend
        .replicate_by_key(&locks, |locks| {
            let mut batch = WriteBatch::new();
            locks.iter().for_each(|intent| record::delete_lock(&mut batch, intent.key, intent.ts));
            batch
        })
        .await?;
    for (primary, all) in &by_primary(&complete) {
        db.backend.replicate((*primary).into(), || record::removal(all, *primary)).await?;
    }
    Ok(())
}

fn committed(primary: RangeId, commits: &[Ts]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    commits.iter().for_each(|ts| record::put_committed(&mut batch, primary, *ts));
    batch
}

/// A lock, ordered by its key.
struct Intent<'c> {
    key: &'c Key,
    ts: Ts,
}

impl AsRef<[u8]> for Intent<'_> {
    fn as_ref(&self) -> &[u8] {
        self.key
    }
}
